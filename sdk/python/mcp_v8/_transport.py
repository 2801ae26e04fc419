"""HTTP requests, with retries on other nodes, paging and event streams."""

import base64
import contextlib
import json
import random
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Any, Generic
from urllib.parse import quote

import httpx
from pydantic_core import to_jsonable_python

from ._modes import Mode, T
from .errors import ApiError, OutcomeUnknownError, UnavailableError, from_problem, outcome_unknown

# A file write is silent while it waits behind a run, which can take 300 s.
TIMEOUT = httpx.Timeout(330, connect=5)
# Event streams have a keep-alive every 15 s, and long polls return within POLL_SECS.
POLL_TIMEOUT = httpx.Timeout(45, connect=5)
POLL_SECS = 20
BACKOFF_SECS_MIN = 0.05
BACKOFF_SECS_MAX = 1.0
# Retrying does not resolve these within seconds.
LASTING_CODES = {"quota_exceeded", "older_member"}


def segment(name: str) -> str:
    """Encodes a name as one segment of a URL path."""
    if name in ("", ".", ".."):
        raise ValueError(f"{name!r} is not a valid name")
    return quote(name, safe="")


def with_key(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Adds an idempotency key to a request body, unless the caller chose one."""
    return {**fields, "idempotency_key": fields.get("idempotency_key") or uuid.uuid4().hex}


def key_header() -> dict[str, str]:
    return {"Idempotency-Key": uuid.uuid4().hex}


def encode(value: Any) -> bytes:
    text = json.dumps(value, default=to_jsonable_python, allow_nan=False, ensure_ascii=False, separators=(",", ":"))
    # Escapes would count towards the size limits, so only lone surrogates get one.
    return text.encode(errors="backslashreplace")


def encode_fields(fields: Mapping[str, Any]) -> bytes:
    def contents(data: str | bytes) -> str | dict[str, str]:
        return data if isinstance(data, str) else {"base64": base64.b64encode(data).decode()}

    body = {name: value for name, value in fields.items() if value is not None}
    if "stdin" in body:
        body["stdin"] = contents(body["stdin"])
    if "files" in body:
        body["files"] = {path: contents(data) for path, data in body["files"].items()}
    return encode(body)


class Transport(Generic[Mode]):
    """Sends requests to one node until it fails, and then to the next."""

    def __init__(self, mode: Mode, urls: Sequence[str], retry_secs: float, precheck: Callable[[], None] | None = None) -> None:
        self.mode = mode
        self.urls = urls
        self.retry_secs = retry_secs
        self.precheck = precheck
        self.node = 0

    @contextlib.asynccontextmanager
    async def open(
        self,
        method: str,
        path: str,
        body: Mapping[str, Any] | bytes | None = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: httpx.Timeout = TIMEOUT,
    ) -> AsyncIterator[httpx.Response]:
        """Makes one attempt, and yields a successful response whose body is unread."""
        if self.precheck:
            self.precheck()
        url = self.urls[self.node]
        params = {name: value for name, value in (query or {}).items() if value is not None}
        if isinstance(body, Mapping):
            body = encode_fields(body)
            headers = {"Content-Type": "application/json", **(headers or {})}
        try:
            async with self.mode.send(method, url + path, content=body, params=params, headers=headers, timeout=timeout) as response:
                if not response.is_success:
                    await self.mode.read(response)
                    raise _failure(response)
                yield response
        except (httpx.ConnectError, httpx.ConnectTimeout) as error:
            raise UnavailableError({"code": "unavailable", "detail": f"can't connect to {url}: {error!r}"}) from None
        except httpx.TransportError as error:
            raise outcome_unknown(f"lost the connection to {url}: {error!r}") from None

    async def retry(self, attempt: Callable[[], Awaitable[T]], *, repeatable: bool = True) -> T:
        """Retries an attempt that had no effect. If it is `repeatable`, also retries one whose outcome is unknown."""
        deadline = None
        doubt = None
        backoff_secs = BACKOFF_SECS_MIN
        while True:
            node = self.node
            try:
                return await attempt()
            except (UnavailableError, OutcomeUnknownError) as error:
                self.node = (node + 1) % len(self.urls)
                deadline = deadline or time.monotonic() + self.retry_secs
                if isinstance(error, OutcomeUnknownError):
                    doubt = error
                pause_secs = max(backoff_secs * random.uniform(0.5, 1), error.problem.get("retry_after_ms", 0) / 1000)
                if (doubt and not repeatable) or error.code in LASTING_CODES or time.monotonic() + pause_secs > deadline:
                    # A later refusal does not prove that an earlier attempt had no effect.
                    raise (doubt or error).with_traceback(None) from None
            await self.mode.sleep(pause_secs)
            backoff_secs = min(backoff_secs * 2, BACKOFF_SECS_MAX)

    async def request(
        self, method: str, path: str, body: Mapping[str, Any] | bytes | None = None, *, repeatable: bool = True, **options: Any
    ) -> httpx.Response:
        async def attempt() -> httpx.Response:
            async with self.open(method, path, body, **options) as response:
                await self.mode.read(response)
                return response

        return await self.retry(attempt, repeatable=repeatable)

    async def get(self, path: str, **query: Any) -> Any:
        return (await self.request("GET", path, query=query, timeout=POLL_TIMEOUT)).json()

    async def post(self, path: str, body: Mapping[str, Any] | bytes | None = None, **options: Any) -> Any:
        return (await self.request("POST", path, body, **options)).json()

    async def delete(self, path: str, **query: Any) -> None:
        """Deletes a resource if it exists. A retry cannot tell whether it existed before the first attempt."""
        try:
            await self.request("DELETE", path, query=query)
        except ApiError as error:
            if not error.code.endswith("_not_found"):
                raise

    async def pages(self, path: str, field: str, **query: Any) -> AsyncIterator[Any]:
        while True:
            page = await self.get(path, **query)
            for item in page[field]:
                yield item
            if page.get("next_cursor") is None:
                return
            query = {**query, "after": None, "cursor": page["next_cursor"]}

    async def events(self, response: httpx.Response) -> AsyncIterator[tuple[str, Any]]:
        """Yields the name and data of each event. The server writes the data as one line of JSON."""
        # httpx's line iterator also splits at U+2028, which JSON strings may contain.
        line = bytearray()
        name = ""
        async for chunk in self.mode.chunks(response):
            for part in chunk.splitlines(keepends=True):
                line += part
                if line.endswith(b"\n"):
                    if line.startswith(b"event:"):
                        name = line.removeprefix(b"event:").strip().decode()
                    elif line.startswith(b"data:"):
                        yield name, json.loads(line.removeprefix(b"data:"))
                    line.clear()


def _failure(response: httpx.Response) -> ApiError:
    if response.headers.get("Content-Type", "").startswith("application/problem+json"):
        return from_problem(response.json())
    detail = f"{response.url} returned {response.status_code}: {response.text[:200]}"
    # A proxy's error does not say whether a node received the request.
    if response.is_server_error:
        return outcome_unknown(detail)
    return from_problem({"code": "http_error", "status": response.status_code, "detail": detail})


class Handle(Generic[Mode]):
    """The base of the classes that make requests."""

    def __init__(self, transport: Transport[Mode]) -> None:
        self._transport = transport

    @property
    def _mode(self) -> Mode:
        return self._transport.mode


class Deadline:
    """Divides an optional timeout into long polls."""

    def __init__(self, timeout_secs: float | None) -> None:
        self.end = time.monotonic() + (float("inf") if timeout_secs is None else timeout_secs)

    def has_passed(self) -> bool:
        return time.monotonic() >= self.end

    def remaining_secs(self, secs_max: float = POLL_SECS) -> float:
        return max(0, min(self.end - time.monotonic(), secs_max))
