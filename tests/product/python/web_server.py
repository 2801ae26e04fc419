"""A loopback HTTP server for code under test to call."""

import contextlib
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class WebServer(ThreadingHTTPServer):
    """Records each request in `requests`, and echoes it as JSON: `method`, `path`, `headers` in lower case, and `body` as Latin-1.

    `routes` overrides that for a path, with `(status, headers, body)` or with a function from the request to such a tuple.
    """

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.url = f"http://{self.address}"
        self.requests = []
        self.routes = {}

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()
        return self

    def __exit__(self, *_details):
        self.shutdown()
        self.server_close()

    def requests_to(self, prefix):
        return [request for request in self.requests if request["path"].startswith(prefix)]


class Handler(BaseHTTPRequestHandler):
    def read_body(self):
        if self.headers.get("Transfer-Encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def respond(self):
        headers = {name.lower(): value for name, value in self.headers.items()}
        request = {"method": self.command, "path": self.path, "headers": headers, "body": self.read_body().decode("latin-1")}
        self.server.requests.append(request)
        echo = 200, {"Content-Type": "application/json"}, json.dumps(request).encode()
        route = self.server.routes.get(self.path.partition("?")[0], echo)
        status, headers, body = route(request) if callable(route) else route
        # The caller may have timed out or been killed.
        with contextlib.suppress(ConnectionError):
            self.send_response(status)
            for name, value in headers.items() if isinstance(headers, dict) else headers:
                self.send_header(name, value)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(body)

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = do_OPTIONS = respond

    def log_message(self, *_arguments):
        pass
