"""Dify's workflow engine and its sandbox client, against the cluster of docs/dify.md."""

import itertools
import json
import os
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest import mock

import httpx
from graphon import dsl
from graphon.dsl import code_runtime
from graphon.dsl.entities import DslCodeSettings
from graphon.nodes.code.entities import CodeLanguage

from tests.harness.testbed import TIMEOUT_SECS

from .compose_cluster import URL, compose_cluster, documented_variables

PAGE = "docs/dify.md"
WEB_PORT = 8099
STEP_TIMEOUT_SECS = 20
TOTALS = """
import io
import numpy as np
import pandas as pd

def main(csv: str) -> dict:
    totals = pd.read_csv(io.StringIO(csv)).groupby("region").amount.sum()
    return {"totals": {region: int(total) for region, total in totals.items()}, "mean": float(np.mean(totals))}
"""


class Greeter(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "5")
        self.end_headers()
        self.wfile.write(b"hello")


def setUpModule():
    variables = documented_variables(PAGE, "MCP_V8_PYTHON_PACKAGES") | {"MCP_V8_ALLOW_NET": f"127.0.0.1:{WEB_PORT}"}
    cluster = unittest.enterModuleContext(compose_cluster(variables, f"[dify]\ntimeout-secs = {STEP_TIMEOUT_SECS}"))
    # The client reads the same variables as Dify's server.
    settings = documented_variables(PAGE, "CODE_EXECUTION_ENDPOINT") | {"CODE_EXECUTION_API_KEY": cluster.create_key("dify")}
    unittest.enterModuleContext(mock.patch.dict(os.environ, settings))
    web = unittest.enterModuleContext(ThreadingHTTPServer(("127.0.0.1", WEB_PORT), Greeter))
    threading.Thread(target=web.serve_forever, daemon=True).start()
    unittest.addModuleCleanup(web.shutdown)


def execute(language, code, **inputs):
    return dsl.SandboxCodeExecutor().execute(language=language, code=code, inputs=inputs)


def python(code, **inputs):
    return execute(CodeLanguage.PYTHON3, code, **inputs)


def javascript(code, **inputs):
    return execute(CodeLanguage.JAVASCRIPT, code, **inputs)


class ClientTests(unittest.TestCase):
    def test_a_workflow_passes_a_pandas_result_to_javascript(self):
        def code_node(name, language, code, argument, source, outputs):
            variables = [{"variable": argument, "value_selector": [source, argument]}]
            outputs = {output: {"type": kind} for output, kind in outputs.items()}
            data = {"type": "code", "title": name, "code_language": language, "code": code, "variables": variables, "outputs": outputs}
            return {"id": name, "data": data}

        best = "function main({ totals }) { return { best: Object.entries(totals).sort((a, b) => b[1] - a[1])[0].join(': ') } }"
        start = {"type": "start", "title": "start", "variables": [{"variable": "csv", "label": "csv", "type": "paragraph"}]}
        end = {"type": "end", "title": "end", "outputs": [{"variable": "best", "value_selector": ["best", "best"]}]}
        nodes = [
            {"id": "start", "data": start},
            code_node("totals", "python3", TOTALS, "csv", "start", {"totals": "object", "mean": "number"}),
            code_node("best", "javascript", best, "totals", "totals", {"best": "string"}),
            {"id": "end", "data": end},
        ]
        edges = [{"source": source["id"], "target": target["id"]} for source, target in itertools.pairwise(nodes)]
        workflow = {"kind": "app", "app": {"mode": "workflow"}, "workflow": {"graph": {"nodes": nodes, "edges": edges}}}
        engine = dsl.loads(json.dumps(workflow), start_inputs={"csv": "region,amount\nNord,40\nSüd,30\nSüd,12\n"})
        *_, last = engine.run()
        self.assertEqual(last.outputs, {"best": "Süd: 42"})

    def test_a_template_step_renders_jinja2(self):
        # graphon has no program for templates. Like that of Dify's server, this one prints the text between two tags.
        code = """
import jinja2
template = jinja2.Template('''{% for name in names %}{{ loop.index }}. {{ name | upper }}\n{% endfor %}''')
print(f"<<RESULT>>{template.render(names=['ana', 'zoë'])}<<RESULT>>")"""
        program = code_runtime._SandboxProgram("python3", code, preload="import jinja2")
        self.assertEqual(code_runtime._DifySandboxClient(DslCodeSettings()).run(program), "<<RESULT>>1. ANA\n2. ZOË\n<<RESULT>>\n")

    def test_three_megabytes_go_in_and_come_out(self):
        text = "aé€\n" * 430_000
        self.assertGreater(len(text.encode()), 3_000_000)
        self.assertTrue(python("def main(text): return {'text': text.upper()}", text=text) == {"text": text.upper()})
        self.assertTrue(javascript("const main = ({ text }) => ({ text: text.toUpperCase() })", text=text) == {"text": text.upper()})

    def test_logs_and_warnings_do_not_fail_a_step(self):
        prints = "print('[ERROR] a', end=''); sys.stderr.write('b'); warnings.warn('c')"
        code = f"import sys, warnings\ndef main(): {prints}; return dict(n=1)"
        self.assertEqual(python(code), {"n": 1})

    def test_a_failure_shows_its_traceback(self):
        with self.assertRaisesRegex(dsl.SandboxCodeExecutionError, r"(?s)^process exited with code 1\nTraceback.*line 2.*KeyError: 'b'"):
            python("def main(row):\n    return row['b']", row={"a": 1})
        with self.assertRaisesRegex(dsl.SandboxCodeExecutionError, "TypeError: Cannot read properties of undefined"):
            javascript("function main({ row }) { return row.b.c }", row={})
        with self.assertRaisesRegex(dsl.SandboxCodeExecutionError, "SystemExit: 3"):
            python("def main(): raise SystemExit(3)")
        with self.assertRaisesRegex(dsl.SandboxCodeExecutionError, "psycopg2"):
            python("import psycopg2")

    def test_a_timeout_arrives_before_the_client_gives_up(self):
        with self.assertRaisesRegex(dsl.SandboxCodeExecutionError, f"timed out after {STEP_TIMEOUT_SECS}000 ms"):
            python("import time\ndef main():\n    while True: time.sleep(1)")

    def test_the_default_key_is_refused(self):
        executor = dsl.SandboxCodeExecutor(DslCodeSettings(execution_api_key="dify-sandbox"))
        with self.assertRaisesRegex(dsl.SandboxCodeExecutionError, "status code 401"):
            executor.execute(language=CodeLanguage.PYTHON3, code="def main(): return {}", inputs={})


class ProgramTests(unittest.TestCase):
    """The features that Dify's own sandbox tests, as requests."""

    def run_program(self, language, code):
        body = {"language": language, "code": code, "preload": "", "enable_network": True}
        headers = {"X-Api-Key": os.environ["CODE_EXECUTION_API_KEY"]}
        reply = httpx.post(f"{URL}/dify/v1/sandbox/run", json=body, headers=headers, timeout=TIMEOUT_SECS).json()
        self.assertEqual(reply["code"], 0, reply)
        return reply["data"]

    def test_programs_have_exact_streams(self):
        url = f"http://127.0.0.1:{WEB_PORT}"
        zoned = "datetime.datetime.fromtimestamp(0, zoneinfo.ZoneInfo('Asia/Shanghai'))"
        for language, code, stdout, stderr in [
            ("python3", "import base64; print(base64.b64encode(b'hi').decode())", "aGk=\n", ""),
            ("python3", "import json; print(json.dumps({'a': None}))", '{"a": null}\n', ""),
            ("python3", f"import requests; print(requests.get('{url}').text)", "hello\n", ""),
            ("python3", f"import httpx; print(httpx.get('{url}').text)", "hello\n", ""),
            ("python3", f"import datetime, zoneinfo; print({zoned}.isoformat())", "1970-01-01T08:00:00+08:00\n", ""),
            ("python3", "import logging; logging.warning('slow'); print('ok')", "ok\n", "WARNING:root:slow\n"),
            ("python3", "import sys; print('a', end=''); sys.stderr.write('b'); print('c', end='')", "ac", "b"),
            ("python3", "if __name__ == '__main__': print('x' * 2_000_000)", "x" * 2_000_000 + "\n", ""),
            ("python3", "import sys; print(1); sys.exit(0)", "1\n", ""),
            ("nodejs", "console.log(Buffer.from('hi').toString('base64'))", "aGk=\n", ""),
            ("nodejs", "console.log(JSON.stringify({ a: null }))", '{"a":null}\n', ""),
            ("nodejs", "console.log(require('crypto').createHash('md5').digest('hex').slice(0, 8))", "d41d8cd9\n", ""),
            ("nodejs", "console.error('slow'); console.log('ok')", "ok\n", "slow\n"),
        ]:
            with self.subTest(code):
                self.assertEqual(self.run_program(language, code), {"stdout": stdout, "stderr": stderr, "error": "", "exit_code": 0})

    def test_an_exception_is_in_both_fields(self):
        for language, code in ("python3", "raise ValueError('bad input')"), ("nodejs", "throw new Error('bad input')"):
            data = self.run_program(language, code)
            self.assertEqual(data["exit_code"], 1)
            self.assertIn("Error: bad input", data["stderr"])
            self.assertEqual(data["error"], f"process exited with code 1\n{data['stderr']}")
