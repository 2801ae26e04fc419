"""Provides the test copy of Pyodide, as a directory or from loopback."""

import base64
import contextlib
import hashlib
import json
import re
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Self
from urllib.parse import unquote, urlsplit

from .fixture_cache import CACHE_ROOT, create_once
from .pyodide_fixture import PYPI_WHEELS, pyodide_fixture

CACHE = CACHE_ROOT / "python"
SIMPLE_JSON = "application/vnd.pypi.simple.v1+json"


def cached_directory(name: str, create: Callable[[Path], object]) -> Path:
    """Returns a directory that `create` has filled, once for all concurrent and later test runs."""
    return create_once(CACHE / name, create)


def runtime_directory() -> Path:
    """The npm package's files and the wheels. The first call downloads them."""
    return pyodide_fixture() / "pyodide"


class RuntimeServer(ThreadingHTTPServer):
    """An npm registry, a server of Pyodide's wheels, and a simple index of those wheels.

    `files` maps each path to its content, so a test can add, damage or remove one. `requests` lists the requested paths.
    """

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _RuntimeHandler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.registry_url = f"{self.url}/npm/"
        self.wheels_url = f"{self.url}/wheels/"
        self.index_url = f"{self.url}/simple/"
        self.requests: list[str] = []
        runtime = runtime_directory()
        manifest = json.loads((runtime / "package.json").read_text())
        version = manifest["version"]
        tarball = (runtime.parent / "pyodide.tgz").read_bytes()
        self.tarball_path = f"/npm/pyodide/-/pyodide-{version}.tgz"
        integrity = "sha512-" + base64.b64encode(hashlib.sha512(tarball).digest()).decode()
        manifest["dist"] = {"tarball": self.url + self.tarball_path, "integrity": integrity}
        self.files = {
            "/npm/pyodide": json.dumps({"name": "pyodide", "dist-tags": {"latest": version}, "versions": {version: manifest}}).encode(),
            f"/npm/pyodide/{version}": json.dumps(manifest).encode(),
            self.tarball_path: tarball,
        }
        from_pypi = tuple(f"{wheel.name.replace('-', '_')}-" for wheel in PYPI_WHEELS)
        for wheel in runtime.glob("*.whl"):
            self.files[f"/{'files' if wheel.name.startswith(from_pypi) else 'wheels'}/{wheel.name}"] = wheel.read_bytes()

    def add_to_index(self, directory: Path) -> None:
        self.files |= {f"/files/{wheel.name}": wheel.read_bytes() for wheel in directory.glob("*.whl")}

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()
        return self

    def __exit__(self, *_details: object) -> None:
        self.shutdown()
        self.server_close()

    def python_table(self) -> str:
        """The start of a `[python]` table that uses this server. The node also needs `registry_url` as its `--npm-registry`."""
        return f'[python]\nwheels-url = "{self.wheels_url}"\nindex = "{self.index_url}"\n'

    def index_page(self, project: str, *, as_json: bool) -> bytes | None:
        hashes = {
            path: hashlib.sha256(content).hexdigest()
            for path, content in self.files.items()
            if path.endswith(".whl") and re.sub(r"[_.]+", "-", Path(path).name.partition("-")[0]).lower() == project
        }
        if not hashes:
            return None
        if as_json:
            files = [{"filename": Path(path).name, "url": path, "hashes": {"sha256": digest}} for path, digest in hashes.items()]
            return json.dumps({"meta": {"api-version": "1.0"}, "name": project, "files": files}).encode()
        return "".join(f'<a href="{path}#sha256={digest}">{Path(path).name}</a>\n' for path, digest in hashes.items()).encode()


class _RuntimeHandler(BaseHTTPRequestHandler):
    server: RuntimeServer

    def do_GET(self) -> None:
        path = unquote(urlsplit(self.path).path)
        self.server.requests.append(path)
        content = self.server.files.get(path)
        content_type = "application/octet-stream" if path.endswith((".whl", ".tgz")) else "application/json"
        if path.startswith("/simple/"):
            as_json = content is None and SIMPLE_JSON in self.headers.get("Accept", "")
            content_type = SIMPLE_JSON if as_json else "text/html"
            content = content or self.server.index_page(Path(path).name, as_json=as_json)
        # Tests kill nodes in the middle of downloads.
        with contextlib.suppress(ConnectionError):
            if content is None:
                self.send_error(404)
                return
            self.send_response(200)
            self.send_header("Content-Type", content_type)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

    def log_message(self, format: str, *args: object) -> None:
        pass
