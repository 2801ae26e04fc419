"""The protections that a login's URL asks for, and the manual's read-only role."""

import tempfile
from pathlib import Path

from tests.harness.databases import PASSWORD, USER, Certificate, PostgreSql, output_of
from tests.harness.manual import code_block, substitute

from .fixtures import ConnectionTest, DatabaseNode, login_table, postgres, valkey

# Runs `input.statements` on a new connection, and returns the last value or the error.
ATTEMPT = """
    const url = new URL(process.env[input.variable]);
    if (input.database) url.pathname = input.database;
    const db = new pg.Client(url.href);
    let outcome;
    try {
      await db.connect();
      for (const statement of input.statements) outcome = await value(db, statement);
      await db.end();
    } catch (error) {
      outcome = error.message;
    }
    outcome ?? null"""


def version_1_certificate(directory: Path) -> Certificate:
    """PostgreSQL's manual creates such a certificate, which has no extensions."""
    certificate = Certificate(directory)
    output_of("openssl", "req", "-new", "-key", certificate.key, "-subj", "/CN=localhost", "-out", "request", directory=directory)
    output_of("openssl", "x509", "-req", "-in", "request", "-signkey", certificate.key, "-out", certificate.file, directory=directory)
    return certificate


class Protections(ConnectionTest):
    def start_node(self, logins: dict[str, str], *entries: str) -> None:
        config = "".join(login_table(variable, url) for variable, url in logins.items())
        config += "".join(f'[net.other{index}]\nhosts = ["{entry}"]\n' for index, entry in enumerate(entries))
        self.own_node = self.enterContext(DatabaseNode(f"--net-ca={valkey().certificate.authority}", config=config))
        self.own_node.client.create_template()

    def attempt(self, variable: str, *statements: str, database: str = "") -> str:
        reply = self.own_node.client.run(ATTEMPT, input={"variable": variable, "statements": statements, "database": database})
        self.assertEqual(reply["status"], "completed", reply)
        return str(reply["result"])

    def test_the_read_only_role_stores_nothing(self) -> None:
        postgres().query("create procedure add_note() security definer language sql as $$insert into notes values ('x')$$", user=USER)
        postgres().query(substitute(code_block("docs/databases.md", containing="create role"), "…", PASSWORD))
        self.start_node({"AGENT": postgres().url(user="agent")})
        self.assertEqual(self.attempt("AGENT", "select count(*) >= 0 from notes"), "True")
        for statement in "alter role agent password 'other'", "alter role agent reset all":
            self.assertIn("read-only transaction", self.attempt("AGENT", statement))
        for statement in [
            "select lo_from_bytea(0, 'x')",
            "select lo_create(0)",
            "select lo_creat(-1)",
            "select lo_import('PG_VERSION')",
            "select pg_logical_emit_message(false, 'a', 'b')",
            "call add_note()",
            "insert into notes values ('x')",
            "create table stored (a int)",
            "create temporary table stored (a int)",
            "create schema stored",
        ]:
            self.assertIn("permission denied", self.attempt("AGENT", "set default_transaction_read_only = off", statement), statement)
        for database in "postgres", "template1":
            self.assertIn("permission denied for database", self.attempt("AGENT", "select 1", database=database))
        self.assertEqual(postgres().query("select count(*) from pg_largeobject_metadata"), "0")

    def test_the_url_decides_on_methods_and_tls(self) -> None:
        certificate = version_1_certificate(Path(self.enterContext(tempfile.TemporaryDirectory())))
        rules = f"host all {USER} all password"
        old = self.enterContext(PostgreSql("--ssl_max_protocol_version=TLSv1.2", rules=rules, certificate=certificate))
        logins = {
            "SCRAM": postgres().url(require_auth="scram-sha-256"),
            "BOUND": postgres().url(sslmode="no-verify", channel_binding="require"),
            "PLAIN": old.url(require_auth="scram-sha-256"),
            "OLD": old.url(sslmode="no-verify"),
            "CACHE": valkey().tls_url().replace("rediss:", "redis+tls:"),
        }
        self.start_node(logins, old.entry(), valkey().tls_entry())
        protocol = "select version from pg_stat_ssl where pid = pg_backend_pid()"
        self.assertEqual(self.attempt("SCRAM", "select current_user"), USER)
        self.assertEqual(self.attempt("BOUND", protocol), "TLSv1.3")
        self.assertIn("`password`, which `require_auth`", self.attempt("PLAIN", "select 1"))
        self.assertEqual(self.attempt("OLD", protocol), "TLSv1.2")
        ping = f'await exchange(await connect({valkey().tls_port}, "cache.secret.invalid"), "PING\\r\\n")'
        self.assertEqual(self.own_node.client.run(ping).get("result"), "+PONG\r\n")
        self.assertNotIn("require_auth", self.own_node.client.run("process.env.SCRAM")["result"])
