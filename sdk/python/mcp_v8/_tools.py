"""Declares Python functions as tools, and answers the calls that code makes to them."""

import functools
import inspect
import logging
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import pydantic

from ._transport import POLL_TIMEOUT, Transport, encode
from .errors import InvalidRequestError

MESSAGE_CHARS_MAX = 4096
logger = logging.getLogger("mcp_v8")


class Tool:
    """A function that code calls as `await tools.NAME({...})`. Its type hints give the schemas.

    A plain function works wherever a `Tool` does. A task repeats a `safe` call whose result was lost, without asking.
    With `needs_approval`, only tasks can call the function, and each call waits for an approver.
    """

    def __init__(
        self,
        function: Callable[..., Any],
        *,
        name: str | None = None,
        description: str | None = None,
        safe: bool = False,
        needs_approval: bool = False,
    ) -> None:
        original = function
        while isinstance(original, functools.partial):
            original = original.func
        self.function = function
        self.name = name or str(getattr(original, "__name__", type(original).__name__))
        signature = inspect.signature(function, eval_str=True)
        # Code must not override what the application has bound, such as the current user.
        bound = _bound_names(function)
        self._parameters = [parameter for parameter in signature.parameters.values() if parameter.name not in bound]
        # Numbered fields allow parameter names that pydantic reserves, such as `schema`.
        fields: dict[str, Any] = {f"p{index}": self._field(parameter) for index, parameter in enumerate(self._parameters)}
        self._names = {field: parameter.name for field, parameter in zip(fields, self._parameters, strict=True)}
        config = pydantic.ConfigDict(extra="forbid", alias_generator=lambda field: self._names.get(field, field))
        self._arguments = pydantic.create_model(self.name, __config__=config, **fields)
        self.declaration: dict[str, Any] = {
            "name": self.name,
            "description": description or inspect.getdoc(original) or "",
            "input_schema": self._arguments.model_json_schema(),
            "safe": safe,
            "needs_approval": needs_approval,
        }
        if signature.return_annotation is not signature.empty:
            self.declaration["output_schema"] = pydantic.TypeAdapter(signature.return_annotation).json_schema(mode="serialization")

    def _field(self, parameter: inspect.Parameter) -> tuple[Any, Any]:
        if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
            raise TypeError(f"tool {self.name}: `{parameter}` is {parameter.kind.description}; use named parameters")
        annotation = Any if parameter.annotation is parameter.empty else parameter.annotation
        return annotation, ... if parameter.default is parameter.empty else parameter.default

    def bind(self, arguments: Any) -> Callable[[], Any]:
        """Converts JSON arguments to the parameters' types."""
        values = self._arguments.model_validate_json(encode(arguments))
        return functools.partial(self.function, **{self._names[field]: value for field, value in values})


def _bound_names(function: Callable[..., Any]) -> set[str]:
    """Returns the parameters that `functools.partial` has bound, also beneath decorators and other partials."""
    inner = inspect.unwrap(function, stop=lambda wrapper: isinstance(wrapper, functools.partial))
    if not isinstance(inner, functools.partial):
        return set()
    bound = _bound_names(inner.func)
    # After `functools.update_wrapper`, the signature still lists the arguments that were bound by position.
    parameters = inspect.signature(inner.func).parameters.values()
    positional = [parameter.name for parameter in parameters if parameter.kind < parameter.VAR_POSITIONAL and parameter.name not in bound]
    return bound | set(inner.keywords) | set(positional[: len(inner.args)])


Tools = Sequence[Tool | Callable[..., Any]]


def index(tools: Tools) -> dict[str, Tool]:
    by_name = {}
    for entry in tools:
        tool = entry if isinstance(entry, Tool) else Tool(entry)
        if tool.name in by_name:
            raise ValueError(f"two tools are named {tool.name}; rename one with Tool(function, name=...)")
        by_name[tool.name] = tool
    return by_name


def declarations(tools: Mapping[str, Tool]) -> list[dict[str, Any]]:
    return [tool.declaration for tool in tools.values()]


async def answer(transport: Transport[Any], tools: Mapping[str, Tool], parent: str, call: Mapping[str, Any], **claim: str) -> bool:
    """Runs one call of the execution or task at the path `parent`. Returns whether its result was accepted."""

    async def post(body: bytes) -> bool:
        path = f"{parent}/calls/{call['call_id']}/result"
        receipt = await transport.post(path, body, headers={"Content-Type": "application/json"}, timeout=POLL_TIMEOUT)
        return bool(receipt["accepted"])

    async def post_error(message: str) -> bool:
        return await post(encode({**claim, "error": message[:MESSAGE_CHARS_MAX].encode(errors="replace").decode()}))

    try:
        result = await transport.mode.call(tools[call["tool"]].bind(call["arguments"]))
    except Exception as error:
        logger.info("tool %s failed", call["tool"], exc_info=True)
        return await post_error(f"{type(error).__name__}: {error}")
    try:
        return await post(encode({**claim, "result": result}))
    except (InvalidRequestError, TypeError, ValueError) as error:
        return await post_error(f"the function ran, but its result can't be sent: {error}")
