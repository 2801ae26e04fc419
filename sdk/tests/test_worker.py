"""The loop that serves all of an owner's tasks."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import anyio
import mcp_v8
import pytest
from bank import approve_elsewhere
from support import PROGRAM, WAIT_SECS

from tests.harness.testbed import Node, wait_until


@contextlib.contextmanager
def running(worker):
    with ThreadPoolExecutor() as pool:
        loop = pool.submit(worker.run)
        try:
            yield
        finally:
            worker.stop()
            loop.result(WAIT_SECS)


def test_two_workers_run_each_call_once(js, approver, bank):
    labels = {"test": "two workers"}
    unlabelled = js.start_task("await tools.note({text: 'unlabelled'})", tools=bank.tools)
    code = "await Promise.all([0, 1, 2].map(n => tools.note({text: `${input}.${n}`}))); await tools.pay({cents: input})"
    # These handles have no tools, so only the workers answer.
    tasks = [js.task(js.start_task(code, input=number, tools=bank.tools, labels=labels).id) for number in range(3)]
    with running(js.worker(bank.tools, labels=labels)), running(js.worker(bank.tools, labels=labels, poll_secs=0.1)):
        for task in tasks:
            task.wait(WAIT_SECS)
            approve_elsewhere(approver, task.id)
        assert [task.result(WAIT_SECS) for task in tasks] == ["paid 0", "paid 1", "paid 2"]
    assert len(bank.calls) == len(set(bank.calls)) == 12
    unlabelled.cancel()


def test_worker_refuses_a_call_that_lacks_its_approval(js, bank):
    session = js.session(tools=[bank.pay])
    task = js.task(session.start_task("await tools.pay({cents: 1}).catch(String)").id)
    with running(js.worker(bank.tools, session=session.name)):
        assert "now needs approval" in task.result(WAIT_SECS)
    assert bank.calls == []


async def test_calls_are_bounded_and_stop_finishes_them(async_js):
    started = []
    is_full = anyio.Event()
    may_return = anyio.Event()

    async def hold(n: int) -> int:
        started.append(n)
        if len(started) == 2:
            is_full.set()
        await may_return.wait()
        return n

    task = await async_js.start_task("await Promise.all([0, 1, 2, 3].map(n => tools.hold({n})))", tools=[hold])
    worker = async_js.worker([hold], calls_max=2, poll_secs=0.1)
    with anyio.fail_after(WAIT_SECS):
        async with anyio.create_task_group() as group:
            group.start_soon(worker.run)
            await is_full.wait()
            assert sorted(call["state"] for call in (await task.info()).waiting.client_calls) == ["claimed", "claimed", "open", "open"]
            worker.stop()
            may_return.set()
    assert len(started) == 2
    assert await task.result(WAIT_SECS) == sorted(started) == [0, 1, 2, 3]


def test_worker_outlasts_its_node_and_ignores_other_owners(caplog):
    calls = []
    has_crashed = threading.Event()

    def crash(owner: str) -> str:
        calls.append(owner)
        node.kill()
        has_crashed.set()
        return "delivered"

    with Node(PROGRAM, "--auth=keys") as node, contextlib.ExitStack() as stack:
        key = node.create_key("app", "--role=admin", "--owner=admin")
        js = stack.enter_context(mcp_v8.connect(node.url, key=key))
        other = stack.enter_context(mcp_v8.connect(node.url, key=node.create_key("other")))
        impatient = stack.enter_context(mcp_v8.connect(node.url, key=key, retry_secs=0))
        foreign = other.start_task("await tools.crash({owner: 'other'})", tools=[crash])
        wait_until("the other owner's call", lambda: foreign.info().waiting.client_calls)
        for _ in range(2):
            stack.enter_context(running(impatient.worker([crash], poll_secs=0.1, lease_secs=WAIT_SECS)))
        task = js.start_task("await tools.crash({owner: 'app'})", tools=[crash])
        assert has_crashed.wait(WAIT_SECS)
        wait_until("the idle worker to notice", lambda: "can't list tasks" in caplog.text)
        node.restart()
        assert (js.task(task.id).result(WAIT_SECS), calls) == ("delivered", ["app"])


def test_invalid_workers_fail(node, bank):
    with mcp_v8.connect(node.url, key="wrong") as js:
        with pytest.raises(ValueError, match="at least one tool"):
            js.worker([])
        with pytest.raises(mcp_v8.AccessError):
            js.worker(bank.tools).run()
