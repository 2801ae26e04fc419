"""No form of an approval flag is lost, and a framework's tool object is refused rather than weakened."""

import functools
from typing import Annotated

import agents
import httpx
import mcp_v8
import pydantic_ai
import pytest
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import InjectedToolArg, StructuredTool
from langgraph.prebuilt import InjectedState, ToolRuntime
from mcp_v8 import CodeTool, Tool


def pay() -> str:
    """Sends money."""
    return "paid"


def forms(flag: str, value: object) -> dict[str, Tool]:
    def flagged(target):
        setattr(target, flag, value)
        return target

    def instance(**members):
        return type("Account", (), {"__call__": lambda _: pay(), "pay": lambda _: pay(), **members})()

    function = flagged(lambda: pay())
    account = instance(**{flag: value})
    functions = {
        "attribute": function,
        "class_attribute": account,
        "property": instance(**{flag: property(lambda _: value)}),
        "instance_of_method": account.pay,
        "method": instance(pay=flagged(lambda _: pay())).pay,
        "class_method": instance(pay=flagged(classmethod(lambda _: pay()))).pay,
        "call_method": instance(__call__=flagged(lambda _: pay())),
        "beneath_partial": functools.partial(function),
        "on_partial": functools.partial(flagged(functools.partial(pay))),
        "partial_method": functools.partial(type(account).pay, account),
        "beneath_wraps": functools.wraps(account.pay)(lambda: pay()),
        "beneath_cache": functools.cache(functools.partial(function)),
    }
    tools = [
        *(Tool(function, name=name) for name, function in functions.items()),
        Tool(pay, name="option", needs_approval=value),
        flagged(Tool(pay, name="assigned")),
        type("Subclass", (Tool,), {flag: value})(pay, name="subclass"),
        type("Subclass", (Tool,), {flag: property(lambda _: value)})(pay, name="subclass_property"),
        late := Tool(lambda: pay(), name="late"),
    ]
    flagged(late.function)
    return {tool.name: tool for tool in tools}


def outcomes(js: mcp_v8.Client, tools: dict[str, Tool]) -> dict[str, str]:
    code = "await Promise.all(input.map(name => tools[name]().catch(error => error.code)))"
    return dict(zip(tools, js.run(code, input=list(tools), tools=list(tools.values())).result, strict=True))


@pytest.mark.parametrize(
    ("flag", "value"),
    [
        *(("needs_approval", value) for value in (True, False, None, 0, "never", lambda *_: False)),
        ("needsApproval", True),
        ("requires_approval", True),
        ("need_approval", True),
        ("needs_aproval", True),
    ],
)
def test_only_false_means_no_approval(js, flag, value):
    tools = forms(flag, value)
    assert outcomes(js, tools) == dict.fromkeys(tools, "paid" if value is False else "approval_required")


class Payments:
    needs_approval = True

    @staticmethod
    def pay() -> str:
        return pay()


def test_static_method_of_a_flagged_class_requires_approval(js):
    assert outcomes(js, {"pay": Tool(Payments().pay)}) == {"pay": "approval_required"}


def test_failing_property_requires_approval(js):
    class Guarded(Tool):
        @property
        def needs_approval(self):
            return self.missing_policy

    assert outcomes(js, {"pay": Guarded(pay)}) == {"pay": "approval_required"}


def test_flag_that_is_set_after_the_first_call(js, approver):
    payment = Tool(pay)
    tool = CodeTool(js.session(tools=[payment]), approver=approver)
    assert "paid" in tool.run("await tools.pay()").text
    payment.needs_approval = True
    reply = tool.run("await tools.pay()")
    assert "paid" in tool.resume(reply.task_id, {reply.approvals[0].approval_id: True}).text


def test_flag_applies_to_code_that_has_started(js, approver, bank):
    session = js.session(tools=bank.tools)
    reply = CodeTool(session).run("await tools.pay({cents: 1}); await tools.note({text: 'unapproved'})")
    stricter = [Tool(function, needs_approval=True) for function in (bank.pay, bank.note)]
    tool = CodeTool(js.session(session.name, tools=stricter), approver=approver)
    assert "now needs approval" in tool.resume(reply.task_id, {reply.approvals[0].approval_id: True}).text
    assert bank.calls == [1]


def test_call_is_refused_if_the_timeline_is_missing(node, approver, bank):
    class WithoutTimeline(httpx.HTTPTransport):
        def handle_request(self, request):
            if request.url.path.endswith("/timeline"):
                return httpx.Response(404, json={"code": "not_found", "status": 404, "detail": "no route matches"})
            return super().handle_request(request)

    with mcp_v8.connect(node.url, key=node.key, transport=WithoutTimeline()) as js:
        tool = CodeTool(js.session(tools=bank.tools), approver=approver)
        reply = tool.run("await tools.pay({cents: 1})")
        assert "its approval could not be read" in tool.resume(reply.task_id, {reply.approvals[0].approval_id: True}).text
    assert bank.calls == []


def test_flag_applies_during_a_run(js):
    def once():
        once.needs_approval = True

    assert "now needs approval" in js.run("await tools.once(); await tools.once().catch(String)", tools=[once]).result


def test_approval_is_found_on_a_later_page_of_the_timeline(js, approver, bank):
    code = "const paid = tools.pay({cents: 1}); await signal('go'); for (let n = 0; n < 15; n++) await tools.note({text: ''});"
    task = js.start_task(f"{code} await signal('end', {{question: 'End?'}}); await paid", tools=bank.tools)
    approver.decide(task.wait().waiting.approvals[0], approve=True)
    task.signal("go")
    js.task(task.id, tools=[bank.note]).wait()
    task.signal("end")
    assert task.result() == "paid 1"


def test_missing_approver_is_reported_before_any_code_runs(js, approver, bank, caplog):
    session = js.session(tools=bank.tools)
    for options, warnings in ({"approver": approver}, 0), ({}, 1), ({}, 1):
        CodeTool(session, **options).describe()
        assert caplog.text.count("approver=") == warnings


def test_tool_objects_of_frameworks_are_refused(js):
    def with_schema(arguments):
        return arguments

    with_schema.input_schema = {"type": "object"}
    for entry, message in [
        (pydantic_ai.Tool(pay, requires_approval=True), "function_schema.*needs_approval=True"),
        (pydantic_ai.FunctionToolset([pay], requires_approval=True), "FunctionToolset.*needs_approval=True"),
        (agents.function_tool(pay, needs_approval=True), "params_json_schema.*needs_approval=True"),
        (StructuredTool.from_function(pay), "args_schema"),
        (with_schema, "input_schema"),
    ]:
        with pytest.raises(TypeError, match=message):
            js.session(tools=[entry])


@pytest.mark.parametrize(
    "hint",
    [
        agents.RunContextWrapper[str],
        pydantic_ai.RunContext[str],
        Annotated[str, InjectedToolArg],
        Annotated[str, InjectedState("user")],
        RunnableConfig | None,
        ToolRuntime,
    ],
)
def test_code_cannot_forge_an_injected_parameter(hint):
    def required(user: hint): ...

    def optional(user: hint = None): ...

    with pytest.raises(TypeError, match=r"`user`.*framework.*functools.partial"):
        Tool(required)
    for function in optional, functools.partial(required, "ann"):
        assert Tool(function).declaration["input_schema"]["properties"] == {}
