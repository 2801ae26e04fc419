"""Kept processes and forwarded ports, in both libraries."""

import random
import socket
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import anyio
import httpx
import mcp_v8
import pytest
from support import ROOT, WAIT_SECS
from typescript import DENO, NODE, Application

from tests.harness.testbed import wait_until

SERVER = {"server.py": (ROOT / "tests/it/access/forward_server.py").read_text()}
PORT = 8000


@pytest.fixture
def session(node: SimpleNamespace) -> Iterator[mcp_v8.Session]:
    """The fixture `js` goes through a proxy that cannot pass WebSockets."""
    with mcp_v8.connect(node.url, key=node.key) as client:
        session = client.session(uuid.uuid4().hex)
        run = session.bash("python3 server.py", files=SERVER, keep_processes=True, check=True)
        assert [process["ports"] for process in run.processes] == [[PORT]]
        yield session
        session.delete()


def connect(port: int) -> socket.socket:
    return socket.create_connection(("localhost", port), timeout=WAIT_SECS)


def read_to_end(connection: socket.socket) -> bytes:
    return b"".join(iter(lambda: connection.recv(1 << 16), b""))


def assert_echoes(port: int, size: int) -> None:
    sent = random.Random(size).randbytes(size)
    with connect(port) as connection, ThreadPoolExecutor() as pool:
        received = pool.submit(read_to_end, connection)
        connection.sendall(b"e" + sent)
        connection.shutdown(socket.SHUT_WR)
        is_equal = received.result() == sent + b"bye"
    assert is_equal


def test_processes_match_the_api(js: mcp_v8.Client) -> None:
    session = js.session()
    assert session.processes() == []
    session.start_task("sleep 600 &", language="bash", keep_processes=True).wait()
    assert [process["ports"] for process in session.processes()] == [[]]
    session.delete()


def test_blocking_forward(session: mcp_v8.Session) -> None:
    with session.forward(PORT) as forward:
        assert forward.url == f"http://localhost:{forward.port}"
        for size in 0, 125, 126, 8 << 20:
            assert_echoes(forward.port, size)
        with connect(forward.port) as connection:
            connection.sendall(b"h")
            assert read_to_end(connection) == b"hello"
            connection.sendall(bytes(1 << 20))
        assert session.bash("until [ -s /tmp/count ]; do sleep 0.05; done; cat /tmp/count").stdout == b"1048576"
        abandoned = connect(forward.port)
        abandoned.sendall(b"e!")
        assert abandoned.recv(1) == b"!"
    with abandoned, pytest.raises(ConnectionResetError):
        abandoned.recv(1)
    with pytest.raises(OSError, match=r"refused|assign"):
        connect(forward.port)


def test_forward_reports_failures(session: mcp_v8.Session, node: SimpleNamespace, caplog: pytest.LogCaptureFixture) -> None:
    with pytest.raises(ValueError, match="from 1 to 65535"):
        session.forward(0)
    with session.forward(PORT + 1) as forward:
        with pytest.raises(ConnectionResetError), connect(forward.port) as connection:
            connection.recv(1)
        wait_until("the reason", lambda: f"port {PORT + 1} failed" in caplog.text)
        with pytest.raises(OSError, match="in use"), session.forward(PORT, local_port=forward.port):
            pass
    with mcp_v8.connect(node.url, key=node.key, transport=httpx.HTTPTransport()) as client:
        forwarding = client.get_session(session.name).forward(PORT)
        with pytest.raises(mcp_v8.Error, match="connect_async"), forwarding:
            pass
    session.delete()
    with pytest.raises(mcp_v8.NotFoundError), session.forward(PORT):
        pass


@pytest.mark.anyio
async def test_asynchronous_forward(session: mcp_v8.Session, node: SimpleNamespace, dead_url: str) -> None:
    async with mcp_v8.connect_async([dead_url, node.url], key=node.key) as client:
        handle = await client.get_session(session.name)
        assert [process["ports"] for process in await handle.processes()] == [[PORT]]
        async with handle.forward(PORT) as forward:
            await anyio.to_thread.run_sync(assert_echoes, forward.port, 8 << 20)


TYPESCRIPT = """
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { Buffer } from "node:buffer";
import net from "node:net";

const session = await connect(input.url, { key: input.key }).session();
const run = await session.bash("python3 server.py", { files: input.files, keep_processes: true });
assert.deepEqual(run.processes.map(({ ports }) => ports), [[8000]]);
assert.deepEqual(await session.processes(), run.processes);
await assert.rejects(session.forward(0), RangeError);

const open = ({ port }) => net.connect({ host: "127.0.0.1", port, allowHalfOpen: true });
async function readToEnd(socket) {
  const chunks = [];
  await once(socket.on("data", (chunk) => chunks.push(chunk)), "end");
  return Buffer.concat(chunks);
}
const failures = [];
const forward = await session.forward(8000, { on_error: (error) => failures.push(error) });
assert.equal(forward.url, `http://localhost:${forward.port}`);
for (const size of [0, 125, 126, 8 << 20]) {
  const sent = randomBytes(size);
  const echo = await readToEnd(open(forward).end(Buffer.concat([Buffer.from("e"), sent])));
  assert.ok(echo.equals(Buffer.concat([sent, Buffer.from("bye")])), `${size} bytes`);
}
const upload = open(forward);
upload.write("h");
assert.equal(String(await readToEnd(upload)), "hello");
upload.end(Buffer.alloc(1 << 20));
assert.equal((await session.bash("until [ -s /tmp/count ]; do sleep 0.05; done; cat /tmp/count")).stdout, "1048576");
assert.deepEqual(failures, []);
await assert.rejects(session.forward(8000, { local_port: forward.port }), { code: "EADDRINUSE" });

const closed = await session.forward(8001, { on_error: (error) => failures.push(error) });
await assert.rejects(readToEnd(open(closed)), { code: "ECONNRESET" });
assert.match(failures[0].problem.detail, /8001/);
await closed.close();

const abandoned = open(forward);
abandoned.write("e!");
await once(abandoned, "data");
await Promise.all([assert.rejects(readToEnd(abandoned), { code: "ECONNRESET" }), forward.close()]);
await session.delete();
console.log("forwarded");
"""


@pytest.mark.parametrize("runtime", [NODE, DENO], ids=["node", "deno"])
def test_typescript_forward(typescript: Application, node: SimpleNamespace, runtime: list[str]) -> None:
    assert typescript(TYPESCRIPT, runtime=runtime, url=node.url, key=node.key, files=SERVER) == "forwarded\n"
