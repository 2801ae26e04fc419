"""The examples of docs/databases.md."""

import json
from functools import cache

from tests.harness.conda_fixtures import conda_program
from tests.harness.databases import PASSWORD, USER
from tests.harness.manual import code_block, substitute
from tests.product.python.fixtures import PythonNode, unique

from . import nodes, servers

PAGE = "docs/databases.md"


@cache
def shop():
    server = servers.postgres()
    server.query("create table orders (region text, total int)", user=USER)
    server.query("insert into orders values ('north', 50), ('north', 150), ('south', 300)")
    return server


def first_config():
    return substitute(code_block(PAGE, containing="login = true"), "tcp://db.example.com:5432", shop().entry())


def test_javascript():
    with nodes.JavaScriptNode(first_config(), environment={"DATABASE_URL": shop().url()}) as node:
        code = code_block(PAGE, containing="new pg.Pool")
        session = node.new_session()
        for _ in range(2):
            reply = node.client.run(code, session=session)
            assert reply.get("result") == [{"count": "2"}], reply
            assert reply.get("warnings", []) == []
        variable = code_block(PAGE, containing="secret.invalid")
        assert node.client.result("process.env.DATABASE_URL") == substitute(variable, "5432", str(shop().port))


def test_python():
    options = {"packages": None, "source": nodes.index_server(), "environment": {"DATABASE_URL": shop().url()}}
    with PythonNode("--net-run-calls-max=4", config=first_config(), **options) as node:
        code = code_block(PAGE, containing="pandas.read_sql(")
        session = unique()
        for fields in {}, {"session": session}, {"session": session}:
            reply = node.client.run(code, **fields)
            assert reply["status"] == "completed", reply
            assert sorted(reply["result"], key=str) == [{"region": "north", "sum": 200}, {"region": "south", "sum": 300}]
            assert reply.get("warnings", []) == []
        # Each call creates an engine, whose connection must not keep counting towards the limit.
        loop = "sum(int(pandas.read_sql('select 1 as n', os.environ['DATABASE_URL']).n[0]) for _ in range(12))"
        assert node.client.result(loop, session=session, timeout_ms=120_000) == 12


def test_command():
    programs = conda_program("postgres").parents[1]
    commands = f'[commands]\nallow-net = ["{shop().entry()}"]\nread-only-paths = ["{programs}"]\nenv.PATH = "{programs}/bin:/usr/bin"'
    with nodes.JavaScriptNode(f"{first_config()}\n{commands}", "--allow-commands", environment={"DATABASE_URL": shop().url()}) as node:
        reply = node.client.bash(code_block(PAGE, containing="psql "), unique())
    assert reply["output"].split() == ["count", "-------", "3", "(1", "row)"], reply


def test_read_only_role():
    shop().query(substitute(code_block(PAGE, containing="create role"), "…", PASSWORD))
    rule = substitute(code_block(PAGE, containing="[net.shop]"), "tcp://db.internal:5432", shop().entry("localhost"))
    secret = first_config().partition("\n")[2]
    flag = f"--net-ca={shop().certificate.authority}"
    with nodes.JavaScriptNode(f"{secret}\n{rule}", flag, environment={"DATABASE_URL": shop().url("localhost", user="agent")}) as node:
        session = node.new_session()
        assert node.client.result(code_block(PAGE, containing="new pg.Pool"), session=session) == [{"count": "2"}]
        assert node.client.result('(await pool.query("show statement_timeout")).rows', session=session) == [{"statement_timeout": "30s"}]
        error = node.client.error('await pool.query("begin read write; delete from orders")', session=session)
    assert "permission denied for table orders" in json.dumps(error)
