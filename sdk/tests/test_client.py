"""The Python library's operations, against a real node."""

import asyncio
import functools
import itertools
import json
import json.scanner
import pickle
import sqlite3
from dataclasses import dataclass
from datetime import date
from typing import Annotated

import anyio
import mcp_v8
import pytest
from pydantic import Field
from support import WAIT_SECS, orders

SLEEP = "console.log('started'); await new Promise(resolve => setTimeout(resolve, 100_000))"


def test_run(js):
    lines = []
    text = "é\u2028\x85😀" * 10_000
    run = js.run("console.log('a\\nb'); return input", input=text, files={"a": b"\xff"}, return_files=["a"], on_output=lines.append)
    assert (run.result, run.files, lines) == (text, {"a": b"\xff"}, ["a\nb"])
    with pytest.raises(mcp_v8.RunError, match=r"RangeError: no \(line 1\)") as raised:
        js.run("console.log(1); throw new RangeError('no')")
    assert pickle.loads(pickle.dumps(raised.value)).run.output == "1\n"
    assert js.run("1 +", check=False).error.code == "syntax_error"


def test_live_output_as_lines_and_as_text(js):
    lines, texts = [], []
    code = r"for (const text of ['12', '50\n', '\r1%', '\r2%', '\n']) { process.stdout.write(text); await sleep(40) }"
    run = js.run(code, on_output=lines.append, on_text=texts.append)
    assert lines == ["1250", "\r1%", "\r2%"]
    assert "".join(texts) == run.output == "1250\n\r1%\r2%\n"


def test_a_result_that_is_too_deep_to_parse(monkeypatch, js):
    # The depth at which the parser in C gives up depends on Python's version. That of the other parser is the recursion limit.
    decoder = json.JSONDecoder()
    monkeypatch.setattr(decoder, "scan_once", json.scanner.py_make_scanner(decoder))
    monkeypatch.setattr(json, "_default_decoder", decoder)
    with pytest.raises(mcp_v8.Error, match="nested too deeply"):
        js.run("let x = 1; for (let i = 0; i < 2000; i++) x = [x]; x")


def test_error_text_has_causes_and_fields(js):
    def text(code):
        return js.run(code, check=False).text

    caused = text("throw Object.assign(new Error('load {failed}', {cause: new TypeError('why')}), {status: 404})")
    assert caused == "Error: load {failed} (line 1) {\n  [cause]: TypeError: why,\n  status: 404\n}"
    assert "RangeError: inner" in text("await Promise.any([Promise.reject(new RangeError('inner'))])")
    assert "[cause]: 7" in text("throw new Error('', {cause: 7})")
    assert text("throw new Error('a {b}')") == "Error: a {b} (line 1)"


def test_chart_and_reply_for_a_model(js):
    code = """'<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><rect width="5" height="5"/></svg>'"""
    for run in js.run(code), js.start_task(code).wait(WAIT_SECS).report:
        assert run.png.startswith(b"\x89PNG")
        assert [image.data for image in run.model_reply.images] == [run.png]


def test_a_result_is_complete_or_absent(js):
    assert js.start_task("({totals: new Map([['a', 1]])})").result(WAIT_SECS) == {"totals": {"a": 1}}
    with pytest.raises(mcp_v8.Error, match="no JSON form"):
        js.start_task("({rows: [Promise.resolve(1)]})").result(WAIT_SECS)
    with pytest.warns(mcp_v8.RunWarning, match=r"rows\[0\]"):
        assert js.start_task("({rows: [NaN]})").result(WAIT_SECS) == {"rows": [None]}


def test_command(js):
    run = js.session(tools=[orders]).bash('cat; printf "$A $PWD" >&2; exit 3', stdin=b"\xff\0", env={"A": "a"}, cwd="/tmp")
    assert (run.exit_code, run.stdout, run.stderr) == (3, b"\xff\0", b"a /tmp")


def test_errors(js, node):
    with pytest.raises(mcp_v8.InvalidRequestError, match=r"limit_too_large.*heap_mb"):
        js.run("1", heap_mb=10**6)
    with mcp_v8.connect(node.url, key="wrong") as stranger, pytest.raises(mcp_v8.AccessError):
        stranger.run("1")
    with pytest.raises(ValueError, match="http://"):
        mcp_v8.connect("localhost")
    with pytest.raises(ValueError, match="not a valid name"):
        js.delete_template("..")
    with pytest.raises(ValueError, match="two tools"):
        js.run("1", tools=[orders, orders])
    with pytest.raises(TypeError, match="named parameters"):
        mcp_v8.Tool(lambda *rows: rows)


@dataclass
class Stay:
    start: date
    nights: int = 1


def test_type_hints_validate_and_convert_arguments(js):
    def extend(stay: Stay, schema: Annotated[int, Field(gt=0)] = 2) -> Stay:
        return Stay(stay.start.replace(day=1), stay.nights + schema)

    session = js.session(tools=[extend, functools.partial(orders, customer="c2")])
    assert session.run("await tools.extend({stay: {start: '2026-03-04'}})").result == {"start": "2026-03-01", "nights": 3}
    assert session.run("await tools.orders()").result == []
    for call in "extend({stay: {}})", "extend({stay: {start: '2026-03-04'}, schema: 0})", "orders({customer: 'c1'})":
        assert session.run(f"await tools.{call}.catch(error => error.code)").result == "invalid_arguments"


@pytest.mark.parametrize(
    ("function", "message"),
    [
        (lambda: 1 / 0, "ZeroDivisionError"),
        (lambda: object(), "can't be sent"),
        (lambda: float("nan"), "can't be sent"),
        (lambda: "x" * (9 << 20), "can't be sent"),
    ],
)
def test_tool_failure_reaches_the_code(node, function, message):
    with mcp_v8.connect(node.url, key=node.key) as js:
        assert message in js.run("await tools.f().catch(error => error.message)", tools=[mcp_v8.Tool(function, name="f")]).result


def test_result_limit_counts_utf8_bytes(node):
    tool = mcp_v8.Tool(lambda: "é" * 1_500_000, name="f")
    with mcp_v8.connect(node.url, key=node.key) as js:
        assert js.run("(await tools.f()).length", tools=[tool]).result == 1_500_000


def test_blocking_client_runs_tools_on_the_calling_thread(js):
    database = sqlite3.connect(":memory:")

    def double(n: int):
        return database.execute("select 2 * ?", [n]).fetchone()[0]

    async def one():
        await anyio.sleep(0)
        return 1

    assert js.run("await Promise.all([tools.one(), tools.double({n: 1}), tools.double({n: 2})])", tools=[double, one]).result == [1, 2, 4]


def test_buffered_calls_do_not_start_after_a_timeout(js):
    session = js.session()
    session.run("let calls = 0")
    # The inner run waits for the outer one to time out.
    tool = mcp_v8.Tool(lambda: session.run("++calls").result, name="f")
    assert session.run("await Promise.all([tools.f(), tools.f()])", tools=[tool], timeout_ms=3000, check=False).status == "timed_out"
    assert session.run("calls").result == 1


async def test_blocking_client_works_inside_an_event_loop(js):
    session = js.session(tools=[orders])
    assert session.run("(await tools.orders({customer: 'c1'})).length").result == 2
    assert next(session.history()).result == 2


async def test_async_tools_run_concurrently(async_js):
    arrivals = itertools.count()
    pairs = [anyio.Event(), anyio.Event()]

    async def meet():
        pair, is_second = divmod(next(arrivals), 2)
        if is_second:
            pairs[pair].set()
        await pairs[pair].wait()
        return pair

    session = await async_js.session(tools=[meet, orders])
    code = "await Promise.all([tools.meet(), tools.meet(), tools.orders({customer: 'c2'})])"
    assert (await session.run(code)).result == [0, 0, []]
    assert [commit.code async for commit in session.history()] == [code]
    assert await (await session.start_task(code)).result(WAIT_SECS) == [1, 1, []]
    await session.delete()
    with pytest.raises(mcp_v8.NotFoundError):
        await session.run("1")


async def test_cancellation_stops_the_run(async_js):
    session = await async_js.session()
    with anyio.CancelScope() as scope:
        await session.run(f"var a = 1; {SLEEP}", on_output=lambda _: scope.cancel())
    assert (await session.run("typeof a")).result == "undefined"


def test_interrupt_stops_the_run(js):
    def interrupt(line):
        raise KeyboardInterrupt

    session = js.session()
    with pytest.raises(KeyboardInterrupt):
        session.run(f"var a = 1; {SLEEP}", on_output=interrupt)
    assert session.run("typeof a").result == "undefined"


def test_sessions(js):
    session = js.session("a/b ?é%", labels={"test": "sessions"}, idle_secs=3600)
    runs = [session.run(f"var n = {n}") for n in range(1, 23)]
    assert [commit.number for commit in session.history()] == list(range(22, 0, -1))
    assert session.fork(commit=2).run("n").result == 2
    session.reset(3)
    assert js.session(session.name).run("n").result == 3
    session.reset(runs[4].heap)
    assert js.get_session(session.name).info().commits == 5
    assert [info.session_id for info in js.sessions(prefix="a/", labels={"test": "sessions"})] == [session.id]


def test_undo_and_purge(js):
    session = js.session()
    for n in 1, 2:
        session.run(f"var n = {n}")
    with pytest.raises(mcp_v8.InvalidRequestError, match="has 2"):
        session.reset(-3)
    session.reset(-1)
    assert session.run("n").result == 1
    session.delete()
    assert js.purge(session.name).sessions == 1


async def test_file_list_can_be_awaited_or_iterated(async_js):
    files = (await async_js.session()).files
    await files.write("a", "")
    [entry] = await files.list()
    assert [item async for item in files.list()] == await asyncio.create_task(files.list()) == [entry]


def test_key_of_a_deleted_task_gets_a_final_answer(js):
    task = js.start_task("1", idempotency_key="deleted")
    task.wait(WAIT_SECS)
    task.delete()
    with pytest.raises(mcp_v8.NotFoundError):
        js.start_task("1", idempotency_key="deleted")


def test_label_filter_with_separators(js):
    for labels in {"user": "Doe, Jane"}, {"a=b": "c"}, {"user": " Doe "}, {"user": "a,b=c"}, {"{user": "a+b&c"}, {"user": ""}:
        session = js.session(labels=labels)
        assert [info.session_id for info in js.sessions(labels=labels)] == [session.id]


def test_stale_handle_does_not_reach_a_new_session(js):
    stale = js.session()
    stale.delete()
    current = js.session(stale.name)
    for use in lambda: stale.run("1"), lambda: stale.files.write("a", ""), lambda: stale.start_task("1"), stale.fork, stale.files.list:
        with pytest.raises(mcp_v8.NotFoundError):
            use()
    stale.delete()
    assert current.info().commits == 0


def test_existing_session_must_have_the_requested_allowlist(js):
    for options in {"allow_net": []}, {"allow_net": ["*.Example.test:443"]}, {"allow_tools": ["shop"]}:
        restricted = js.session(**options)
        assert js.session(restricted.name, **options).id == restricted.id
        with pytest.raises(mcp_v8.ConflictError, match="allow_"):
            js.session(js.session().name, **options)


def test_files(js):
    files = js.session().files
    assert files.list() == []
    files.write("d/a #?%.json", '{"entries": []}')
    files.unpack(files.pack("d"), "/tmp/copy")
    assert files.read("/tmp/copy/a #?%.json") == b'{"entries": []}'
    for error, use, path in [
        (IsADirectoryError, files.read, "d"),
        (NotADirectoryError, files.list, "d/a #?%.json"),
        (FileNotFoundError, files.read, "missing"),
        (FileNotFoundError, files.remove, ""),
        (OSError, files.remove, ".."),
    ]:
        with pytest.raises(error):
            use(path)
    assert [entry.name for entry in files.list(recursive=True)] == ["d", "d/a #?%.json"]
    files.remove("d")
    assert files.list(".") == []


def test_directories_and_moves(js):
    files = js.session().files
    files.mkdir("a #?/b")
    files.write("one", "1")
    files.write("two", "2")
    with pytest.raises(FileExistsError):
        files.move("one", "two")
    with pytest.raises(FileNotFoundError):
        files.move("missing", "three")
    files.move("one", "two", overwrite=True)
    files.move("two", "a #?/three")
    assert [entry.name for entry in files.list(recursive=True)] == ["a #?", "a #?/b", "a #?/three"]
    assert files.read("a #?/three") == b"1"


def test_separate_output_of_code(js):
    run = js.run("console.log('out'); process.stderr.write('err')", separate_output=True)
    assert (run.stdout, run.stderr) == (b"out\n", b"err")


def test_templates(js):
    template = js.put_template("rates", "const rate = input", input=2)
    assert js.session(template="rates").run("rate").result == 2
    assert [entry.heap for entry in js.templates()] == [template.heap]
    js.delete_template("rates")
    assert list(js.templates()) == []


def test_task_with_a_question_and_an_approval(js, node, proxy):
    code = "console.log('asking'); await tools.orders({customer: await signal('who', {question: 'Who?'})})"
    task = js.start_task(code, tools=[mcp_v8.Tool(orders, needs_approval=True)], labels={"test": "approval"})
    [question] = task.wait(WAIT_SECS).waiting.signals
    with pytest.raises(TimeoutError):
        task.result(0)
    task.signal("who", "c1", question=question.id)
    [approval] = js.task(task.id).wait(WAIT_SECS).waiting.approvals
    with mcp_v8.connect(proxy.url, key=node.approver_key) as approver:
        assert [entry.arguments for entry in approver.approvals()] == [{"customer": "c1"}]
        approver.decide(approval, approve=True)
    assert task.wait(WAIT_SECS).report.result == orders("c1")
    assert task.output() == "asking\n"
    assert [info.status for info in js.tasks(labels={"test": "approval"})] == ["succeeded"]
    task.delete()
    with pytest.raises(mcp_v8.NotFoundError):
        task.info()


def test_tasks_without_a_value(js):
    with pytest.raises(mcp_v8.RunError, match="ReferenceError"):
        js.start_task("missing").result(WAIT_SECS)
    with pytest.raises(mcp_v8.Error, match="result_bytes"):
        js.start_task("'x'.repeat(5000)", result_bytes=2000).result(WAIT_SECS)
    assert js.start_task("true", language="bash").result(WAIT_SECS) is None
    task = js.start_task("1", delay_ms=3_600_000)
    assert task.output() == ""
    task.cancel()
    with pytest.raises(mcp_v8.RunError, match="cancel"):
        task.result(WAIT_SECS)


def test_agents(js, node):
    agent = js.start_agent("Write a note", project="notes", model="openai/any", budget={"turns": 5})
    assert agent.wait(WAIT_SECS).answer == "Written."
    assert b"+hello" in agent.diff()
    assert agent.apply().files_changed == ["note.txt"]
    assert (node.project / "note.txt").read_text() == "hello\n"
    assert agent.undo().files_changed == ["note.txt"]
    *_, last = agent.events()
    agent.send("Thanks")
    assert agent.wait(WAIT_SECS).answer == "Done."
    assert next(agent.events(after=last.seq)).text == "Thanks"
    fork = agent.fork(1)
    agent.cancel()
    agent.delete()
    assert [info.agent_id for info in js.agents()] == [fork.id]
    assert js.agent(fork.id).info().turns == 1
    fork.delete()
