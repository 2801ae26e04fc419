"""Compares what SQLAlchemy does with a plain URL in a session, and natively with psycopg and mysqlclient."""

import json
import os
from functools import cache
from pathlib import Path

import pytest

from tests.harness.fixture_cache import cache_key
from tests.harness.python_runtime import cached_directory
from tests.product.python.fixtures import SEED, unique
from tests.product.python.references import native_programs, output_of

from . import job_case, nodes, servers

QUERY_COUNT = int(os.environ.get("QUERY_COUNT", "200"))
ORIGINALS = Path(__file__).with_name("requirements.txt")
GENERATOR = Path(__file__).with_name("generated_queries.py")
ENGINE = "import os, pandas, sqlalchemy as sa\n"
SERVERS = {"postgresql": servers.postgres, "mysql": servers.mysql, "mariadb": servers.mariadb}


@cache
def original_drivers():
    def install(directory):
        options = "--no-compile", "--no-deps", f"--target={directory}", f"--requirement={ORIGINALS}"
        output_of(native_programs() / "python", "-m", "pip", "install", *options)

    return cached_directory(f"original-drivers-{cache_key(ORIGINALS)}", install)


def native_result(code, expression):
    environment = {"TZ": "UTC", "PYTHONPATH": f"{original_drivers()}:{job_case.native_packages()}"}
    source = f"{code}\nimport json\nprint(json.dumps({expression}))"
    return json.loads(output_of(native_programs() / "python", "-", input=source, env=environment))


def session_result(code, expression):
    reply = nodes.python_node().client.run(f"{code}\nimport json\nprint(json.dumps({expression}))", timeout_ms=300_000)
    assert reply["status"] == "completed", reply
    return json.loads(reply["output"])


def url_of(scheme, **parameters):
    """mysqlclient would take `localhost` for a Unix socket."""
    return f"{scheme}:{SERVERS[scheme.partition('+')[0]]().url('127.0.0.1', **parameters).partition(':')[2]}"


def agrees(outcome, original, second=None):
    """A bare "error" comes from the driver and not from the server. The second original counts only where the first fails."""
    return outcome == original or (original.startswith("error") and outcome in ("error", second))


@pytest.mark.parametrize(
    ("scheme", "drivers"),
    [("postgresql", ["psycopg2", "psycopg"]), ("mysql", ["mysqldb"]), ("mariadb", ["mysqldb"])],
    ids=SERVERS,
)
def test_generated_queries_agree_with_the_original_drivers(scheme, drivers):
    servers.postgres().query("create extension if not exists hstore")
    code, arguments = GENERATOR.read_text(), f"{SEED}, {QUERY_COUNT}"
    originals = [native_result(code, f"outcomes({url_of(f'{scheme}+{driver}')!r}, {arguments})") for driver in drivers]
    variable = {"postgresql": "DATABASE_URL", "mysql": "MYSQL_URL"}.get(scheme)
    url = f"os.environ[{variable!r}]" if variable else repr(url_of(scheme))
    ours = session_result(f"{code}\nimport os", f"outcomes({url}, {arguments})")
    differences = []
    for group, cases, *references in zip(("generated", "fixed"), ours, *originals, strict=True):
        rows = [(name, outcome, *(other for _, other in others)) for (name, outcome), *others in zip(cases, *references, strict=True)]
        different = [row for row in rows if not agrees(*row[1:])]
        failures = sum(row[1].startswith("error") for row in rows)
        from_second = sum(row[1] != row[2] and not row[1].startswith("error") and agrees(*row[1:]) for row in rows)
        print(f"\n{scheme}, seed {SEED}: {len(rows) - len(different)} of {len(rows)} {group} queries agree", end="")
        print(f"; {failures} are errors, and {from_second} work only with the second original")
        assert failures < len(rows) / 4
        differences += different
    assert not differences, "\n\n".join("\n  ".join(row) for row in differences)


CONNECT = """
def attempt(url, arguments, sql):
    try:
        with sa.create_engine(url, connect_args=arguments).connect() as connection:
            return str(connection.exec_driver_sql(sql).one()[-1])
    except (sa.exc.DBAPIError, TypeError):
        return "refused"
"""


def compare_connections(scheme, driver, cases):
    """Each case has the URL's parameters, `connect_args`, a query and its value."""
    files = {"ca.pem": servers.certificate().authority, "other.pem": servers.Certificate(servers.temporary_directory()).authority}
    writes = "".join(f"open({name!r}, 'w').write({file.read_text()!r})\n" for name, file in files.items())
    code = f"{ENGINE}import tempfile\nos.chdir(tempfile.mkdtemp())\n{writes}{CONNECT}"
    for run, name in (native_result, f"{scheme}+{driver}"), (session_result, scheme):
        attempts = [(url_of(name, **parameters), arguments, sql) for parameters, arguments, sql, _ in cases]
        values = run(code, f"[attempt(*arguments) for arguments in {attempts!r}]")
        assert [(case, value) for case, value in zip(cases, values, strict=True) if value != case[-1]] == [], name


def test_libpq_parameters_are_obeyed():
    tls = "select ssl from pg_stat_ssl where pid = pg_backend_pid()"
    # The manual's set-up, which another test runs on this server, revokes this.
    servers.postgres().query("grant connect on database postgres to public")
    port, closed = servers.postgres().port, nodes.closed_port()
    cases = [
        ({"connect_timeout": "2"}, {}, "select pg_sleep(2.5), 1", "1"),
        ({}, {"connect_timeout": 0, "keepalives": 1, "keepalives_idle": 30, "tcp_user_timeout": 9000}, "select 1", "1"),
        ({"options": "-csearch_path=sales -c timezone=Asia/Tokyo"}, {}, "show search_path", "sales"),
        ({}, {"options": "-c datestyle=SQL,DMY"}, "select date '03/02/2026'", "2026-02-03"),
        ({"application_name": "a b", "fallback_application_name": "c"}, {}, "show application_name", "a b"),
        ({"client_encoding": "latin1"}, {}, "select chr(233) || 'é'", "éé"),
        ({}, {"dbname": "postgres"}, "select current_database()", "postgres"),
        ({}, {"host": "127.0.0.1,127.0.0.1", "port": f"{closed},{port}"}, "select 1", "1"),
        ({}, {}, tls, "True"),
        ({"sslmode": "disable", "gssencmode": "disable"}, {}, tls, "False"),
        ({"sslmode": "require", "channel_binding": "require"}, {}, tls, "True"),
        ({"sslmode": "require", "sslnegotiation": "direct"}, {}, tls, "True"),
        ({"sslmode": "verify-full", "sslrootcert": "ca.pem"}, {}, tls, "True"),
        ({"sslmode": "verify-ca", "sslrootcert": "other.pem"}, {}, tls, "refused"),
        ({"sslmode": "require", "sslrootcert": "other.pem"}, {}, tls, "refused"),
        ({"sslmode": "disable", "channel_binding": "require"}, {}, tls, "refused"),
        ({"sslmode": "sometimes"}, {}, tls, "refused"),
        ({"require_auth": "scram-sha-256"}, {}, "select 1", "1"),
        ({"require_auth": "!scram-sha-256"}, {}, "select 1", "refused"),
        ({"target_session_attrs": "read-write"}, {}, "select 1", "1"),
        ({"target_session_attrs": "standby"}, {}, "select 1", "refused"),
        ({"gssencmode": "require"}, {}, "select 1", "refused"),
        ({"unknown": "1"}, {}, "select 1", "refused"),
    ]
    compare_connections("postgresql", "psycopg2", cases)


def test_mysqlclient_parameters_are_obeyed():
    tls = "show session status like 'Ssl_version'"
    cases = [
        ({"connect_timeout": "1", "charset": "latin1"}, {}, "select sleep(1.5), concat('é', @@character_set_client)", "élatin1"),
        ({}, {"connect_timeout": 0, "init_command": "set @a = 1"}, "select @a", "1"),
        ({"sql_mode": "ANSI_QUOTES"}, {}, "select @@sql_mode", "ANSI_QUOTES"),
        ({"ssl_mode": "REQUIRED"}, {}, tls, "TLSv1.3"),
        ({"ssl_mode": "DISABLED"}, {}, tls, ""),
        ({"ssl_mode": "VERIFY_IDENTITY", "ssl_ca": "ca.pem"}, {}, tls, "TLSv1.3"),
        ({"ssl_mode": "VERIFY_CA", "ssl_ca": "other.pem"}, {}, tls, "refused"),
        ({"ssl_mode": "sometimes"}, {}, tls, "refused"),
        ({}, {"multi_statements": True}, "select 1; select 2", "1"),
        ({"unknown": "1"}, {}, "select 1", "refused"),
    ]
    compare_connections("mysql", "mysqldb", cases)


def test_a_login_takes_libpq_parameters():
    url = "os.environ['DATABASE_URL'] + '?sslmode=verify-full&connect_timeout=10&options=-csearch_path%3Dsales'"
    assert session_result(ENGINE, f"pandas.read_sql('show search_path', {url}).iloc[0, 0]") == "sales"


def test_a_lone_percent_sign_is_text_and_a_parameter_cannot_end_its_quotes():
    code = f"""{ENGINE}connection = sa.create_engine(os.environ['DATABASE_URL']).connect()
def attempt(sql, parameters=None):
    try:
        return list(connection.exec_driver_sql(sql, parameters).one())
    except sa.exc.DBAPIError as error:
        return type(error).__name__
"""
    cases = {
        ("select 'Jason' like '%son', 7 % 4", None): [True, 3],
        ("select 'Jason' like '%son', %s", (1,)): [True, 1],
        ("select 1 -- %s", ("\n, 2",)): [1],
        ("select '%s'", (", 2, ",)): "ProgrammingError",
        ("select $$%s$$", ("$$, $$",)): "ProgrammingError",
        # The rest of a failed answer must not reach the next query.
        ("select date '10000-01-01' from generate_series(1, 3)", None): "DataError",
        ("select 2", None): [2],
    }
    assert session_result(code, f"[attempt(*arguments) for arguments in {list(cases)!r}]") == list(cases.values())


@pytest.mark.parametrize("scheme", ["postgresql", "postgresql+pg8000"])
def test_autocommit_commits_on_a_pooled_connection(scheme):
    table = unique().replace("-", "_")
    code = f"""{ENGINE}engine = sa.create_engine({url_of(scheme)!r})
engine.connect().close()
with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
    connection.exec_driver_sql("create table {table} as select 1")
"""
    session_result(code, "0")
    assert servers.postgres().query(f"select * from {table}") == "1"


@pytest.mark.parametrize("code", ["import psycopg2", "from psycopg import sql", "sa.create_engine('postgresql+psycopg2://a@b/c')"])
def test_the_error_for_psycopg_names_what_works(code):
    assert "plain postgresql:// URL" in nodes.python_node().client.error(ENGINE + code)["message"]
