"""The built-in `tools`, and the functions that find tools. The node checks every name, permission and argument."""

import binascii
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, NoReturn

import _mcp_v8_bridge

from . import call_sites
from .operations import Failure, Operation
from .values import to_json

OPTIONS = ("raw", "timeout", "wait")
FLAT_PREFIX = "mcp__"
MESSAGE_CHARS_MAX = 4000
SEARCH_RESULTS_MAX = 50
NOT_JSON = object()


class ToolError(Exception):
    """A failed tool call. `result` is the tool's `CallToolResult`, and `data` is that of a JSON-RPC error."""

    __module__ = "builtins"

    def __init__(self, message: str, code: str | None = None, tool: str | None = None, result: Any = None, data: Any = None) -> None:
        super().__init__(message)
        self.message = message
        self.code = code
        self.tool = tool
        self.result = result
        self.data = data


class ToolFile(bytes):
    """An image, audio or embedded resource in a tool's result."""

    name: str
    mime_type: str


class Tools:
    """The tools of MCP servers and of the client: `tools.server.name(a=1)`, or `tools.name({"a": 1}, options)`.

    A call blocks, unless the code awaits it. The options are `raw`, `timeout` (in seconds) and `wait`.
    `list_tools()` lists the tools, and `search_tools(query)` returns their signatures.
    """

    __slots__ = ("_name",)

    def __init__(self, name: str = "") -> None:
        self._name = name

    def __getattr__(self, name: str) -> Tools:
        # Libraries probe objects for names such as `_repr_png_`.
        if name.startswith("_"):
            raise AttributeError(f"{name}; for a tool of this name, write [{name!r}]")
        return self[name]

    def __getitem__(self, name: str) -> Tools:
        if not isinstance(name, str):
            raise TypeError(f"a tool's name must be a string, not {type(name).__name__}")
        return Tools(f"{self._name}.{name}" if self._name else name)

    def __dir__(self) -> list[str]:
        return _list_names(self._name)

    def __iter__(self) -> Iterator[str]:
        return iter(_list_names(self._name))

    def __contains__(self, name: str) -> bool:
        return _normalize(name) in map(_normalize, self)

    def __repr__(self) -> str:
        return f"<tools.{self._name}>" if self._name else "<tools: list_tools() lists them; search_tools(query) gives signatures>"

    def __call__(self, arguments: object = None, options: Mapping[str, Any] | None = None, /, **keywords: object) -> Any:
        is_flat = self._name.startswith(FLAT_PREFIX)
        name = _expand_flat_name(self._name) if is_flat else self._name
        arguments_json = _arguments_json(name, arguments, keywords)
        settings = {} if options is None else options
        if not isinstance(settings, Mapping) or any(key not in OPTIONS for key in settings):
            raise TypeError(f"{name}: the second argument must be a dict of the options {', '.join(OPTIONS)}; nothing was sent")
        is_raw = bool(settings.get("raw"))
        timeout = settings.get("timeout")
        if timeout is not None and not (isinstance(timeout, int | float) and timeout > 0):
            raise ValueError(f"{name}: the timeout must be a positive number of seconds; nothing was sent")

        def convert(reply: str) -> object:
            if is_flat:
                return reply if is_raw else json.loads(reply)
            return _unwrap(name, json.loads(reply), is_raw)

        def start() -> Operation:
            operation = Operation("callTool", name, arguments_json, convert=convert, convert_failure=lambda failure: _error(failure, name))
            return operation.fail_after(timeout, ToolError(f"{name}: no result within {timeout} s; it may have run", "call_timeout", name))

        return call_sites.call(start, settings.get("wait"))


def search_tools(query: str, limit: int = 8) -> Any:
    """Returns the best matches, as dicts with `name` and `signature`."""
    request = {"query": query, "limit": limit}
    return call_sites.call(lambda: Operation("searchTools", request, convert=json.loads, convert_failure=_error), None)


def describe_tool(name: str) -> Any:
    """Returns the description and signature of "server.tool", or of a client tool."""

    def select(reply: str) -> object:
        for tool in sorted(json.loads(reply), key=lambda tool: tool["name"] != name):
            if _normalize(tool["name"]) == _normalize(name):
                return tool["signature"]
        raise ToolError(f"there is no tool {name!r}; list_tools() lists the names", "tool_not_found", name)

    request = {"query": name, "limit": SEARCH_RESULTS_MAX}
    return call_sites.call(lambda: Operation("searchTools", request, convert=select, convert_failure=_error), None)


def list_tools() -> Any:
    """Returns the names of all tools. Each is a key of `tools`."""
    return call_sites.call(lambda: Operation("listTools", None, convert=json.loads, convert_failure=_error), None)


def _list_names(server: str) -> list[str]:
    reply = _mcp_v8_bridge.list_tools(server)
    if reply.failure is not None:
        raise _error(Failure.parse(reply.failure))
    return list(json.loads(reply.json))


def _normalize(name: str) -> str:
    return name.replace("-", "_")


def _expand_flat_name(name: str) -> str:
    rest = name.removeprefix(FLAT_PREFIX)
    # A server's name may itself contain two underscores, so several servers may fit.
    fitting = {server: rest[len(server) + 2 :] for server in _list_names("") if _normalize(rest).startswith(f"{_normalize(server)}__")}
    names = [f"{server}.{tool}" for server, tool in fitting.items() if len(fitting) == 1 or tool in Tools(server)]
    if len(names) > 1:
        choices = " or ".join(f"tools[{choice!r}]" for choice in names)
        raise ToolError(f"{name} fits several tools, so nothing was sent; call {choices}", "tool_not_found", name)
    return names[0] if names else rest.replace("__", ".", 1)


def _arguments_json(name: str, arguments: object, keywords: dict[str, object]) -> str:
    if arguments is None or isinstance(arguments, Mapping):
        return to_json({**(arguments or {}), **keywords})
    text = to_json(arguments)
    if keywords or not text.startswith("{"):
        raise TypeError(f"{name}: pass keyword arguments or one dict, not {type(arguments).__name__}; nothing was sent")
    return text


def _error(failure: Failure, tool: str | None = None) -> Exception:
    return failure.to_exception() if failure.code is None else ToolError(failure.message, failure.code, tool, data=failure.data)


def _unwrap(name: str, result: dict[str, Any], is_raw: bool) -> object:
    """Follows the table of results in docs/reference/tools.md. JavaScript's conversion would turn large integers into strings."""
    content = result.get("content") or []
    structured = result.get("structuredContent")
    texts = [item["text"] for item in content if item.get("type") == "text" and isinstance(item.get("text"), str)]
    if result.get("isError") is True or is_raw:
        text = "\n".join(texts) if texts or structured is None else json.dumps(structured, ensure_ascii=False, separators=(",", ":"))
        if result.get("isError") is True:
            raise ToolError(f"{name}: {text[:MESSAGE_CHARS_MAX] or 'the tool gave no reason'}", "tool_error", name, result)
        return text
    if structured is not None or not content:
        return structured
    if len(content) == 1:
        return _convert_item(content[0], 0)
    if len(texts) == len(content) and any(_parse_text(text) is NOT_JSON for text in texts):
        return "\n".join(texts)
    return [_convert_item(item, index) for index, item in enumerate(content)]


def _convert_item(item: dict[str, Any], index: int) -> object:
    try:
        match item:
            case {"type": "text", "text": str(text)}:
                value = _parse_text(text)
                return text if value is NOT_JSON else value
            case {"type": "image" | "audio" as kind, "data": str(data)}:
                mime_type = str(item.get("mimeType", ""))
                extension = re.split("[+;]", mime_type.partition("/")[2])[0] or "bin"
                return _file(_decode(data), f"{kind}-{index + 1}.{extension}", mime_type)
            case {"type": "resource", "resource": {"uri": str(uri), "blob": str(data)} | {"uri": str(uri), "text": str(data)} as resource}:
                name = re.split("[?#]", uri)[0].rstrip("/").rpartition("/")[2] or "resource"
                return _file(_decode(data) if resource.get("blob") else data.encode(), name, resource.get("mimeType", ""))
    except ValueError:
        # The tool has run, so its malformed item is more useful than an exception.
        pass
    return item


def _decode(data: str) -> bytes:
    return binascii.a2b_base64(data.replace("-", "+").replace("_", "/") + "==")


def _file(contents: bytes, name: str, mime_type: str) -> ToolFile:
    file = ToolFile(contents)
    file.name = name
    file.mime_type = mime_type
    return file


def _parse_text(text: str) -> object:
    try:
        value = json.loads(text, parse_constant=_reject_constant)
    except (ValueError, RecursionError):
        return NOT_JSON
    # Text such as the commit hash 12e4567 is an identifier, which a float would corrupt.
    return NOT_JSON if isinstance(value, float) and abs(value) >= 2**53 else value


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")
