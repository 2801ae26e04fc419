"""Compares the libraries' types with the OpenAPI document. `proxy.py` checks their requests."""

import re

import pydantic
import pytest
from mcp_v8 import models, options, records
from proxy import object_fields, resolve, violations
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
    "Image": "Picture",
    "Outcome": "ExecutionBody",
    "Purged": "PurgeReportBody",
    "Run": "ExecutionBody",
    "SessionInfo": "SessionBody",
    "SessionOptions": "CreateSessionBody",
    "TaskInfo": "TaskBody",
    "TaskOptions": "NewTaskBody",
    "TaskWait": "WaitingBody",
    "TemplateOptions": "PutTemplateBody",
}
# The fields that both libraries leave out of their types, by schema, and why.
ARGUMENT = "a parameter of the method, or set by the handle"
FOR_THE_CLI = "only for the command line, which has its own wording of hints"
OMITTED = {
    "CreateSessionBody": dict.fromkeys(["name", "from", "from_session_id", "commit"], ARGUMENT),
    "ErrorBody": {"hint_name": FOR_THE_CLI},
    "ExecutionBody": {"read_clock_or_random": "only in a replay for `session migrate`"},
    "ExecutionRequestBody": {
        **dict.fromkeys(["code", "session", "session_id", "tools"], ARGUMENT),
        "replies_of": "replays a run for `session migrate`, which is administration",
    },
    "NewAgent": dict.fromkeys(["prompt", "session", "session_id"], ARGUMENT),
    "NewTaskBody": dict.fromkeys(["code", "session", "session_id", "tools"], ARGUMENT),
    "Problem": {"hint_name": FOR_THE_CLI},
    "PutTemplateBody": {"code": ARGUMENT},
}
SOURCE = "".join((ROOT / "sdk/typescript/src" / name).read_text() for name in ("types.ts", "records.ts"))
INTERFACES = {name: (base, body) for name, base, body in re.findall(r"interface (\w+)(?: extends (\w+))? {(.*?)^}", SOURCE, re.M | re.S)}
MODULES = (models, options, records)
CLASSES = [cls for module in MODULES for cls in vars(module).values() if getattr(cls, "__module__", "") == module.__name__]
CLASSES = [cls for cls in CLASSES if cls not in (models.Model, models.RunWarning)]


def schema_name(openapi, type_name):
    return SCHEMA_NAMES.get(type_name, type_name if type_name in openapi["components"]["schemas"] else f"{type_name}Body")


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
    properties, required = object_fields(openapi, schemas[schema_name(openapi, type_name)])
    assert field in properties
    assert types <= json_types(properties[field], schemas), field
    assert field in required or not is_required


@pytest.mark.parametrize("cls", CLASSES)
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


def declared_fields(language):
    if language == "python":
        return {cls.__name__: set(pydantic.TypeAdapter(cls).json_schema()["properties"]) for cls in CLASSES}
    return {name: {field for field, _, _ in typescript_fields(name)} for name in INTERFACES}


def nested_objects(openapi, schema):
    """Yields the names of the object schemas that a field's type is built from."""
    if "$ref" in schema and "properties" in resolve(openapi, schema):
        yield schema["$ref"].split("/")[-1]
    for part in schema.get("items"), schema.get("additionalProperties"), *schema.get("oneOf", ()), *schema.get("allOf", ()):
        if isinstance(part, dict):
            yield from nested_objects(openapi, part)


def lacking_fields(openapi, types):
    """Returns the fields without a declaration or a reason, in the types' schemas and in those that they contain."""
    declared = {"ReportBody": types["Run"]}
    for name, fields in types.items():
        declared.setdefault(schema_name(openapi, name), set()).update(fields)
    lacking = set()
    for name, fields in declared.items():
        for field, schema in object_fields(openapi, openapi["components"]["schemas"][name])[0].items():
            if field in fields:
                lacking |= {f"{nested}.*" for nested in nested_objects(openapi, schema) if nested not in declared}
            elif field not in OMITTED.get(name, {}):
                lacking.add(f"{name}.{field}")
    return sorted(lacking)


@pytest.mark.parametrize("language", ["python", "typescript"])
def test_library_lacks_no_field(openapi, language):
    lacking = lacking_fields(openapi, declared_fields(language))
    assert not lacking, f"declare these fields, or add them to OMITTED with a reason: {' '.join(lacking)}"


def test_omitted_fields_exist(openapi):
    for name, reasons in OMITTED.items():
        assert reasons.keys() <= object_fields(openapi, openapi["components"]["schemas"][name])[0].keys()


def test_field_check_finds_planted_gaps(openapi):
    types = declared_fields("python")
    types["TaskOptions"].remove("name")
    del types["CallRecord"]
    assert lacking_fields(openapi, types) == ["CallRecord.*", "NewTaskBody.name"]


def test_request_check_finds_planted_errors(openapi):
    for target, body in ("/api/run", "{}"), ("/api/exec?a=1", '{"code": ""}'), ("/api/exec", '{"code": 1}'), ("/api/sessions", '{"a": 1}'):
        assert list(violations(openapi, "POST", target, body))
