"""Runs SeaweedFS as a real S3 server, with one bucket and made-up credentials."""

import contextlib
import http.client
import json
from pathlib import Path
from urllib.parse import quote
from xml.etree import ElementTree

from .conda_fixtures import conda_program
from .testbed import Process, reserve_port

BUCKET = "test-bucket"


class SeaweedFs(Process):
    """Listens only on loopback. A node with `node_environment` and `--s3-bucket` BUCKET uses it."""

    def __init__(self, directory: Path | None = None) -> None:
        self.port = reserve_port()
        flags = ["server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.peers=none", "-master.telemetry=false"]
        flags += ["-master.volumeSizeLimitMB=256", "-volume.max=64", "-volume.minFreeSpace=0", "-s3", "-s3.port.iceberg=0"]
        flags += ["-s3.config=identities.json", f"-s3.port={self.port}", f"-s3.port.grpc={reserve_port()}"]
        flags += [f"-{part}.{kind}={reserve_port()}" for part in ("master", "volume", "filer") for kind in ("port", "port.grpc")]
        super().__init__(conda_program("weed"), *flags, name="SeaweedFS", directory=directory)
        credentials = [{"accessKey": "made-up-key", "secretKey": "made-up-secret"}]
        identities = [{"name": "anonymous", "actions": ["Admin"]}, {"name": "node", "actions": ["Admin"], "credentials": credentials}]
        (self.directory / "identities.json").write_text(json.dumps({"identities": identities}))
        self.node_environment = {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{self.port}",
            "AWS_ACCESS_KEY_ID": "made-up-key",
            "AWS_SECRET_ACCESS_KEY": "made-up-secret",
            "AWS_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
        }

    def wait_ready(self) -> None:
        def accepts_writes() -> bool:
            with contextlib.suppress(OSError, http.client.HTTPException):
                self.request("PUT", "")
                return self.request("PUT", "ready", bytes(4096))[0] == 200
            return False

        self.wait_until("SeaweedFS to accept writes", accepts_writes, interval_secs=0.2)
        # A new server accepts one write, and then stalls the next for 15 s while it waits for further volume servers.
        self.wait_until("SeaweedFS to create its volumes", (self.directory / f"{BUCKET}_2.dat").exists, interval_secs=0.2)
        self.request("DELETE", "ready")

    def request(self, method: str, key: str, body: bytes = b"") -> tuple[int, bytes]:
        """Sends an unsigned request for a key, which may have a query, and returns the status and the body."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=self.timeout_secs)) as connection:
            connection.request(method, f"/{BUCKET}/{key}", body)
            response = connection.getresponse()
            return response.status, response.read()

    def sizes(self, prefix: str = "") -> dict[str, int]:
        """The sizes of the objects under a prefix, by key."""
        sizes: dict[str, int] = {}
        cursor = ""
        while True:
            status, body = self.request("GET", f"?list-type=2&prefix={quote(prefix)}{cursor}")
            assert status == 200, body
            page = ElementTree.fromstring(body)
            sizes |= {entry.findtext("{*}Key", ""): int(entry.findtext("{*}Size", "0")) for entry in page.iterfind("{*}Contents")}
            if page.findtext("{*}IsTruncated") != "true":
                return sizes
            cursor = f"&continuation-token={quote(page.findtext('{*}NextContinuationToken', ''))}"
