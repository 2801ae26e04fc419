"""Runs real database servers on loopback, with TLS and each server's default login.

    with PostgreSql() as server:
        server.query("create table orders (total int)")
        Node(program, f"--allow-net={server.entry()}", environment={"DATABASE_URL": server.url()})

Each server has the user USER with the password PASSWORD, who owns the database DATABASE. Its certificate is valid for
`localhost` and 127.0.0.1, and a node trusts it with `--net-ca` and `server.certificate.authority`.
"""

import contextlib
import os
import signal
import socket
import subprocess
import uuid
from pathlib import Path
from urllib.parse import quote, urlencode

from .conda_fixtures import conda_program
from .testbed import TIMEOUT_SECS, Argument, Process, reserve_port

USER = "app"
PASSWORD = "made-up-password-4f9c2e71"
DATABASE = "shop"


def output_of(*command: Argument, directory: Path) -> str:
    environment = {"PATH": os.environ["PATH"], "HOME": str(directory)}
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECS)
    if done.returncode:
        raise ChildProcessError(f"{command} exited with status {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


class Certificate:
    """A server's certificate and key, and the authority that signed it. Servers can share one."""

    def __init__(self, directory: Path, names: str = "DNS:localhost,IP:127.0.0.1") -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self.authority = directory / "authority.pem"
        self.file = directory / "server.pem"
        self.key = directory / "server.key"
        request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        authority = ["-subj", f"/CN=Authority {uuid.uuid4()}", "-addext", "keyUsage=keyCertSign", "-keyout", "authority.key"]
        output_of(*request, *authority, "-out", self.authority, directory=directory)
        server = ["-subj", "/CN=Test server", "-addext", f"subjectAltName={names}", "-addext", "basicConstraints=CA:FALSE"]
        signer: list[Argument] = ["-CA", self.authority, "-CAkey", "authority.key"]
        output_of(*request, *server, *signer, "-keyout", self.key, "-out", self.file, directory=directory)


class DatabaseServer(Process):
    """Keeps its port and its data across restarts."""

    scheme: str
    default_path = f"/{DATABASE}"

    def __init__(self, program: Argument, *, name: str, certificate: Certificate | None) -> None:
        super().__init__(program, name=name)
        self.port = reserve_port()
        self.certificate = certificate or Certificate(self.directory / "tls")

    def entry(self, host: str = "127.0.0.1") -> str:
        """The entry for an allow list."""
        return f"tcp://{host}:{self.port}"

    def url(self, host: str = "127.0.0.1", *, user: str = USER, password: str = PASSWORD, **parameters: str) -> str:
        query = f"?{urlencode(parameters)}" if parameters else ""
        return f"{self.scheme}://{user}:{quote(password, safe='')}@{host}:{self.port}{self.default_path}{query}"

    def output_of(self, *command: Argument) -> str:
        return output_of(*command, directory=self.directory)

    def is_ready(self) -> bool:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)):
            return True
        return False

    def wait_ready(self) -> None:
        self.wait_until(f"{self.name} to accept connections", self.is_ready, interval_secs=0.2)


class PostgreSql(DatabaseServer):
    """Accepts connections with and without TLS. `rules` are lines for the top of pg_hba.conf."""

    scheme = "postgres"

    def __init__(self, *flags: str, rules: str = "", certificate: Certificate | None = None) -> None:
        self.psql = conda_program("postgres").with_name("psql")
        # PostgreSQL refuses to run as root. In a user namespace it has another id, and can still read root's files.
        launcher = ["unshare", "--map-user=1000", "--map-group=1000"] if os.geteuid() == 0 else ["env"]
        super().__init__(launcher[0], name="PostgreSQL", certificate=certificate)
        self.output_of(*launcher, self.psql.with_name("initdb"), "--no-sync", "--username=postgres", "--encoding=UTF8", "data")
        (self.directory / "data/pg_hba.conf").write_text(f"{rules}\nlocal all all trust\nhost all all all scram-sha-256\n")
        self.flags = [*launcher[1:], conda_program("postgres"), "-D", "data", f"--port={self.port}", "--listen_addresses=127.0.0.1"]
        self.flags += [f"--unix_socket_directories={self.directory}", "--fsync=off", "--timezone=UTC", "--ssl=on"]
        self.flags += [f"--ssl_cert_file={self.certificate.file}", f"--ssl_key_file={self.certificate.key}", *flags]

    def is_ready(self) -> bool:
        try:
            has_database = self.query(f"select 1 from pg_database where datname = '{DATABASE}'", database="postgres")
        except ChildProcessError:
            return False
        if not has_database:
            self.query(f"create role {USER} login password '{PASSWORD}'", database="postgres")
            self.query(f"create database {DATABASE} owner {USER}", database="postgres")
        return True

    def query(self, sql: str, *, user: str = "postgres", database: str = DATABASE) -> str:
        """Returns one line for each row, with `|` between the columns. USER can use only the tables that it has created."""
        return self.output_of(self.psql, "-XAtq", "-h", self.directory, "-p", str(self.port), "-U", user, "-d", database, "-c", sql)

    def kill(self) -> None:
        """Shuts down without a checkpoint. SIGKILL would leave the server's children and its shared memory behind."""
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait()


class MySqlFamily(DatabaseServer):
    scheme = "mysql"

    def configure(self, *flags: str, has_own_certificate: bool = False) -> None:
        self.client = conda_program("mysql")
        self.socket = self.directory / "socket"
        setup = self.directory / "setup.sql"
        setup.write_text(
            f"create database if not exists {DATABASE};\n"
            f"create user if not exists {USER} identified by '{PASSWORD}';\n"
            f"grant all on {DATABASE}.* to {USER};\n"
        )
        self.flags += [f"--port={self.port}", "--bind-address=127.0.0.1", f"--socket={self.socket}", f"--init-file={setup}"]
        if not has_own_certificate:
            self.flags += [f"--ssl-cert={self.certificate.file}", f"--ssl-key={self.certificate.key}"]
        self.flags += ["--skip-name-resolve", "--skip-log-bin", "--innodb-flush-log-at-trx-commit=0", *flags]

    def data_flags(self) -> list[Argument]:
        return ["--no-defaults", f"--datadir={self.directory / 'data'}", *(["--user=root"] if os.geteuid() == 0 else [])]

    def is_ready(self) -> bool:
        with contextlib.suppress(ChildProcessError):
            return self.query("select 1") == "1"
        return False

    def query(self, sql: str) -> str:
        """Runs statements as the administrator, and returns one line for each row, with tabs between the columns."""
        return self.output_of(self.client, "--no-defaults", f"--socket={self.socket}", "--user=root", "-BN", "-e", sql, DATABASE)


class MySql(MySqlFamily):
    """With `has_own_certificate`, it uses the self-signed certificate that MySQL generates by default."""

    def __init__(self, *flags: str, certificate: Certificate | None = None, has_own_certificate: bool = False) -> None:
        super().__init__(conda_program("mysqld"), name="MySQL", certificate=certificate)
        self.flags = self.data_flags()
        self.output_of(self.program, *self.flags, "--initialize-insecure", "--innodb-flush-method=nosync")
        self.configure("--mysqlx=OFF", "--performance-schema=OFF", *flags, has_own_certificate=has_own_certificate)


class MariaDb(MySqlFamily):
    """Needs the Debian packages mariadb-server-core and mariadb-client-core."""

    def __init__(self, *flags: str, certificate: Certificate | None = None) -> None:
        super().__init__("/usr/sbin/mariadbd", name="MariaDB", certificate=certificate)
        self.flags = self.data_flags()
        self.output_of("mariadb-install-db", *self.flags, "--auth-root-authentication-method=normal", "--skip-test-db", "--force")
        self.configure(*flags)


class Valkey(DatabaseServer):
    """Serves `port` without TLS, and `tls_port` with it. The user `default` has the same password as USER."""

    scheme = "redis"
    default_path = ""

    def __init__(self, *flags: str, certificate: Certificate | None = None) -> None:
        super().__init__(conda_program("valkey-server"), name="Valkey", certificate=certificate)
        self.client = self.program.with_name("valkey-cli")
        self.tls_port = reserve_port()
        self.flags = ["--port", str(self.port), "--bind", "127.0.0.1", "--save", "", "--requirepass", PASSWORD]
        self.flags += ["--user", USER, "on", f">{PASSWORD}", "~*", "&*", "+@all", "--tls-port", str(self.tls_port)]
        self.flags += ["--tls-cert-file", self.certificate.file, "--tls-key-file", self.certificate.key, "--tls-auth-clients", "no", *flags]

    def tls_entry(self, host: str = "127.0.0.1") -> str:
        return f"tcp://{host}:{self.tls_port}"

    def tls_url(self, host: str = "127.0.0.1", *, user: str = USER, password: str = PASSWORD) -> str:
        return f"rediss://{user}:{quote(password, safe='')}@{host}:{self.tls_port}"

    def query(self, *words: str) -> str:
        """Runs one command, and returns its reply."""
        return self.output_of(self.client, "-e", "-p", str(self.port), "--no-auth-warning", "-a", PASSWORD, *words)


class MongoDb(DatabaseServer):
    """Requires TLS. It has no client to create USER with, so the first connection must do that."""

    scheme = "mongodb"

    def __init__(self, *flags: str, certificate: Certificate | None = None) -> None:
        super().__init__(conda_program("mongod"), name="MongoDB", certificate=certificate)
        identity = self.directory / "identity.pem"
        identity.write_text(self.certificate.file.read_text() + self.certificate.key.read_text())
        self.flags = [f"--port={self.port}", "--bind_ip=127.0.0.1", "--nounixsocket", "--dbpath=.", "--auth", "--tlsMode=requireTLS"]
        self.flags += [f"--tlsCertificateKeyFile={identity}", f"--tlsCAFile={self.certificate.authority}"]
        self.flags += ["--tlsAllowConnectionsWithoutCertificates", "--setParameter=diagnosticDataCollectionEnabled=false", *flags]
