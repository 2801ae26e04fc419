"""Ties asyncio's tasks to the run that created them. The event loop itself is JavaScript's, and is always running."""

import asyncio
import itertools
import json
import linecache
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from contextvars import Context, ContextVar, copy_context
from inspect import isawaitable
from typing import Any

from _mcp_v8_core import schedule
from pyodide.webloop import PyodideFuture, PyodideTask, WebLoop, WebLoopPolicy

from . import abandonment, operations, origins, runs, texts
from .abandonment import executor_results
from .timers import _result_of

CANCEL_GRACE_SECS = 5
# Each one suspends a stack of its own.
NESTED_RUNS_MAX = 50
TASKS_NAMED_MAX = 5
WARNING_BYTES_MAX = 1000

type TaskSet = dict[asyncio.Task[Any], None]

_callback_ids = itertools.count()
_callbacks: dict[int, tuple[Any, asyncio.Handle]] = {}
# The unfinished tasks of the enclosing `asyncio.run`.
_scope: ContextVar[TaskSet | None] = ContextVar("asyncio_run_tasks", default=None)
_depth = ContextVar("asyncio_run_depth", default=0)
# Tasks that have outlived their run. The references keep their `finally` blocks from running during a later run.
_abandoned: set[asyncio.Task[Any]] = set()


def install() -> None:
    WebLoop.call_soon = _call_soon
    WebLoop.create_task = _create_task
    # Pyodide's version logs a failure as unhandled even if the code awaits the future later.
    WebLoop.create_future = lambda loop: PyodideFuture(loop=loop)
    WebLoop.run_until_complete = lambda _loop, future: wait(future)
    # A second loop would become the running one, and the tasks of the first could not continue.
    loop = asyncio.get_event_loop()
    WebLoopPolicy.new_event_loop = lambda _policy: loop
    asyncio.run = _asyncio_run
    for future_type in PyodideTask, PyodideFuture, operations.Operation:
        abandonment.watch(future_type)


def wait[T](awaitable: Awaitable[T]) -> T:
    """Blocks until the result is ready. Unlike with `run_sync`, neither it nor an exception passes through JavaScript."""
    result: T = operations.block(asyncio.ensure_future(awaitable))
    return result


def run_top_level[T](coroutine: Coroutine[Any, Any, T], context: Context) -> T:
    return wait(asyncio.get_running_loop().create_task(coroutine, name="main", context=context))


def run_callback(callback_id: int) -> None:
    if (script := operations.active_script) is not None:
        waiting: Any = _callbacks[callback_id][1]
        # Pyodide resumes a suspended call from outside its context, so `block` makes this check itself.
        if not script.owns(waiting.get_context()) and type(waiting._callback).__name__ != "FutureDoneCallback":
            script.held_callbacks.append(callback_id)
            return
    loop, handle = _callbacks.pop(callback_id)
    owner = getattr(handle._callback, "__self__", None)  # type: ignore[attr-defined]
    if handle.cancelled() or (isinstance(owner, asyncio.Task) and owner in _abandoned):
        return
    loop._install_asyncgen_hooks()
    # A task stores these two for whoever awaits it, and also raises them to stop the loop.
    with suppress(SystemExit, KeyboardInterrupt):
        handle._run()
    # A traceback can keep this frame, and a failed task must be freed before asyncio reports it.
    del handle, owner


def end_run(state: runs.Run) -> None:
    _finish_executor_calls(state.tasks)
    _cancel_leftovers(state)
    # asyncio would log these when it frees the tasks, which can be in a later run or never.
    errors = [task.exception() for task in (*state.failed_tasks, *state.tasks) if _has_unseen_error(task)]
    state.failed_tasks.clear()
    if errors:
        described = texts.describe(errors[:TASKS_NAMED_MAX], WARNING_BYTES_MAX)[0]
        state.warnings.append(f"{len(errors)} of the run's asyncio tasks failed without being awaited: {described}")


def _finish_executor_calls(tasks: TaskSet) -> None:
    """Like threads, they run even if nothing awaits them."""
    results = [executor_results[task] for task in tasks if task in executor_results and not executor_results[task].done()]
    if results and runs.current.cancellation is None:
        wait(asyncio.wait(results))


def _has_unseen_error(task: asyncio.Task[Any]) -> bool:
    return task._log_traceback


def _note_failure(task: asyncio.Task[Any]) -> None:
    if _has_unseen_error(task):
        failed = runs.current.failed_tasks
        # Usually the code has awaited the previous failure by now, and a long program must not keep them all.
        while failed and not _has_unseen_error(failed[-1]):
            failed.pop()
        failed.append(task)


def _cancel_leftovers(state: runs.Run) -> None:
    tasks = _leftovers(state)
    if not tasks:
        return
    if state.cancellation is not None:
        # The node limits the time for this clean-up.
        _cancel(tasks, None)
        return
    names = ", ".join(getattr(task.get_coro(), "__qualname__", task.get_name()) for task in tasks[:TASKS_NAMED_MAX])
    more = f" and {len(tasks) - TASKS_NAMED_MAX} more" if len(tasks) > TASKS_NAMED_MAX else ""
    state.warnings.append(f"The run ended and cancelled its unfinished asyncio tasks: {names}{more}. Await a task to let it finish.")
    _cancel(tasks, CANCEL_GRACE_SECS)
    abandon_leftovers(state)


def abandon_leftovers(state: runs.Run) -> None:
    _abandoned.update(_leftovers(state))


def _leftovers(state: runs.Run) -> list[asyncio.Task[Any]]:
    # A task that only wraps a call which was already sent is left to the worker, which waits for it as in JavaScript.
    return [task for task in state.tasks if not task.done() and getattr(task.get_coro(), "cr_code", None) is not _result_of.__code__]


def awaiting_frames() -> str:
    """Returns the frames of the run's oldest task, innermost first, in the format of location.js."""
    frames = []
    task = next(iter(runs.current.tasks), None)
    coroutine: Any = task and task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        file = frame.f_code.co_filename
        source = linecache.getline(file, frame.f_lineno) if file.startswith("<") else ""
        frames.append({"file": file, "line": frame.f_lineno, "name": frame.f_code.co_name, "source": source})
        coroutine = coroutine.cr_await
    return json.dumps(frames[::-1])


def _cancel(tasks: list[asyncio.Task[Any]], grace_secs: float | None) -> None:
    cancellation = runs.current.cancellation
    for task in tasks:
        if cancellation is None or not cancellation.has_reached(task):
            task.cancel()
    wait(asyncio.wait(tasks, timeout=grace_secs))


def _call_soon(loop: Any, callback: Callable[..., object], *args: object, context: Context | None = None) -> asyncio.Handle:
    # A future passes the context of whoever waits for it, who does not become clean-up by being woken.
    handle = asyncio.Handle(callback, args, loop, origins.keep_origin(None) if context is None else context)
    callback_id = next(_callback_ids)
    _callbacks[callback_id] = (loop, handle)
    schedule(callback_id)
    return handle


def _create_task(loop: Any, coro: Coroutine[Any, Any, Any], **options: Any) -> asyncio.Task[Any]:
    if runs.current.is_cancelling:
        options["context"] = origins.keep_origin(options.get("context"))
    factory = loop.get_task_factory()
    task: asyncio.Task[Any] = factory(loop, coro, **options) if factory else PyodideTask(coro, loop=loop, **options)
    task.add_done_callback(_note_failure)
    for tasks in runs.current.tasks, _scope.get():
        if tasks is not None:
            tasks[task] = None
            task.add_done_callback(tasks.pop)
    return task


def _asyncio_run[T](main: Awaitable[T], *, debug: bool | None = None, loop_factory: object = None) -> T:
    """Runs `main` on the only event loop, and then cancels the tasks that it has left behind."""
    tasks: TaskSet = {}
    try:
        return run_in_scope(main, copy_context(), tasks)
    finally:
        close_scope(tasks)


def run_in_scope[T](main: Awaitable[T], context: Context, tasks: TaskSet) -> T:
    """Keeps the unfinished tasks that `main` creates in `tasks`."""
    if not isawaitable(main):
        raise TypeError("An asyncio.Future, a coroutine or an awaitable is required")
    if _depth.get() >= NESTED_RUNS_MAX:
        raise RecursionError(f"asyncio.run is nested more than {NESTED_RUNS_MAX} times")
    context.run(_scope.set, tasks)
    context.run(_depth.set, _depth.get() + 1)
    if not asyncio.iscoroutine(main):
        return wait(context.run(lambda: asyncio.ensure_future(main)))
    task: asyncio.Task[T] = asyncio.get_event_loop().create_task(main, context=context)
    tasks[task] = None
    task.add_done_callback(lambda _: tasks.pop(task, None))
    return wait(task)


def close_scope(tasks: TaskSet) -> None:
    _finish_executor_calls(tasks)
    if unfinished := [task for task in tasks if not task.done()]:
        _cancel(unfinished, None)
