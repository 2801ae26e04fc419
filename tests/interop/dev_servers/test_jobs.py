"""Ordinary jobs with a background process. One node keeps the processes, and all later requests go to another."""

import json
import os
import sysconfig
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.harness.conda_fixtures import conda_program
from tests.harness.fixture_cache import CACHE_ROOT
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import TIMEOUT_SECS, Cluster, Process

HERE = Path(__file__).resolve().parent
SCREENSHOTS = CACHE_ROOT / "screenshots"
PACKAGES = npm_fixture("dev-servers")
NODE = conda_program("node")
PYTHON_PACKAGES = sysconfig.get_path("purelib")
CONFIGURATION = f"""
[commands]
read-only-paths = ["{PACKAGES}", "{NODE.parents[1]}", "{PYTHON_PACKAGES}", "{HERE}", "/etc/chromium.d", "/etc/fonts"]
caches = ["__pycache__", ".next"]
[commands.env]
PATH = "{NODE.parent}:/usr/lib/postgresql/15/bin:/usr/bin:/bin"
NEXT_TELEMETRY_DISABLED = "1"
"""
VITE_PAGE = """document.querySelector("h1").textContent = "{}"; import.meta.hot.accept();"""
NEXT_PAGE = """"use client"; export default function Page() {{ return <h1>{}</h1>; }}"""
DATABASE_SERVER = """
import http.server, sqlite3
database = sqlite3.connect("app.db", isolation_level=None)
database.executescript("pragma journal_mode = wal; create table rows (n)")
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/add":
            database.execute("insert into rows values (1)")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d rows" % database.execute("select count(*) from rows").fetchone())
http.server.HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
"""


class Workspace:
    def __init__(self, cluster: Cluster, name: str) -> None:
        self.home, self.other, _ = cluster.nodes
        self.name = name

    def _run(self, url: str, script: str, **options: Any) -> Any:
        body = {"session": self.name, "language": "bash", "code": f"set -e; {script}", "timeout_ms": 300_000, **options}
        request = urllib.request.Request(f"{url}/api/exec", json.dumps(body).encode(), {"Content-Type": "application/json"})
        with urllib.request.urlopen(request, timeout=360) as response:
            reply = json.load(response)
        assert reply.get("exit_code") == 0, reply
        assert "were ended" not in str(reply.get("warnings")), reply
        return reply

    def start(self, script: str, files: dict[str, str] | None = None) -> Any:
        return self._run(self.home.url, script, keep_processes=True, files=files or {})

    def bash(self, script: str) -> Any:
        return self._run(self.other.url, script)

    def output(self, script: str) -> str:
        return str(self.bash(script)["output"]).strip()

    def upload(self, path: str, text: str) -> None:
        request = urllib.request.Request(f"{self.other.url}/api/sessions/{self.name}/files/{path}", text.encode(), method="PUT")
        urllib.request.urlopen(request, timeout=TIMEOUT_SECS).close()

    def wait_for(self, address: str, text: str) -> None:
        self.bash(f"until curl -s {address} | grep -q '{text}'; do sleep 0.1; done")

    def sees_two_edits(self, path: str, template: str, address: str) -> None:
        """One edit comes from a command, and one from outside the sandbox."""
        self.wait_for(address, "first")
        self.bash(f"cat >{path} <<'END'\n{template.format('second')}\nEND")
        self.wait_for(address, "second")
        self.upload(path, template.format("third"))
        self.wait_for(address, "third")

    def updates_in_a_browser(self, port: int, path: str, template: str) -> None:
        SCREENSHOTS.mkdir(exist_ok=True)
        text = f"Edited through {self.other.name}"
        with Process(self.other.program, "session", "forward", self.name, f"0:{port}", "--url", self.other.url) as forward:
            arguments = [PACKAGES, forward.first_line(), text, SCREENSHOTS / f"{self.name}.png"]
            with Process(NODE, HERE / "watch_page.mjs", *arguments) as browser:
                assert browser.first_line() == "third"
                self.upload(path, template.format(text))
                assert browser.process.wait(TIMEOUT_SECS) == 0
                assert browser.log().split()[:2] == ["third", "updated"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    configuration = tmp_path_factory.mktemp("configuration") / "config.toml"
    configuration.write_text(CONFIGURATION)
    with Cluster(os.environ["PROGRAM"], "--allow-commands", f"--config={configuration}") as started:
        yield started


@pytest.fixture
def workspace(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Workspace]:
    workspace = Workspace(cluster, request.node.name)
    yield workspace
    assert "processes" not in workspace.bash("kill -9 -1 2>/dev/null || true")


def test_file_server_is_fetched_logged_and_killed(workspace: Workspace) -> None:
    workspace.start("echo hello >page; nohup python3 -m http.server 8000 >server.log 2>&1 & echo $! >pid")
    workspace.wait_for("localhost:8000/page", "hello")
    assert '"GET /page HTTP/1.1" 200' in workspace.output("cat server.log")
    assert "processes" not in workspace.bash("kill $(cat pid)")


def test_background_build(workspace: Workspace) -> None:
    source = '#include <stdio.h>\nint main() { puts("built"); }'
    workspace.start("(until [ -e go ]; do sleep 0.05; done; cc main.c -o main && touch done) &", {"main.c": source})
    workspace.bash("touch go")
    assert workspace.output("until [ -e done ]; do sleep 0.05; done; ./main") == "built"


def test_node_watch(workspace: Workspace) -> None:
    server = 'require("http").createServer((_, response) => response.end("{}")).listen(3000);'
    workspace.start("node --watch server.js &", {"server.js": server.format("first")})
    workspace.sees_two_edits("server.js", server, "localhost:3000")


def test_postgresql(workspace: Workspace) -> None:
    workspace.start("initdb -D /tmp/pg; pg_ctl -D /tmp/pg -o '-k /tmp' start")
    reply = workspace.bash("psql -h /tmp postgres -c 'create table numbers as select generate_series(1, 100) n'")
    assert any(process["ports"] == [5432] for process in reply["processes"]), reply
    assert workspace.output("psql -h localhost postgres -Atc 'select sum(n) from numbers'") == "5050"


def test_uvicorn_reload(workspace: Workspace) -> None:
    # uvicorn misses an edit before its first poll, 0.25 s after each start.
    application = """import time; time.sleep(2)
async def app(scope, receive, send):
    await send({{"type": "http.response.start", "status": 200}})
    await send({{"type": "http.response.body", "body": b"{}"}})"""
    command = f"PYTHONPATH={PYTHON_PACKAGES} python3 -m uvicorn app:app --reload --lifespan off &"
    workspace.start(command, {"app.py": application.format("first")})
    workspace.sees_two_edits("app.py", application, "localhost:8000")


def test_sqlite_file_of_a_server_is_queried_and_seeded(workspace: Workspace) -> None:
    query = "python3 -c 'import sqlite3, sys; print(*sqlite3.connect(\"app.db\", isolation_level=None).execute(sys.argv[1]))'"
    workspace.start("python3 server.py &", {"server.py": DATABASE_SERVER})
    workspace.wait_for("localhost:8000/add", "1 rows")
    assert workspace.output(f"{query} 'select count(*) from rows'") == "(1,)"
    workspace.bash(f"{query} 'insert into rows values (2), (3)'")
    assert workspace.output("curl -s localhost:8000") == "3 rows"


def test_vite(workspace: Workspace) -> None:
    files = {"index.html": '<h1></h1><script type="module" src="main.js"></script>', "main.js": VITE_PAGE.format("first")}
    workspace.start(f"{PACKAGES}/node_modules/.bin/vite &", files)
    workspace.sees_two_edits("main.js", VITE_PAGE, "localhost:5173/main.js")
    assert workspace.output(f"node {HERE}/watch_page.mjs {PACKAGES} http://localhost:5173") == "third"
    workspace.updates_in_a_browser(5173, "main.js", VITE_PAGE)


def test_next(workspace: Workspace) -> None:
    layout = "export default function Layout({ children }) { return <html><body>{children}</body></html>; }"
    files = {"app/layout.js": layout, "app/page.js": NEXT_PAGE.format("first")}
    # Turbopack refuses packages outside the project.
    workspace.start(f"cp -r {PACKAGES}/package.json {PACKAGES}/node_modules .; node_modules/.bin/next dev &", files)
    workspace.sees_two_edits("app/page.js", NEXT_PAGE, "localhost:3000")
    workspace.updates_in_a_browser(3000, "app/page.js", NEXT_PAGE)
