"""An npm registry in a deployment's network, which has no route to a real one."""

import base64
import hashlib
import json
import sys
import tarfile
from pathlib import Path

from tests.harness.testbed import Process

from .network import GATEWAY, GATEWAY_ADDRESS, Network

PORT = 4873
URL = f"http://{GATEWAY_ADDRESS}:{PORT}/"


class Registry(Process):
    """Serves the packages that are installed in a directory, as static files."""

    def __init__(self, project: Path, network: Network) -> None:
        super().__init__(*network.enter(GATEWAY), sys.executable, "-u", "-m", "http.server", str(PORT), name="the npm registry")
        documents: dict[str, dict] = {}
        for index, location in enumerate(json.loads((project / "package-lock.json").read_text())["packages"]):
            if location and (project / location).exists():
                manifest = self._pack(project / location, f"{index}.tgz")
                name, version = manifest["name"], manifest["version"]
                documents.setdefault(name, {"name": name, "dist-tags": {"latest": version}, "versions": {}})["versions"][version] = manifest
        for name, document in documents.items():
            (self.directory / name).parent.mkdir(exist_ok=True)
            (self.directory / name).write_text(json.dumps(document))

    def _pack(self, package: Path, file: str) -> dict:
        """Writes a package's archive, and returns its entry in the registry."""
        with tarfile.open(self.directory / file, "w:gz", compresslevel=1) as archive:
            archive.add(package, "package", filter=lambda entry: None if entry.name == "package/node_modules" else entry)
        digest = base64.b64encode(hashlib.sha512((self.directory / file).read_bytes()).digest()).decode()
        return json.loads((package / "package.json").read_text()) | {"dist": {"tarball": URL + file, "integrity": f"sha512-{digest}"}}

    def wait_ready(self) -> None:
        self.wait_until(f"{self.name} to start", lambda: "Serving HTTP" in (self.directory / "stdout").read_text())
