"""pydantic decides which arguments are valid, but never guesses what they mean."""

import enum
import functools
import re
import sqlite3
import time
from collections.abc import Callable, Iterable
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Annotated, Literal

import mcp_v8
import pytest
from pydantic import AliasChoices, BaseModel, BeforeValidator, Field, SkipValidation, StringConstraints, WithJsonSchema
from pydantic.json_schema import SkipJsonSchema
from support import WAIT_SECS


class Level(enum.Enum):
    LOW = 1

    @classmethod
    def _missing_(cls, value):
        return cls.__members__.get(value)


class Payment(BaseModel):
    kind: Literal["payment"] = "payment"
    value: int = Field(validation_alias=AliasChoices("value", "cents"))


class Switch(BaseModel):
    kind: Literal["switch"]
    value: bool


class Scoped(BaseModel, extra="forbid"):
    user: SkipJsonSchema[str] = "ann"


class Query(BaseModel, arbitrary_types_allowed=True):
    text: str
    database: sqlite3.Connection | None = None


ACCEPTED = [
    (int, "5", 5),
    (Annotated[str, Field(pattern=re.compile("^[a-z]{3}$", re.I))], "EUR", "EUR"),
    (Annotated[str, Field(pattern=r"^\w+$")], "é", "é"),
    (Annotated[str, StringConstraints(strip_whitespace=True, max_length=1)], " a ", "a"),
    (Annotated[list[str], BeforeValidator(str.split)], "a b", ["a", "b"]),
    (Annotated[date, BeforeValidator(date.fromordinal)], 1, date.min),
    (Annotated[range, BeforeValidator(lambda stop: range(stop))], 3, range(3)),
    (tuple[Path, datetime, int], ["a", "2026-01-02", "5"], (Path("a"), datetime.fromisoformat("2026-01-02"), 5)),
    (Level, "LOW", Level.LOW),
    (Payment, {"cents": 5}, Payment(value=5)),
    (Payment | Switch, {"kind": "switch", "value": True}, Switch(kind="switch", value=True)),
    (Query, {"text": "a"}, Query(text="a")),
    (int | bool, True, True),
    (date | int, 0, 0),
    (str | date, "0", "0"),
]
REFUSED = [
    (int, True),
    (int, 5.5),
    (str, 5),
    (float, "nan"),
    (Level, True),
    (Literal[1, "all"], True),
    (date, "soon"),
    (date | None, 0),
    (datetime, "20260102"),
    (datetime | str, "2026"),
    (timedelta, 5000),
    (list[int] | list[str], [True]),
    (dict[str, tuple[str, float]], {"a": ["b", True]}),
    (dict[str, int] | dict[str, str], {"a": True}),
    (Payment, {"cents": True}),
    (Payment | Switch, {"kind": "payment", "value": True}),
    (Scoped, {"user": "bob"}),
    (SkipValidation[int], "a"),
    (Iterable[int], ["a"]),
    (Annotated[int, Field(json_schema_extra={"maximum": 3})], 5),
    (Annotated[str, WithJsonSchema({"enum": ["a"]})], "b"),
]
CALL = "await tools.show(input).catch(error => error.code)"


def showing(hint: object, **options: bool) -> mcp_v8.Tool:
    def show(value: hint) -> str:
        return repr(value)

    return mcp_v8.Tool(show, **options)


@pytest.fixture(scope="module")
def client(node):
    with mcp_v8.connect(node.url, key=node.key) as js:
        yield js


@pytest.mark.parametrize(("hint", "value", "expected"), ACCEPTED)
def test_accepted(client, hint, value, expected):
    assert client.run(CALL, input={"value": value}, tools=[showing(hint)]).result == repr(expected)


@pytest.mark.parametrize(("hint", "value"), REFUSED)
def test_refused(client, hint, value):
    assert client.run(CALL, input={"value": value}, tools=[showing(hint)]).result == "invalid_arguments"


def test_task_gets_the_same_error(js):
    for tool, value in (showing(date), "soon"), (showing(int, needs_approval=True), "5"):
        assert js.start_task(CALL, input={"value": value}, tools=[tool]).result(WAIT_SECS) == "invalid_arguments"


def test_node_checks_an_edited_schema(js):
    tool = showing(int)
    tool.declaration["input_schema"]["properties"]["value"]["maximum"] = 3
    assert js.run(CALL, input={"value": 5}, tools=[tool]).result == "invalid_arguments"


def test_validation_error_of_the_function_is_not_a_rejection(js):
    assert js.run(CALL, input={}, tools=[mcp_v8.Tool(lambda: Payment(), name="show")]).result == "tool_error"


def test_parameter_without_a_schema_keeps_its_default(js):
    def show(user: str, text: str, clock: Callable = time.time, database: sqlite3.Connection | None = None, role: SkipJsonSchema[int] = 1):
        return [user, text, clock is time.time, database, role]

    session = js.session(tools=[functools.partial(show, user="ann")])
    assert "tools.show(args: { text: string })" in mcp_v8.describe(session)
    assert session.run(CALL, input={"text": "a"}).result == ["ann", "a", True, None, 1]
    for name in "user", "clock", "role":
        assert session.run(CALL, input={"text": "a", name: "2"}).result == "invalid_arguments"
    for hint in Callable, sqlite3.Connection, SkipJsonSchema[int]:
        with pytest.raises(TypeError, match=r"`value`.*no JSON Schema.*functools.partial"):
            showing(hint)
