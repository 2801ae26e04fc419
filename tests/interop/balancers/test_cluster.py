"""One cluster with authentication, behind all load balancers at once."""

import contextlib
import json
import os
import re
import subprocess
import threading
import time
import unittest
import uuid
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import IncompleteRead
from urllib.parse import urljoin

from tests.harness.conda_fixtures import conda_program
from tests.harness.testbed import ROOT, TIMEOUT_SECS, Cluster, Process, reserve_port, responds, wait_until
from tests.interop.mcp_clients.sdk.sdk_client import SDK_1, SDK_2_MODERN, SdkClient, call, remote

from .balancers import BALANCER_TYPES, PREFIX, Balancer, HAProxy, Ports, Traefik
from .traffic import MIB, Client, Json, Recorder

SECRET = "a-cluster-secret-for-tests"
STOP_DELAY_SECS = 2
# One request for each node.
ROUNDS = 3
STREAMED_REPLIES = 700
STRUCTURED = "?replies=structured"
JSON_HEADERS = {"Accept": "application/json", "MCP-Protocol-Version": "2025-11-25"}
STREAM_HEADERS = {**JSON_HEADERS, "Accept": "application/json, text/event-stream"}
COUNTER = "globalThis.count = (globalThis.count ?? 0) + 1"


def unique_name() -> str:
    return f"test-{uuid.uuid4().hex[:12]}"


def message(method: str, params: Json) -> Json:
    return {"jsonrpc": "2.0", "id": unique_name(), "method": method, "params": params}


def run_js(code: str, **arguments: object) -> Json:
    return message("tools/call", call("run_js", code=code, **arguments))


def event_data(lines: Iterable[bytes]) -> Iterator[str]:
    return (data for line in lines if line.startswith(b"data:") and (data := line.removeprefix(b"data:").decode().strip()))


def structured(result: Json) -> Json:
    assert not result.get("isError"), result
    return result["structuredContent"]


def value_of(reply: Json) -> object:
    assert "result" in reply, reply
    return structured(reply["result"])["result"]


class BalancedCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.recorder = cls.enterClassContext(Recorder())
        cls.cluster = Cluster(
            os.environ["PROGRAM"],
            "--auth=keys",
            "--runs-max=12",
            "--timeout-secs=300",
            "--drain-timeout-secs=300",
            f"--stop-delay-secs={STOP_DELAY_SECS}",
            f"--allow-net=127.0.0.1:{cls.recorder.server_port}",
            environment={"MCP_V8_CLUSTER_SECRET": SECRET},
        )
        cls.ports = {node.name: Ports(node.port, reserve_port()) for node in cls.cluster.nodes}
        for node in cls.cluster.nodes:
            node.flags.append(f"--sse-port={cls.ports[node.name].sse}")
        cls.enterClassContext(cls.cluster)
        cls.client, cls.other_owner = (Client(cls.cluster.create_key(name, "--role=user")) for name in ("ada", "grace"))
        cls.node = cls.cluster.node("n2")

    def setUp(self) -> None:
        self.cluster.start()
        # New balancers have all nodes in their rotation, whatever the previous test did.
        self.balancers = [self.enterContext(kind(self.ports)) for kind in BALANCER_TYPES]
        self.pool = self.enterContext(ThreadPoolExecutor(16))
        self.addCleanup(self.release_runs)

    def admin(self, *arguments: str) -> None:
        self.node.cli("admin", "--endpoints", self.cluster.endpoints, *arguments)

    def hold_run(self, url: str) -> tuple[str, Callable[[], int]]:
        """Starts a run that sends one POST and waits for `release_runs`. Returns that POST's path, and a getter for the HTTP status."""
        self.recorder.status = 202
        path, origin = f"/{unique_name()}", f"http://127.0.0.1:{self.recorder.server_port}"
        code = f"""await fetch("{origin}{path}", {{method: "POST"}});
            while ((await fetch("{origin}")).status === 202) await new Promise(resolve => setTimeout(resolve, 2000))"""
        reply = self.pool.submit(self.client.send, "POST", f"{url}/api/exec", {"code": code})
        wait_until("the run to start", lambda: path in self.recorder.paths or reply.done())
        assert not reply.done(), reply.result()
        return path, lambda: reply.result().status

    def release_runs(self) -> None:
        self.recorder.status = 200

    def through_each(self, *checks: Callable[[Balancer], None]) -> None:
        for check in checks:
            for balancer, outcome in [(balancer, self.pool.submit(check, balancer)) for balancer in self.balancers]:
                with self.subTest(f"{balancer.name} {check.__name__}"):
                    outcome.result()

    def check_everything(self) -> None:
        self.through_each(self.check_runs, self.check_sdks, self.check_sse, self.check_follow, self.check_uploads, self.check_links)

    def check_runs(self, balancer: Balancer) -> None:
        session = unique_name()
        for count, version in enumerate(("2024-11-05", "2025-03-26", "2025-06-18"), 1):
            headers = {**JSON_HEADERS, "MCP-Protocol-Version": version}
            reply = self.client.send("POST", f"{balancer.url}/mcp{STRUCTURED}", run_js(COUNTER, session=session), headers)
            self.assertEqual(value_of(reply.json()), count)
        for _ in range(ROUNDS):
            self.assertEqual(self.client.send("POST", f"{balancer.url}/api/exec", {"code": "6 * 7"}).json()["result"], 42)

    def check_sdks(self, balancer: Balancer) -> None:
        mcp, sse = f"{balancer.url}/mcp{STRUCTURED}", urljoin(balancer.sse_url, f"/sse{STRUCTURED}")
        for sdk, url in (SDK_1, mcp), (SDK_2_MODERN, mcp), (SDK_1, sse):
            runs = [call("run_js", code="6 * 7")] * ROUNDS + [call("run_js", code=COUNTER, session=unique_name())] * ROUNDS
            starts = [call("execution_start", code="6 * 7")] * ROUNDS
            client = SdkClient(sdk, remote(url, self.client.key), *runs, *starts)
            client.environment = {}
            with client:
                results = [structured(result) for result in client.results()]
            self.assertEqual([result["result"] for result in results[: len(runs)]], [42] * ROUNDS + list(range(1, ROUNDS + 1)))
            for started in results[len(runs) :]:
                execution = self.client.send("GET", f"{balancer.url}/api/executions/{started['execution_id']}?wait=50")
                self.assertEqual(execution.json()["result"], 42)

    @contextlib.contextmanager
    def sse_session(self, url: str) -> Iterator[tuple[str, Iterator[str]]]:
        """Yields the path for messages, and the stream's events."""
        with self.client.open("GET", f"{url}/sse{STRUCTURED}") as stream:
            self.assertEqual(stream.status, 200)
            events = event_data(stream)
            path = next(events)
            params = {"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}
            self.client.send("POST", urljoin(url, path), message("initialize", params)).content()
            self.assertIn("result", json.loads(next(events)))
            self.client.send("POST", urljoin(url, path), {"jsonrpc": "2.0", "method": "notifications/initialized"}).content()
            yield path, events

    def check_sse(self, balancer: Balancer) -> None:
        # A session makes seven requests, so the streams open on different nodes.
        for _ in range(ROUNDS):
            with self.sse_session(balancer.sse_url) as (path, events):
                self.assertTrue(path.startswith(f"{PREFIX}/message?"), path)
                endpoint = urljoin(balancer.sse_url, path)
                for _ in range(ROUNDS):
                    self.assertEqual(self.other_owner.send("POST", endpoint, message("ping", {})).status, 404)
                self.client.send("POST", endpoint, run_js("6 * 7")).content()
                self.assertEqual(value_of(json.loads(next(events))), 42)

    def check_follow(self, balancer: Balancer) -> None:
        environment = {"MCP_V8_URL": balancer.url, "MCP_V8_TOKEN": self.client.key}
        code = 'console.log("before"); await signal("go"); console.log("after")'
        with Process(self.node.program, "task", "create", code, environment=environment) as create:
            self.assertEqual(create.process.wait(TIMEOUT_SECS), 0)
            task = create.log().split()[0]
        with Process(self.node.program, "task", "log", "--follow", task, environment=environment) as follower:
            self.assertEqual(follower.first_line(), "before")
            with Process(self.node.program, "task", "signal", task, "go", "1", environment=environment) as sender:
                self.assertEqual(sender.process.wait(TIMEOUT_SECS), 0)
            self.assertEqual(follower.process.wait(TIMEOUT_SECS), 0)
            self.assertEqual(follower.log().splitlines()[:2], ["before", "after"])

    def check_uploads(self, balancer: Balancer, *, may_be_refused: bool = False) -> None:
        content, files = os.urandom(3 * MIB), f"{balancer.url}/api/sessions/{unique_name()}/files"
        for number in range(ROUNDS):
            reply = self.client.send("PUT", f"{files}/{number}", content)
            if may_be_refused and reply.status == 503:
                self.assertEqual(json.loads(reply.body)["code"], "draining")
                self.assertEqual(self.client.send("GET", f"{files}/{number}").status, 404)
                time.sleep(int(reply.headers["Retry-After"]))
                reply = self.client.send("PUT", f"{files}/{number}", content)
            reply.content()
        for number in range(ROUNDS):
            self.assertTrue(self.client.send("GET", f"{files}/{number}").content() == content)

    def check_links(self, balancer: Balancer) -> None:
        console = urljoin(f"{balancer.url}/ui", self.client.send("GET", f"{balancer.url}/ui").headers["Location"])
        self.assertEqual(console, f"{balancer.url}/ui/")
        assets = re.findall(r'(?:src|href)="([^"#]+)"', self.client.send("GET", console).content().decode())
        self.assertIn("main.js", assets)
        task = self.client.send("POST", f"{balancer.url}/api/tasks", {"code": "1"})
        task.content()
        links = [*assets, task.headers["Location"]]
        for _ in range(ROUNDS):
            reply = self.client.send("POST", f"{balancer.url}/mcp", run_js('new File(["a"], "a.txt")'), JSON_HEADERS).content().decode()
            downloads = re.findall(r"http://\S+?/a\.txt", reply)
            self.assertTrue(downloads, reply)
            links += downloads
        for url in (urljoin(console, link) for link in links):
            self.assertTrue(url.startswith(f"{balancer.url}/"), url)
            self.client.send("GET", url).content()

    def test_all_nodes_ready(self) -> None:
        self.check_everything()

    def test_cli_uploads_to_an_absolute_path(self) -> None:
        def check(balancer: Balancer) -> None:
            session, environment = unique_name(), {"MCP_V8_URL": balancer.url, "MCP_V8_TOKEN": self.client.key}
            with Process(self.node.program, "session", "cp", __file__, f"{session}:/tmp/a", environment=environment) as copy:
                self.assertEqual(copy.process.wait(TIMEOUT_SECS), 0)
            self.client.send("GET", f"{self.node.url}/api/sessions/{session}/files//tmp/a").content()

        self.through_each(check)

    def test_drained_node(self) -> None:
        self.addCleanup(self.admin, "undrain", self.node.name)
        self.admin("drain", self.node.name)
        self.check_everything()

    def test_stopping_node(self) -> None:
        _, status = self.hold_run(self.node.url)
        self.node.process.terminate()
        try:
            wait_until("a refused run", lambda: self.client.send("POST", f"{self.node.url}/api/exec", {"code": "1"}).status == 503)
            self.check_everything()
        finally:
            self.release_runs()
            self.node.process.wait(TIMEOUT_SECS)
        self.assertEqual(status(), 200)

    def test_restart_under_load(self) -> None:
        restarted = threading.Event()

        def keep_running(balancer: Balancer) -> None:
            while not restarted.is_set():
                self.check_runs(balancer)
                # HAProxy cannot resend a large body that reaches the node between the drain and the next health check.
                self.check_uploads(balancer, may_be_refused=isinstance(balancer, HAProxy))

        def restart() -> None:
            self.admin("drain", self.node.name)
            self.node.stop()
            self.node.start()
            self.node.wait_until("the restart", lambda: responds(self.node.port, "/livez"))
            self.admin("undrain", self.node.name)
            self.node.wait_ready()

        operator = self.pool.submit(restart)
        operator.add_done_callback(lambda _: restarted.set())
        self.through_each(keep_running)
        operator.result()

    def test_stream_on_a_stopping_node(self) -> None:
        """A call either runs or gets 503, whichever node forwards it."""
        with self.sse_session(f"http://127.0.0.1:{self.ports[self.node.name].sse}") as (path, events):
            self.hold_run(self.node.url)
            self.node.process.terminate()
            try:
                wait_until("a refused run", lambda: self.client.send("POST", f"{self.node.url}/api/exec", {"code": "1"}).status == 503)
                for balancer in self.balancers:
                    with self.subTest(balancer.name):
                        reply = self.client.send("POST", balancer.sse_url + path, run_js("6 * 7"))
                        self.assertIn(reply.status, (202, 503), reply.body)
                        if reply.status == 202:
                            self.assertEqual(value_of(json.loads(next(events))), 42)
            finally:
                self.release_runs()
                self.node.process.wait(TIMEOUT_SECS)

    def test_killed_node_doubles_no_post(self) -> None:
        # Traefik varies the order within a round, so only five consecutive requests are sure to reach every node.
        runs = {balancer.name: [self.hold_run(balancer.url) for _ in range(5)] for balancer in self.balancers}
        self.node.kill()
        self.release_runs()
        for name, held in runs.items():
            with self.subTest(name):
                statuses = {status() for _, status in held}
                self.assertEqual([self.recorder.paths.count(path) for path, _ in held], [1] * len(held))
                self.assertEqual(statuses, {200, 502})

    def test_long_json_call(self) -> None:
        def check(balancer: Balancer) -> None:
            started = time.monotonic()
            request = run_js("await new Promise(resolve => setTimeout(resolve, 65_000)); 42")
            self.assertEqual(value_of(self.client.send("POST", f"{balancer.url}/mcp{STRUCTURED}", request, JSON_HEADERS).json()), 42)
            self.assertGreaterEqual(time.monotonic() - started, 65)

        self.through_each(check)

    def test_traefik_cuts_no_streamed_reply(self) -> None:
        traefik = next(balancer for balancer in self.balancers if isinstance(balancer, Traefik))

        def is_cut(number: int) -> bool:
            try:
                reply = self.client.send("POST", f"{traefik.url}/mcp{STRUCTURED}", run_js(str(number)), STREAM_HEADERS)
            except (IncompleteRead, ConnectionError):
                return True
            events = list(event_data(reply.content().splitlines()))
            self.assertEqual(reply.headers.get_content_type(), "text/event-stream")
            return not events or value_of(json.loads(events[-1])) != number

        with ThreadPoolExecutor(6) as clients:
            cut = sum(clients.map(is_cut, range(STREAMED_REPLIES)))
        print(f"{cut} of {STREAMED_REPLIES} replies were cut", end=" ", flush=True)
        self.assertEqual(cut, 0)

    def test_grpcurl_as_the_manual_shows(self) -> None:
        example = re.search(r"^export TOKEN=[^`]+", (ROOT / "docs/cluster.md").read_text(), re.MULTILINE)
        assert example
        script = example[0].replace("127.0.0.1:7001", self.cluster.endpoints.split(",")[0])

        def run(secret: str) -> subprocess.CompletedProcess[str]:
            environment = {"PATH": f"{conda_program('grpcurl').parent}:{os.defpath}", "MCP_V8_CLUSTER_SECRET": secret}
            return subprocess.run(["sh", "-ec", script], env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECS)

        done = run(SECRET)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("mcp_v8.v1.Admin\n", done.stdout)
        self.assertIn('"name": "n1"', done.stdout)
        refused = run("another-cluster-secret")
        self.assertIn("Unauthenticated", refused.stderr)
        self.assertEqual(refused.stdout, "")
