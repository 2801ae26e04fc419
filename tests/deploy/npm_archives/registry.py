"""An npm registry on loopback that has only the TypeScript compiler, and records the packages that clients request."""

import base64
import functools
import hashlib
import io
import json
import tarfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

from tests.harness.npm_fixtures import npm_fixture

COMPILER = npm_fixture("typescript") / "node_modules/typescript"


@functools.cache
def compiler_archive() -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=1) as archive:
        archive.add(COMPILER, "package")
    return buffer.getvalue()


class Registry(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), RegistryHandler)
        self.url = f"http://127.0.0.1:{self.server_port}/"
        self.requested: set[str] = set()


class RegistryHandler(BaseHTTPRequestHandler):
    server: Registry

    def do_GET(self) -> None:
        name, _, file = unquote(self.path[1:]).partition("/-/")
        self.server.requested.add(name)
        if name != "typescript":
            self.send_error(404)
            return
        body = compiler_archive() if file else self.metadata()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def metadata(self) -> bytes:
        manifest = json.loads((COMPILER / "package.json").read_text())
        version = manifest["version"]
        digest = base64.b64encode(hashlib.sha512(compiler_archive()).digest()).decode()
        manifest["dist"] = {"tarball": f"{self.server.url}typescript/-/typescript-{version}.tgz", "integrity": f"sha512-{digest}"}
        return json.dumps({"name": "typescript", "dist-tags": {"latest": version}, "versions": {version: manifest}}).encode()

    def log_message(self, *_: object) -> None:
        pass
