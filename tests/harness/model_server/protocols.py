"""The server side of the four model protocols, for standin.py. sdks.py checks it with the providers' SDKs."""

import json
import re
from abc import ABC, abstractmethod
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, ClassVar

Json = dict[str, Any]
Error = tuple[int, Json, dict[str, str]]
OUTPUT_TOKENS = 20


@dataclass
class Entry:
    """A part of a request's conversation."""

    raw: object
    is_model: bool
    texts: list[str] = field(default_factory=list)
    calls: list[str] = field(default_factory=list)
    results: list[tuple[str, str]] = field(default_factory=list)
    signature: str | None = None

    def require_signature(self) -> None:
        """Makes verification fail if the stand-in's own calls come back without their signature."""
        if self.signature is None and any(call.startswith("standin_") for call in self.calls):
            self.signature = ""


@dataclass
class Turn:
    """The reply to stream. A call is its id, name and input."""

    model: str
    text: str
    thinking: str
    signature: str
    calls: list[tuple[str, str, Json]]
    stop: str | None
    input_tokens: int
    cached_tokens: int


def split(text: str) -> list[str]:
    """Splits text into at most eight deltas."""
    size = max(4, -(-len(text) // 8))
    return [text[start : start + size] for start in range(0, len(text), size)]


def blocks(content: str | list[Json]) -> list[Json]:
    """Expands the short form of a message's content."""
    return [{"type": "text", "text": content}] if isinstance(content, str) else content


class Protocol(ABC):
    """The wire format of one provider."""

    name: str
    path: re.Pattern[str]
    key_header = "authorization"
    stream_error: ClassVar[Json]

    def is_stream(self, body: Json, _headers: dict[str, str], _query: dict[str, list[str]]) -> bool:
        """Whether the request asks for a stream in the way that the provider requires."""
        return body.get("stream") is True

    def frame(self, event: Json | str) -> bytes:
        """Encodes a server-sent event."""
        if isinstance(event, str):
            return f"data: {event}\n\n".encode()
        name = f"event: {event['type']}\n" if "type" in event else ""
        return f"{name}data: {json.dumps(event, ensure_ascii=False)}\n\n".encode()

    @abstractmethod
    def parse(self, body: Json) -> tuple[object, list[Entry]]:
        """Returns the system prompt with the tools, and the conversation."""

    @abstractmethod
    def events(self, turn: Turn, body: Json) -> Iterator[Json | str]:
        """Yields the events of a reply."""

    @abstractmethod
    def error(self, fault: str, detail: str) -> Error:
        """Returns the status, body and headers for a fault."""


def retry_headers(fault: str) -> dict[str, str]:
    """Tells clients when to retry."""
    return {"overload": {"retry-after-ms": "10"}, "rate_limit": {"retry-after": "3600"}}.get(fault, {})


class Anthropic(Protocol):
    """The Messages API."""

    name = "anthropic"
    path = re.compile("/v1/messages")
    stream_error: ClassVar[Json] = {"type": "error", "error": {"type": "overloaded_error", "message": "Overloaded"}}

    def is_stream(self, body: Json, headers: dict[str, str], _query: dict[str, list[str]]) -> bool:
        return body.get("stream") is True and "anthropic-version" in headers

    def parse(self, body: Json) -> tuple[object, list[Entry]]:
        entries = []
        for message in body["messages"]:
            entry = Entry(message, message["role"] == "assistant")
            if not message["content"]:
                raise ValueError("a message has no content")
            for block in blocks(message["content"]):
                if block["type"] == "text" and not block["text"].strip():
                    raise ValueError("a text block is empty")
                if block["type"] == "text" and not entry.is_model:
                    entry.texts.append(block["text"])
                elif block["type"] == "thinking":
                    entry.signature = block["signature"]
                elif block["type"] == "tool_use":
                    entry.calls.append(block["id"])
                elif block["type"] == "tool_result":
                    if entry.texts:
                        raise ValueError("tool results must precede text")
                    entry.results.append((block["tool_use_id"], blocks(block["content"])[0]["text"]))
            entry.require_signature()
            entries.append(entry)
        return [body.get("system"), body.get("tools")], entries

    def events(self, turn: Turn, body: Json) -> Iterator[Json | str]:
        cached = turn.cached_tokens if "cache_control" in body else 0
        usage = {"input_tokens": turn.input_tokens - cached, "cache_read_input_tokens": cached, "output_tokens": 1}
        message = {"id": "msg_1", "type": "message", "role": "assistant", "model": turn.model, "content": []}
        yield {"type": "message_start", "message": {**message, "usage": usage}}
        yield {"type": "ping"}
        thinking = [{"type": "thinking_delta", "thinking": it} for it in split(turn.thinking)]
        signature = {"type": "signature_delta", "signature": turn.signature}
        content: list[tuple[Json, list[Json]]] = [
            ({"type": "thinking", "thinking": "", "signature": ""}, [*thinking, signature])
        ]
        if turn.text:
            deltas = [{"type": "text_delta", "text": it} for it in split(turn.text)]
            content.append(({"type": "text", "text": ""}, deltas))
        for call, name, arguments in turn.calls:
            deltas = [{"type": "input_json_delta", "partial_json": it} for it in ["", *split(json.dumps(arguments))]]
            content.append(({"type": "tool_use", "id": call, "name": name, "input": {}}, deltas))
        for index, (block, deltas) in enumerate(content):
            yield {"type": "content_block_start", "index": index, "content_block": block}
            yield from ({"type": "content_block_delta", "index": index, "delta": it} for it in deltas)
            yield {"type": "content_block_stop", "index": index}
        stop = {"length": "max_tokens", "refusal": "refusal"}.get(turn.stop or "")
        delta = {"stop_reason": stop or ("tool_use" if turn.calls else "end_turn")}
        yield {"type": "message_delta", "delta": delta, "usage": {"output_tokens": OUTPUT_TOKENS}}
        yield {"type": "message_stop"}

    def error(self, fault: str, detail: str) -> Error:
        status, kind, message = {
            "key": (401, "authentication_error", "Invalid API key"),
            "overload": (529, "overloaded_error", "Overloaded"),
            "rate_limit": (429, "rate_limit_error", "Too many requests"),
            "spend_limit": (429, "rate_limit_error", "Monthly limit reached"),
            "context": (400, "invalid_request_error", "prompt is too long: 300000 tokens > 200000 maximum"),
            "bad_request": (400, "invalid_request_error", f"Invalid request {detail}"),
        }[fault]
        error: Json = {"type": kind, "message": message}
        if fault == "spend_limit":
            error["details"] = {"error_code": "enforced_spend_limit_reached"}
        return status, {"type": "error", "error": error}, retry_headers(fault)


class Gemini(Protocol):
    """The generateContent API. Its calls have no ids here, so results are matched by name."""

    name = "gemini"
    path = re.compile("/v1(beta)?/models/[^/]+:streamGenerateContent")
    key_header = "x-goog-api-key"
    stream_error: ClassVar[Json] = {"error": {"code": 503, "status": "UNAVAILABLE", "message": "Overloaded"}}

    def is_stream(self, _body: Json, _headers: dict[str, str], query: dict[str, list[str]]) -> bool:
        return query.get("alt") == ["sse"]

    def parse(self, body: Json) -> tuple[object, list[Entry]]:
        entries = []
        for content in body["contents"]:
            entry = Entry(content, content["role"] == "model")
            for part in content["parts"]:
                if "functionCall" in part:
                    if not entry.calls and "thoughtSignature" not in part:
                        raise ValueError("the first function call has no thought signature")
                    entry.calls.append(part["functionCall"]["name"])
                elif result := part.get("functionResponse"):
                    entry.results.append((result["name"], str(next(iter(result["response"].values())))))
                elif not entry.is_model and "inlineData" not in part:
                    entry.texts.append(part["text"])
                if part.get("thoughtSignature") not in (None, "skip_thought_signature_validator"):
                    entry.signature = part["thoughtSignature"]
            entries.append(entry)
        return [body.get("systemInstruction"), body.get("tools")], entries

    def events(self, turn: Turn, body: Json) -> Iterator[Json | str]:
        thoughts: list[Json] = [{"text": it, "thought": True} for it in split(turn.thinking)]
        last: list[Json] = [{"functionCall": {"name": name, "args": args}} for _, name, args in turn.calls]
        last = last or [{"text": ""}]
        last[0]["thoughtSignature"] = turn.signature
        parts = [*thoughts, *({"text": it} for it in split(turn.text)), *last]
        end = {"finishReason": {"length": "MAX_TOKENS", "refusal": "SAFETY"}.get(turn.stop or "", "STOP")}
        if body.get("continuationToken") == "rest":
            parts = parts[1:]
        elif turn.stop == "continuation":
            parts, end = parts[:1], {"finishReason": "CONTINUATION", "continuationToken": "rest"}
        yield from ({"candidates": [{"content": {"role": "model", "parts": [it]}}]} for it in parts)
        usage = {
            "promptTokenCount": turn.input_tokens,
            "cachedContentTokenCount": turn.cached_tokens,
            "candidatesTokenCount": OUTPUT_TOKENS - 5,
            "thoughtsTokenCount": 5,
        }
        yield {"candidates": [end], "usageMetadata": usage, "modelVersion": turn.model}

    def error(self, fault: str, detail: str) -> Error:
        retry = "type.googleapis.com/google.rpc.RetryInfo"
        reason = {"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": "API_KEY_INVALID"}
        too_long = "The input token count (2000000) exceeds the maximum number of tokens allowed (1048576)."
        code, status, message, details = {
            "key": (400, "INVALID_ARGUMENT", "API key not valid.", [reason]),
            "overload": (503, "UNAVAILABLE", "Overloaded", [{"@type": retry, "retryDelay": "0.01s"}]),
            "rate_limit": (429, "RESOURCE_EXHAUSTED", "Quota exceeded", [{"@type": retry, "retryDelay": "3600s"}]),
            "spend_limit": (402, "RESOURCE_EXHAUSTED", "No credit is left", []),
            "context": (400, "INVALID_ARGUMENT", too_long, []),
            "bad_request": (400, "INVALID_ARGUMENT", f"Invalid request {detail}", []),
        }[fault]
        return code, {"error": {"code": code, "status": status, "message": message, "details": details}}, {}


class OpenAi(Protocol):
    """The errors that OpenAI's two protocols share."""

    def error(self, fault: str, detail: str) -> Error:
        status, code, message = {
            "key": (401, "invalid_api_key", f"Incorrect API key provided: {detail}"),
            "overload": (503, "server_error", "Overloaded"),
            "rate_limit": (429, "rate_limit_exceeded", "Too many requests"),
            "spend_limit": (429, "insufficient_quota", "No credit is left"),
            "context": (400, "context_length_exceeded", "The input is too long"),
            "bad_request": (400, "invalid_value", f"Invalid request {detail}"),
        }[fault]
        return status, {"error": {"code": code, "type": "error", "message": message}}, retry_headers(fault)


class Responses(OpenAi):
    """The Responses API."""

    name = "openai"
    path = re.compile("/v1/responses")
    stream_error: ClassVar[Json] = {"type": "error", "code": "server_error", "message": "Failed", "sequence_number": 0}

    def parse(self, body: Json) -> tuple[object, list[Entry]]:
        entries: list[Entry] = []
        for item in body["input"]:
            kind = item.get("type", "message")
            is_model = kind in ("reasoning", "function_call") or item.get("role") == "assistant"
            if not (is_model and entries and entries[-1].is_model):
                entries.append(Entry(None, is_model))
            entry = entries[-1]
            entry.raw = [entry.raw, item]
            if kind == "reasoning":
                entry.signature = item["encrypted_content"]
            elif kind == "function_call":
                entry.calls.append(item["call_id"])
            elif kind == "function_call_output":
                entry.results.append((item["call_id"], item["output"]))
            elif not is_model:
                entry.texts += [block["text"] for block in blocks(item["content"]) if block["type"] != "input_image"]
            entry.require_signature()
        return [body.get("instructions"), body.get("tools")], entries

    def events(self, turn: Turn, body: Json) -> Iterator[Json | str]:
        yield from ({**event, "sequence_number": n} for n, event in enumerate(self.unnumbered_events(turn)))

    def unnumbered_events(self, turn: Turn) -> Iterator[Json]:
        """Yields the events without their sequence numbers."""
        response: Json = {"id": "resp_1", "object": "response", "created_at": 0, "model": turn.model, "output": []}
        response.update(parallel_tool_calls=True, tool_choice="auto", tools=[], status="in_progress")
        yield {"type": "response.created", "response": response}
        summary = [{"type": "summary_text", "text": turn.thinking}] if turn.thinking else []
        output: list[Json] = [{"type": "reasoning", "id": "rs_1", "summary": summary}]
        if turn.text:
            part = {"type": "output_text", "text": turn.text, "annotations": []}
            message = {"type": "message", "id": "msg_1", "role": "assistant", "status": "completed", "content": [part]}
            output.append({**message, "phase": "commentary" if turn.calls else "final_answer"})
        for call, name, arguments in turn.calls:
            item: Json = {"type": "function_call", "id": f"fc_{call}", "call_id": call, "name": name}
            output.append({**item, "arguments": json.dumps(arguments)})
        for index, item in enumerate(output):
            empty = {key: type(item[key])() for key in ("summary", "content", "arguments") if key in item}
            yield {"type": "response.output_item.added", "output_index": index, "item": {**item, **empty}}
            yield from ({**it, "item_id": item["id"], "output_index": index} for it in self.deltas(turn, item))
            if item["type"] == "reasoning":
                item["encrypted_content"] = turn.signature
            yield {"type": "response.output_item.done", "output_index": index, "item": item}
        usage = {
            "input_tokens": turn.input_tokens,
            "input_tokens_details": {"cached_tokens": turn.cached_tokens, "cache_write_tokens": 0},
            "output_tokens": OUTPUT_TOKENS,
            "output_tokens_details": {"reasoning_tokens": 5},
            "total_tokens": turn.input_tokens + OUTPUT_TOKENS,
        }
        reason = {"length": "max_output_tokens", "refusal": "content_filter"}.get(turn.stop or "")
        status = "incomplete" if reason else "completed"
        end = {"status": status, "output": output, "usage": usage, "incomplete_details": reason and {"reason": reason}}
        yield {"type": f"response.{status}", "response": {**response, **end}}

    def deltas(self, turn: Turn, item: Json) -> Iterator[Json]:
        """Yields the events between the start and the end of an item."""
        if item["type"] == "reasoning":
            kind = "response.reasoning_summary_text.delta"
            yield from ({"type": kind, "summary_index": 0, "delta": it} for it in split(turn.thinking))
        elif item["type"] == "message":
            yield {"type": "response.content_part.added", "content_index": 0, "part": {**item["content"][0], "text": ""}}
            kind = "response.output_text.delta"
            yield from ({"type": kind, "content_index": 0, "logprobs": [], "delta": it} for it in split(turn.text))
        else:
            kind = "response.function_call_arguments.delta"
            yield from ({"type": kind, "delta": it} for it in split(item["arguments"]))


class Chat(OpenAi):
    """Chat Completions. Thinking and its signature use the extensions of llama.cpp and Google."""

    name = "chat"
    path = re.compile("/v1/chat/completions")
    stream_error: ClassVar[Json] = {"error": {"code": "server_error", "type": "server_error", "message": "Failed"}}

    def parse(self, body: Json) -> tuple[object, list[Entry]]:
        entries = []
        for message in body["messages"]:
            entry = Entry(message, message["role"] == "assistant")
            for call in message.get("tool_calls") or []:
                entry.calls.append(call["id"])
                if "extra_content" in call:
                    entry.signature = call["extra_content"]["google"]["thought_signature"]
            if message["role"] == "tool":
                entry.results.append((message["tool_call_id"], message["content"]))
            elif message["role"] == "user":
                entry.texts += [block["text"] for block in blocks(message["content"]) if block["type"] != "image_url"]
            entry.require_signature()
            if message["role"] != "system":
                entries.append(entry)
        return [[it for it in body["messages"] if it["role"] == "system"], body.get("tools")], entries

    def events(self, turn: Turn, body: Json) -> Iterator[Json | str]:
        deltas: list[Json] = [{"role": "assistant", "content": None}]
        deltas += [{"reasoning_content": it} for it in split(turn.thinking)]
        deltas += [{"content": it} for it in split(turn.text)]
        for index, (call, name, arguments) in enumerate(turn.calls):
            start: Json = {"id": call, "type": "function", "function": {"name": name, "arguments": ""}}
            if index == 0:
                start["extra_content"] = {"google": {"thought_signature": turn.signature}}
            rest = [{"function": {"arguments": it}} for it in split(json.dumps(arguments))]
            deltas += [{"tool_calls": [{"index": index, **it}]} for it in [start, *rest]]
        chunk = {"id": "chatcmpl-1", "object": "chat.completion.chunk", "created": 0, "model": turn.model}
        yield from ({**chunk, "choices": [{"index": 0, "delta": it}]} for it in deltas)
        stop = {"length": "length", "refusal": "content_filter"}.get(turn.stop or "")
        stop = stop or ("tool_calls" if turn.calls else "stop")
        yield {**chunk, "choices": [{"index": 0, "delta": {}, "finish_reason": stop}]}
        if body.get("stream_options", {}).get("include_usage"):
            usage = {
                "prompt_tokens": turn.input_tokens,
                "prompt_tokens_details": {"cached_tokens": turn.cached_tokens},
                "completion_tokens": OUTPUT_TOKENS,
                "total_tokens": turn.input_tokens + OUTPUT_TOKENS,
            }
            yield {**chunk, "choices": [], "usage": usage}
        yield "[DONE]"


PROTOCOLS: list[Protocol] = [Anthropic(), Gemini(), Responses(), Chat()]
