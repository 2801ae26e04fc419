"""The same code gives a model the same text and images through MCP, Python and TypeScript."""

import base64
import json

import httpx
import mcp_v8
from support import WAIT_SECS

RUNS = [
    "let total = 40",
    "total + 2",
    "null",
    "''",
    "'two\\nlines \\u2028 é😀'",
    "'\\ud800'",
    "2n ** 70n",
    "[NaN, -0, undefined]",
    "new Date(0)",
    "({orders: [{lines: [{product: {price: {cents: 4711}}}]}]})",
    "Array.from({length: 150}, (_, id) => ({id}))",
    "({by: Map.groupBy([1, 2], n => n % 2)})",
    "[1, 2].map(async n => n)",
    "const circle = {}; circle.self = circle; circle",
    "const typed: number = 3; typed",
    "'é'.repeat(100000)",
    "'x'.repeat(2e6)",
    "console.warn('careful'); console.table([{a: 1}]); 'done'",
    "console.log('\\x1b[32mok\\x1b[0m')",
    "console.log(Array.from({length: 20000}, (_, i) => `row ${i} ok`).join('\\n'))",
    "console.log('before'); null.x",
    "throw new Error('load failed', {cause: Object.assign(new Error('gone'), {status: 404})})",
    "await Promise.any([Promise.reject(new RangeError('first'))])",
    "throw {code: 7}",
    "throw new Error('long '.repeat(5000))",
    "import pandas as pd",
    "document.title",
    "require('child_process').execSync('echo hi').toString()",
    "new File(['a,b'], 'report.csv')",
    """'<svg xmlns="http://www.w3.org/2000/svg" width="8" height="8"></svg>'""",
]
THROUGH_TYPESCRIPT = """
const tool = await (await connect(input.url, {key: input.key}).session()).codeTool();
const replies = [];
for (const code of input.runs) replies.push(await tool.execute({code}));
const rows = replies.map(reply => [reply.text, reply.is_error, reply.images.map(image => image.base64)]);
console.log(JSON.stringify([tool.description, rows]));
"""


def through_mcp(http, session, code):
    params = {"name": "run_js", "arguments": {"code": code, "session": session.name}}
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
    # This form keeps the list of links, which only MCP has, out of the first block.
    result = http.post("/mcp?replies=structured", json=request).json()["result"]
    return [result["content"][0]["text"], result["isError"], [block["data"] for block in result["content"] if block["type"] == "image"]]


def test_every_interface_gives_the_same_reply(node, js, typescript):
    description, replies = json.loads(typescript(THROUGH_TYPESCRIPT, url=node.url, key=node.key, runs=RUNS))
    tool = mcp_v8.CodeTool(js.session())
    assert tool.describe() == description
    session = js.session()
    headers = {"Authorization": f"Bearer {node.key}", "Accept": "application/json"}
    with httpx.Client(base_url=node.url, headers=headers, timeout=WAIT_SECS, trust_env=False) as http:
        for code, from_typescript in zip(RUNS, replies, strict=True):
            reply = tool.run(code)
            from_python = [reply.text, reply.is_error, [base64.b64encode(image.data).decode() for image in reply.images]]
            assert through_mcp(http, session, code) == from_python == from_typescript, code
            assert 0 < len(reply.text.encode()) < 26_000, code
    assert replies[1][0] == "Result:\n42"
    assert len(replies[-1][2]) == 1
