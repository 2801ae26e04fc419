"""Finds the arguments whose meaning pydantic's lax mode would guess, such as `true` for an amount or 2026 for a date.

Its strict mode is no substitute: it also refuses 5.0 for an integer, and a date's text after any "before" validator.
"""

import math
from collections.abc import Iterator, Mapping
from typing import Any

from ._schemas import ALIASES, CONVERTED, Schema

TIME_FORMATS = ("date", "date-time", "time", "duration")
JSON_TYPES: dict[str, tuple[type, ...]] = {
    "null": (type(None),),
    "boolean": (bool,),
    "integer": (int, float),
    "number": (int, float),
    "string": (str,),
    "array": (list,),
    "object": (dict,),
}


class CoercionCheck:
    """Checks values against a schema from `SchemaGenerator`. It leaves all other faults to pydantic."""

    def __init__(self, schema: Schema) -> None:
        self._root = schema

    def faults(self, arguments: Any) -> Iterator[str]:
        return self._faults(arguments, self._root, "", is_converted=False)

    def _faults(self, value: Any, schema: Any, path: str, is_converted: bool) -> Iterator[str]:
        schema = self._resolve(schema)
        is_converted = is_converted or CONVERTED in schema
        if branches := schema.get("anyOf") or schema.get("oneOf"):
            # pydantic prefers the first member of a union that has the value's JSON type.
            outcomes = [(branch, list(self._faults(value, branch, path, is_converted))) for branch in branches]
            if first_faults := next((faults for _, faults in outcomes if faults), None):
                yield from next((faults for branch, faults in outcomes if self._matches(value, branch)), first_faults)
        elif isinstance(value, dict) and schema.get("type") == "object":
            fields = _fields(schema)
            for name, item in value.items():
                yield from self._faults(item, fields.get(name, _other_fields(schema)), f"{path}/{name}", is_converted)
        elif isinstance(value, list) and schema.get("type") == "array":
            for index, item in enumerate(value):
                yield from self._faults(item, _item(schema, index), f"{path}/{index}", is_converted)
        elif fault := _scalar_fault(value, schema, is_converted):
            yield f"at '{path}': {fault}"

    def _matches(self, value: Any, schema: Any) -> bool:
        """Whether a member of a union has the value's type, tags and required fields."""
        schema = self._resolve(schema)
        if branches := schema.get("anyOf") or schema.get("oneOf"):
            return any(self._matches(value, branch) for branch in branches)
        if type(value) not in JSON_TYPES.get(str(schema.get("type")), [type(value)]):
            return False
        if isinstance(value, dict):
            fields = _fields(schema)
            spellings = ([name, *self._resolve(fields.get(name)).get(ALIASES, ())] for name in schema.get("required", ()))
            has_required = all(value.keys() & names for names in spellings)
            return has_required and all(self._matches(item, fields.get(name, _other_fields(schema))) for name, item in value.items())
        if isinstance(value, list):
            return all(self._matches(item, _item(schema, index)) for index, item in enumerate(value))
        choices = schema.get("enum", [schema.get("const", value)])
        return any(choice == value and isinstance(choice, bool) == isinstance(value, bool) for choice in choices)

    def _resolve(self, schema: Any) -> Schema:
        if not isinstance(schema, dict):
            return {}
        if "$ref" not in schema:
            return schema
        return self._resolve(self._root.get("$defs", {}).get(schema["$ref"].rpartition("/")[2])) | schema


def _fields(schema: Schema) -> Mapping[str, Any]:
    properties = schema.get("properties", {})
    return {**{alias: field for field in properties.values() if isinstance(field, dict) for alias in field.get(ALIASES, ())}, **properties}


def _other_fields(schema: Schema) -> Any:
    return next(iter(schema.get("patternProperties", {}).values()), schema.get("additionalProperties"))


def _item(schema: Schema, index: int) -> Any:
    prefix = schema.get("prefixItems", ())
    return prefix[index] if index < len(prefix) else schema.get("items")


def _scalar_fault(value: Any, schema: Schema, is_converted: bool) -> str | None:
    is_numeric = schema.get("type") in ("integer", "number")
    is_time = schema.get("format") in TIME_FORMATS
    if isinstance(value, bool):
        # In Python, True equals the choice 1.
        equal_choices = [choice for choice in schema.get("enum", ()) if choice == value]
        is_number_choice = bool(equal_choices) and not any(choice is value for choice in equal_choices)
        return "a boolean is not allowed here" if is_numeric or is_time or is_number_choice else None
    if is_converted or not (is_numeric or is_time):
        return None
    try:
        number = float(value)
    except (TypeError, ValueError, OverflowError):
        return None
    if is_time:
        return f"want a {schema['format']} in ISO 8601 form, but got a number"
    return None if math.isfinite(number) else "want a finite number"
