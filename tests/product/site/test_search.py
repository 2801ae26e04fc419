"""Types queries into the site's search dialog in Chromium, and checks which pages come first."""

import json
import os
import queue
import signal
import subprocess
import threading
import tomllib
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HERE = Path(__file__).resolve().parent
QUERIES = {query: pages for group in tomllib.loads((HERE / "queries.toml").read_text()).values() for query, pages in group.items()}
TIMEOUT_SECS = 90


class Handler(SimpleHTTPRequestHandler):
    """Serves the site, with type_queries.js in its home page."""

    def do_GET(self):
        if self.path == "/":
            script = (HERE / "type_queries.js").read_text()
            self.reply("text/html", f'{Path(self.directory, "index.html").read_text()}<script type="module">{script}</script>')
        elif self.path == "/queries":
            self.reply("application/json", json.dumps(list(QUERIES)))
        else:
            super().do_GET()

    def do_POST(self):
        self.server.results.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.reply("text/plain", "")

    def reply(self, content_type, body):
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.end_headers()
        self.wfile.write(body.encode())


def search_in_browser(site, profile):
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Handler, directory=site)) as server:
        server.results = queue.Queue()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        flags = ["--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--enable-logging=stderr"]
        command = ["chromium", *flags, f"--user-data-dir={profile}", f"http://127.0.0.1:{server.server_port}/"]
        with subprocess.Popen(command, start_new_session=True) as browser:
            try:
                return server.results.get(timeout=TIMEOUT_SECS)
            except queue.Empty:
                raise AssertionError("the search dialog does not work, or a query has no results; see the browser's log") from None
            finally:
                os.killpg(browser.pid, signal.SIGKILL)
                server.shutdown()


def test_each_query_finds_its_page_among_the_first_three(site, tmp_path):
    results = search_in_browser(site, tmp_path)
    misses = {query: results[query][:3] for query, pages in QUERIES.items() if not set(pages) & set(results[query][:3])}
    assert not misses, "improve the page's headings, or add keywords to packaging/site/search.toml"
