"""Open WebUI in Chromium, with a scripted model and the cluster of docs/open-webui.md.

The screenshots are saved in target/suites/open-webui-screenshots.
"""

import json
import re
import shutil
import unittest
from contextlib import closing
from importlib.metadata import version
from urllib.parse import quote

import httpx
import openpyxl
from playwright.sync_api import expect, sync_playwright

from tests.harness.fixture_cache import CACHE_ROOT
from tests.harness.manual import code_block, substitute
from tests.harness.testbed import TIMEOUT_SECS

from .chat_model import Call, ChatModel, text_of
from .compose_cluster import URL, compose_cluster, documented_variables
from .counterpart_case import VENV_BIN, Server

PAGE = "docs/open-webui.md"
ORIGIN = "http://localhost:3000"
# The weekly workflow runs this suite with the newest release. Since 0.13.5, terminals are called machines.
HAS_MACHINES = tuple(map(int, version("open-webui").split(".")[:3])) >= (0, 13, 5)
PROXY = "/api/v1/machines" if HAS_MACHINES else "/api/v1/terminals"
TERMINAL = f"{PROXY}/template:mcp-v8:chat" if HAS_MACHINES else f"{PROXY}/mcp-v8"
SCREENSHOTS = CACHE_ROOT / "open-webui-screenshots"
SECRET_KEY = "a-made-up-secret-of-more-than-32-bytes"
PASSWORD = "a-made-up-Password-1"
SALES = b"region,amount\nNorth,40\nSouth,30\nNorth,2\nWest,17\n"
ANALYSIS = """
import pandas as pd
totals = pd.read_csv("sales.csv").groupby("region").amount.sum()
totals.to_excel("totals.xlsx")
totals.plot.bar(title="Sales by region", rot=0)
"""
# Open WebUI needs no other model, no downloads and no vector database.
QUIET = {"USE_SLIM_DOCKER": "true", "OFFLINE_MODE": "true", "ENABLE_OLLAMA_API": "false", "ENABLE_EVALUATION_ARENA_MODELS": "false"}
QUIET |= {f"ENABLE_{task}_GENERATION": "false" for task in ("TITLE", "TAGS", "FOLLOW_UP", "AUTOCOMPLETE")}


def chart_path(result):
    return re.search(r"/workspace/charts/[\w.-]+", result)[0]


def reply_text(result):
    return json.loads(result)["text"]


class Person:
    """An account in Open WebUI."""

    def __init__(self, account):
        self.id = account["id"]
        self.email = account["email"]
        self.http = httpx.Client(base_url=ORIGIN, headers={"Authorization": f"Bearer {account['token']}"}, timeout=TIMEOUT_SECS)

    def post(self, path, body):
        return self.http.post(path, json=body).raise_for_status().json()


class OpenWebUiTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        variables = documented_variables(PAGE, "MCP_V8_PYTHON") | documented_variables(PAGE, "JWT_SECRET") | {"JWT_SECRET": SECRET_KEY}
        cls.cluster = cls.enterClassContext(compose_cluster(variables))
        key = cls.cluster.create_key("open-webui")
        admin = {"Authorization": f"Bearer {cls.cluster.create_key('operator', '--role=admin')}"}
        cls.nodes = cls.enterClassContext(httpx.Client(base_url=URL, headers=admin, timeout=TIMEOUT_SECS))
        cls.model = cls.enterClassContext(ChatModel())
        cls.connections = substitute(code_block(PAGE, containing='"server_type"'), "mcpv8_…", key)
        environment = QUIET | {
            "TERMINAL_SERVER_CONNECTIONS": cls.connections,
            "TOOL_SERVER_CONNECTIONS": code_block(PAGE, containing="X-MCP-Session-Id"),
            "WEBUI_SECRET_KEY": SECRET_KEY,
            "OPENAI_API_BASE_URL": cls.model.url,
            "OPENAI_API_KEY": "made-up",
            "BYPASS_MODEL_ACCESS_CONTROL": "true",
            "DATA_DIR": str(cls.cluster.directory),
        }
        cls.enterClassContext(Server(3000, VENV_BIN / "open-webui", "serve", "--host=127.0.0.1", "--port=3000", environment=environment))

        def account(name):
            return {"name": name.title(), "email": f"{name}@example.com", "password": PASSWORD, "role": "user"}

        # The first account becomes the admin.
        cls.admin = Person(httpx.post(f"{ORIGIN}/api/v1/auths/signup", json=account("admin"), timeout=TIMEOUT_SECS).json())
        cls.ana, cls.ben = (Person(cls.admin.post("/api/v1/auths/add", account(name))) for name in ("ana", "ben"))
        for person in cls.admin, cls.ana, cls.ben:
            cls.addClassCleanup(person.http.close)
        if HAS_MACHINES:
            path, body = re.search(r"3000(\S+).*-d '(.*)'", code_block(PAGE, containing="/templates/"), re.DOTALL).groups()
            cls.admin.post(path, json.loads(body))
        chromium = cls.enterClassContext(sync_playwright()).chromium
        cls.browser = cls.enterClassContext(closing(chromium.launch(executable_path=shutil.which("chromium"), args=["--disable-gpu"])))
        expect.set_options(timeout=TIMEOUT_SECS * 1000)
        SCREENSHOTS.mkdir(exist_ok=True)

    def sign_in(self, person):
        context = self.enterContext(closing(self.browser.new_context(viewport={"width": 1400, "height": 1300}, locale="en-US")))
        context.set_default_timeout(TIMEOUT_SECS * 1000)
        page = context.new_page()
        self.addCleanup(lambda: page.is_closed() or self.screenshot(page, f"last-{person.email}"))
        page.goto(f"{ORIGIN}/auth")
        page.locator("input[type=email]").fill(person.email)
        page.locator("input[type=password]").fill(PASSWORD)
        page.keyboard.press("Enter")
        expect(page.locator("#chat-input")).to_be_visible()
        return page

    def open_interpreter(self, person):
        page = self.sign_in(person)
        page.locator("#message-input-container").get_by_role("button", name="Machine" if HAS_MACHINES else "Terminal").last.click()
        page.get_by_text("Code interpreter", exact=True).click()
        return page

    def set_connections(self, connections):
        """This is how an existing installation gets the connection."""
        path = "/api/v1/configs/machines" if HAS_MACHINES else "/api/v1/configs/terminal_servers"
        self.admin.post(path, {"TERMINAL_SERVER_CONNECTIONS": connections})

    def screenshot(self, page, name):
        page.screenshot(path=SCREENSHOTS / f"{name}.png")

    def ask(self, page, question, *steps):
        """Sends a message, and waits until the model has taken its steps. Returns the text of the last tool result."""
        results = []
        answer = f"That is my answer number {len(self.model.scripts) + 1}."

        def conclude(result):
            results.append(result)
            return answer

        self.model.scripts[question] = [*steps, conclude]
        page.locator("#chat-input").fill(question)
        page.locator("#send-message-button").click()
        expect(page.get_by_text(answer)).to_be_visible()
        return results[-1]

    def test_a_person_analyses_a_file_and_continues_after_a_crash(self):
        page = self.open_interpreter(self.ana)
        page.locator("input[type=file][multiple]").first.set_input_files({"name": "sales.csv", "mimeType": "text/csv", "buffer": SALES})
        expect(page.locator("#message-input-container").get_by_text("sales.csv")).to_be_visible()
        self.ask(
            page,
            "Chart the sales by region, and give me a spreadsheet.",
            lambda _: Call("run_python", {"code": ANALYSIS}),
            lambda result: Call("display_file", {"path": chart_path(result), "inline": True}),
            lambda _: Call("display_file", {"path": "totals.xlsx", "inline": True}),
        )
        request = self.model.requests[-1]
        tools = {tool["function"]["name"] for tool in request["tools"]}
        self.assertLessEqual({"run_python", "run_js", "list_files", "read_file", "write_file", "display_file"}, tools)
        self.assertIn("pandas", text_of(request["messages"][0]))
        self.assertIn("data:image/png;base64,", json.dumps(request["messages"]))
        messages = page.locator("#messages-container")
        chart = messages.locator("img[src^='blob:']")
        expect(chart).to_be_visible()
        page.wait_for_function("image => image.naturalWidth > 400", arg=chart.element_handle())
        expect(messages.get_by_role("cell", name="42", exact=True)).to_be_visible()
        self.screenshot(page, "1-chart-and-spreadsheet")
        with page.expect_download() as download:
            messages.get_by_role("button", name="Download").last.click()
        self.assertEqual(download.value.suggested_filename, "totals.xlsx")
        with open(download.value.path(), "rb") as file:
            rows = list(openpyxl.load_workbook(file).active.values)
        self.assertEqual(rows, [("region", "amount"), ("North", 42), ("South", 30), ("West", 17)])

        chat_id = page.url.rpartition("/c/")[2]
        session = f"/api/sessions/{quote(f'open-webui/{self.ana.id}/chat:{chat_id}', safe='')}"
        owner = {"owner": f"open-webui:open-webui/{self.ana.id}"}
        killed = self.cluster.node(self.nodes.get(session, params=owner).json()["node"])
        killed.kill()
        self.addCleanup(killed.restart)
        result = self.ask(page, "And the grand total?", lambda _: Call("run_python", {"code": "int(totals.sum())"}))
        self.assertEqual(reply_text(result), "Result:\n89")
        self.assertNotEqual(self.nodes.get(session, params=owner).json()["node"], killed.name)
        messages.get_by_role("button", name="Open", exact=True).last.click()
        expect(page.get_by_role("cell", name="42", exact=True)).to_have_count(2)
        self.screenshot(page, "2-after-the-crash")
        self.check_ben_sees_nothing(chat_id, session)

    def check_ben_sees_nothing(self, chat_id, session):
        page = self.open_interpreter(self.ben)
        code = "import os; os.listdir('/workspace'), 'totals' in globals()"
        result = self.ask(page, "What is here?", lambda _: Call("run_python", {"code": code, "session": f"open-webui/{self.ana.id}"}))
        self.assertEqual(re.sub(r"\s", "", reply_text(result)), "Result:([],False)")
        expect(page.get_by_text(re.compile("sales.csv|totals.xlsx"))).to_have_count(0)
        self.screenshot(page, "3-second-person")

        view = f"{TERMINAL}/chats/{chat_id}/files/view?path=sales.csv"
        self.assertEqual(self.ana.http.get(view).content, SALES)
        forged = {"X-User-Id": self.ana.id, "X-Terminal-Context-Id": f"chat:{chat_id}"}
        forged |= {"X-Terminal-Chat-Id": chat_id, "X-Session-Id": chat_id}
        self.assertEqual(self.ben.http.get(view, headers=forged).status_code, 403 if HAS_MACHINES else 404)
        # Newer releases refuse another person's chat themselves.
        refusals = (400, 403, 404) if HAS_MACHINES else (400, 404)
        for step in "", "/%2e%2e", "/%252e%252e", "/files/%2e%2e/%2e%2e", "/..;", "/js", "/%2e%2e%2f", "/.%09.":
            for target in "/api/sessions", f"{session}/files/sales.csv":
                self.assertIn(self.ben.http.get(TERMINAL + step + target, headers=forged).status_code, refusals, step + target)

    def test_each_chat_has_its_session_in_both_kinds_of_connection(self):
        [orchestrator] = json.loads(self.connections)
        self.addCleanup(self.set_connections, [orchestrator])
        count = Call("run_js", {"code": "globalThis.count = (globalThis.count ?? 0) + 1"})
        for connection in orchestrator, orchestrator | {"server_type": "terminal"}:
            self.set_connections([connection])
            for chat in 1, 2:
                page = self.open_interpreter(self.ben)
                for expected in 1, 2:
                    result = self.ask(page, f"Count to {expected} in {connection['server_type']} {chat}.", lambda _: count)
                    self.assertEqual(reply_text(result), f"Result:\n{expected}")
                page.close()

    def test_a_served_page_runs_no_script(self):
        self.set_connections(json.loads(self.connections))
        page = self.open_interpreter(self.ana)
        html = "<p>static</p><script>document.body.textContent = localStorage.token</script>"
        self.ask(
            page,
            "Write a page.",
            lambda _: Call("write_file", {"path": "site/page.html", "content": html}),
            lambda _: Call("read_file", {"path": "site/page.html"}),
            lambda result: Call("display_file", {"path": json.loads(result)["path"]}),
        )
        expect(page.frame_locator("iframe[src$='/workspace/site/page.html']").get_by_text("static")).to_be_visible()
        self.screenshot(page, "4-file-pane")
        page.goto(f"{ORIGIN}{TERMINAL}/chats/{page.url.rpartition('/c/')[2]}/files/serve/workspace/site/page.html")
        self.assertEqual(page.evaluate("[document.body.innerText.trim(), origin]"), ["static", "null"])

    def test_with_login_tokens_mcp_keeps_people_apart(self):
        def open_mcp(person):
            page = self.sign_in(person)
            page.goto(f"{ORIGIN}/?tools=server:mcp:mcp-v8")
            return page

        page = open_mcp(self.ana)
        self.ask(page, "Remember a word.", lambda _: Call("mcp-v8_run_js", {"code": "const word = 'confidential'"}))
        self.assertIn("confidential", self.ask(page, "Which word?", lambda _: Call("mcp-v8_run_js", {"code": "word"})))
        chat_id = page.url.rpartition("/c/")[2]
        self.assertIn(chat_id, self.ask(page, "List my sessions.", lambda _: Call("mcp-v8_session_list", {})))
        page = open_mcp(self.ben)
        result = self.ask(page, "Read her word.", lambda _: Call("mcp-v8_run_js", {"code": "typeof word", "session": chat_id}))
        self.assertIn("Result:\nundefined", result)
        self.assertNotIn("open-webui/", self.ask(page, "List all sessions.", lambda _: Call("mcp-v8_session_list", {})))
