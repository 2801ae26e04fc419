"""HTTP requests, with retries on other nodes, paging and event streams."""

import contextlib
import functools
import math
import random
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any, Generic, cast
from urllib.parse import quote

import httpx

from ._encoding import decode, encode_fields
from ._encoding import encode as encode
from ._modes import Mode, Sync, T, finish
from ._node import LocalNode
from ._proxies import describe_route
from ._tls import TRUST_HINT, verification_error
from .errors import ApiError, CertificateError, OutcomeUnknownError, UnavailableError, from_problem, outcome_unknown

# A file write is silent while it waits behind a run, which can take 300 s.
TIMEOUT = httpx.Timeout(330, connect=5)
# The setup of a project or a template is silent too, and operators can raise its limit of 600 s.
SETUP_TIMEOUT = httpx.Timeout(3600, connect=5)
# Event streams have a keep-alive every 15 s, and long polls return within POLL_SECS.
POLL_TIMEOUT = httpx.Timeout(45, connect=5)
POLL_SECS = 20
# With several URLs, a node is probed after this much silence, and is frozen if the probe times out.
SILENCE_SECS_MAX = 2.0
PROBE_SECS_MAX = 3.0
JSON_CONTENT = {"Content-Type": "application/json"}
MODEL_REPLY = {"Prefer": "model-reply"}
BACKOFF_SECS_MIN = 0.05
BACKOFF_SECS_MAX = 1.0
# The share by which a pause may exceed the one that the server asks for.
JITTER_SHARE_MAX = 0.5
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


def authorization(key: str | None) -> dict[str, str]:
    return {"Authorization": f"Bearer {key.strip()}"} if key else {}


class Transport(Generic[Mode]):
    """Sends requests to one node until it fails, and then to the next."""

    def __init__(self, mode: Mode, urls: Sequence[str], retry_secs: float, local: LocalNode | None = None) -> None:
        self.mode = mode
        self.urls = urls
        self.retry_secs = retry_secs
        self.local = local
        self.node = 0
        self._responded_at: dict[str, float] = {}

    @property
    def url(self) -> str:
        return self.local.url if self.local else self.urls[self.node]

    def approver_headers(self) -> dict[str, str]:
        """The author of a task cannot approve its calls, and a local node has no other users."""
        return authorization(self.local.token("approver") if self.local else None)

    @contextlib.contextmanager
    def blocking(self) -> Iterator["Transport[Sync]"]:
        """Yields a blocking transport to the same nodes. It lacks the options that only an asynchronous client can use."""
        if isinstance(self.mode, Sync):
            yield cast("Transport[Sync]", self)
            return
        options = {name: value for name, value in self.mode.connections.options.items() if name not in ("transport", "event_hooks")}
        options["mounts"] = {pattern: None for pattern, mount in (options.get("mounts") or {}).items() if mount is None}
        transport = Transport(Sync(**options), self.urls, self.retry_secs, self.local)
        transport.node = self.node
        try:
            yield transport
        finally:
            finish(transport.mode.close())

    @contextlib.asynccontextmanager
    async def open(
        self,
        method: str,
        path: str,
        body: bytes | None = None,
        *,
        stream: bool = True,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: httpx.Timeout = TIMEOUT,
    ) -> AsyncIterator[httpx.Response]:
        """Makes one attempt, and yields a successful response. With `stream`, its body is unread."""
        url = self.url
        params = {name: value for name, value in (query or {}).items() if value is not None}
        headers = {**authorization(self.local.token("admin") if self.local else None), **(headers or {})}
        is_watched = len(self.urls) > 1 and (timeout.read or math.inf) > SILENCE_SECS_MAX
        watch = (functools.partial(self._abandon_if_frozen, url), SILENCE_SECS_MAX) if is_watched else None
        try:
            async with self.mode.send(
                method, url + path, stream=stream, watch=watch, content=body, params=params, headers=headers, timeout=timeout
            ) as response:
                self._responded_at[url] = time.monotonic()
                if not response.is_success and response.status_code != httpx.codes.SWITCHING_PROTOCOLS:
                    await self.mode.read(response)
                    raise self._failure(response)
                yield response
        except (httpx.ConnectError, httpx.ConnectTimeout, httpx.ProxyError) as error:
            if rejection := verification_error(error):
                detail = f"the certificate of {self._route(url)} was rejected: {rejection}"
                raise CertificateError({"code": "unavailable", "detail": detail, "hint": TRUST_HINT}) from None
            raise UnavailableError({"code": "unavailable", "detail": f"can't connect to {self._route(url)}: {error!r}"}) from None
        except httpx.TransportError as error:
            raise outcome_unknown(f"lost the connection to {self._route(url)}: {error!r}") from None

    async def retry(self, attempt: Callable[[], Awaitable[T]], *, repeatable: bool = True) -> T:
        """Retries an attempt that had no effect. If it is `repeatable`, also retries one whose outcome is unknown."""
        deadline = None
        doubt = None
        outage = None
        untrusted_nodes: set[int] = set()
        backoff_secs = BACKOFF_SECS_MIN
        while True:
            if not repeatable and len(self.urls) > 1:
                # Once it is sent, this request cannot move to another node.
                await self._leave_if_frozen(self.url)
            node = self.node
            try:
                return await attempt()
            except (UnavailableError, OutcomeUnknownError) as error:
                if self.node == node:
                    self.node = (node + 1) % len(self.urls)
                deadline = deadline or time.monotonic() + self.retry_secs
                if isinstance(error, OutcomeUnknownError):
                    doubt = error
                if isinstance(error, CertificateError):
                    untrusted_nodes.add(node)
                else:
                    outage = error
                if len(untrusted_nodes) == len(self.urls):
                    raise (doubt or error).with_traceback(None) from None
                # Clients that were refused together must not return together.
                asked_secs = error.problem.get("retry_after_ms", 0) / 1000
                pause_secs = max(backoff_secs * random.uniform(0.5, 1), asked_secs)
                jitter_secs = asked_secs * random.uniform(0, JITTER_SHARE_MAX)
                if (doubt and not repeatable) or error.code in LASTING_CODES or time.monotonic() + pause_secs > deadline:
                    # A later refusal does not prove that an earlier attempt had no effect.
                    raise (doubt or outage or error).with_traceback(None) from None
            await self.mode.sleep(max(pause_secs, min(pause_secs + jitter_secs, deadline - time.monotonic())))
            backoff_secs = min(backoff_secs * 2, BACKOFF_SECS_MAX)

    async def request(
        self, method: str, path: str, body: Mapping[str, Any] | bytes | None = None, *, repeatable: bool = True, **options: Any
    ) -> httpx.Response:
        if isinstance(body, Mapping):
            options["headers"] = {**JSON_CONTENT, **(options.get("headers") or {})}
        # Encoding consumes iterators, so all attempts share its result.
        content = encode_fields(body) if isinstance(body, Mapping) else body

        async def attempt() -> httpx.Response:
            async with self.open(method, path, content, stream=False, **options) as response:
                return response

        return await self.retry(attempt, repeatable=repeatable)

    async def get(self, path: str, **query: Any) -> Any:
        return decode((await self.request("GET", path, query=query, headers=MODEL_REPLY, timeout=POLL_TIMEOUT)).content)

    async def post(self, path: str, body: Mapping[str, Any] | bytes | None = None, **options: Any) -> Any:
        return decode((await self.request("POST", path, body, **options)).content)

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
            query = {**query, "cursor": page["next_cursor"]}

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
                        yield name, decode(line.removeprefix(b"data:"))
                    line.clear()

    async def _abandon_if_frozen(self, url: str) -> None:
        if await self._leave_if_frozen(url):
            raise outcome_unknown(f"{self._route(url)} has stopped responding")

    async def _leave_if_frozen(self, url: str) -> bool:
        """Selects another node if that one responds and `url` does not. A slow request alone does not count."""
        started_at = time.monotonic()
        if started_at - self._responded_at.get(url, -math.inf) < SILENCE_SECS_MAX:
            return False
        # A node that refuses connections may be finishing its requests before it stops.
        if not isinstance(await self._probe(url), httpx.TimeoutException):
            return False
        for index, other in enumerate(self.urls):
            if other != url and await self._probe(other) is None and self._responded_at.get(url, -math.inf) < started_at:
                self.node = index
                return True
        return False

    async def _probe(self, url: str) -> httpx.HTTPError | None:
        try:
            async with self.mode.send("GET", f"{url}/livez", stream=False, timeout=PROBE_SECS_MAX) as response:
                if response.is_server_error:
                    response.raise_for_status()
        except httpx.HTTPError as error:
            return error
        self._responded_at[url] = time.monotonic()
        return None

    def _route(self, url: str) -> str:
        return describe_route(url, self.mode.connections.options)

    def _failure(self, response: httpx.Response) -> ApiError:
        if response.headers.get("Content-Type", "").startswith("application/problem+json"):
            return from_problem(response.json())
        detail = f"{self._route(str(response.url))} returned {response.status_code}: {response.text[:200]}"
        # A proxy's error does not say whether a node received the request.
        if response.is_server_error:
            return outcome_unknown(detail)
        problem: dict[str, Any] = {"code": "http_error", "status": response.status_code, "detail": detail}
        if (secs := response.headers.get("Retry-After", "")).isdecimal():
            problem["retry_after_ms"] = 1000 * int(secs)
        return from_problem(problem)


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
