"""mypy and pyright check this file, which never runs: each method has the type of its client's mode."""

from typing import assert_type

import mcp_v8
from mcp_v8.models import Commit, FileInfo


def double(n: int) -> int:
    return 2 * n


def greet(name: str, greeting: str) -> str:
    return f"{greeting}, {name}"


def blocking() -> None:
    with mcp_v8.local() as js:
        session = assert_type(js.session().fork(), mcp_v8.Session)
        assert_type(session.run("1", timeout_ms=1), mcp_v8.Run)
        assert_type(session.files.read("a"), bytes)
        assert_type(next(session.history()), Commit)
        mixed = [mcp_v8.Tool(double), greet]
        plain = [double, greet]
        assert_type(session.run("1", tools=mixed).png, bytes | None)
        assert_type(session.start_task("1", tools=plain, name="one").info().name, str | None)
        with session.forward(8000) as forward:
            assert_type(forward, mcp_v8.Forward)
        session.run("1", timeout=1)  # type: ignore[call-arg]


async def asynchronous() -> None:
    async with mcp_v8.local_async() as js:
        session = assert_type(await js.session(), mcp_v8.AsyncSession)
        assert_type(await session.start_task("1"), mcp_v8.AsyncTask)
        assert_type(await anext(session.history()), Commit)
        assert_type((await session.files.list())[0], FileInfo)
        assert_type([entry async for entry in session.files.list()], list[FileInfo])
        async with session.forward(8000) as forward:
            assert_type(forward.url, str)
        session.run("1")  # type: ignore[unused-coroutine]
