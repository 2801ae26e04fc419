"""The servers that the tests share. Each starts when a test first uses it."""

import contextlib
import subprocess
import tempfile
from functools import cache
from pathlib import Path

from tests.harness.conda_fixtures import conda_program
from tests.harness.databases import DATABASE, PASSWORD, USER, Certificate, DatabaseServer, MariaDb, MongoDb, MySql, PostgreSql, Valkey
from tests.harness.fixture_cache import CACHE_ROOT, create_once
from tests.harness.npm_fixtures import npm_fixture

HERE = Path(__file__).parent
POSTGRES_RULES = """
host all md5_user all md5
host all password_user all password
host all trusted_user all trust
"""

resources = contextlib.ExitStack()


class MailServer(DatabaseServer):
    scheme = "smtp"
    default_path = ""

    def __init__(self):
        super().__init__(conda_program("node"), name="the SMTP server", certificate=certificate())
        self.environment["NODE_PATH"] = str(npm_fixture("databases") / "node_modules")
        self.flags = [HERE / "mail_server.cjs", str(self.port), self.certificate.file, self.certificate.key, PASSWORD]


def temporary_directory():
    return Path(resources.enter_context(tempfile.TemporaryDirectory()))


@cache
def certificate():
    return Certificate(temporary_directory())


@cache
def postgres():
    return resources.enter_context(PostgreSql(rules=POSTGRES_RULES, certificate=certificate()))


@cache
def mysql():
    return resources.enter_context(MySql(certificate=certificate()))


@cache
def mariadb():
    """Also has the plugin `cleartext_plugin_server`, which asks for a password as PAM and LDAP do."""

    def download(directory):
        # Installing this package would start a server.
        subprocess.run(["apt-get", "download", "--quiet", "mariadb-test"], cwd=directory, check=True, capture_output=True)
        subprocess.run(["dpkg-deb", "--extract", *directory.glob("*.deb"), directory], check=True)

    plugins = create_once(CACHE_ROOT / "mariadb-test", download) / "usr/lib/mysql/plugin"
    flags = f"--plugin-dir={plugins}", "--plugin-load-add=auth_test_plugin", "--plugin-maturity=unknown"
    return resources.enter_context(MariaDb(*flags, certificate=certificate()))


@cache
def valkey():
    return resources.enter_context(Valkey(certificate=certificate()))


@cache
def mongodb():
    server = resources.enter_context(MongoDb(certificate=certificate()))
    address = f"127.0.0.1:{server.port}/?tls=true&tlsCAFile={certificate().authority}"
    script = f"""
        async function createUser(login, database, name, role) {{
          const client = new (require("mongodb").MongoClient)(`mongodb://${{login}}{address}`);
          await client.db(database).command({{ createUser: name, pwd: "{PASSWORD}", roles: [role] }});
          await client.close();
        }}
        createUser("", "admin", "root", "root").then(() => createUser("root:{PASSWORD}@", "{DATABASE}", "{USER}", "dbOwner"));"""
    server.output_of("env", f"NODE_PATH={npm_fixture('databases')}/node_modules", conda_program("node"), "--eval", script)
    return server


@cache
def smtp():
    return resources.enter_context(MailServer())


def close_connections(server):
    """Makes a server close its clients' connections, as an administrator or a restart does."""
    if isinstance(server, PostgreSql):
        server.query(f"select pg_terminate_backend(pid, 60000) from pg_stat_activity where usename = '{USER}'")
    elif isinstance(server, Valkey):
        server.query("CLIENT", "KILL", "SKIPME", "yes")
    else:
        server.stop()
        server.restart()
