"""mypy checks this file, which never runs: each method has the type of its client's mode."""

from typing import assert_type

import mcp_v8
from mcp_v8.models import Commit


def blocking() -> None:
    with mcp_v8.local() as js:
        session = assert_type(js.session().fork(), mcp_v8.Session)
        assert_type(session.run("1", timeout_ms=1), mcp_v8.Run)
        assert_type(session.files.read("a"), bytes)
        assert_type(next(session.history()), Commit)
        session.run("1", timeout=1)  # type: ignore[call-arg]


async def asynchronous() -> None:
    async with mcp_v8.local_async() as js:
        session = assert_type(await js.session(), mcp_v8.AsyncSession)
        assert_type(await session.start_task("1"), mcp_v8.AsyncTask)
        assert_type(await anext(session.history()), Commit)
        session.run("1")  # type: ignore[unused-coroutine]
