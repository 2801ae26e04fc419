"""Without a key, the image and the Compose files serve their own machine, and no other machine or web page."""

import contextlib
import unittest

from tests.harness.testbed import ROOT

from .compose import file_options, resolve, resolve_in
from .deployment import Deployment
from .network import GATEWAY_ADDRESS, NEIGHBOUR_ADDRESS, REMOTE_ADDRESS
from .test_deployments import deployed, resolve_cluster, wait_for_balancer

PAGE = "page.example:8080"
PROXY = f"X-Forwarded-For: {REMOTE_ADDRESS}"


def docker_run(**environment: str | None) -> dict[str, dict]:
    return {"mcp-v8": {"image": "mcp-v8", "build": {}, "ports": [{"published": "8080", "target": 8080}], "environment": environment}}


def published_to_all(*names: str) -> dict[str, dict]:
    return resolve_in(ROOT, "--env-file=/dev/null", *file_options(*names), variables={"MCP_V8_PUBLISH": "0.0.0.0:8080"})


class StrangerTests(unittest.TestCase):
    def assert_served(self, reply: tuple[int, str]) -> None:
        self.assertEqual(reply[0], 200, reply[1])

    def assert_needs_key(self, reply: tuple[int, str]) -> None:
        self.assertEqual(reply[0], 401, reply[1])
        self.assertIn("mcp-v8 key create", reply[1])

    def assert_does_not_start(self, services: dict[str, dict], remedy: str) -> None:
        with contextlib.ExitStack() as cleanup:
            deployment = Deployment(services, cleanup)
            with self.assertRaisesRegex(AssertionError, "mcp-v8 exited with status"):
                deployment.up()
            self.assertIn(remedy, deployment.containers["mcp-v8"].log())

    def test_the_image_serves_only_its_host_without_a_key(self) -> None:
        with deployed(docker_run()) as deployment:
            for host in "localhost:8080", "127.0.0.1:9000", "[::1]:8080", deployment.network.addresses["mcp-v8"]:
                self.assert_served(deployment.request("/api/me", host=host))
            strangers = [
                (GATEWAY_ADDRESS, PAGE, f"Origin: http://{PAGE}"),
                (GATEWAY_ADDRESS, "localhost:8080", PROXY),
                # Docker relays other containers and IPv6 clients from the gateway.
                (GATEWAY_ADDRESS, f"{GATEWAY_ADDRESS}:8080"),
                (GATEWAY_ADDRESS, "[2001:db8::1]:8080"),
                (NEIGHBOUR_ADDRESS, "localhost:8080"),
                (REMOTE_ADDRESS, "localhost:8080"),
                (REMOTE_ADDRESS, "localhost:8080", "X-Forwarded-For: 127.0.0.1"),
            ]
            for peer, host, *headers in strangers:
                with self.subTest(peer=peer, host=host):
                    for path in "/api/me", "/mcp", "/ui/", "/metrics":
                        self.assert_needs_key(deployment.request(path, *headers, peer=peer, host=host))
                    self.assert_served(deployment.request("/readyz", *headers, peer=peer, host=host))
            key = deployment.containers["mcp-v8"].execute("mcp-v8", "key", "create", "me", "--role", "admin")
            for peer, host, *headers in strangers:
                self.assert_served(deployment.request("/api/me", f"Authorization: Bearer {key}", *headers, peer=peer, host=host))
                self.assert_needs_key(deployment.request("/api/me", *headers, peer=peer, host=host))

    def test_the_gateway_is_a_stranger_outside_a_container_and_in_a_pod(self) -> None:
        for services in docker_run(container=None), docker_run(KUBERNETES_SERVICE_HOST=GATEWAY_ADDRESS):
            with deployed(services) as deployment:
                self.assert_needs_key(deployment.request("/api/me"))

    def test_allow_anonymous_admits_other_machines_but_no_page(self) -> None:
        with deployed(docker_run(MCP_V8_ALLOW_ANONYMOUS="true", PROJECTS_PATH="/data")) as deployment:
            self.assert_served(deployment.request("/api/me", PROXY, peer=REMOTE_ADDRESS, host="198.51.100.1:8080"))
            self.assert_needs_key(deployment.request("/api/me", host=PAGE))

    def test_the_image_does_not_start_with_commands_and_without_keys(self) -> None:
        self.assert_does_not_start(docker_run(MCP_V8_ALLOW_COMMANDS="true"), "--auth keys")

    def test_compose_serves_its_containers_but_no_page_or_proxy(self) -> None:
        for services, name in (resolve("single-stateful"), "mcp-v8"), (resolve_cluster("cluster-stateless"), "balancer"):
            with self.subTest(name), deployed(services) as deployment:
                if name == "balancer":
                    wait_for_balancer(deployment, down=set())
                    self.assert_served(deployment.request("/js/api/me"))
                self.assert_served(deployment.request("/api/me"))
                self.assert_served(deployment.request("/api/me", peer=NEIGHBOUR_ADDRESS, host=f"{name}:8080"))
                self.assert_needs_key(deployment.request("/api/me", f"Origin: http://{PAGE}", host=PAGE))
                self.assert_needs_key(deployment.request("/api/me", PROXY))

    def test_compose_publishes_to_other_machines_only_with_keys(self) -> None:
        self.assert_does_not_start(published_to_all("single-stateless"), "docker-compose.single-auth.yml")
        with deployed(published_to_all("single-stateless", "single-auth")) as deployment:
            key = deployment.containers["mcp-v8"].execute("mcp-v8", "key", "create", "ana")
            self.assert_needs_key(deployment.request("/api/me"))
            self.assert_served(deployment.request("/api/me", f"Authorization: Bearer {key}", peer=REMOTE_ADDRESS, host="js.example"))
            self.assert_served(deployment.request("/ui/", peer=REMOTE_ADDRESS, host="js.example"))

    def test_haproxy_marks_other_machines_outside_compose(self) -> None:
        services = resolve_cluster("cluster-stateless")
        del services["balancer"]["environment"]
        with deployed(services) as deployment:
            wait_for_balancer(deployment, down=set())
            self.assert_needs_key(deployment.request("/api/me", peer=REMOTE_ADDRESS))
