"""The manual's tables of logins and TLS, and logins that must fail."""

import contextlib
import json
from functools import cache

import pytest

from tests.harness.databases import DATABASE, PASSWORD, Certificate, MySql, PostgreSql, Valkey
from tests.harness.testbed import wait_until

from . import nodes, servers

WRONG_PASSWORD = "wrong-password-0b61d7a3"
ODD_PASSWORD = "p@ss/w?rd#%:é &+=x"
# Each logs in through the variable that `input` names, and returns the user and whether the server sees TLS.
PROBES = {
    "postgres": """
        import pg from "pg";
        const client = await new pg.Client({ connectionString: process.env[input.variable], ...input.options }).connect();
        const { rows } = await client.query("select current_user as name, ssl from pg_stat_ssl where pid = pg_backend_pid()");
        await client.end();
        [rows[0].name, rows[0].ssl]""",
    "mysql": """
        import mysql from "mysql2/promise";
        const client = await mysql.createConnection({ uri: process.env[input.variable], ...input.options });
        const [[{ name }]] = await client.query("select substring_index(current_user(), '@', 1) as name");
        const [[{ Value }]] = await client.query("show status like 'Ssl_version'");
        await client.end();
        [name, Value !== ""]""",
    "redis": """
        import Redis from "ioredis";
        const client = new Redis(process.env[input.variable], { lazyConnect: true, retryStrategy: null, ...input.options });
        await new Promise((resolve, reject) => client.on("error", reject).connect().then(resolve, reject));
        const name = await client.acl("whoami"), port = /laddr=.*?:(\\d+)/.exec(await client.call("client", "info"))[1];
        const tlsPort = /\\d+/.exec(JSON.stringify(await client.config("get", "tls-port")))[0];
        await client.quit();
        [name, port === tlsPort]""",
}
# The expected user, and whether the node uses TLS.
ACCEPTED = {
    "postgres_name": ("app", True),
    "postgres_address": ("app", False),
    "postgres_verify_full": ("app", True),
    "postgres_verify_ca": ("app", True),
    "postgres_require": ("app", True),
    "postgres_prefer": ("app", True),
    "postgres_disable": ("app", False),
    "postgres_no_verify_untrusted": ("app", True),
    "postgres_no_verify_other_name": ("app", True),
    "postgres_channel_binding": ("app", True),
    "postgres_md5": ("md5_user", True),
    "postgres_password": ("password_user", True),
    "postgres_trust": ("trusted_user", True),
    "postgres_odd_password": ("odd_user", True),
    "mysql_name": ("app", True),
    "mysql_address": ("plain_user", False),
    "mysql_disable": ("app", False),
    "mysql_verify_full": ("app", True),
    "mysql_no_verify_own_certificate": ("app", True),
    "mysql_odd_password": ("odd_user", True),
    "mysql_empty_password": ("empty_user", True),
    "mysql_native_password": ("app", True),
    "mysql_native_password_address": ("app", False),
    "mysql_clear_password": ("clear_user", True),
    "redis_user": ("app", False),
    "redis_default_user": ("default", False),
    "redis_tls": ("app", True),
    "redis_tls_address": ("app", True),
    "redis_odd_password": ("odd_user", False),
}
# A part of the expected error.
REFUSED = {
    "postgres_wrong_password": "password authentication failed",
    "postgres_wrong_md5": "password authentication failed",
    "postgres_wrong_database": 'database "missing" does not exist',
    "postgres_untrusted": "sslmode=no-verify",
    "postgres_untrusted_verify_ca": "is not accepted",
    "postgres_untrusted_require": "is not accepted",
    "postgres_untrusted_prefer": "is not accepted",
    "postgres_other_name": "different host name",
    "postgres_other_name_verify_ca": "different host name",
    "postgres_without_tls": "sslmode=disable",
    "postgres_without_tls_prefer": "sslmode=disable",
    "postgres_channel_binding_plain": "channel_binding=require",
    "postgres_channel_binding_md5": "channel_binding=require",
    "postgres_channel_binding_trust": "channel_binding=require",
    "mysql_wrong_password": "Access denied",
    "mysql_wrong_password_address": "Access denied",
    "mysql_wrong_native_password": "Access denied",
    "mysql_wrong_database": "Access denied",
    "mysql_own_certificate": "sslmode=no-verify",
    "mysql_clear_password_plain": "mysql_clear_password over TLS",
    "mysql_unsupported_plugin": "sha256_password",
    "redis_wrong_password": "WRONGPASS",
    "redis_untrusted": "is not accepted",
}


def create_users():
    servers.postgres().query(f"""
        create role password_user login password '{PASSWORD}';
        create role odd_user login password '{ODD_PASSWORD}';
        create role trusted_user login;
        set password_encryption = md5;
        create role md5_user login password '{PASSWORD}'""")
    servers.mysql().query(f"""
        set names utf8mb4;
        create user odd_user identified by '{ODD_PASSWORD}', plain_user identified by '{PASSWORD}', empty_user;
        create user sha256_user identified with sha256_password by '{PASSWORD}';
        grant select on {DATABASE}.* to odd_user, plain_user, empty_user, sha256_user""")
    servers.mariadb().query(f"grant select on {DATABASE}.* to clear_user identified via cleartext_plugin_server using '{PASSWORD}'")
    servers.valkey().query("ACL", "SETUSER", "odd_user", "on", f">{ODD_PASSWORD}", "+@all")


@pytest.fixture(scope="module")
def node():
    """Has one login for each case, whose variable is the case's name in capitals."""
    with contextlib.ExitStack() as stack:
        yield start_node(stack.enter_context)


def start_node(start):
    postgres, mysql, mariadb, valkey = servers.postgres(), servers.mysql(), servers.mariadb(), servers.valkey()
    create_users()
    other_name = Certificate(servers.temporary_directory(), "DNS:db.example.com")
    untrusted, misnamed, plain = start(PostgreSql()), start(PostgreSql(certificate=other_name)), start(PostgreSql("--ssl=off"))
    generated, untrusted_valkey = start(MySql(has_own_certificate=True)), start(Valkey())
    urls = {
        "postgres_name": postgres.url("localhost"),
        "postgres_address": postgres.url(),
        "postgres_verify_full": postgres.url(sslmode="verify-full"),
        "postgres_verify_ca": postgres.url(sslmode="verify-ca"),
        "postgres_require": postgres.url(sslmode="require"),
        "postgres_prefer": postgres.url(sslmode="prefer"),
        "postgres_disable": postgres.url("localhost", sslmode="disable"),
        "postgres_no_verify_untrusted": untrusted.url(sslmode="no-verify"),
        "postgres_no_verify_other_name": misnamed.url(sslmode="no-verify"),
        "postgres_channel_binding": postgres.url("localhost", channel_binding="require"),
        "postgres_md5": postgres.url("localhost", user="md5_user"),
        "postgres_password": postgres.url("localhost", user="password_user"),
        "postgres_trust": postgres.url("localhost", user="trusted_user", password=""),
        "postgres_odd_password": postgres.url("localhost", user="odd_user", password=ODD_PASSWORD),
        "postgres_parameters": postgres.url(sslmode="require", application_name="reports"),
        "postgres_wrong_password": postgres.url("localhost", password=WRONG_PASSWORD),
        "postgres_wrong_md5": postgres.url("localhost", user="md5_user", password=WRONG_PASSWORD),
        "postgres_wrong_database": postgres.url("localhost").replace(f"/{DATABASE}", "/missing"),
        "postgres_untrusted": untrusted.url("localhost"),
        "postgres_untrusted_verify_ca": untrusted.url(sslmode="verify-ca"),
        "postgres_untrusted_require": untrusted.url(sslmode="require"),
        "postgres_untrusted_prefer": untrusted.url(sslmode="prefer"),
        "postgres_other_name": misnamed.url("localhost"),
        "postgres_other_name_verify_ca": misnamed.url(sslmode="verify-ca"),
        "postgres_without_tls": plain.url("localhost"),
        "postgres_without_tls_prefer": plain.url(sslmode="prefer"),
        "postgres_channel_binding_plain": postgres.url(channel_binding="require"),
        "postgres_channel_binding_md5": postgres.url("localhost", user="md5_user", channel_binding="require"),
        "postgres_channel_binding_trust": postgres.url("localhost", user="trusted_user", channel_binding="require"),
        "mysql_name": mysql.url("localhost"),
        "mysql_address": mysql.url(user="plain_user"),
        "mysql_disable": mysql.url("localhost", sslmode="disable"),
        "mysql_verify_full": mysql.url(sslmode="verify-full"),
        "mysql_no_verify_own_certificate": generated.url(sslmode="no-verify"),
        "mysql_odd_password": mysql.url("localhost", user="odd_user", password=ODD_PASSWORD),
        "mysql_empty_password": mysql.url("localhost", user="empty_user", password=""),
        "mysql_native_password": mariadb.url("localhost"),
        "mysql_native_password_address": mariadb.url(),
        "mysql_clear_password": mariadb.url("localhost", user="clear_user"),
        "mysql_wrong_password": mysql.url("localhost", password=WRONG_PASSWORD),
        "mysql_wrong_password_address": mysql.url(password=WRONG_PASSWORD),
        "mysql_wrong_native_password": mariadb.url("localhost", password=WRONG_PASSWORD),
        "mysql_wrong_database": mysql.url("localhost").replace(f"/{DATABASE}", "/missing"),
        "mysql_own_certificate": generated.url("localhost"),
        "mysql_clear_password_plain": mariadb.url(user="clear_user"),
        "mysql_unsupported_plugin": mysql.url("localhost", user="sha256_user"),
        "redis_user": valkey.url("localhost"),
        "redis_default_user": valkey.url(user=""),
        "redis_tls": valkey.tls_url("localhost"),
        "redis_tls_address": valkey.tls_url(),
        "redis_odd_password": valkey.url(user="odd_user", password=ODD_PASSWORD),
        "redis_wrong_password": valkey.url(password=WRONG_PASSWORD),
        "redis_untrusted": untrusted_valkey.tls_url("localhost"),
    }
    authorities = servers.temporary_directory() / "authorities.pem"
    authorities.write_text(servers.certificate().authority.read_text() + other_name.authority.read_text())
    databases = [postgres, mysql, mariadb, valkey, untrusted, misnamed, plain, generated, untrusted_valkey]
    config = nodes.database_config(databases, {name.upper(): url for name, url in urls.items()}, authority=authorities)
    return start(nodes.JavaScriptNode(config, "--allow-packages=*"))


@cache
def probe_session(node):
    return node.new_session()


def probe(node, case, **options):
    code = PROBES[case.partition("_")[0]]
    reply = node.client.run(code, session=probe_session(node), input={"variable": case.upper(), "options": options})
    for password in PASSWORD, WRONG_PASSWORD, ODD_PASSWORD:
        assert password not in json.dumps(reply, ensure_ascii=False) + node.log()
    return reply


@pytest.mark.parametrize("case", ACCEPTED)
def test_login(node, case):
    # MySQL's first login needs the password itself. It caches a hash, which the second login uses.
    servers.mysql().query("flush privileges")
    for _ in range(2):
        reply = probe(node, case)
        assert reply.get("result") == list(ACCEPTED[case]), reply
        assert reply.get("warnings", []) == []


@pytest.mark.parametrize("case", REFUSED)
def test_refused_login(node, case):
    reply = probe(node, case)
    assert reply["status"] == "failed", reply
    assert REFUSED[case] in reply["error"]["message"], reply
    assert "may have taken effect" not in json.dumps(reply), reply


@pytest.mark.parametrize(
    ("case", "options"),
    [
        ("postgres_name", {"ssl": True, "enableChannelBinding": True}),
        ("postgres_address", {"ssl": {"rejectUnauthorized": True}}),
        ("mysql_name", {"ssl": {"rejectUnauthorized": True, "verifyIdentity": True}}),
        ("mysql_address", {"ssl": {}}),
        ("redis_user", {"tls": {}}),
        ("mysql_name", {"compress": True}),
        ("mysql_name", {"user": "root", "password": "ignored"}),
    ],
)
def test_driver_settings_do_not_change_the_login(node, case, options):
    reply = probe(node, case, **options)
    assert reply.get("result") == list(ACCEPTED[case]), reply


def test_other_parameters_stay_in_the_variable(node):
    code = """
        import pg from "pg";
        const url = process.env.POSTGRES_PARAMETERS, client = await new pg.Client(url).connect();
        [url, (await client.query("show application_name")).rows[0].application_name]"""
    url = f"postgresql://app@postgres-parameters.secret.invalid:{servers.postgres().port}/shop?application_name=reports"
    assert node.client.result(code, session=node.new_session()) == [url, "reports"]


def test_password_in_a_reply_is_masked(node):
    code = 'import Redis from "ioredis"; await new Redis(process.env.REDIS_DEFAULT_USER).config("get", "requirepass")'
    reply = node.client.run(code, session=node.new_session())
    assert "*" * len(PASSWORD) in json.dumps(reply["result"]), reply
    assert "asterisks" in str(reply["warnings"]), reply


def test_changed_secret_file_applies_to_new_connections():
    server = servers.postgres()
    server.query(f"create role rotated login password '{PASSWORD}'")
    file = servers.temporary_directory() / "url"
    file.write_text(server.url("localhost", user="rotated") + "\n")
    config = nodes.database_config([server], {}) + f'[secrets.POSTGRES_ROTATED]\nfrom-file = "{file}"\nlogin = true\n'
    with nodes.JavaScriptNode(config, "--allow-packages=*") as node:
        session = node.new_session()
        connect = 'import pg from "pg"; const db = await new pg.Client(process.env.POSTGRES_ROTATED).connect(); 0'
        node.client.result(connect, session=session)

        server.query(f"alter role rotated password '{WRONG_PASSWORD}'")
        assert "password authentication failed" in probe(node, "postgres_rotated")["error"]["message"]
        file.write_text(server.url("localhost", user="rotated", password=WRONG_PASSWORD))
        assert wait_until("the new password", lambda: probe(node, "postgres_rotated").get("result")) == ["rotated", True]
        assert node.client.result('(await db.query("select 1 as n")).rows', session=session) == [{"n": 1}]

        def has_rejected_file():
            assert probe(node, "postgres_rotated").get("result") == ["rotated", True]
            return "keeping its previous value" in node.log()[log_length:]

        log_length = len(node.log())
        file.write_text(f"not a URL {WRONG_PASSWORD}")
        wait_until("the node to reject the file", has_rejected_file)
