"""Uses the providers' own SDKs as the reference: they must accept the stand-in, and their types our requests."""

import collections.abc
import functools
import json
import types
import typing

import anthropic
import openai
import typing_extensions
from anthropic.types.message_create_params import MessageCreateParamsStreaming
from google import genai
from openai.types.chat.completion_create_params import CompletionCreateParamsStreaming
from openai.types.responses.response_create_params import ResponseCreateParamsStreaming

KEY = "stand-in-key"
CALLS = [{"name": "read", "input": {"file_path": "ä.txt"}}, {"name": "glob", "input": {"pattern": "*"}}]
STEPS = [{"thinking": "Two calls.", "text": "Looking ✓", "calls": CALLS}, {"text": "Got {result}"}]


def scripts():
    """A conversation with parallel calls, and one conversation for each fault."""
    faults = {f"sdk {fault}": [{"text": "Too late.", "faults": [fault]}] for fault in ("overload", "stream_error")}
    return {"sdk calls": STEPS, **faults}


def raises(kind, action):
    try:
        action()
    except kind as error:
        return error
    raise AssertionError(f"expected {kind.__name__}")


def use_anthropic(url):
    client = anthropic.Anthropic(base_url=url, api_key=KEY, max_retries=0, _strict_response_validation=True)

    def ask(messages, client=client, system="Be brief."):
        with client.messages.stream(model="claude-sonnet-5-6", max_tokens=9, system=system, messages=messages) as stream:
            return stream.get_final_message()

    messages = [{"role": "user", "content": "sdk calls"}]
    first = ask(messages)
    thinking, text, *calls = first.content
    assert (thinking.thinking, text.text, first.stop_reason) == ("Two calls.", "Looking ✓", "tool_use")
    assert [{"name": it.name, "input": it.input} for it in calls] == CALLS and first.usage.output_tokens == 20
    results = [{"type": "tool_result", "tool_use_id": it.id, "content": "it"} for it in calls]
    messages += [{"role": "assistant", "content": first.content}, {"role": "user", "content": results}]
    assert ask(messages).content[1].text == "Got it"
    raises(anthropic.BadRequestError, lambda: ask(messages, system="Changed."))
    raises(anthropic.AuthenticationError, lambda: ask(messages, client.with_options(api_key="wrong")))
    raises(anthropic.OverloadedError, lambda: ask([{"role": "user", "content": "sdk overload"}]))
    raises(anthropic.APIStatusError, lambda: ask([{"role": "user", "content": "sdk stream_error"}]))


def use_gemini(url):
    def connect(key):
        return genai.Client(api_key=key, vertexai=False, http_options={"base_url": url, "retry_options": {"attempts": 1}})

    client = connect(KEY)

    def ask(contents, client=client, system="Be brief."):
        config = {"system_instruction": system, "automatic_function_calling": {"disable": True}}
        chunks = list(client.models.generate_content_stream(model="gemini-4-hydrogen", contents=contents, config=config))
        assert chunks[-1].candidates[0].finish_reason == "STOP" and chunks[-1].usage_metadata.thoughts_token_count == 5
        return [part for it in chunks if it.candidates[0].content for part in it.candidates[0].content.parts]

    contents = [{"role": "user", "parts": [{"text": "sdk calls"}]}]
    parts = ask(contents)
    calls = [it.function_call for it in parts if it.function_call]
    assert "".join(it.text or "" for it in parts if not it.thought) == "Looking ✓"
    assert [{"name": it.name, "input": it.args} for it in calls] == CALLS
    results = [{"function_response": {"name": it.name, "response": {"output": "it"}}} for it in calls]
    contents += [genai.types.Content(role="model", parts=parts), {"role": "user", "parts": results}]
    assert "".join(it.text for it in ask(contents)) == "Got it"
    assert raises(genai.errors.ClientError, lambda: ask(contents, system="Changed.")).code == 400
    assert raises(genai.errors.ClientError, lambda: ask(contents, connect("wrong"))).code == 400
    for fault in ("overload", "stream_error"):
        assert raises(genai.errors.ServerError, functools.partial(ask, f"sdk {fault}")).code == 503


def openai_client(url):
    return openai.OpenAI(base_url=f"{url}/v1", api_key=KEY, max_retries=0, _strict_response_validation=True)


def use_responses(url):
    client = openai_client(url)

    def ask(items, client=client, system="Be brief."):
        with client.responses.stream(model="gpt-6.2-sol", instructions=system, input=items) as stream:
            return stream.get_final_response()

    items = [{"role": "user", "content": "sdk calls"}]
    first = ask(items)
    calls = first.output[2:]
    assert first.output_text == "Looking ✓" and first.usage.output_tokens == 20
    assert [{"name": it.name, "input": json.loads(it.arguments)} for it in calls] == CALLS
    items += [*first.output, *({"type": "function_call_output", "call_id": it.call_id, "output": "it"} for it in calls)]
    assert ask(items).output_text == "Got it"
    raises(openai.BadRequestError, lambda: ask(items, system="Changed."))
    raises(openai.AuthenticationError, lambda: ask(items, client.with_options(api_key="wrong")))
    raises(openai.InternalServerError, lambda: ask([{"role": "user", "content": "sdk overload"}]))
    *_, last = client.responses.create(model="gpt-6.2-sol", input=[{"role": "user", "content": "sdk stream_error"}], stream=True)
    assert (last.type, last.code) == ("error", "server_error")


def use_chat(url):
    client = openai_client(url)

    def ask(messages, client=client, system="Be brief."):
        messages = [{"role": "system", "content": system}, *messages]
        with client.chat.completions.stream(model="any", messages=messages, stream_options={"include_usage": True}) as stream:
            return stream.get_final_completion()

    messages = [{"role": "user", "content": "sdk calls"}]
    first = ask(messages)
    message = first.choices[0].message
    assert message.content == "Looking ✓" and first.usage.completion_tokens == 20
    assert [{"name": it.function.name, "input": json.loads(it.function.arguments)} for it in message.tool_calls] == CALLS
    messages += [message, *({"role": "tool", "tool_call_id": it.id, "content": "it"} for it in message.tool_calls)]
    assert ask(messages).choices[0].message.content == "Got it"
    raises(openai.BadRequestError, lambda: ask(messages, system="Changed."))
    raises(openai.AuthenticationError, lambda: ask(messages, client.with_options(api_key="wrong")))
    raises(openai.InternalServerError, lambda: ask([{"role": "user", "content": "sdk overload"}]))
    raises(openai.APIError, lambda: ask([{"role": "user", "content": "sdk stream_error"}]))


CLIENTS = {"anthropic": use_anthropic, "gemini": use_gemini, "openai": use_responses, "chat": use_chat}


class MismatchError(Exception):
    """A value that does not have its declared type."""


@functools.cache
def fields(kind):
    return typing_extensions.get_type_hints(kind, include_extras=True)


def check_type(value, kind, path="body"):
    """Checks JSON against a TypedDict. Unlike pydantic, it rejects unknown keys and does not defer iterables."""
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin in (typing.Annotated, typing.Required, typing.NotRequired):
        check_type(value, arguments[0], path)
    elif origin in (typing.Union, types.UnionType):
        errors = []
        for option in arguments:
            try:
                return check_type(value, option, path)
            except MismatchError as error:
                errors.append(error)
        raise max(errors, key=lambda error: len(error.args[0]))
    elif typing_extensions.is_typeddict(kind) and isinstance(value, dict):
        declared = fields(kind)
        required = {name for name, it in declared.items() if typing.get_origin(it) is typing.Required}
        if wrong := (value.keys() - declared.keys()) | (required - value.keys()):
            raise MismatchError(path, f"{kind.__name__}: unknown or missing fields {sorted(wrong)}")
        for name, item in value.items():
            check_type(item, declared[name], f"{path}.{name}")
    elif origin is dict and isinstance(value, dict):
        for name, item in value.items():
            check_type(item, arguments[1], f"{path}.{name}")
    elif origin in (list, collections.abc.Iterable, collections.abc.Sequence) and isinstance(value, list):
        for index, item in enumerate(value):
            check_type(item, arguments[0], f"{path}[{index}]")
    elif not (kind is object or type(value) is kind or (origin is typing.Literal and value in arguments)):
        raise MismatchError(path, f"{value!r:.80} is not {kind}")


class GeminiRequest(genai._common.BaseModel):
    """The SDK has a type for each part of the body, but none for the whole. Its models reject unknown fields."""

    contents: list[genai.types.Content]
    system_instruction: genai.types.Content | None = None
    tools: list[genai.types.Tool] | None = None
    tool_config: genai.types.ToolConfig | None = None
    generation_config: genai.types.GenerationConfig | None = None
    continuation_token: bytes | None = None


def check_request(protocol, body):
    """Raises an error unless the provider's types accept the request."""
    if protocol == "gemini":
        GeminiRequest.model_validate_json(json.dumps(body))
        return
    if protocol == "chat":
        # These two extensions are sent only to a server from which they came.
        for message in body["messages"]:
            message.pop("reasoning_content", None)
            for call in message.get("tool_calls", []):
                call.pop("extra_content", None)
    kinds = {"anthropic": MessageCreateParamsStreaming, "openai": ResponseCreateParamsStreaming, "chat": CompletionCreateParamsStreaming}
    check_type(body, kinds[protocol])
