"""The cluster's certificate authority, which also issues certificates that peers would reject."""

import socket
import ssl
import subprocess
from pathlib import Path

from ..nodes import RAFT_PORT, Node

DEFECTS = ("no clientAuth", "no serverAuth", "wrong name", "unknown CA")


class Authority:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir()
        for name in "ca", "other-ca":
            self.create(name, ["basicConstraints=critical,CA:TRUE", "keyUsage=keyCertSign"])
        self.create("operator", ["extendedKeyUsage=clientAuth"], "ca")

    def openssl(self, *words: str) -> None:
        subprocess.run(["openssl", *words], cwd=self.directory, env={}, check=True, capture_output=True, timeout=60)

    def create(self, name: str, extensions: list[str], issuer: str | None = None) -> bytes:
        """Returns the certificate as DER. A renewal retains the key, so that one rename installs it."""
        if not (self.directory / f"{name}.key").exists():
            self.openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", f"{name}.key")
        flags = ["-config", "/dev/null", "-days", "90", "-subj", f"/CN={name}", "-key", f"{name}.key", "-out", "staged.pem"]
        flags += [word for extension in extensions for word in ("-addext", extension)]
        if issuer:
            flags += ["-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key"]
        self.openssl("req", "-x509", *flags)
        return ssl.PEM_cert_to_DER_cert((self.directory / "staged.pem").replace(self.directory / f"{name}.pem").read_text())

    def issue(self, node: Node, defect: str | None = None) -> bytes:
        usages = ",".join(usage for usage in ("serverAuth", "clientAuth") if defect != f"no {usage}")
        name = "DNS:other.invalid" if defect == "wrong name" else f"IP:{node.address}"
        issuer = "other-ca" if defect == "unknown CA" else "ca"
        return self.create(node.name, [f"extendedKeyUsage={usages}", f"subjectAltName={name}"], issuer)

    def environment(self, name: str) -> dict[str, str]:
        files = {"CA": "ca.pem", "CERT": f"{name}.pem", "KEY": f"{name}.key"}
        return {f"MCP_V8_CLUSTER_TLS_{role}": str(self.directory / file) for role, file in files.items()}

    def presented_by(self, node: Node) -> bytes | None:
        """The certificate on the node's cluster port, whether or not it is valid."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.set_alpn_protocols(["h2"])
        context.load_cert_chain(self.directory / "operator.pem", self.directory / "operator.key")
        with context.wrap_socket(socket.create_connection((node.address, RAFT_PORT), node.timeout_secs)) as connection:
            return connection.getpeercert(binary_form=True)
