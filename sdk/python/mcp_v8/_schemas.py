"""Generates JSON Schemas, with notes on where pydantic's validation differs from them."""

from collections.abc import Callable, Mapping
from typing import Any

import pydantic
from pydantic.json_schema import GenerateJsonSchema

from ._encoding import serialize

# The notes are keywords that never leave the client.
# The application's own validator gets the value first.
CONVERTED = "x-mcp-v8-converted"
# The field takes only Python objects.
NOT_JSON = "x-mcp-v8-not-json"
# The other names under which pydantic may accept the field.
ALIASES = "x-mcp-v8-aliases"
FIELD_TYPES = ("model-field", "dataclass-field", "typed-dict-field")
DESCRIPTIVE_KEYWORDS = {"title", "description", "example", "examples", "deprecated"}
Schema = dict[str, Any]


class SchemaGenerator(GenerateJsonSchema):
    """Describes a field without a JSON Schema as any value, and omits the defaults that JSON cannot express."""

    # Whether the schema may have a rule that pydantic does not enforce before the function runs.
    has_unenforced_rules = False

    def generate_inner(self, schema: Any) -> Schema:
        self.has_unenforced_rules |= _may_be_unenforced(schema)
        try:
            return super().generate_inner(schema)
        except pydantic.PydanticInvalidForJsonSchema:
            if schema["type"] not in FIELD_TYPES:
                raise
            return {NOT_JSON: True}

    def default_schema(self, schema: Any) -> Schema:
        generated = super().default_schema(schema)
        try:
            serialize(generated.get("default"))
        except ValueError:
            del generated["default"]
        return generated

    def function_before_schema(self, schema: Any) -> Schema:
        return _converted(super().function_before_schema, schema)

    def function_plain_schema(self, schema: Any) -> Schema:
        return _converted(super().function_plain_schema, schema)

    def function_wrap_schema(self, schema: Any) -> Schema:
        return _converted(super().function_wrap_schema, schema)

    def model_fields_schema(self, schema: Any) -> Schema:
        return self._with_aliases(super().model_fields_schema(schema), schema["fields"])

    def typed_dict_schema(self, schema: Any) -> Schema:
        return self._with_aliases(super().typed_dict_schema(schema), schema["fields"])

    def dataclass_args_schema(self, schema: Any) -> Schema:
        return self._with_aliases(super().dataclass_args_schema(schema), {field["name"]: field for field in schema["fields"]})

    def _with_aliases(self, generated: Schema, fields: Mapping[str, Any]) -> Schema:
        for name, field in fields.items():
            alias = field.get("validation_alias", name)
            paths = [[alias]] if isinstance(alias, str) else alias if isinstance(alias[0], list) else [alias]
            names = [*(path[0] for path in paths if len(path) == 1), name]
            if names[0] in generated["properties"]:
                generated["properties"][names[0]][ALIASES] = names[1:]
        return generated


def without_notes(schema: Any) -> Any:
    if isinstance(schema, dict):
        return {key: without_notes(value) for key, value in schema.items() if key not in (CONVERTED, NOT_JSON, ALIASES)}
    return [without_notes(item) for item in schema] if isinstance(schema, list) else schema


def _converted(generate: Callable[[Any], Schema], schema: Any) -> Schema:
    try:
        return {**generate(schema), CONVERTED: True}
    except pydantic.PydanticInvalidForJsonSchema:
        return {}


def _may_be_unenforced(schema: Mapping[str, Any]) -> bool:
    """Detects a hand-written schema, as from `SkipValidation` or `json_schema_extra`, and a lazily validated iterable."""
    metadata = schema.get("metadata") or {}
    owner = schema.get("cls")
    config = getattr(owner, "model_config", None) or getattr(owner, "__pydantic_config__", {})
    extras = metadata.get("pydantic_js_extra"), config.get("json_schema_extra")
    hooks = metadata.get("pydantic_js_functions", ())
    return (
        schema["type"] == "generator"
        or bool(metadata.get("pydantic_js_annotation_functions"))
        or any(callable(extra) or extra.keys() - DESCRIPTIVE_KEYWORDS for extra in extras if extra)
        or any(not getattr(hook, "__module__", "").startswith("pydantic.") for hook in hooks)
    )
