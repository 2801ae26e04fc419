"""An SQLAlchemy connection outlives the loss of its TCP connection if, and only if, nothing else was lost."""

from functools import cache

import pytest

from tests.product.python.fixtures import unique

from . import nodes, servers

READ = "int(pandas.read_sql('select count(*) from recovered', connection).iloc[0, 0])"
URLS = {
    "postgresql": "os.environ['DATABASE_URL']",
    "mysql": "os.environ['MYSQL_URL']",
    "pymysql": "os.environ['MYSQL_URL'].replace('mysql:', 'mysql+pymysql:')",
}


@cache
def prepared_session(name):
    """Has `engine`, whose pool has a connection."""
    client, session = nodes.python_node().client, unique()
    code = f"""import os, pandas, sqlalchemy as sa, sqlalchemy.orm
engine = sa.create_engine({URLS[name]})
with engine.begin() as connection:
    connection.exec_driver_sql("create table if not exists recovered (id int)")
run = lambda sql: connection.exec_driver_sql(sql) and None"""
    client.result(code, session=session)
    return session


def fork(session):
    return nodes.python_node().client.call("/api/sessions", {"from": session})["name"]


def after_loss(name, code):
    """Returns a fork of a session that has connected and run the code."""
    client, session = nodes.python_node().client, fork(prepared_session(name))
    client.result(f"connection = engine.connect()\n{code}\nNone", session=session)
    copy = fork(session)
    client.call(f"/api/sessions/{session}", method="DELETE")
    return copy


def test_reads_continue_after_a_fork_a_reset_and_a_restart():
    node = nodes.python_node()
    sessions = {name: after_loss(name, f"{READ}; orm = sa.orm.Session(engine); orm.scalar(sa.select(1))") for name in URLS}

    def check():
        for session in sessions.values():
            assert node.client.result(f"[{READ}, len(pandas.read_sql('recovered', engine))]", session=session) == [0, 0]
        assert node.client.result("orm.scalar(sa.select(1))", session=sessions["postgresql"]) == 1

    check()
    check()
    for session in sessions.values():
        node.client.call(f"/api/sessions/{session}/reset", {"commit": -1})
    check()
    node.restart()
    check()
    for session in sessions.values():
        node.client.call(f"/api/sessions/{session}", method="DELETE")


@pytest.mark.parametrize("name", ["postgresql", "mysql"])
def test_a_write_can_follow_lost_reads_and_committed_writes(name):
    client = nodes.python_node().client
    session = after_loss(name, f"run('delete from recovered'); connection.commit(); {READ}")
    assert client.result(f"run('insert into recovered values (1)'); count = {READ}; connection.rollback(); count", session=session) == 1
    assert client.result("connection.close(); 0", session=after_loss(name, READ)) == 0


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("postgresql", "run('insert into recovered values (1)')"),
        ("postgresql", "run('with added as (insert into recovered values (1) returning id) select * from added')"),
        ("postgresql", "run('select * from recovered for update')"),
        ("postgresql", "run('set search_path = public'); connection.commit()"),
        ("postgresql", "run('create temp table recovered (id int)'); connection.commit()"),
        ("postgresql", "run('select pg_advisory_lock(1)'); connection.commit()"),
        ("postgresql", "run('select add_row()')"),
        ("postgresql", "connection.connection.cursor().execute('insert into recovered values (1)')"),
        ("postgresql", "connection.execution_options(isolation_level='REPEATABLE READ')"),
        ("mysql", "run('insert into recovered values (1)')"),
        ("mysql", "run('select @a := 1'); connection.commit()"),
        ("mysql", "connection.begin()"),
    ],
)
def test_a_loss_of_anything_else_is_an_error_until_the_rollback(name, code):
    client = nodes.python_node().client
    prepared_session(name)
    servers.postgres().query("create or replace function add_row() returns void language sql as 'insert into public.recovered values (1)'")
    session = after_loss(name, f"{code}; {READ}" if "commit" not in code else code)
    assert "rollback()" in client.error(READ, session=session)["message"]
    assert "rollback()" in client.error("connection.commit()", session=session)["message"]
    assert client.result(f"connection.rollback(); count = {READ}; connection.close(); count", session=session) == 0
