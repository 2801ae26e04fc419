"""Replays other projects' recordings of real providers through the model clients.

    python3 -m tests.interop.models.recordings RIG PYDANTIC_AI VERCEL_AI [COMMAND...]

The arguments are clones of 0xPlaygrounds/rig, pydantic/pydantic-ai and vercel/ai. COMMAND replaces `cargo test`.
It needs PyYAML. A stream passes if the reply has its text, calls and token total, and the next request has every
signature up to the end of the answer, a result for each call and no unknown chat field.
A recorded error must reach the caller, and a chat stream that breaks off must give an error.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import yaml

from tests.harness.model_server.protocols import Json

CARGO = ["cargo", "test", "-p", "mcp-v8-models", "--lib", "--"]
MARKERS = {"message_start": "anthropic", "response.created": "openai", "candidates": "gemini", "choices": "chat"}
CHAT_FIELDS = {"role", "content", "refusal", "tool_calls", "reasoning", "reasoning_content", "reasoning_details"}
# GitHub Copilot and Google stream reasoning or its signature in these, and take them back in the next request.
CHAT_FIELDS |= {"reasoning_text", "reasoning_opaque", "extra_content"}
PROJECTS = {"rig", "pydantic-ai", "ai"}
ANTHROPIC_TOKENS = ("input_tokens", "output_tokens", "cache_read_input_tokens", "cache_creation_input_tokens")


@dataclass
class Recording:
    """One streamed response."""

    name: str
    protocol: str
    body: str
    events: list[Json]
    # Gemini sends a long reply in parts. These are the bodies of the later parts, by the token that requests each.
    continuations: dict[str, str] = field(default_factory=dict)


@dataclass
class Expected:
    """What a stream says, read without the code under test. A call is its name and its arguments as JSON."""

    text: str = ""
    calls: list[list[str]] = field(default_factory=list)
    tokens: int = 0
    signatures: list[str] = field(default_factory=list)
    # Providers reject a turn that ends with reasoning, so these must not be sent back.
    trailing_signatures: list[str] = field(default_factory=list)
    is_cut: bool = False


def files(clone: str, pattern: str) -> Iterator[tuple[str, str]]:
    """Yields the matching paths of a clone with their contents."""
    git = ["git", "-C", clone]
    listing = subprocess.check_output([*git, "ls-tree", "-r", "--name-only", "HEAD"], text=True)
    with subprocess.Popen([*git, "cat-file", "--batch"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as reader:
        assert reader.stdin
        assert reader.stdout
        for path in filter(re.compile(pattern).search, listing.splitlines()):
            reader.stdin.write(f"HEAD:{path}\n".encode())
            reader.stdin.flush()
            size = reader.stdout.readline().split()[-1]
            if size.isdigit():
                yield path, reader.stdout.read(int(size) + 1).decode()
            else:
                print(f"the clone lacks {path}")


def responses(rig: str, pydantic: str, vercel: str) -> Iterator[tuple[str, object]]:
    """Yields the name and the body of each response that may be a stream."""
    for path, text in files(rig, r"/cassettes/.*\.yaml$"):
        for index, exchange in enumerate(yaml.load_all(text, yaml.CSafeLoader) if "data:" in text else []):
            yield f"rig/{path}#{index}", exchange["then"].get("body")
    for path, text in files(pydantic, r"cassettes/.*\.yaml$"):
        if "event-stream" in text:
            for index, exchange in enumerate(yaml.load(text, yaml.CSafeLoader)["interactions"]):
                # The project has cassettes in two formats.
                body = exchange["response"].get("body") or {}
                yield f"pydantic-ai/{path}#{index}", body.get("string") or body.get("content")
    for path, text in files(vercel, r"^packages/.*__fixtures__/.*\.chunks\.txt$"):
        yield f"ai/{path}", "".join(f"data: {line}\n\n" for line in text.split("\n") if line.strip())


def parse(name: str, body: object) -> Recording | None:
    """Returns the recording if it is a stream of one of the four protocols."""
    protocol = next((value for key, value in MARKERS.items() if f'"{key}"' in str(body)), None)
    if not protocol or not isinstance(body, str):
        return None
    try:
        events = [json.loads(data) for data in re.findall(r"^data: ?(\{.*)", body, re.MULTILINE)]
    except ValueError:
        print(f"{name} is left out, because an event is not JSON")
        return None
    return Recording(name, protocol, body, events) if events else None


def values(tree: object, key: str) -> Iterator[Any]:
    """Yields the non-empty values of a key at any depth."""
    if isinstance(tree, dict):
        if tree.get(key):
            yield tree[key]
        tree = list(tree.values())
    if isinstance(tree, list):
        for child in tree:
            yield from values(child, key)


def join_continuations(recordings: list[Recording]) -> list[Recording]:
    """Appends each later part of a Gemini reply to the recording of its first part."""
    joined: list[Recording] = []
    for recording in recordings:
        if joined and "CONTINUATION" in values(joined[-1].events[-1], "finishReason"):
            token = next(values(joined[-1].events[-1], "continuationToken"))
            joined[-1].continuations[token] = recording.body
            joined[-1].events += recording.events
        else:
            joined.append(recording)
    return joined


def exclusion(recording: Recording) -> str | None:
    """Names the reason why no request of an agent can get this stream."""
    events = recording.events
    reasons = {
        "several choices": any(choice.get("index") for event in events for choice in event.get("choices") or []),
        "several responses in one file": sum(event.get("type") in MARKERS for event in events) > 1,
        "Gemini's streamed arguments": '"willContinue"' in recording.body,
        "Gemini's built-in tools": '"toolUsePromptTokenCount"' in recording.body,
    }
    return next((reason for reason, applies in reasons.items() if applies), None)


def read_anthropic(events: list[Json]) -> Expected:
    """Reads a Messages stream."""
    expected = Expected(signatures=list(values(events, "signature")))
    usage: Json = {}
    calls: dict[int, list[str]] = {}
    for event in events:
        delta = event.get("delta", {})
        usage.update(event.get("message", event).get("usage", {}))
        expected.text += delta.get("text", "")
        expected.is_cut |= delta.get("stop_reason") in ("max_tokens", "refusal")
        if event.get("content_block", {}).get("type") == "tool_use":
            calls[event["index"]] = [event["content_block"]["name"], ""]
        elif event.get("index") in calls:
            calls[event["index"]][1] += delta.get("partial_json", "")
    expected.calls = list(calls.values())
    expected.tokens = sum(usage.get(key) or 0 for key in ANTHROPIC_TOKENS)
    return expected


def read_gemini(events: list[Json]) -> Expected:
    """Reads a generateContent stream."""
    parts = [part for group in values(events, "parts") for part in group]
    part_ends = [event for event in events if "CONTINUATION" in values(event, "finishReason")]
    return Expected(
        text="".join(part.get("text", "") for part in parts if not part.get("thought")),
        calls=[[call["name"], json.dumps(call.get("args", {}))] for call in values(parts, "functionCall")],
        tokens=sum(values(part_ends, "totalTokenCount")) + [0, *values(events, "totalTokenCount")][-1],
        signatures=list(values(parts, "thoughtSignature")),
        is_cut="MAX_TOKENS" in values(events, "finishReason"),
    )


def read_openai(events: list[Json]) -> Expected:
    """Reads a Responses stream."""
    items = [event["item"] for event in events if event["type"] == "response.output_item.done"]
    ends = [event for event in events if event["type"] in ("response.output_text.done", "response.refusal.done")]
    # Meta sends neither of those events.
    ends = ends or [part for item in items if item["type"] == "message" for part in item["content"]]
    answer_end = max((index + 1 for index, item in enumerate(items) if item["type"] != "reasoning"), default=0)
    return Expected(
        text="".join(event.get("text") or event.get("refusal", "") for event in ends),
        calls=[[item["name"], item["arguments"]] for item in items if item["type"] == "function_call"],
        tokens=[0, *values(list(values(events, "usage")), "total_tokens")][-1],
        signatures=list(values(items[:answer_end], "encrypted_content")),
        trailing_signatures=list(values(items[answer_end:], "encrypted_content")),
        is_cut=events[-1]["type"] == "response.incomplete",
    )


def read_chat(events: list[Json]) -> Expected:
    """Reads a Chat Completions stream."""
    deltas = list(values(events, "delta"))
    details = list(values(deltas, "reasoning_details"))
    expected = Expected(
        tokens=[0, *(usage["total_tokens"] for usage in values(events, "usage"))][-1],
        signatures=[*values(details, "signature"), *values(details, "data")],
        is_cut="length" in values(events, "finish_reason"),
    )
    expected.signatures += [*values(deltas, "reasoning_opaque"), *values(deltas, "thought_signature")]
    if any(values(details, "signature")) and any(values(details, "text")):
        expected.signatures.append("".join(values(details, "text")))
    for delta in deltas:
        content = delta.get("content") or delta.get("refusal") or ""
        expected.text += content if isinstance(content, str) else "".join(part.get("text", "") for part in content)
        for function in values(delta, "function"):
            if function.get("name"):
                expected.calls.append([function["name"], ""])
            expected.calls[-1][1] += function.get("arguments") or ""
    return expected


def arguments(text: str) -> object:
    """Parses a call's arguments. `null` means none, and malformed ones stay text."""
    try:
        return json.loads(text or "{}") or {}
    except ValueError:
        return text


def is_truncated(recording: Recording) -> bool:
    """Whether a chat stream ends with neither a finish reason nor `[DONE]`."""
    return recording.protocol == "chat" and not any(values(recording.events, "finish_reason")) and "data: [DONE]" not in recording.body


def faults(recording: Recording, result: Json) -> list[str]:
    """Lists what is wrong with the client's result."""
    readers = {"anthropic": read_anthropic, "gemini": read_gemini, "openai": read_openai, "chat": read_chat}
    expected = readers[recording.protocol](recording.events)
    error = next((event["error"] for event in recording.events if event.get("error")), None)
    if error and not expected.is_cut:
        is_malformed_call = error.get("code") == "tool_use_failed"
        reasons = values(result, "stop_detail" if is_malformed_call else "error")
        return [] if error["message"] in "".join(reasons) else ["the provider's reason"]
    if is_truncated(recording):
        return [] if "error" in result else ["an incomplete reply was accepted"]
    if "error" in result:
        return [result["error"]]
    message = result["reply"]["message"]
    calls = [] if expected.is_cut else [(name, arguments(text)) for name, text in expected.calls]
    request = json.dumps(result["next"])
    # Providers reject an empty turn, so it is not sent back.
    signatures = expected.signatures if calls or expected.text.strip() else []
    turns = [turn for turn in result["next"].get("messages", []) if turn["role"] == "assistant"]
    checks = {
        "text": message["text"].strip() == expected.text.strip(),
        "calls": [(call["name"], call["input"]) for call in message.get("tool_calls", [])] == calls,
        "tokens": sum(result["reply"]["usage"].values()) == expected.tokens,
        "signatures": all(json.dumps(signature) in request for signature in signatures),
        "trailing reasoning": not any(json.dumps(signature) in request for signature in expected.trailing_signatures),
        "results": request.count("The call was not completed.") == len(calls),
        "fields": all(set(turn) <= CHAT_FIELDS for turn in turns),
    }
    return [name for name, holds in checks.items() if not holds]


def replay(recordings: list[Recording], command: list[str]) -> list[Json]:
    """Serves each recording under a model name of its own, and returns the client's results."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = self.path + self.rfile.read(int(self.headers["content-length"])).decode()
            recording = recordings[int(re.findall(r"case-(\d+)", request)[0])]
            body = next((part for token, part in recording.continuations.items() if token in request), recording.body)
            self.wfile.write(f"HTTP/1.0 200 OK\r\ncontent-type: text/event-stream\r\n\r\n{body}\n\n".encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server, tempfile.TemporaryDirectory() as directory:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        names = [f"{recording.protocol}/case-{index}" for index, recording in enumerate(recordings)]
        path = Path(directory, "cases.json")
        path.write_text(json.dumps([f"http://127.0.0.1:{server.server_port}", names]))
        environment = {**os.environ, "REPLAY_FILE": str(path)}
        subprocess.run([*command, "replays_recorded_streams", "--ignored"], env=environment, check=True)
        server.shutdown()
        return list(json.loads(path.read_text()))


def main() -> None:
    """Prints the failures and the counts."""
    if not sys.argv[3:]:
        sys.exit(__doc__)
    found = join_continuations([recording for name, body in responses(*sys.argv[1:4]) if (recording := parse(name, body))])
    if empty := PROJECTS - {recording.name.partition("/")[0] for recording in found}:
        sys.exit(f"found no recording in {', '.join(sorted(empty))}; check the clone, and the paths in responses()")
    counts = Counter(f"left out: {reason}" for reason in map(exclusion, found) if reason)
    recordings = [recording for recording in found if not exclusion(recording)]
    failed = 0
    for recording, result in zip(recordings, replay(recordings, sys.argv[4:] or CARGO), strict=True):
        if problems := faults(recording, result):
            print(f"{recording.name}: {', '.join(problems)}")
            failed += 1
        counts[f"{recording.protocol}: {'failed' if problems else 'passed'}"] += 1
    for label, count in sorted(counts.items()):
        print(f"{count:5} {label}")
    print(f"{len(recordings) - failed} of {len(recordings)} pass")
    sys.exit(1 if failed or not recordings else 0)


if __name__ == "__main__":
    main()
