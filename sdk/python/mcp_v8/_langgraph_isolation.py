"""Separates the functions that code calls from the graph's checkpoint.

LangGraph replays the results of tasks and subgraphs, and the answers to interrupts, by position. Resumed code does not
repeat its earlier calls, so a function would get the result of another call, or the answer to an approval.
"""

import asyncio
import contextlib
import dataclasses
import inspect
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future
from typing import Any, NoReturn

from langchain_core.runnables.config import var_child_runnable_config
from langgraph.config import get_config
from langgraph.constants import CONFIG_KEY_CHECKPOINTER
from langgraph.func import entrypoint

TASK_RUNNER = "__pregel_call"
SCRATCHPAD = "__pregel_scratchpad"
RESUMPTION_KEYS = ("__pregel_resuming", "__pregel_resume_map", "__pregel_replay_state")


@contextlib.contextmanager
def without_replay() -> Iterator[None]:
    config = get_config().copy()
    settings = {key: value for key, value in config["configurable"].items() if key not in RESUMPTION_KEYS}
    scratchpad = dataclasses.replace(settings[SCRATCHPAD], interrupt_counter=_refuse_interrupt, get_null_resume=lambda _consume=False: None)
    config["configurable"] = settings | {CONFIG_KEY_CHECKPOINTER: None, TASK_RUNNER: _run_task, SCRATCHPAD: scratchpad}
    token = var_child_runnable_config.set(config)
    try:
        yield
    finally:
        var_child_runnable_config.reset(token)


def _refuse_interrupt() -> NoReturn:
    raise RuntimeError("a tool that code calls can't use interrupt(); remove that, and set needs_approval")


class _TaskResult(Future[Any]):
    def __await__(self) -> Generator[Any, None, Any]:
        return asyncio.wrap_future(self).__await__()


def _run_task(function: Callable[..., Any], arguments: Any, **options: Any) -> Any:
    """Runs a task in a graph of its own, which applies its retry policy and stores nothing."""

    def start() -> Any:
        return get_config()["configurable"][TASK_RUNNER](function, arguments, **options)

    def run(_input: Any) -> Any:
        return start().result()

    async def run_async(_input: Any) -> Any:
        return await start()

    if inspect.iscoroutinefunction(function):
        return asyncio.ensure_future(entrypoint()(run_async).ainvoke({}))
    result = _TaskResult()
    try:
        result.set_result(entrypoint()(run).invoke({}))
    except Exception as error:
        result.set_exception(error)
    return result
