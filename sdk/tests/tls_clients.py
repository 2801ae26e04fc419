"""Real clients against a node that serves TLS with a private CA. The suite `tls` runs this file."""

import asyncio
import json
import signal
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import mcp_v8
import pytest
from mcp.client import Client
from mcp.client.sse import sse_client
from support import PROGRAM, orders, output_of, process
from typescript import DENO, NODE, Application

from tests.harness.testbed import Node, reserve_port

INCREMENT = "globalThis.count = (globalThis.count ?? 0) + 1"
# A client that retried for this long would fail its test by the timeout.
RETRY_SECS = 3600
# Takes the result of a client's latest increment, and returns whether the client should continue.
Report = Callable[[int], bool]


def issue(directory: Path, name: str, issuer: str | None, *extensions: str) -> None:
    arguments = ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}"]
    arguments += ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key"] if issuer else []
    arguments += [word for extension in extensions for word in ("-addext", extension)]
    output_of("openssl", *arguments, "-keyout", f"{name}.key", "-out", f"{name}.crt", cwd=directory)


class TlsNode(Node):
    """Its certificates come from an intermediate CA, and name `localhost` but not 127.0.0.1."""

    def __init__(self) -> None:
        sse_port = reserve_port()
        variables = {"MCP_V8_TLS_CERT": "tls.crt", "MCP_V8_TLS_KEY": "tls.key", "RUST_LOG": "info"}
        super().__init__(PROGRAM, f"--sse-port={sse_port}", "--timeout-secs=120", environment=variables)
        self.url = f"https://localhost:{self.port}"
        self.misnamed_url = f"https://127.0.0.1:{self.port}"
        self.sse_url = f"https://localhost:{sse_port}/sse"
        self.ca_file = self.directory / "root.crt"
        for name, issuer in ("root", None), ("intermediate", "root"):
            issue(self.directory, name, issuer, "keyUsage=keyCertSign")
        for name in "old", "new":
            issue(self.directory, name, "intermediate", "subjectAltName=DNS:localhost", "basicConstraints=CA:FALSE")
        self.install("old", "old")

    def read(self, file: str) -> str:
        return (self.directory / file).read_text()

    def install(self, certificate: str, key: str) -> None:
        chain = self.read(f"{certificate}.crt") + self.read("intermediate.crt")
        (self.directory / "tls.crt").write_text(chain)
        (self.directory / "tls.key").write_text(self.read(f"{key}.key"))

    def curl(self, path: str, *options: str) -> list[str]:
        return ["curl", "--silent", "--show-error", "--fail", "--noproxy", "*", "--cacert", str(self.ca_file), *options, self.url + path]

    def wait_ready(self) -> None:
        self.first_line()
        self.wait_until("readiness", lambda: subprocess.run(self.curl("/readyz"), capture_output=True, check=False).returncode == 0)


@pytest.fixture(scope="module")
def server() -> Iterator[TlsNode]:
    with TlsNode() as node:
        yield node


def count_with_curl(server: TlsNode, report: Report) -> None:
    body = json.dumps({"session": "curl", "code": INCREMENT})
    command = server.curl("/api/exec", "--tls-max", "1.2", "--header", "Content-Type: application/json", "--data", body)
    while report(json.loads(output_of(*command))["result"]):
        pass


def count_with_python(server: TlsNode, report: Report) -> None:
    with mcp_v8.connect(server.url, ca_file=server.ca_file, retry_secs=0) as js:
        session = js.session("python", tools=[orders])
        while report(session.run("await tools.orders({customer: 'c1'});" + INCREMENT).result):
            pass


def count_with_mcp(transport: str, server: TlsNode, report: Report) -> None:
    async def count() -> None:
        query = "?replies=structured"
        client = Client(sse_client(server.sse_url + query), mode="legacy") if transport == "sse" else Client(f"{server.url}/mcp{query}")
        async with client:
            while report((await client.call_tool("run_js", {"session": transport, "code": INCREMENT})).structured_content["result"]):
                pass

    asyncio.run(count())


def count_with_typescript(application: Application, server: TlsNode, report: Report) -> None:
    code = """
        const session = await connect(input.url, { ca: input.ca, retry_ms: 0 }).session("typescript");
        console.log("ready");
        for await (const _ of process.stdin) console.log(String((await session.run(input.increment)).result));
    """
    command = application.command(code, url=server.url, ca=server.read("root.crt"), increment=INCREMENT)
    with process(*command, env=application.env) as (child, _):
        while True:
            print(file=child.stdin, flush=True)
            if not report(int(child.stdout.readline())):
                break


def test_certificate_change_under_load(server: TlsNode, typescript: Application, monkeypatch: pytest.MonkeyPatch) -> None:
    """curl connects for each request, and the others reuse their connections. Nothing is retried."""
    monkeypatch.setenv("SSL_CERT_FILE", str(server.ca_file))
    monkeypatch.setenv("no_proxy", "localhost")
    clients = {
        "curl": count_with_curl,
        "Python": count_with_python,
        "TypeScript": partial(count_with_typescript, typescript),
        "MCP over HTTP": partial(count_with_mcp, "http"),
        "MCP over SSE": partial(count_with_mcp, "sse"),
    }
    counts = dict.fromkeys(clients, 0)
    stop = threading.Event()

    def report(name: str, result: int) -> bool:
        assert result == counts[name] + 1, name
        counts[name] = result
        return not stop.wait(0.1)

    def expect_progress_with(certificate: str) -> None:
        before = dict(counts)

        def has_progressed() -> bool:
            for future in futures:
                if future.done():
                    future.result()
            return all(counts[name] >= before[name] + 3 for name in clients)

        server.wait_until("runs of every client", has_progressed)
        assert ssl.get_server_certificate(("127.0.0.1", server.port)) == server.read(f"{certificate}.crt")

    with ThreadPoolExecutor(len(clients)) as pool:
        futures = [pool.submit(client, server, partial(report, name)) for name, client in clients.items()]
        try:
            expect_progress_with("old")
            server.install("new", key="old")
            server.process.send_signal(signal.SIGHUP)
            server.wait_until("the mismatch to be logged", lambda: "can't be used with the key" in server.log())
            expect_progress_with("old")
            server.install("new", key="new")
            server.process.send_signal(signal.SIGHUP)
            server.wait_until("the reload", lambda: "loaded new certificates" in server.log())
            expect_progress_with("new")
        finally:
            stop.set()
    for future in futures:
        future.result()
    print(f"Runs without a failure: {counts}")


def test_python_does_not_retry_a_rejected_certificate(server: TlsNode) -> None:
    for url, ca_file in (server.url, None), (server.misnamed_url, server.ca_file):
        requests = []
        with mcp_v8.connect(url, ca_file=ca_file, event_hooks={"request": [requests.append]}) as js:
            with pytest.raises(mcp_v8.CertificateError, match="MCP_V8_CA_FILE"):
                js.run("1")
            assert len(requests) == 1


async def test_async_python_reads_the_variable_and_tries_other_nodes(server: TlsNode, monkeypatch: pytest.MonkeyPatch) -> None:
    async with mcp_v8.connect_async(server.url) as js:
        with pytest.raises(mcp_v8.CertificateError):
            await js.run("1")
    monkeypatch.setenv("MCP_V8_CA_FILE", str(server.ca_file))
    async with mcp_v8.connect_async([server.misnamed_url, server.url]) as js:
        assert (await js.run("6 * 7")).result == 42


def test_python_refuses_an_unusable_ca_file(server: TlsNode) -> None:
    for options in {"ca_file": "missing.crt"}, {"ca_file": __file__}, {"ca_file": server.ca_file, "verify": False}:
        with pytest.raises(ValueError, match="ca_file"):
            mcp_v8.connect(server.url, **options)


@pytest.mark.parametrize("runtime", [NODE, DENO], ids=["node", "deno"])
def test_typescript_does_not_retry_a_rejected_certificate(server: TlsNode, typescript: Application, runtime: list[str]) -> None:
    code = """
        const { url, misnamed, ca, other_ca, retry_ms } = input;
        assert.equal((await connect([misnamed, url], { ca }).run("6 * 7")).result, 42);
        const rejected = { name: "CertificateError", message: /private CA/ };
        // This client must not reuse the connection that the first one has verified.
        await assert.rejects(connect(url, { ca: other_ca, retry_ms }).run("1"), rejected);
        await assert.rejects(connect(misnamed, { ca, retry_ms }).session("a"), rejected);
        if (!globalThis.Deno) await assert.rejects(connect(url, { retry_ms }).session("a"), rejected);
        assert.throws(() => connect(url, { ca: "root.crt" }), /text of a PEM file/);
    """
    issue(server.directory, "other", None)
    values = {"url": server.url, "misnamed": server.misnamed_url, "ca": server.read("root.crt"), "other_ca": server.read("other.crt")}
    typescript(code, runtime=runtime, retry_ms=RETRY_SECS * 1000, **values)


def test_typescript_uses_the_roots_of_node(server: TlsNode, typescript: Application) -> None:
    code = 'assert.equal((await connect(input.url).run("6 * 7")).result, 42);'
    typescript(code, env={"NODE_EXTRA_CA_CERTS": server.ca_file}, url=server.url)


def test_health_check_needs_no_settings(server: TlsNode) -> None:
    """As in a container, the command sees only one server, and has the same variables."""
    entry = f"/proc/{server.process.pid}"
    container = ["bwrap", "--dev-bind", "/", "/", "--tmpfs", "/proc", "--ro-bind", entry, entry]
    report = json.loads(output_of(*container, PROGRAM, "health", "--json", env=server.environment))
    assert report == {"ready": True, "detail": "ok"}
