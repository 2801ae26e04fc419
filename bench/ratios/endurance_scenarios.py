"""The scenarios of endurance.py. Each checks its results, and leaves only what the node must clean up by itself."""

import base64
import contextlib
import json
import random
import selectors
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from http.client import HTTPResponse

from harness import Client, Json

from tests.harness.testbed import Node, wait_until

REQUEST_TIMEOUT_SECS = 60
# The node ends abandoned sessions, connections and processes after this long.
IDLE_SECS = 20
SESSION_QUEUE_MAX = 2
CODE_BYTES_MAX = 1 << 20
# More than the kernel buffers for a socket, so that the node must wait for a slow reader.
LARGE_FILE = random.Random(0).randbytes(1 << 16) * 96
LARGE_FILE_SESSION = "large-file"
ROWS = "var rows = Array.from({ length: input }, (_, id) => ({ id, name: `row ${id}` }));"
CONNECT = """
import net from "node:net";
import { once } from "node:events";
const socket = net.connect(input, "127.0.0.1");
const exchange = async (text) => (socket.write(`${text}\\n`), `${await once(socket, "data")}`);
await once(socket, "connect");
"""
JSON_HEADERS = {"Content-Type": "application/json"}
EVENTS_HEADERS = {**JSON_HEADERS, "Accept": "application/json, text/event-stream"}


class LineCounter(socketserver.ThreadingTCPServer):
    """Answers each line with its number within the connection, and ends the connection at the line `bye`."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), LineHandler)
        self.port: int = self.socket.getsockname()[1]
        self.open_connections: set[object] = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class LineHandler(socketserver.StreamRequestHandler):
    server: LineCounter

    def handle(self) -> None:
        self.server.open_connections.add(self)
        with contextlib.suppress(ConnectionError):
            for number, line in enumerate(self.rfile, 1):
                self.wfile.write(str(number).encode())
                if line == b"bye\n":
                    break
        self.server.open_connections.remove(self)


@dataclass
class Case:
    """One execution of a scenario."""

    client: Client
    name: str
    # From 1 to 5,000. A scenario with several variants also chooses one by it.
    size: int
    node: Node
    sse_port: int
    counter_port: int

    def run(self, code: str, **fields: Json) -> Json:
        """Runs code in the case's session."""
        return self.client.run(code, session=self.name, **fields)

    def delete_session(self) -> None:
        send(self.client, "DELETE", f"/api/sessions/{self.name}")

    def create_expiring_session(self) -> None:
        """The session outlasts its connections and processes, so that their own timeouts end them."""
        self.client.call("/api/sessions", {"name": self.name, "idle_secs": 2 * IDLE_SECS})

    @contextlib.contextmanager
    def other_client(self, port: int | None = None) -> Iterator[Client]:
        with contextlib.closing(Client("127.0.0.1", port or self.node.port, timeout=REQUEST_TIMEOUT_SECS)) as client:
            yield client


def expect(actual: Json, expected: Json) -> None:
    if actual != expected:
        raise AssertionError(f"expected {expected!r:.200}, got {actual!r:.200}")


def send(client: Client, method: str, path: str, body: bytes | None = None) -> bytes:
    client.request(method, path, body)
    response = client.getresponse()
    content = response.read()
    if response.status >= 300:
        raise OSError(f"{method} {path} returned {response.status}: {content!r}")
    return content


def task_result(client: Client, task_id: str) -> Json:
    finished = client.call(f"/api/tasks/{task_id}?wait=50")
    expect(finished["status"], "succeeded")
    return finished["report"]["result"]


def tool_call(name: str, **arguments: Json) -> Json:
    return {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": arguments}}


def post(client: Client, path: str, body: Json, headers: dict[str, str] = JSON_HEADERS) -> None:
    """Sends a request without reading its response."""
    client.request("POST", path, json.dumps(body).encode(), headers)


def next_event(stream: HTTPResponse, containing: bytes) -> bytes:
    """Returns the data of the next server-sent event that contains the text."""
    return next(line.removeprefix(b"data:").strip() for line in stream if line.startswith(b"data:") and containing in line)


def prepare(client: Client) -> None:
    client.run("1", session=LARGE_FILE_SESSION)
    send(client, "PUT", f"/api/sessions/{LARGE_FILE_SESSION}/files/large.bin", LARGE_FILE)


def stateless(case: Case) -> None:
    code = f"{ROWS} console.log(rows[0]); JSON.parse(JSON.stringify(rows)).length"
    expect(case.client.run(code, input=case.size)["result"], case.size)


def session(case: Case) -> None:
    case.run(ROWS, input=case.size)
    for added in range(1, 6):
        expect(case.run("rows.push({})")["result"], case.size + added)
    case.delete_session()


def branches(case: Case) -> None:
    heap = case.run(ROWS, input=case.size)["heap"]
    for _ in range(5):
        expect(case.client.run("rows.push({})", heap=heap)["result"], case.size + 1)
    case.delete_session()


def forks(case: Case) -> None:
    case.run(ROWS, input=case.size)
    parent = case.name
    for depth in 1, 2:
        fork = f"{case.name}-{depth}"
        case.client.call("/api/sessions", {"name": fork, "from": parent})
        for name in fork, parent:
            expect(case.client.run("rows.push({})", session=name)["result"], case.size + depth)
        send(case.client, "DELETE", f"/api/sessions/{parent}")
        parent = fork
    send(case.client, "DELETE", f"/api/sessions/{parent}")


def files(case: Case) -> None:
    content = random.Random(case.name).randbytes(case.size * 50)
    case.run("import fs from 'node:fs'")
    send(case.client, "PUT", f"/api/sessions/{case.name}/files/in.bin", content)
    case.run("fs.writeFileSync('out.bin', fs.readFileSync('in.bin').reverse())")
    expect(send(case.client, "GET", f"/api/sessions/{case.name}/files/out.bin"), content[::-1])
    case.delete_session()


def task(case: Case) -> None:
    task_id = case.client.call("/api/tasks", {"code": f"{ROWS} rows.length", "input": case.size})["task_id"]
    expect(task_result(case.client, task_id), case.size)


def program(case: Case) -> None:
    code = f"{ROWS} await sleep(1500); rows.length + await signal('add')"
    task_id = case.client.call("/api/tasks", {"code": code, "input": case.size})["task_id"]
    case.client.call(f"/api/tasks/{task_id}/signals/add", 7)
    expect(task_result(case.client, task_id), case.size + 7)


def kept_connection(case: Case) -> None:
    """The connection lasts for several runs. The code, the server, a deletion or the idle timeout ends it."""
    case.create_expiring_session()
    case.run(CONNECT, input=case.counter_port)
    for number in "12":
        expect(case.run("await exchange('hello')")["result"], number)
    match case.size % 4:
        case 0:
            case.run("socket.destroy(); 0")
        case 1:
            expect(case.run("await exchange('bye')")["result"], "3")
        case 2:
            case.delete_session()


def kept_process(case: Case) -> None:
    """The process lasts for several commands. A command, a deletion or the idle timeout ends it."""
    case.create_expiring_session()
    # The argument lets the final check find the process even if it has lost its parent.
    started = case.run(f"(exec -a kept-by-{case.node.process.pid} sleep infinity) & echo $! >pid", language="bash", keep_processes=True)
    expect(len(started["processes"]), 1)
    expect(case.run("kill -0 $(<pid)", language="bash")["exit_code"], 0)
    match case.size % 3:
        case 0:
            case.run("kill -9 -1", language="bash")
        case 1:
            case.delete_session()


def large_mcp_call(case: Case) -> None:
    """Sends and receives up to 0.7 MB, as JSON, in an event stream or over `/sse`."""
    rows = [{"id": number, "name": f"row {number}"} for number in range(case.size * 4)]
    call = tool_call("run_js", code="console.log(JSON.stringify(input)); input.length", input=rows)
    if case.size % 3 == 0:
        with case.other_client(case.sse_port) as listener, case.other_client(case.sse_port) as sender:
            listener.request("GET", "/sse?replies=structured")
            stream = listener.getresponse()
            endpoint = next_event(stream, b"/message").decode()
            hello = {"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": {"name": "endurance", "version": "1"}}
            handshake: Json = [{"id": 0, "method": "initialize", "params": hello}, {"method": "notifications/initialized"}]
            for message in *handshake, call:
                post(sender, endpoint, {"jsonrpc": "2.0", **message})
                expect(status_of(sender), 202)
            reply = next_event(stream, b'"structuredContent"')
            stream.close()
    else:
        post(case.client, "/mcp?replies=structured", call, JSON_HEADERS if case.size % 3 == 1 else EVENTS_HEADERS)
        reply = case.client.getresponse().read().strip().rpartition(b"\ndata:")[2].removeprefix(b"data:")
    expect(json.loads(reply)["result"]["structuredContent"]["result"], len(rows))


def status_of(client: Client) -> int:
    response = client.getresponse()
    response.read()
    return response.status


def invalid_request(case: Case) -> None:
    rows = json.dumps([{"a": 0}] * case.size * 20)
    path, body, status = [
        ("/api/exec", f'{{"code": "1", "input": {rows}', 400),
        ("/api/exec", f'{{"code": "1", "input": {rows}, "heap_mb": 99999}}', 400),
        ("/mcp", f'{{"jsonrpc": "2.0", "params": {rows}', 400),
        ("/api/exec", f'{{"code": "{" " * (CODE_BYTES_MAX + 1)}"}}', 413),
    ][case.size % 4]
    case.client.request("POST", path, body.encode(), JSON_HEADERS)
    expect(status_of(case.client), status)


def full_queue(case: Case) -> None:
    """More runs arrive than may wait for a busy session. Those that are refused have no effect."""
    case.run("var count = 0")
    busy = case.client.call("/api/exec", {"code": "await sleep(25000)", "session": case.name}, headers={"Prefer": "respond-async"})
    path = f"/api/executions/{busy['execution_id']}"
    wait_until("the run to start", lambda: case.client.call(path)["status"] != "queued", timeout_secs=REQUEST_TIMEOUT_SECS)
    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as responses:
        clients = [stack.enter_context(case.other_client()) for _ in range(SESSION_QUEUE_MAX + 2)]
        for client in clients:
            post(client, "/api/exec", {"code": "++count", "session": case.name})
            responses.register(client.sock, selectors.EVENT_READ)
        responses.select(REQUEST_TIMEOUT_SECS)
        send(case.client, "POST", f"{path}/cancel")
        statuses = [status_of(client) for client in clients]
    expect(set(statuses), {200, 429})
    expect(case.run("count")["result"], statuses.count(200))
    case.delete_session()


def abandoned_body(case: Case) -> None:
    """The client leaves in the middle of its request."""
    upload = f"/api/sessions/{LARGE_FILE_SESSION}/files/{case.name}"
    method, path = [("POST", "/api/exec"), ("POST", "/mcp"), ("PUT", upload)][case.size % 3]
    start = b'{"input": "' + b"x" * case.size * 200
    case.client.request(method, path, start, {**JSON_HEADERS, "Content-Length": str(2 * len(start))})
    time.sleep(0.5)


def abandoned_run(case: Case) -> None:
    """The client leaves while its code runs, or while it waits for its turn in a session."""
    code = "console.log('started'); await sleep(1500)"
    match case.size % 4:
        case 0:
            post(case.client, "/api/exec", {"code": code})
        case 1:
            post(case.client, "/api/exec", {"code": code}, EVENTS_HEADERS)
        case 2:
            post(case.client, "/mcp", tool_call("run_js", code=code), EVENTS_HEADERS)
        case 3:
            case.create_expiring_session()
            case.client.call("/api/exec", {"code": code, "session": case.name}, headers={"Prefer": "respond-async"})
            post(case.client, "/api/exec", {"code": "1", "session": case.name})
    time.sleep(0.5)


def slow_reader(case: Case) -> None:
    """Asks for a large response over HTTP or MCP, and pauses. It then reads the rest, or leaves."""
    is_download, leaves = divmod(case.size % 4, 2)
    case.client.connect()
    case.client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
    if is_download:
        case.client.request("GET", f"/api/sessions/{LARGE_FILE_SESSION}/files/large.bin")
    else:
        uri = f"workspace://{LARGE_FILE_SESSION}/large.bin"
        post(case.client, "/mcp", {"jsonrpc": "2.0", "id": 1, "method": "resources/read", "params": {"uri": uri}})
    with case.client.getresponse() as response:
        content = b""
        for _ in range(6):
            content += response.read(1 << 16)
            time.sleep(0.5)
        if not leaves:
            content += response.read()
            expect(content if is_download else base64.b64decode(json.loads(content)["result"]["contents"][0]["blob"]), LARGE_FILE)
        expect(response.status, 200)


Scenario = Callable[[Case], None]
WEIGHTS: dict[Scenario, int] = {
    stateless: 10,
    session: 3,
    branches: 1,
    forks: 1,
    files: 2,
    task: 3,
    program: 1,
    kept_connection: 2,
    kept_process: 1,
    large_mcp_call: 2,
    invalid_request: 2,
    full_queue: 1,
    abandoned_body: 1,
    abandoned_run: 2,
    slow_reader: 1,
}
# These sizes select every variant of every scenario.
VARIANT_SIZES = range(1000, 1004)
