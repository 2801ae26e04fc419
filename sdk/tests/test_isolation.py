"""The Python library keeps processes apart, and keeps code from the arguments that the application has bound."""

import functools
import sys

import mcp_v8
from support import output_of

# The test process has threads, so a separate program forks.
FORKING_APPLICATION = """
import asyncio, multiprocessing, sys, httpx, mcp_v8
url, key = sys.argv[1:]
ports = []
def observe(response):
    ports.append(response.extensions["network_stream"].get_extra_info("client_addr")[1])
js = mcp_v8.connect(url, key=key, event_hooks={"response": [observe]})
sessions = [js.session() for _ in range(2)]
for session in sessions:
    session.files.write("who", session.name)
custom = mcp_v8.connect(url, key=key, transport=httpx.HTTPTransport())
custom.run("1")
async_js = mcp_v8.connect_async(url, key=key)
loop = asyncio.new_event_loop()
loop.run_until_complete(async_js.run("1"))
parent_port = ports[-1]

def child(session):
    assert session.files.read("who").decode() == session.name
    assert ports[-1] != parent_port
    assert asyncio.run(async_js.run("2")).result == 2
    js.close()
    try:
        custom.run("1")
    except mcp_v8.Error as error:
        sys.exit("after the fork" not in str(error))
    sys.exit("the transport is shared")

children = [multiprocessing.get_context("fork").Process(target=child, args=[session]) for session in sessions]
for process in children:
    process.start()
for process in children:
    process.join()
assert [process.exitcode for process in children] == [0, 0]
print(js.run("3").result, custom.run("4").result, loop.run_until_complete(async_js.run("5")).result)
"""


def test_forked_processes_use_their_own_connections(node):
    assert output_of(sys.executable, "-c", FORKING_APPLICATION, node.url, node.key) == "3 4 5\n"


def test_code_cannot_see_or_override_bound_arguments(js):
    def orders(user: str, status: str = "open", limit: int = 1):
        return [user, limit]

    def decorated(function):
        return functools.wraps(function)(lambda **arguments: function(**arguments))

    def named(*arguments, **keywords):
        return functools.update_wrapper(functools.partial(orders, *arguments, **keywords), orders)

    by_keyword = functools.partial(orders, user="ann")
    for function in by_keyword, decorated(by_keyword), named("ann"), functools.partial(named(user="ann"), status="paid"):
        tool = mcp_v8.Tool(function, name="f")
        code = "[await tools.f({limit: 2}), await tools.f({user: 'bob'}).catch(error => error.code)]"
        assert js.run(code, tools=[tool]).result == [["ann", 2], "invalid_arguments"]
        assert "user" not in tool.declaration["input_schema"]["properties"]
