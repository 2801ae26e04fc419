"""Logins to servers that are set up as their own manuals advise, where psql works, and the keepalive of connections."""

import re
import socket
from pathlib import Path

import pytest

from tests.harness.databases import PASSWORD, USER, Certificate, PostgreSql, Valkey, output_of
from tests.harness.testbed import reserve_port
from tests.product.python.fixtures import PythonNode

from . import nodes, servers

QUERY = """
import pg from "pg";
const db = new pg.Client(process.env[input]);
await db.connect().then(() => db.query("select current_user")).then(({ rows }) => rows[0].current_user, (error) => error.message)"""


def attempts(databases: list, logins: dict[str, str], authority: Path | None = None) -> dict[str, str]:
    """The user that each login gets, or its error."""
    with nodes.JavaScriptNode(nodes.database_config(databases, logins, authority=authority), "--allow-packages=*") as node:
        return {name: node.client.result(QUERY, input=name, session=node.new_session()) for name in logins}


def issue(directory: Path, name: str, issuer: str, *options: str) -> None:
    """The commands of "Creating Certificates" in PostgreSQL's manual."""
    request = ["-new", "-nodes", "-out", f"{name}.csr", "-keyout", f"{name}.key", "-subj", f"/CN={name}"]
    output_of("openssl", "req", *request, directory=directory)
    signer = ["-signkey", f"{name}.key"] if issuer == name else ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key", "-CAcreateserial"]
    output_of("openssl", "x509", "-req", "-in", f"{name}.csr", *signer, "-out", f"{name}.crt", *options, directory=directory)


@pytest.mark.parametrize(
    ("issuer", "options", "trusted", "expected"),
    [
        ("root", [], ["root"], f"^{USER}$"),
        ("root", ["-extfile", "leaf.cnf"], ["root"], f"^{USER}$"),
        ("intermediate", [], ["root", "intermediate"], f"^{USER}$"),
        ("intermediate", [], ["root"], "add that intermediate CA to --net-ca"),
        ("root", [], ["namesake/root"], "its issuer is unknown"),
        ("root", ["-days", "-1"], ["root"], "it has expired"),
    ],
)
def test_certificates_with_only_a_common_name(tmp_path: Path, issuer: str, options: list[str], trusted: list[str], expected: str) -> None:
    (tmp_path / "ca.cnf").write_text("basicConstraints = critical, CA:true")
    (tmp_path / "leaf.cnf").write_text("basicConstraints = CA:false")
    (tmp_path / "namesake").mkdir()
    for directory in tmp_path, tmp_path / "namesake":
        issue(directory, "root", "root", "-extfile", str(tmp_path / "ca.cnf"))
    issue(tmp_path, "intermediate", "root", "-extfile", "ca.cnf")
    issue(tmp_path, "localhost", issuer, *options)
    certificate = Certificate(tmp_path)
    certificate.key = tmp_path / "localhost.key"
    chain = ["localhost"] if issuer == "root" else ["localhost", issuer]
    for file, names in (certificate.file, chain), (certificate.authority, trusted):
        file.write_text("".join((tmp_path / f"{name}.crt").read_text() for name in names))
    with PostgreSql(certificate=certificate) as server:
        logins = {"NAME": server.url("localhost"), "ADDRESS": server.url(sslmode="verify-full")}
        outcomes = attempts([server], logins, certificate.authority)
    assert re.search(expected, outcomes["NAME"]), outcomes
    assert "is not accepted" in outcomes["ADDRESS"]


def test_many_iterations_and_the_parameters_of_hosted_servers() -> None:
    server = servers.postgres()
    # SASLprep turns the ligature into two letters.
    server.query(f"set scram_iterations = 600000; create role strong login password 'ﬁ{PASSWORD}'")
    logins = {
        "STRONG": server.url(user="strong", password=f"ﬁ{PASSWORD}"),
        "WRONG": server.url(user="strong"),
        "DIRECT": server.url("localhost", sslmode="verify-full", sslrootcert="system", sslnegotiation="direct", channel_binding="require"),
        "USUAL": server.url("localhost", sslsni="1", sslcompression="0", ssl_min_protocol_version="TLSv1.2"),
    }
    outcomes = attempts([server], logins)
    assert "password authentication failed" in outcomes.pop("WRONG")
    assert outcomes == {"STRONG": "strong", "DIRECT": USER, "USUAL": USER}


def test_a_driver_of_redis_cluster_is_told_the_cause() -> None:
    code = """
        import Redis from "ioredis";
        const { hostname: host, port } = new URL(process.env.REDIS_URL);
        await new Redis.Cluster([{ host, port }], { clusterRetryStrategy: null }).on("error", () => {}).get("a")"""
    with Valkey("--cluster-enabled", "yes", "--cluster-port", str(reserve_port())) as server:
        server.query("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        server.wait_until("the cluster", lambda: "cluster_state:ok" in server.query("CLUSTER", "INFO"))
        with nodes.JavaScriptNode(nodes.database_config([server], {"REDIS_URL": server.url()}), "--allow-packages=*") as node:
            reply = node.client.run(code, session=node.new_session())
    assert any("Redis Cluster" in warning and "Use a plain client" in warning for warning in reply["warnings"]), reply


def keepalive_secs(port: int) -> list[float]:
    """The time until the next probe of each connection to the port, or 0 if it has none."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    timers = [row[5].split(":") for row in rows if row[2].endswith(f":{port:04X}") and row[3] == "01"]
    return sorted(int(ticks, 16) / 100 if kind == "02" else 0 for kind, ticks in timers)


def test_keepalive_is_on_and_follows_the_code() -> None:
    code = """
        import net from "node:net";
        import { once } from "node:events";
        const open = (options) => net.connect({ host: "127.0.0.1", port: input, ...options });
        const sockets = [open(), open(), open({ keepAlive: true, keepAliveInitialDelay: 1_000_000 }), open(), open()];
        sockets[3].setKeepAlive(true, 2_000_000);
        await Promise.all(sockets.map((socket) => once(socket, "connect")));
        sockets[0].setKeepAlive(true).setKeepAlive(false);
        sockets[4].setKeepAlive(true, 3_000_000); 0"""
    with Valkey() as server, nodes.JavaScriptNode(nodes.database_config([server], {})) as node:
        node.client.result(code, session="s", input=server.port)
        off, default, *chosen = keepalive_secs(server.port)
    assert (off, 0 < default <= 60, [round(secs, -3) for secs in chosen]) == (0, True, [1000, 2000, 3000])


def test_keepalive_follows_python() -> None:
    code = """
import socket
connection = socket.socket()
connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 5000)
connection.connect(("127.0.0.1", input))"""
    with Valkey() as server, PythonNode(f"--allow-net={server.entry()}", "--timeout-secs=120") as node:
        node.client.result(code, session="s", input=server.port)
        assert [round(secs, -3) for secs in keepalive_secs(server.port)] == [5000]


def test_the_user_timeout_ends_a_connection_whose_peer_takes_no_data() -> None:
    code = f"""
import socket
connection = socket.create_connection(("127.0.0.1", input))
connection.setsockopt(socket.IPPROTO_TCP, {socket.TCP_USER_TIMEOUT}, 500)
try:
    while True:
        connection.sendall(bytes(1 << 16))
except OSError as error:
    outcome = str(error)
outcome"""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        with PythonNode(f"--allow-net=tcp://127.0.0.1:{port}", "--timeout-secs=120") as node:
            assert "timed out" in node.client.result(code, input=port)
