#!/usr/bin/env python3
"""A scripted stand-in for the four model protocols. It needs only the standard library.

    python3 tests/harness/model_server/standin.py [--host 127.0.0.1] [--port 0] [--scripts FILE] [--key KEY] [--until-stdin-closes]

The first line of output is the server's URL. Start a node with any of these:

    ANTHROPIC_BASE_URL=URL      ANTHROPIC_API_KEY=stand-in-key    model anthropic/ANY
    GOOGLE_GEMINI_BASE_URL=URL  GEMINI_API_KEY=stand-in-key       model gemini/ANY
    OPENAI_BASE_URL=URL/v1      OPENAI_API_KEY=stand-in-key       model openai/ANY or chat/ANY

The scripts are a JSON object that maps a phrase to a list of steps:

    {"failing test": [{"text": "Looking.", "calls": [{"name": "read", "input": {"file_path": "a.js"}}]},
                      {"text": "It says {result}", "faults": ["overload", "cut"]}]}

The latest user text that contains a phrase selects the script, and the number of model turns after that text selects
the step. Repeated requests, forks and parallel conversations therefore need no state. Without a step, the reply is
"Done.". A step has these optional fields:

    text          The reply. `{result}` stands for the latest tool result.
    thinking      The thinking before the reply. Every turn is signed, and a changed prefix gets status 400.
    calls         Tool calls, each with `name` and `input`.
    stop          `length`, `refusal`, or `continuation` (Gemini delivers the reply in two requests).
    input_tokens  The reported input size [default: a quarter of the request's bytes].
    delay_ms      A pause before each event.
    hold          If true, every stream of this step stops halfway until the next POST /release.
    faults        One fault for each of the step's first requests: `overload`, `rate_limit` (retry after an hour),
                  `spend_limit`, `context`, `bad_request`, `stream_error`, `cut` (halfway), `end` (halfway, but as a
                  complete HTTP response) or `hold` (halfway, until released or disconnected).

Control requests:

    POST /scripts           Adds or replaces scripts, and resets their faults.
    POST /release           Continues all held streams.
    GET  /held?wait=N       The number of held streams, once there are at least N.
    GET  /requests?wait=N   The log, once it has N entries: protocol, model, phrase, step, fault, status, bytes, body.
                            `&bodies=0` omits the bodies, and --no-bodies does not retain them.
"""

import argparse
import asyncio
import contextlib
import hashlib
import json
import os
import sys
import threading
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from protocols import PROTOCOLS, Entry, Json, Protocol, Turn

STREAM_FAULTS = ("stream_error", "cut", "end", "hold")


class InvalidRequestError(Exception):
    """A request that the real provider would reject."""


@dataclass
class Exchange:
    """One HTTP request and its connection."""

    path: str
    query: dict[str, list[str]]
    headers: dict[str, str]
    body: bytes
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    def head(self, status: int, headers: dict[str, str]) -> None:
        """Sends the status line and the headers."""
        lines = [f"HTTP/1.1 {status} Stand-in", "connection: close", *(f"{k}: {v}" for k, v in headers.items())]
        self.writer.write("\r\n".join([*lines, "", ""]).encode())

    def respond(self, status: int, value: object, headers: dict[str, str] | None = None) -> None:
        """Sends a complete JSON response."""
        body = json.dumps(value).encode()
        self.head(status, {"content-type": "application/json", "content-length": str(len(body)), **(headers or {})})
        self.writer.write(body)

    def chunk(self, data: bytes) -> None:
        """Sends a chunk of a streamed response. An empty chunk ends the response."""
        self.writer.write(b"%x\r\n%s\r\n" % (len(data), data))


def verify(preamble: object, entries: list[Entry]) -> str:
    """Checks signatures and tool results, and returns the signature for the next turn."""
    if not entries or entries[0].is_model or entries[-1].is_model:
        raise InvalidRequestError("the conversation must start and end with a user turn")
    digest = hashlib.sha256(json.dumps(preamble).encode())
    pending: list[str] = []
    for position, entry in enumerate(entries):
        for call, _ in entry.results:
            if call not in pending:
                raise InvalidRequestError(f"entry {position}: a result for the unknown call {call}")
            pending.remove(call)
        if pending and (entry.is_model or entry.texts):
            raise InvalidRequestError(f"entry {position}: the calls {pending} have no results")
        if entry.signature not in (None, digest.hexdigest()):
            raise InvalidRequestError(f"entry {position}: the signature is missing, or the prefix has changed")
        pending += entry.calls
        digest.update(json.dumps(entry.raw).encode())
    if pending:
        raise InvalidRequestError(f"the calls {pending} have no results")
    return digest.hexdigest()


class StandIn:
    """The scripts, the log and the held streams."""

    def __init__(self, key: str, scripts: dict[str, list[Json]], *, keeps_bodies: bool) -> None:
        self.key = key
        self.scripts = scripts
        self.keeps_bodies = keeps_bodies
        self.attempts: dict[str, Counter[int]] = {}
        self.log: list[Json] = []
        self.held = 0
        self.released = asyncio.Event()
        self.changed = asyncio.Condition()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answers the single request of a connection."""
        with contextlib.closing(writer), contextlib.suppress(ConnectionError, asyncio.IncompleteReadError):
            first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
            body = await reader.readexactly(int(headers.get("content-length", 0)))
            url = urlsplit(first.split()[1])
            exchange = Exchange(url.path, parse_qs(url.query), headers, body, reader, writer)
            protocol = next((it for it in PROTOCOLS if it.path.fullmatch(url.path)), None)
            await (self.answer(protocol, exchange) if protocol else self.control(exchange))
            await writer.drain()

    async def control(self, exchange: Exchange) -> None:
        """Answers a control request."""
        wanted = int(exchange.query.get("wait", ["0"])[0])
        if exchange.path == "/scripts":
            scripts = json.loads(exchange.body)
            self.scripts.update(scripts)
            self.attempts.update({phrase: Counter() for phrase in scripts})
            exchange.respond(200, {})
        elif exchange.path == "/release":
            self.released.set()
            self.released = asyncio.Event()
            exchange.respond(200, {})
        elif exchange.path == "/held":
            async with self.changed:
                await self.changed.wait_for(lambda: self.held >= wanted)
            exchange.respond(200, self.held)
        elif exchange.path == "/requests":
            async with self.changed:
                await self.changed.wait_for(lambda: len(self.log) >= wanted)
            has_bodies = exchange.query.get("bodies") != ["0"]
            exchange.respond(200, self.log if has_bodies else [{**it, "body": None} for it in self.log])
        else:
            exchange.respond(404, {"error": {"message": f"no route for {exchange.path}"}})

    def select(self, entries: list[Entry]) -> tuple[str, int, Json]:
        """Returns the phrase, the step's index and the step for a conversation."""
        turns = 0
        for entry in reversed(entries):
            turns += entry.is_model
            for text in reversed(entry.texts):
                phrase = max((it for it in self.scripts if it in text), key=len, default=None)
                if phrase is not None:
                    steps = self.scripts[phrase]
                    return phrase, turns, steps[turns] if turns < len(steps) else {"text": "Done."}
        return "", turns, {"text": "Done."}

    async def answer(self, protocol: Protocol, exchange: Exchange) -> None:
        """Answers a model request."""
        record: Json = {"protocol": protocol.name, "bytes": len(exchange.body), "status": 200, "fault": None}
        step: Json = {}
        events: list[Json | str] = []
        detail = ""
        try:
            body = json.loads(exchange.body)
            record["body"] = body if self.keeps_bodies else None
            record["model"] = body.get("model") or exchange.path.rpartition("/")[2].partition(":")[0]
            key = exchange.headers.get(protocol.key_header, "").removeprefix("Bearer ")
            # Like a local server, the chat protocol also works without a key.
            if key != self.key and (key or protocol.name != "chat"):
                record["fault"], detail = "key", key
            else:
                step, events = self.plan(protocol, exchange, body, record)
        except (InvalidRequestError, LookupError, TypeError, ValueError) as error:
            record["fault"], detail = "bad_request", repr(error)
            record["error"] = detail
        fault = record["fault"]
        if fault and fault not in STREAM_FAULTS:
            record["status"], error_body, headers = protocol.error(fault, detail)
            exchange.respond(record["status"], error_body, headers)
        self.log.append(record)
        await self.notify()
        if record["status"] == 200:
            await self.stream(protocol, exchange, events, step, fault)

    def plan(self, protocol: Protocol, exchange: Exchange, body: Json, record: Json) -> tuple[Json, list[Json | str]]:
        """Validates a request, chooses its step and fault, and returns the step with its events."""
        if not protocol.is_stream(body, exchange.headers, exchange.query):
            raise InvalidRequestError("the request does not ask for a stream, or lacks a required header")
        preamble, entries = protocol.parse(body)
        signature = verify(preamble, entries)
        phrase, index, step = self.select(entries)
        attempts = self.attempts.setdefault(phrase, Counter())
        faults = step.get("faults", [])[attempts[index] :]
        attempts[index] += 1
        record.update(phrase=phrase, step=index, fault=faults[0] if faults else None)
        results = [text for entry in entries for _, text in entry.results]
        tokens = step.get("input_tokens", len(exchange.body) // 4)
        calls = enumerate(step.get("calls", []))
        turn = Turn(
            model=record["model"],
            text=step.get("text", "").replace("{result}", results[-1] if results else ""),
            thinking=step.get("thinking", ""),
            signature=signature,
            calls=[(f"standin_{len(entries)}_{n}", call["name"], call.get("input", {})) for n, call in calls],
            stop=step.get("stop"),
            input_tokens=tokens,
            cached_tokens=tokens // 2 if len(entries) > 1 else 0,
        )
        return step, list(protocol.events(turn, body))

    async def stream(
        self, protocol: Protocol, exchange: Exchange, events: list[Json | str], step: Json, fault: str | None
    ) -> None:
        """Sends the events, and applies a fault halfway."""
        exchange.head(200, {"content-type": "text/event-stream", "transfer-encoding": "chunked"})
        for position, event in enumerate(events):
            if position == len(events) // 2:
                if fault == "cut" or ((fault == "hold" or step.get("hold")) and not await self.hold(exchange)):
                    return
                if fault == "stream_error":
                    exchange.chunk(protocol.frame(protocol.stream_error))
                if fault in ("stream_error", "end"):
                    break
            if "delay_ms" in step:
                await asyncio.sleep(step["delay_ms"] / 1000)
            exchange.chunk(protocol.frame(event))
            await exchange.writer.drain()
        exchange.chunk(b"")

    async def hold(self, exchange: Exchange) -> bool:
        """Waits for a release, and returns False if the client disconnects first."""
        released = asyncio.ensure_future(self.released.wait())
        closed = asyncio.ensure_future(exchange.reader.read())
        self.held += 1
        await self.notify()
        done, pending = await asyncio.wait([released, closed], return_when=asyncio.FIRST_COMPLETED)
        self.held -= 1
        for task in pending:
            task.cancel()
        if closed in done:
            closed.exception()  # A reset is a disconnection too, and must not be logged as unhandled.
        return closed not in done

    async def notify(self) -> None:
        """Wakes the control requests that wait."""
        async with self.changed:
            self.changed.notify_all()


def exit_when_stdin_closes() -> None:
    """Ends the server with its parent, even if the parent is killed."""
    sys.stdin.read()
    os._exit(0)


async def run(stand_in: StandIn, host: str, port: int) -> None:
    """Prints the URL and serves."""
    server = await asyncio.start_server(stand_in.serve, host, port, backlog=2048)
    print(f"http://{host}:{server.sockets[0].getsockname()[1]}", flush=True)
    await server.serve_forever()


def main() -> None:
    """Parses the arguments and serves."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--host", default="127.0.0.1")
    parser.add_argument("--port", type=int, default=0)
    parser.add_argument("--scripts", type=Path)
    parser.add_argument("--key", default="stand-in-key")
    parser.add_argument("--no-bodies", action="store_true")
    parser.add_argument("--until-stdin-closes", action="store_true")
    arguments = parser.parse_args()
    if arguments.until_stdin_closes:
        threading.Thread(target=exit_when_stdin_closes, daemon=True).start()
    scripts = json.loads(arguments.scripts.read_text()) if arguments.scripts else {}
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(run(StandIn(arguments.key, scripts, keeps_bodies=not arguments.no_bodies), arguments.host, arguments.port))


if __name__ == "__main__":
    main()
