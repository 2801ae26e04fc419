"""Declares Python functions as tools."""

import functools
import inspect
import logging
from collections.abc import Callable, Mapping, Sequence
from typing import Any, cast

import pydantic

from ._approval_flags import FLAG_NAMES, asks_for_approval
from ._hints import resolve, signature_of
from ._parameters import Parameters
from ._schemas import SchemaGenerator, without_notes

# Where the tool objects of frameworks keep a schema, which type hints would not reproduce.
SCHEMA_ATTRIBUTES = ("args_schema", "function_schema", "params_json_schema", "input_schema")
logger = logging.getLogger("mcp_v8")


class Tool:
    """A function that code calls as `await tools.NAME({...})`. Its type hints give the schemas.

    A plain function works wherever a `Tool` does. A task repeats a `safe` call whose result was lost, without asking.
    With `needs_approval`, only tasks can call the function, and each call waits for an approver. Any value but False
    counts, also in an attribute of that name on this object, on the function, or on a method's instance.
    With `with_context`, the function's parameter of the type `ToolContext` identifies the call.
    """

    _context_name: str | None = None

    def __init__(
        self,
        function: Callable[..., Any],
        *,
        name: str | None = None,
        description: str | None = None,
        safe: bool = False,
        needs_approval: bool = False,
        with_context: bool = False,
    ) -> None:
        original = function
        while isinstance(original, functools.partial):
            original = original.func
        _require_function(original)
        self.function = function
        self.name = name or str(getattr(original, "__name__", type(original).__name__))
        signature = signature_of(function)
        self._parameters = Parameters(function, self.name, with_context)
        self._context_name = self._parameters.context_name
        self.declaration: dict[str, Any] = {
            "name": self.name,
            "description": description or inspect.getdoc(original) or "",
            "input_schema": self._parameters.schema(),
            "safe": safe,
            "needs_approval": needs_approval is not False or asks_for_approval(function),
        }
        if signature.return_annotation is not signature.empty:
            try:
                result_type = pydantic.TypeAdapter(resolve(signature.return_annotation, function))
                schema = result_type.json_schema(mode="serialization", schema_generator=SchemaGenerator)
                self.declaration["output_schema"] = without_notes(schema)
            except Exception:
                # The schema only documents the result.
                logger.info("tool %s has no schema for its result", self.name, exc_info=True)

    def bind(self, arguments: Any) -> Callable[[], Any]:
        """Converts JSON arguments to the parameters' types."""
        return functools.partial(self.function, **self._parameters.convert(arguments))

    def _needs_approval(self) -> bool:
        """Reads the flags for each request, because an application can set one at any time."""
        is_declared = any(self.declaration.get(name, False) is not False for name in FLAG_NAMES)
        return is_declared or asks_for_approval(self) or asks_for_approval(getattr(self, "function", None))

    def _current_declaration(self) -> dict[str, Any]:
        declaration = {**self.declaration, "needs_approval": self._needs_approval()}
        # An application that has replaced `bind` or changed the schema relies on the node's check.
        if getattr(self.bind, "__func__", None) is Tool.bind and self._parameters.enforces(declaration.get("input_schema")):
            declaration["input_schema"] = {**declaration["input_schema"], "x-client-validates": True}
        return declaration


def _require_function(entry: object) -> None:
    kind = f"{type(entry).__module__}.{type(entry).__qualname__}"
    remedy = "mcp_v8.Tool(function, needs_approval=True)" if asks_for_approval(entry) else "mcp_v8.Tool(function, needs_approval=...)"
    for attribute in SCHEMA_ATTRIBUTES:
        if inspect.getattr_static(entry, attribute, None) is not None:
            name = getattr(entry, "name", None) or getattr(entry, "__name__", type(entry).__name__)
            raise TypeError(f"tool {name} ({kind}) would lose its `{attribute}`; pass a function with type hints as {remedy}")
    if not callable(entry):
        raise TypeError(f"`tools` must be a list of functions or Tool objects, but one has the type {kind}; pass each function as {remedy}")


# Functions and `Tool` objects. mypy infers no usable common type for a variable that holds several, so `Tool` checks them.
Tools = Sequence[object]


def index(tools: Tools) -> dict[str, Tool]:
    by_name = {}
    for entry in tools:
        tool = entry if isinstance(entry, Tool) else Tool(cast("Callable[..., Any]", entry))
        if tool.name in by_name:
            raise ValueError(f"two tools are named {tool.name}; rename one with Tool(function, name=...)")
        by_name[tool.name] = tool
    return by_name


def declarations(tools: Mapping[str, Tool]) -> list[dict[str, Any]]:
    return [tool._current_declaration() for tool in tools.values()]
