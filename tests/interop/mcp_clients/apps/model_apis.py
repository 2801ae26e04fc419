"""The streaming APIs of three model providers: how a model calls a tool or ends its turn, and how it receives a result."""

import json
import uuid
from typing import NamedTuple


class Reply(NamedTuple):
    """What the model receives for a tool call. The images are in base64."""

    text: str
    images: list[str]


def named_events(*events):
    return "".join(f"event: {event['type']}\ndata: {json.dumps(event)}\n\n" for event in events)


def new_id(prefix):
    return f"{prefix}_{uuid.uuid4().hex}"


class AnthropicMessages:
    def __init__(self, tool_prefix):
        self.tool_prefix = tool_prefix

    def is_turn(self, request):
        return bool(request.get("tools") and request.get("stream"))

    def call(self, tool, arguments):
        block = {"type": "tool_use", "id": new_id("toolu"), "name": self.tool_prefix + tool, "input": {}}
        return self._stream(block, {"type": "input_json_delta", "partial_json": json.dumps(arguments)}, "tool_use")

    def say(self, text):
        return self._stream({"type": "text", "text": ""}, {"type": "text_delta", "text": text}, "end_turn")

    def _stream(self, block, delta, stop_reason):
        usage = {"input_tokens": 1, "output_tokens": 1}
        message = {"id": new_id("msg"), "type": "message", "role": "assistant", "model": "scripted", "content": [], "usage": usage}
        return named_events(
            {"type": "message_start", "message": message},
            {"type": "content_block_start", "index": 0, "content_block": block},
            {"type": "content_block_delta", "index": 0, "delta": delta},
            {"type": "content_block_stop", "index": 0},
            {"type": "message_delta", "delta": {"stop_reason": stop_reason}, "usage": usage},
            {"type": "message_stop"},
        )

    def last_reply(self, request):
        blocks = [block for message in request["messages"] if isinstance(message["content"], list) for block in message["content"]]
        content = [block for block in blocks if block["type"] == "tool_result"][-1]["content"]
        if isinstance(content, str):
            return Reply(content, [])
        texts = [block["text"] for block in content if block["type"] == "text"]
        return Reply("\n".join(texts), [block["source"]["data"] for block in content if block["type"] == "image"])


class OpenAiResponses:
    def __init__(self, namespace):
        self.namespace = namespace

    def is_turn(self, request):
        return "input" in request

    def call(self, tool, arguments):
        function = {"namespace": self.namespace, "name": tool, "arguments": json.dumps(arguments)}
        return self._stream({"type": "function_call", "call_id": new_id("call"), **function})

    def say(self, text):
        return self._stream({"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": text}]})

    def _stream(self, item):
        response = {"id": new_id("resp")}
        return named_events(
            {"type": "response.created", "response": response},
            {"type": "response.output_item.done", "item": item},
            {"type": "response.completed", "response": response},
        )

    def last_reply(self, request):
        output = [item for item in request["input"] if item.get("type", "").endswith("_call_output")][-1]["output"]
        if isinstance(output, str):
            return Reply(output, [])
        texts = [part["text"] for part in output if part["type"] == "input_text"]
        return Reply("\n".join(texts), [part["image_url"].partition(",")[2] for part in output if part["type"] == "input_image"])


class OpenAiScripts(OpenAiResponses):
    """Calls each tool from a script that prints the whole result."""

    def call(self, tool, arguments):
        script = f"text(await tools.{self.namespace}__{tool}({json.dumps(arguments)}))"
        return self._stream({"type": "custom_tool_call", "call_id": new_id("call"), "name": "exec", "input": script})


class GeminiContents:
    def __init__(self, tool_prefix):
        self.tool_prefix = tool_prefix

    def is_turn(self, request):
        return bool(request.get("tools"))

    def call(self, tool, arguments):
        return self._stream({"functionCall": {"name": self.tool_prefix + tool, "args": arguments}})

    def say(self, text):
        return self._stream({"text": text})

    def _stream(self, part):
        candidate = {"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}
        return f"data: {json.dumps({'candidates': [candidate]})}\n\n"

    def last_reply(self, request):
        parts = request["contents"][-1]["parts"]
        [result] = [part["functionResponse"] for part in parts if "functionResponse" in part]
        images = [part["inlineData"]["data"] for part in parts + result.get("parts", []) if "inlineData" in part]
        return Reply("\n".join(result["response"].values()), images)
