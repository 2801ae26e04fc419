"""A scripted model for Open WebUI. The harness's model cannot serve here: it checks signatures that Open WebUI does not return."""

import json
import threading
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

NAME = "scripted"


@dataclass(frozen=True)
class Call:
    name: str
    arguments: dict[str, Any]


# A step gets the text of the latest tool result, and returns a call or the answer.
Step = Callable[[str], Call | str]


def text_of(message: dict[str, Any]) -> str:
    content = message.get("content") or ""
    return content if isinstance(content, str) else "".join(part.get("text", "") for part in content)


class ChatModel(ThreadingHTTPServer):
    """Speaks Chat Completions. A phrase in the user's latest message selects a script, and the results since then its step."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/v1"
        self.scripts: dict[str, list[Step]] = {}
        self.requests: list[dict[str, Any]] = []

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_details: object) -> None:
        self.shutdown()
        self.server_close()

    def reply(self, request: dict[str, Any]) -> Call | str:
        self.requests.append(request)
        results: list[str] = []
        for message in reversed(request["messages"]):
            if message["role"] == "tool":
                results.append(text_of(message))
            for phrase, steps in self.scripts.items():
                if message["role"] == "user" and phrase in text_of(message):
                    return steps[len(results)](results[0] if results else "")
        return "I have no script for that."


def choices(reply: Call | str) -> Iterator[dict[str, Any]]:
    if isinstance(reply, str):
        yield {"delta": {"role": "assistant", "content": reply}}
        yield {"delta": {}, "finish_reason": "stop"}
    else:
        function = {"name": reply.name, "arguments": json.dumps(reply.arguments)}
        yield {"delta": {"tool_calls": [{"index": 0, "id": uuid.uuid4().hex, "type": "function", "function": function}]}}
        yield {"delta": {}, "finish_reason": "tool_calls"}


class Handler(BaseHTTPRequestHandler):
    server: ChatModel

    def respond(self, content_type: str, text: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self) -> None:
        self.respond("application/json", json.dumps({"object": "list", "data": [{"id": NAME, "object": "model"}]}))

    def do_POST(self) -> None:
        reply = self.server.reply(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        chunks = [{"object": "chat.completion.chunk", "model": NAME, "choices": [{"index": 0, **choice}]} for choice in choices(reply)]
        self.respond("text/event-stream", "".join(f"data: {event}\n\n" for event in [*map(json.dumps, chunks), "[DONE]"]))

    def log_message(self, format: str, *args: object) -> None:
        pass
