"""Real nodes work with the settings of the Dockerfile and of the four main Compose files."""

import contextlib
import functools
import re
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import RELAXED_TIMING, ROOT

from .compose import copy_project, file_options, resolve, resolve_in
from .deployment import Deployment

FIRST_RUN = ("--session", "story", 'const names = ["Ada", "Grace", "Edsger"].values(); names.next().value')
NEXT_RUN = ("--session", "story", "names.next().value")
VOTERS = ("n1", "n2", "n3")
LOCAL_EXEC = ("mcp-v8", "exec", "--url", "localhost:8080")


@contextlib.contextmanager
def deployed(services: dict[str, dict]):
    """Prints the logs of the containers if the block fails."""
    with contextlib.ExitStack() as cleanup:
        deployment = Deployment(services, cleanup)
        deployment.up()
        yield deployment


def resolve_cluster(name: str) -> dict[str, dict]:
    """Adds the testbed's timing where the file sets none, because a loaded machine would otherwise cause elections."""
    services = resolve(name)
    for flag in RELAXED_TIMING:
        option, value = flag.removeprefix("--").split("=")
        for voter in VOTERS:
            services[voter]["environment"].setdefault(f"MCP_V8_{option.upper().replace('-', '_')}", value)
    return services


def wait_for_balancer(deployment: Deployment, *, down: set[str]) -> None:
    """Waits until HAProxy considers exactly these voters down. A server starts as up, and the log has each change."""
    balancer = deployment.containers["balancer"]

    def down_voters() -> set[str]:
        states = dict(re.findall(r"Server others/(n\d) .*?\b(UP|DOWN)\b", balancer.log()))
        return {name for name, state in states.items() if state == "DOWN"}

    balancer.wait_until(f"HAProxy to use exactly {sorted(set(VOTERS) - down)}", lambda: down_voters() == down)


class DeploymentTests(unittest.TestCase):
    def assert_stateless(self, run_code):
        self.assertEqual(run_code("globalThis.answer = 6 * 7"), "42")
        self.assertEqual(run_code("'answer' in globalThis"), "false")
        with self.assertRaisesRegex(AssertionError, "stateless"):
            run_code(*FIRST_RUN)

    def test_the_image_serves_with_its_defaults(self):
        service = {"image": "mcp-v8", "build": {}, "ports": [{"published": "8080", "target": 8080}]}
        with deployed({"mcp-v8": service}) as deployment:
            container = deployment.containers["mcp-v8"]
            self.assertIn("Ada", deployment.run_code(*FIRST_RUN))
            self.assertEqual(container.execute("id", "--user"), "1000")
            self.assertEqual(container.image.ports, [8080])
            self.assertTrue(container.image.health_check)
            # These come from the host here, so the node would start even if the Dockerfile did not install them.
            self.assertLessEqual({container.image.entrypoint[0], "ca-certificates"}, container.image.packages)
            deployment.down()

    def test_single_stateful_resumes_a_session_in_a_new_container(self):
        with deployed(resolve("single-stateful", has_secret=False)) as deployment:
            self.assertIn("Ada", deployment.run_code(*FIRST_RUN))
            deployment.down()
            deployment.up()
            self.assertIn("Grace", deployment.run_code(*NEXT_RUN))

    def test_single_stateless_stores_no_session(self):
        with deployed(resolve("single-stateless", has_secret=False)) as deployment:
            self.assert_stateless(deployment.run_code)
            deployment.down()

    def test_a_single_node_applies_the_env_file_of_a_cluster_and_the_configuration_directory(self) -> None:
        clone = copy_project(Path(self.enterContext(tempfile.TemporaryDirectory())))
        lines = ["MCP_V8_CLUSTER_SECRET=0123456789abcdef", "MCP_V8_CONFIG=config/mcp-v8.toml", "MCP_V8_CODE_BYTES_MAX=100"]
        (clone / ".env").write_text((ROOT / ".env.example").read_text() + "\n".join(lines))
        (clone / "config/mcp-v8.toml").write_text("timeout-secs = 5\ntimeout-secs-max = 7\n")
        for name in "single-stateful", "single-stateless":
            with self.subTest(name), deployed(resolve_in(clone, *file_options(name))) as deployment:
                self.assertEqual(deployment.run_code("6 * 7"), "42")
                with self.assertRaisesRegex(AssertionError, r"status \d+:\n.*\b100\b"):
                    deployment.run_code("1" * 101)
                with self.assertRaisesRegex(AssertionError, r"status \d+:\n.*\b7(000)?\b"):
                    deployment.run_code("--timeout-secs", "8", "1")

    def test_cluster_stateful_resumes_a_session_after_n1_is_killed(self):
        with deployed(resolve_cluster("cluster-stateful")) as deployment:
            self.assertIn("Ada", deployment.containers["n1"].execute(*LOCAL_EXEC, *FIRST_RUN))
            deployment.containers["n1"].kill()
            self.assertIn("Grace", deployment.containers["n2"].execute(*LOCAL_EXEC, *NEXT_RUN))
            wait_for_balancer(deployment, down={"n1"})
            self.assertIn("Edsger", deployment.run_code(*NEXT_RUN))

    def test_cluster_stateless_stores_no_session_on_any_node(self):
        with deployed(resolve_cluster("cluster-stateless")) as deployment:
            wait_for_balancer(deployment, down=set())
            self.assertEqual(deployment.run_code("6 * 7"), "42")
            self.assertIn("of 3 voters", deployment.containers["n1"].execute("mcp-v8", "admin", "status"))
            for name in VOTERS:
                self.assert_stateless(functools.partial(deployment.containers[name].execute, *LOCAL_EXEC))
            deployment.down()

    def test_a_missing_data_volume_is_reported(self):
        services = resolve("single-stateful")
        services["mcp-v8"]["volumes"] = [volume for volume in services["mcp-v8"]["volumes"] if volume["target"] != "/data"]
        with contextlib.ExitStack() as cleanup:
            deployment = Deployment(services, cleanup)
            with self.assertRaisesRegex(AssertionError, "mcp-v8 exited with status"):
                deployment.up()
            self.assertIn("Read-only file system", deployment.containers["mcp-v8"].log())
