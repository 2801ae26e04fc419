"""Command-line clients in shell commands."""

import json

import pytest

from tests.harness.conda_fixtures import conda_program
from tests.harness.databases import PASSWORD
from tests.product.python.fixtures import unique

from . import nodes, servers

# The MySQL clients take no URL.
MYSQL_OPTIONS = """[[ $MYSQL_URL =~ //(.*)@(.*):(.*)/(.*) ]]
options=(--user="${BASH_REMATCH[1]}" --host="${BASH_REMATCH[2]}" --port="${BASH_REMATCH[3]}" "${BASH_REMATCH[4]}")"""


def output_of(script, session=None):
    path = ":".join(str(conda_program(name).parent) for name in ("postgres", "mysql", "valkey-server"))
    script = f"set -euo pipefail; PATH={path}:$PATH\n{MYSQL_OPTIONS}\n{script}"
    reply = nodes.javascript_node().client.bash(script, session or unique())
    assert reply["exit_code"] == 0, reply
    assert reply.get("warnings", []) == []
    assert PASSWORD not in json.dumps(reply)
    return reply["output"].strip()


def test_psql_through_a_login():
    session = unique()
    tls = "select current_user, ssl from pg_stat_ssl where pid = pg_backend_pid()"
    assert output_of(f'psql "$DATABASE_URL" -Atc "{tls}"; echo "$DATABASE_URL"; env >variables', session).startswith("app|t\n")
    assert PASSWORD.encode() not in nodes.javascript_node().client.download(session, "variables")
    load = """seq 100000 | psql "$DATABASE_URL" -c 'create table copied (n int)' -c 'copy copied from stdin'"""
    assert output_of(load, session) == "CREATE TABLE\nCOPY 100000"
    assert output_of('pg_dump "$DATABASE_URL" --table copied | grep -c "^[0-9]"', session) == "100000"
    servers.close_connections(servers.postgres())
    assert output_of('psql "$DATABASE_URL" -Atc "select sum(n) from copied"', session) == "5000050000"


def test_psql_cancels_a_query_through_a_login():
    script = """psql "$DATABASE_URL" -c "select pg_sleep(60)" &
        until [[ $(psql "$DATABASE_URL" -Atc "select 1 from pg_stat_activity where wait_event = 'PgSleep'") ]]; do sleep 0.1; done
        kill -INT $!; wait"""
    assert "canceling statement due to user request" in output_of(script)


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"])
def test_psql_with_its_own_login(host):
    url = servers.postgres().url(host, sslmode="verify-full", sslrootcert="ca.pem", channel_binding="require")
    script = f"echo '{servers.certificate().authority.read_text()}' >ca.pem; psql '{url}' -Atc 'select current_user'"
    assert output_of(script) == "app"


@pytest.mark.parametrize("client", ["mysql", "mysql --compression-algorithms=zstd,uncompressed", "/usr/bin/mariadb"])
def test_mysql_through_a_login(client):
    sql = "select current_user(), database(), repeat('x', 3); show status like 'Ssl_version'"
    assert output_of(f'{client} "${{options[@]}}" -BNe "{sql}"') == "app@%\tshop\txxx\nSsl_version\tTLSv1.3"


def test_valkey_cli_through_a_login():
    script = """
        valkey-cli -u "$REDIS_URL" acl whoami
        seq 5000 | sed 's/^/rpush piped /' | valkey-cli -u "$REDIS_URL" --pipe | tail -1
        valkey-cli -3 -u "$REDIS_URL" llen piped"""
    assert output_of(script) == "app\nerrors: 0, replies: 5000\n5000"
