"""JavaScript sessions of 0.6.0 move while three nodes serve, fail and restart."""

import contextlib
import http.client
import itertools
import json
import re
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.harness.releases import released, upgrade_after_full_stop
from tests.harness.testbed import Cluster, Node, reserve_port, wait_until
from tests.product.python.client import Client
from tests.product.python.fixtures import program

from .releases import Operator, engine_of, move_twice, notices

JS = {"language": "javascript"}
VOLATILE = "const at = Date.now(); let n = 0; const next = ((calls) => () => ++calls)(0); require('fs').writeFileSync('at', `${at}`)"
INTACT = "require('fs').readFileSync('at', 'utf8') === `${at}`"


@pytest.fixture(scope="module")
def old_binary(tmp_path_factory):
    return released(6, tmp_path_factory.mktemp("release"))


def upgrade(node):
    assert node.stop() == 0
    node.program = program()
    node.restart()


def test_global_state_survives_two_moves(old_binary):
    with Node(old_binary) as node:
        client = Client(node.port)
        setup = """
            let seed = 42; const { now } = Date, at = now(), seen = [], lap = Temporal.Duration.from({ milliseconds: 1500 });
            Math.random = () => (seed = (seed * 16807) % 2147483647); process.once("job", (id) => seen.push(id));
            Date.now = ((time) => () => time)(5); addEventListener("order", () => {});
        """
        client.result(setup, session="s", **JS)
        for index in range(5):
            client.result(f"{index} // {'x' * 1_000_000}", session="s", **JS)
        move_twice(node, client, ["s"])
        probe = "process.emit('job', 1); process.emit('job', 2); [Math.random(), seen, lap.milliseconds, now() >= at]"
        reply = client.run(probe, session="s", **JS)
        assert reply["result"] == [705894, [1], 1500, True]
        # Only the first move has lost these, and no reply has had its notice.
        [notice] = notices(reply)
        assert re.findall("`([^`]+)`", notice) == ["Date.now", 'addEventListener("order")'], notice


def test_a_session_moves_at_its_next_run(old_binary):
    with Node(old_binary) as node:
        client = Client(node.port)
        operator = Operator(f"--directory-path={node.data}")
        client.result("let n = 1; const next = ((calls) => () => ++calls)(0); next()", session="exact", **JS)
        client.call("/api/sessions", {"name": "clock", "allow_net": ["a.example"], "labels": {"team": "a"}})
        old_heap = client.run(VOLATILE, session="clock", **JS)["heap"]
        keyed = {"code": "++n", "session": "keyed"}
        client.result(VOLATILE, session="keyed", **JS)
        client.call("/api/exec", keyed, headers={"Idempotency-Key": "k"})
        old_record = client.call("/api/sessions/clock")
        upgrade(node)

        # Without the operator's consent, only an exact replay moves a session.
        engine = operator.move("--sweep-percent=0")
        reply = client.run("next()", session="exact", **JS)
        assert (reply["result"], notices(reply)) == (2, [])
        assert client.result("next()", session="clock", **JS) == 1
        assert engine_of(client, "exact") != engine == engine_of(client, "clock")
        assert "--carry-values" in operator.remaining()["clock"]
        assert "1 of 3 sessions have left" in operator.run("status")

        # A suspended engine runs no code, not even to read values.
        operator.move("--carry-values", "--sweep-percent=0")
        operator.run("engines", "suspend", engine)
        assert client.send("/api/exec", {"code": "1", "session": "clock"})[1]["code"] == "engine_suspended"
        assert "engines resume" in operator.remaining()["clock"]
        operator.run("engines", "resume", engine)
        operator.run("engines", "forbid", engine)

        # An upload moves the session, and leaves the notice for the next code.
        client.upload("clock", "new.txt", b"new")
        assert engine_of(client, "clock") != engine
        assert len(notices(client.call("/api/sessions", {"name": "fork", "from": "clock"}))) == 1
        for count in (2, 3, 9):
            status, refusal = client.send("/api/sessions/clock/reset", {"commit": -count})
            assert status == 400 and "reflog" in refusal["detail"], refusal
        node.kill()
        node.restart()
        reply = client.run(f"[{INTACT}, require('fs').readFileSync('new.txt', 'utf8')]", session="clock", **JS)
        [notice] = notices(reply)
        assert reply["result"] == [True, "new"] and "`next` (it is a closure over `calls`)" in notice
        assert "next was not carried" in client.error("next()", session="clock", **JS)["message"]
        assert client.result("function next() { return 5 } next()", session="clock", **JS) == 5
        record = client.call("/api/sessions/clock")
        assert [record[field] for field in ("allow_net", "labels")] == [old_record[field] for field in ("allow_net", "labels")]
        assert client.call("/api/exec", keyed, headers={"Idempotency-Key": "k"})["result"] == 1
        assert client.result("n", session="keyed", **JS) == 1

        # A reset undoes the move, until the operator repeats the command.
        client.call("/api/sessions/clock/reset", {"heap": old_heap})
        assert client.result("next()", session="clock", **JS) == 1
        assert "a reset has returned it" in operator.remaining()["clock"]
        operator.run("engines", "move", engine, "--stop")
        assert client.result("next()", session="clock", **JS) == 2
        operator.move("--carry-values")
        wait_until("the sweep", lambda: not operator.remaining())
        operator.run("engines", "retire", engine)
        assert client.result(INTACT, session="clock", **JS)

        own = engine_of(client, "clock")
        for words, cause in [((own,), "own engine"), ((engine,), "retired"), (("ffff",), "ffff"), ((own, "--sweep-percent=101"), "101")]:
            refusal = operator.attempt("engines", "move", *words)
            assert refusal.returncode != 0 and cause in refusal.stderr, refusal


def test_contributors_still_cannot_approve(old_binary):
    host = f"127.0.0.1:{reserve_port()}"
    node = Node(old_binary, "--auth=keys", "--config=config.toml", "--audit-log=audit.log")
    (node.directory / "config.toml").write_text(f'[net.shop]\nhosts = ["{host}"]\napprove = true\n')
    with node:
        author, starter, other = (Client(node.port, node.create_key(name, "--role", "admin")) for name in ("author", "starter", "other"))
        author.result(VOLATILE, session="s", **JS)
        starter.result("n++", session="s", **JS)
        upgrade(node)
        Operator(f"--directory-path={node.data}").move("--carry-values", "--sweep-percent=0")
        task = starter.task(f"await fetch('http://{host}/', {{ method: 'POST' }})", session="s", **JS)
        path = f"{task.path}/approvals/{task.waiting('approvals')[0]['approval_id']}"
        assert author.send(path, {"approve": True})[0] == 403
        other.call(path, {"approve": False})
        assert len(notices(task.end()["report"])) == 1
        assert node.stop() == 0
        [line] = [json.loads(line) for line in (node.directory / "audit.log").read_text().splitlines() if "MoveSession" in line]
        assert (line["protocol"], line["target"]["session"], line["target"]["change"]) == ("node", "s", "carried")


class Load:
    """Increments each session's counter exactly once in each round, through any node."""

    def __init__(self, clients):
        self.clients = clients
        self.stop = threading.Event()

    def increment(self, session):
        clients = itertools.cycle(self.clients)
        count = 0
        while not self.stop.wait(0.05):
            headers = {"Idempotency-Key": str(uuid.uuid4())}

            def attempt(headers=headers):
                with contextlib.suppress(OSError, http.client.HTTPException):
                    status, reply = next(clients).send("/api/exec", {"session": session, "code": "++n"}, headers=headers)
                    return status not in (429, 503, 504) and reply

            count += 1
            reply = wait_until(f"a run in {session}", attempt, interval_secs=0.1)
            assert reply.get("result") == count, reply
        return count


def test_kills_in_the_middle_lose_nothing(old_binary):
    with Cluster(old_binary, "--auth=keys", environment={"MCP_V8_CLUSTER_SECRET": uuid.uuid4().hex}) as cluster:
        operator = Operator(f"--endpoints={cluster.endpoints}", cluster.nodes[0].environment)
        keys = {owner: cluster.create_key(owner) for owner in ("alice", "bob")}
        clients = [Client(node.port, keys["alice"]) for node in cluster.nodes]
        bob = Client(cluster.nodes[1].port, keys["bob"])
        idle = [f"idle-{number}" for number in range(30)]
        busy = ["busy-1", "busy-2", "busy-3"]
        for session, client in zip([*idle, *busy, "waiting"], itertools.cycle(clients)):
            client.result(f"{VOLATILE}; const owner = 'alice'", session=session, **JS)
        bob.result(f"{VOLATILE}; const owner = 'bob'", session="idle-0", **JS)
        task = clients[2].task("n = await signal('go')", session="waiting", **JS)
        task.waiting("signals")
        engine = engine_of(bob, "idle-0")

        upgrade_after_full_stop(cluster, program())

        load = Load(clients)
        with ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
            stack.callback(load.stop.set)
            counts = [pool.submit(load.increment, session) for session in busy]
            operator.move("--carry-values", "--sweep-percent=20")
            for node, left in zip(cluster.nodes, (30, 22, 14), strict=True):
                wait_until("more moves", lambda left=left: len(operator.remaining()) <= left)
                node.kill()
                node.restart()
            wait_until("the sweep", lambda: list(operator.remaining()) == ["waiting"], timeout_secs=180, interval_secs=0.5)
        assert "moves once that has finished" in operator.remaining()["waiting"]
        task.signal("go", 7)
        task.result()
        wait_until("the last move", lambda: not operator.remaining(), timeout_secs=180, interval_secs=0.5)
        assert json.loads(operator.run("-o", "json", "status"))["engines"][0]["moving"]["initial_sessions"] == 35
        operator.run("engines", "retire", engine)

        expected = dict.fromkeys(idle, 0) | {session: count.result() for session, count in zip(busy, counts, strict=True)}
        for session, count in expected.items():
            reply = clients[0].run(f"[n, owner, {INTACT}]", session=session, **JS)
            assert reply["result"] == [count, "alice", True], (session, reply)
            assert session in busy or len(notices(reply)) == 1
        assert bob.result("owner", session="idle-0", **JS) == "bob"
        assert bob.send("/api/exec", {"code": "1", "heap": clients[0].call("/api/sessions/idle-1")["heap"]})[0] == 404
        # A task's report is the next reply too.
        later = clients[1].task("await sleep(1); await signal('go'); n", session="waiting", **JS)
        later.signal("go", 1)
        report = later.end()["report"]
        assert report["result"] == 7 and len(notices(report)) == 1
