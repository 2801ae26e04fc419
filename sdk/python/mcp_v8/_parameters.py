"""Decides which parameters of a function the code may pass, and converts its arguments."""

import functools
import inspect
import itertools
import typing
from collections.abc import Callable
from typing import Any

import pydantic
from pydantic.fields import FieldInfo

from ._coercions import CoercionCheck
from ._encoding import serialize
from ._hints import resolve, signature_of
from ._schemas import ALIASES, NOT_JSON, Schema, SchemaGenerator, without_notes
from ._tool_context import ToolContext

# By package and name, because the frameworks are optional. A function trusts these values, so code must not forge them.
INJECTED_TYPES = {
    ("agents", "RunContextWrapper"),
    ("langchain_core", "InjectedToolArg"),
    ("langchain_core", "RunnableConfig"),
    ("langgraph", "Runtime"),
    ("langgraph", "ToolRuntime"),
    ("pydantic_ai", "RunContext"),
}
FAULTS_MAX = 10


class ArgumentError(ValueError):
    """pydantic would accept the arguments, but might change their meaning."""


class Parameters:
    """The parameters of one tool. `context_name` is the one that gets the `ToolContext`."""

    def __init__(self, function: Callable[..., Any], tool_name: str, with_context: bool) -> None:
        self._tool_name = tool_name
        # Code must not override what the application has bound, such as the current user.
        bound = _bound_names(function)
        self._parameters = {name: parameter for name, parameter in signature_of(function).parameters.items() if name not in bound}
        self._hints = {name: self._hint(parameter, function) for name, parameter in self._parameters.items()}
        self.context_name = self._take_context(with_context)
        for name in [name for name, hint in self._hints.items() if _is_injected(hint)]:
            self._withhold(name, "only its framework can supply it")
        schema = self._build_model()
        described = {alias for field in schema["properties"].values() if NOT_JSON not in field for alias in field.get(ALIASES, ())}
        if undescribed := [field for field in self._names if field not in described and field not in schema["properties"]]:
            for field in undescribed:
                self._withhold(self._names[field], "its type has no JSON Schema")
            schema = self._build_model()
        self._noted_schema = schema
        self._coercions = CoercionCheck(schema)

    def schema(self) -> Schema:
        return dict(without_notes(self._noted_schema))

    def enforces(self, schema: object) -> bool:
        """Whether `convert` makes a node's check of this schema unnecessary."""
        return not self._generator.has_unenforced_rules and schema == self.schema()

    def convert(self, arguments: Any) -> dict[str, Any]:
        """Returns keyword arguments of the parameters' types."""
        if faults := list(itertools.islice(self._coercions.faults(arguments), FAULTS_MAX)):
            raise ArgumentError("; ".join(faults))
        values = {self._names[field]: value for field, value in self._model.model_validate_json(serialize(arguments))}
        for name, parameter in self._parameters.items():
            if name not in values and isinstance(parameter.default, FieldInfo):
                values[name] = parameter.default.get_default(call_default_factory=True, validated_data=values)
        return values

    def _hint(self, parameter: inspect.Parameter, function: Callable[..., Any]) -> Any:
        if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
            raise TypeError(f"tool {self._tool_name}: `{parameter}` is {parameter.kind.description}; use named parameters")
        try:
            return Any if parameter.annotation is parameter.empty else resolve(parameter.annotation, function)
        except (NameError, AttributeError) as error:
            remedy = "define the type in the function's module, or bind the parameter with functools.partial"
            raise TypeError(f"tool {self._tool_name}: can't resolve the type of `{parameter.name}` ({error}); {remedy}") from error

    def _take_context(self, with_context: bool) -> str | None:
        names = [name for name, hint in self._hints.items() if ToolContext in (hint, *typing.get_args(hint))]
        if not with_context:
            if names:
                raise TypeError(f"tool {self._tool_name}: `{names[0]}` is a ToolContext; pass Tool(function, with_context=True)")
            return None
        if not names and self._hints.get("context") is Any:
            names = ["context"]
        if len(names) != 1:
            raise TypeError(f"tool {self._tool_name}: with_context needs exactly one parameter such as `context: mcp_v8.ToolContext`")
        del self._hints[names[0]]
        return names[0]

    def _withhold(self, name: str, cause: str) -> None:
        """Leaves a parameter at its default."""
        default = self._parameters[name].default
        if default is inspect.Parameter.empty or (isinstance(default, FieldInfo) and default.is_required()):
            remedy = "bind it with functools.partial, or give it a default"
            raise TypeError(f"tool {self._tool_name}: code can't pass `{name}`, because {cause}; {remedy}")
        del self._hints[name]

    def _build_model(self) -> Schema:
        # Numbered fields allow parameter names that pydantic reserves, such as `schema`.
        self._names = {f"parameter {index}": name for index, name in enumerate(self._hints)}
        fields: dict[str, Any] = {}
        for field, name in self._names.items():
            default = self._parameters[name].default
            fields[field] = self._hints[name], ... if default is inspect.Parameter.empty else default
        config = pydantic.ConfigDict(
            extra="forbid", arbitrary_types_allowed=True, alias_generator=lambda field: self._names.get(field, field)
        )
        self._generator = SchemaGenerator()
        try:
            self._model = pydantic.create_model(self._tool_name, __config__=config, **fields)
            return self._generator.generate(self._model.__pydantic_core_schema__)
        except pydantic.PydanticUserError as error:
            error.add_note(f"Code passes the arguments of {self._tool_name} as JSON. Bind other parameters with functools.partial.")
            raise


def describe_rejection(error: ArgumentError | pydantic.ValidationError) -> str:
    """Says what is wrong with arguments, in the form that a node uses."""
    if isinstance(error, ArgumentError):
        return str(error)
    return "; ".join(f"at '/{'/'.join(map(str, fault['loc']))}': {fault['msg']}" for fault in error.errors()[:FAULTS_MAX])


def _is_injected(hint: Any) -> bool:
    origin = typing.get_origin(hint) or hint
    bases = (origin if inspect.isclass(origin) else type(origin)).__mro__
    is_listed = any((base.__module__.partition(".")[0], base.__name__) in INJECTED_TYPES for base in bases)
    return is_listed or any(map(_is_injected, typing.get_args(hint)))


def _bound_names(function: Callable[..., Any]) -> set[str]:
    """Returns the parameters that `functools.partial` has bound, also beneath decorators and other partials."""
    inner = inspect.unwrap(function, stop=lambda wrapper: isinstance(wrapper, functools.partial))
    if not isinstance(inner, functools.partial):
        return set()
    bound = _bound_names(inner.func)
    # After `functools.update_wrapper`, the signature still lists the arguments that were bound by position.
    parameters = signature_of(inner.func).parameters.values()
    positional = [parameter.name for parameter in parameters if parameter.kind < parameter.VAR_POSITIONAL and parameter.name not in bound]
    return bound | set(inner.keywords) | set(positional[: len(inner.args)])
