"""The servers that docs/reference/databases.md names refuse a change of the login's password."""

import shutil

from tests.harness.databases import PASSWORD, DatabaseServer, MariaDb, PostgreSql
from tests.harness.manual import code_block, substitute

from . import nodes, servers

# Each program runs the statements in `input`, and returns an error or "accepted" for each.
SQL = """
    const db = await connect(process.env.DATABASE_URL);
    const outcomes = [];
    for (const statement of input) outcomes.push(await db.query(statement).then(() => "accepted", (error) => error.message));
    await db.end();
    outcomes"""
POSTGRES = f"""
    import pg from "pg";
    const connect = async (url) => {{
      const client = new pg.Client(url);
      await client.connect();
      return client;
    }};{SQL}"""
MYSQL = f'import {{ createConnection as connect }} from "mysql2/promise";{SQL}'
REDIS = """
    import Redis from "ioredis";
    const db = new Redis(process.env.DATABASE_URL), outcomes = [];
    for (const command of input) outcomes.push(await db.call(...command.split(" ")).then(() => "accepted", (error) => error.message));
    await db.quit();
    outcomes"""


def assert_refused(server: DatabaseServer, code: str, statements: list[str], *, reason: str, harmless: str = "select 1") -> None:
    """Also checks that the login works afterwards."""
    config = nodes.database_config([server], {"DATABASE_URL": server.url(user="limited")})
    with nodes.JavaScriptNode(config, "--allow-packages=*") as node:
        outcomes = node.client.result(code, input=statements, session=node.new_session())
        assert [reason in outcome for outcome in outcomes] == [True] * len(statements), outcomes
        assert node.client.result(code, input=[harmless], session=node.new_session()) == ["accepted"]


def test_postgresql_replica() -> None:
    with PostgreSql(rules="local replication all trust") as primary:
        recipe = substitute(code_block("docs/databases.md", containing="create role"), "…", PASSWORD)
        primary.query(recipe.replace("agent", "limited"))
        replica = PostgreSql()
        data = replica.directory / "data"
        shutil.rmtree(data)
        source = f"--host={primary.directory}", f"--port={primary.port}", "--username=postgres"
        options = "--write-recovery-conf", "--checkpoint=fast", "--no-sync", f"--pgdata={data}"
        replica.output_of(primary.psql.with_name("pg_basebackup"), *source, *options)
        with replica:
            changes = ["alter role limited password 'other'", "alter role current_user reset all"]
            statements = [f"set default_transaction_read_only = off; commit; {change}" for change in changes]
            assert_refused(replica, POSTGRES, statements, reason="read-only transaction")
            assert_refused(replica, POSTGRES, [f"begin read write; {changes[0]}"], reason="during recovery")


def test_mysql() -> None:
    server = servers.mysql()
    server.query(f"create user limited identified by '{PASSWORD}'; grant select on shop.* to limited")
    server.query("alter user limited password require current")
    statements = ["set password = 'other'", "set password to random", "alter user user() identified by 'other'"]
    assert_refused(server, MYSQL, statements, reason="Current password needs to be specified")


def test_mariadb() -> None:
    with MariaDb("--read-only") as server:
        server.query(f"create user limited identified by '{PASSWORD}'; grant select on shop.* to limited")
        assert_refused(server, MYSQL, ["set password = password('other')"], reason="--read-only")


def test_valkey() -> None:
    server = servers.valkey()
    server.query("ACL", "SETUSER", "limited", "on", f">{PASSWORD}", "~*", "+@all", "-@admin")
    statements = ["ACL SETUSER limited resetpass >other", "CONFIG SET requirepass other"]
    assert_refused(server, REDIS, statements, reason="NOPERM", harmless="PING")
