"""Compares the libraries' types with the OpenAPI document. `proxy.py` checks their requests."""

import re

import pydantic
import pytest
from mcp_v8 import models, options
from proxy import object_fields, violations
from support import ROOT

SCHEMA_NAMES = {
    **dict.fromkeys(["Allowlists", "Limits", "CodeOptions", "RunOptions", "CommandOptions"], "ExecutionRequestBody"),
    "AgentInfo": "Agent",
    "AgentOptions": "NewAgent",
    "Approval": "ApprovalBody",
    "AwaitedSignal": "AskBody",
    "Commit": "CommitBody",
    "Decision": "DecisionBody",
    "Failure": "ErrorBody",
    "FileInfo": "EntryBody",
    "Outcome": "ExecutionBody",
    "Run": "ExecutionBody",
    "SessionInfo": "SessionBody",
    "SessionOptions": "CreateSessionBody",
    "TaskInfo": "TaskBody",
    "TaskOptions": "NewTaskBody",
    "TaskWait": "WaitingBody",
    "TemplateOptions": "PutTemplateBody",
}
SOURCE = (ROOT / "sdk/typescript/src/types.ts").read_text()
INTERFACES = {name: (base, body) for name, base, body in re.findall(r"interface (\w+)(?: extends (\w+))? {(.*?)^}", SOURCE, re.M | re.S)}
CLASSES = [cls for module in (models, options) for cls in vars(module).values() if getattr(cls, "__module__", "") == module.__name__]


def json_types(schema, definitions):
    """Returns the JSON types that a schema names, except null."""
    if "$ref" in schema:
        return json_types(definitions[schema["$ref"].split("/")[-1]], definitions)
    own = schema.get("type", [])
    names = {name.replace("integer", "number") for name in ([own] if isinstance(own, str) else own)}
    parts = [json_types(part, definitions) for keyword in ("anyOf", "oneOf", "allOf") for part in schema.get(keyword, ())]
    return names.union(*parts) - {"null"}


def check_field(openapi, type_name, field, types, is_required):
    schemas = openapi["components"]["schemas"]
    properties, required = object_fields(openapi, schemas[SCHEMA_NAMES.get(type_name, type_name)])
    assert field in properties
    assert types <= json_types(properties[field], schemas), field
    assert field in required or not is_required


@pytest.mark.parametrize("cls", [cls for cls in CLASSES if cls is not models.Model])
def test_python_type(openapi, cls):
    schema = pydantic.TypeAdapter(cls).json_schema()
    for name, field in schema["properties"].items():
        check_field(openapi, cls.__name__, name, json_types(field, schema.get("$defs")), name in schema.get("required", ()))


def typescript_fields(name):
    base, body = INTERFACES[name]
    return re.findall(r"^  (\w+)(\??): (.*);", body, re.M) + (typescript_fields(base) if base else [])


@pytest.mark.parametrize("name", INTERFACES)
def test_typescript_type(openapi, name):
    patterns = {"string": r'string|Contents|".*"', "number": "number", "boolean": "boolean", "array": r".*\[\]", "object": r"[A-Z][^[]*"}
    assert typescript_fields(name)
    for field, optional, annotation in typescript_fields(name):
        types = {kind for kind, pattern in patterns.items() if re.fullmatch(pattern, annotation)}
        check_field(openapi, name, field, types, not optional)


def test_request_check_finds_planted_errors(openapi):
    for target, body in ("/api/run", "{}"), ("/api/exec?a=1", '{"code": ""}'), ("/api/exec", '{"code": 1}'), ("/api/sessions", '{"a": 1}'):
        assert list(violations(openapi, "POST", target, body))
