"""Ordinary uses of drivers that must neither fail nor get a false warning."""

from tests.harness.testbed import wait_until
from tests.product.python.fixtures import unique

from . import nodes, servers

READ_SQL = "import os, pandas\nurl = os.environ['DATABASE_URL']\n"


def quiet_result(reply):
    assert reply["status"] == "completed", reply
    assert (reply.get("warnings", []), reply["output"]) == ([], ""), reply
    return reply["result"]


def test_read_sql_takes_named_parameters_as_with_psycopg():
    sql = "select %(a)s::int + %(b)s::int * %(a)s::int as n, 7 %% 4 as rest"
    reply = nodes.python_node().client.run(f"{READ_SQL}pandas.read_sql({sql!r}, url, params={{'b': 10, 'a': 2}})")
    assert quiet_result(reply) == [{"n": 22, "rest": 3}]


def test_a_failed_read_sql_leaves_no_write_in_doubt():
    client, session = nodes.python_node().client, unique()
    assert client.run(f"{READ_SQL}pandas.read_sql('select nope', url)", session=session)["status"] == "failed"
    for _ in range(2):
        assert quiet_result(client.run("pandas.read_sql('select 1 as n', url)", session=session)) == [{"n": 1}]


def test_postgres_js_cancels_a_query():
    node = nodes.javascript_node()
    code = """import postgres from "postgres";
        const sql = postgres(process.env.DATABASE_URL);
        const query = sql`select pg_sleep(100)`.execute();
        while ((await sql`select 1 from pg_stat_activity where wait_event = 'PgSleep'`).length === 0);
        query.cancel();
        await query.catch((error) => error.code)"""
    assert quiet_result(node.client.run(code, session=node.new_session())) == "57014"


def test_node_redis_reconnects_without_an_error_listener():
    node = nodes.javascript_node()
    session = node.new_session()
    code = """import { createClient } from "npm:@redis/client@5.8.0";
        const redis = await createClient({ url: process.env.REDIS_URL }).connect(); 0"""
    node.client.result(code, session=session)
    fork = node.client.call("/api/sessions", {"from": session})["name"]
    assert node.client.result("await redis.incr(input)", session=fork, input=unique()) == 1


def test_commands_follow_a_changed_secret_file():
    server, file = servers.postgres(), servers.temporary_directory() / "url"
    file.write_text(server.url("localhost"))
    config = nodes.database_config([server], {}) + f'[secrets.CHANGED]\nfrom-file = "{file}"\nlogin = true\n'
    with nodes.JavaScriptNode(config, "--allow-commands") as node:
        assert node.client.bash("echo $CHANGED", unique())["output"].strip().endswith("/shop")
        file.write_text(server.url("localhost").replace("/shop", "/postgres"))
        wait_until("the new URL", lambda: node.client.bash("echo $CHANGED", unique())["output"].strip().endswith("/postgres"))
