"""The databases and the node that the tests share. Each starts when a test first uses it."""

import contextlib
import os
import threading
import unittest
import uuid
from functools import cache

from tests.harness.databases import DATABASE, PASSWORD, USER, PostgreSql, Valkey
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.tcp_relay import TcpRelay
from tests.harness.testbed import ROOT, TIMEOUT_SECS, Node, Process, wait_until
from tests.product.python.client import Client
from tests.product.python.web_server import WebServer

# The parts of the warnings that the manual promises.
LOST = "was lost"
IN_DOUBT = "may have taken effect"
UNANSWERED = "may or may not take effect"
# The keys of a rule, by the name under which tests select it.
RULES = {"default": "", "ask": 'unknown = "ask"', "again": 'unknown = "again"', "reject": 'unknown = "reject"', "safe": "safe = true"}
# Valkey's inline commands stand for a protocol that the node does not follow. PONG is the input that is not the answer.
OPAQUE = """
    const { port, hostname } = new URL(process.env.REDIS_URL), opaque = await connect(Number(port), hostname);
    await exchange(opaque, `PING\\r\\nBLPOP ${input.name ?? input} 0\\r\\n`);
"""
DRIVERS = ("pg", "postgres", "ioredis")
REGISTRY = """
    const [, library, modules, ...names] = process.argv;
    const { packagesIn, startRegistry } = require(library);
    const all = packagesIn(modules);
    const needed = new Set(names);
    const named = (name) => all.filter(({ manifest }) => manifest.name === name);
    for (const name of needed) {
      for (const { manifest } of named(name)) Object.keys(manifest.dependencies ?? {}).forEach((other) => needed.add(other));
    }
    startRegistry([...needed].flatMap(named)).then(console.log);
"""
WEB_SOCKET_SERVER = """
    const server = new (require(process.argv[1]).WebSocketServer)({ host: "127.0.0.1", port: 0 }, () => console.log(server.address().port));
    server.on("connection", (socket) => socket.on("error", () => {}).on("message", (message) => {
      console.log(`${message}`);
      socket.send("received");
    }));
"""
# A test passes its name as `input`, which labels its connections and its rows.
TEMPLATE = """
import pg from "pg";
import net from "node:net";
import { once } from "node:events";
const settings = (name, variable = "DATABASE_URL") => ({ connectionString: process.env[variable], application_name: name });
const newPool = (...names) => new pg.Pool(settings(...names));
const newClient = async (...names) => {
  const client = new pg.Client(settings(...names));
  await client.connect();
  return client;
};
const value = async (db, text, ...values) => (await db.query({ text, values, rowMode: "array" })).rows[0]?.[0];
const pid = (db) => value(db, "select pg_backend_pid()");
const insert = (db, name) => value(db, "insert into notes values ($1) returning name", name);
const connect = async (port, host = "127.0.0.1") => {
  const socket = net.connect(port, host);
  await once(socket, "connect");
  return socket;
};
const exchange = async (socket, text) => {
  socket.write(text);
  return `${await once(socket, "data")}`;
};
"""

resources = contextlib.ExitStack()


def program():
    return os.environ["PROGRAM"]


def unique():
    return f"t{uuid.uuid4().hex[:12]}"


@cache
def postgres():
    server = resources.enter_context(PostgreSql("--max_connections=300"))
    server.query("create table notes (name text)", user=USER)
    return server


@cache
def valkey():
    return resources.enter_context(Valkey())


@cache
def web_server():
    return resources.enter_context(WebServer())


@cache
def web_socket_server():
    """Prints each message on a line, and answers it."""
    return resources.enter_context(Process("node", "-e", WEB_SOCKET_SERVER, npm_fixture("network") / "node_modules/ws"))


@cache
def registry_url():
    """The registry has DRIVERS and their dependencies."""
    modules = npm_fixture("databases") / "node_modules"
    return resources.enter_context(Process("node", "-e", REGISTRY, ROOT / "tests/packages/registry.js", modules, *DRIVERS)).first_line()


def package_flags():
    return "--allow-packages=*", f"--npm-registry={registry_url()}"


def login_table(variable, url):
    return f'[secrets.{variable}]\nvalue = "{url}"\nlogin = true\n'


def postgres_url(address, password=PASSWORD):
    return f"postgres://{USER}:{password}@{address}/{DATABASE}"


def rows(name):
    return int(postgres().query(f"select count(*) from notes where name = '{name}'"))


def backends(name, condition="true"):
    """The process ids of a test's connections."""
    listing = postgres().query(f"select pid from pg_stat_activity where application_name = '{name}' and {condition}")
    return [int(pid) for pid in listing.split()]


def wait_closed(name):
    # The limit is far below --tcp-idle-secs, which would close the connections too.
    wait_until(f"the connections of {name} to close", lambda: not backends(name), timeout_secs=TIMEOUT_SECS / 3, interval_secs=0.2)


def warnings_of(reply):
    """The warnings of a run or a task, as one text, without the one that a slow machine causes."""
    warnings = [*reply.get("warnings", []), *reply.get("report", {}).get("warnings", [])]
    return "\n".join(warning for warning in warnings if "in the queue" not in warning)


class Gate:
    """A URL whose GET requests wait until the gate opens. Such a request holds a run or a task without a step."""

    def __init__(self):
        path = f"/{unique()}"
        self.url = web_server().url + path
        self.is_open = threading.Event()
        self.arrivals = threading.Semaphore(0)
        web_server().routes[path] = self.respond

    def respond(self, _request):
        self.arrivals.release()
        self.is_open.wait(TIMEOUT_SECS)
        return 200, {}, b""

    def wait_reached(self):
        assert self.arrivals.acquire(timeout=TIMEOUT_SECS), "the code did not reach the gate"

    def open(self):
        self.is_open.set()


class DriverClient(Client):
    """Its runs and tasks are in JavaScript, and start from TEMPLATE."""

    @staticmethod
    def request(code, **fields):
        return {"code": code, "language": "javascript", **({} if "heap" in fields else {"template": "drivers"}), **fields}

    def run(self, code, **fields):
        return super().run(**self.request(code, **fields))

    def task(self, code, **fields):
        return super().task(**self.request(code, **fields))

    def start(self, code, **fields):
        """Starts a run without waiting for it, and returns the path of its execution."""
        reply = self.call("/api/exec", self.request(code, **fields), headers={"Prefer": "respond-async"})
        return f"/api/executions/{reply['execution_id']}"

    def create_template(self, **fields):
        self.call("/api/templates/drivers", {"code": TEMPLATE, **fields}, method="PUT")


class DatabaseNode(Node):
    """Has the logins DATABASE_URL and REDIS_URL, and may reach the web server. `config` holds further tables."""

    def __init__(self, *flags, config="", **options):
        super().__init__(program(), "--config=config.toml", *package_flags(), *flags, **options)
        self.client = DriverClient(self.port)
        (self.directory / "config.toml").write_text(base_config() + config)


def base_config():
    return f"""
timeout-secs = 120
task-park-ms = 300
allow-net = ["{postgres().entry()}", "{valkey().entry()}", "{web_server().address}"]
{login_table("DATABASE_URL", postgres().url())}
{login_table("REDIS_URL", valkey().url())}
"""


class SharedNode(DatabaseNode):
    """Also has API keys and an audit log. For each of RULES, it has a relay to the WebSocket server in `web_sockets`, and one to
    PostgreSQL in `relays`, whose login is the rule's name in capitals."""

    def __init__(self):
        self.relays = {rule: resources.enter_context(TcpRelay(postgres().port)) for rule in RULES}
        self.web_sockets = {rule: resources.enter_context(TcpRelay(int(web_socket_server().first_line()))) for rule in RULES}
        config = "[quotas.frugal]\ncalls = 2\n"
        for rule, keys in RULES.items():
            config += f'[net.{rule}]\nhosts = ["{self.relays[rule].entry}", "{self.web_sockets[rule].address}"]\n{keys}\n'
            config += login_table(rule.upper(), postgres_url(self.relays[rule].address))
        flags = ["--auth=keys", "--audit-log=audit.log", "--runs-max=32", "--while-waiting=overtake"]
        super().__init__(*flags, config=config, name="the shared node")

    def new_client(self, name, *flags):
        return DriverClient(self.port, self.create_key(name, *flags))

    def create_clients(self):
        self.client = self.new_client("alice")
        self.bob = self.new_client("bob")
        self.admin = self.new_client("root", "--role", "admin")
        self.admin.create_template(shared=True)


@cache
def shared_node():
    node = resources.enter_context(SharedNode())
    node.create_clients()
    return node


class ConnectionTest(unittest.TestCase):
    """Gives each test a name for its session, its connections and its rows. A subclass can set another `node`."""

    maxDiff = None
    node = property(lambda _: shared_node())
    client = property(lambda self: self.node.client)

    def setUp(self):
        self.name = unique()
        self.path = f"/api/sessions/{self.name}"
        self.address = f"127.0.0.1:{postgres().port}"

    def execute(self, code, client=None, **fields):
        """Runs code in the test's session, unless `session` names another or is None."""
        fields = {key: value for key, value in {"session": self.name, "input": self.name, **fields}.items() if value is not None}
        return (client or self.client).run(code, **fields)

    def result(self, code, **fields):
        """The result of a run that must complete without a warning."""
        reply = self.execute(code, **fields)
        self.assertEqual((reply["status"], warnings_of(reply)), ("completed", ""), reply)
        return reply.get("result")

    def result_after_loss(self, code, **fields):
        """The result of a run that must complete with a warning about the lost connection."""
        reply = self.execute(code, **fields)
        self.assertEqual(reply["status"], "completed", reply)
        self.assertRegex(warnings_of(reply), f"{self.address} .*(was lost|was closed)")
        return reply.get("result")

    @contextlib.contextmanager
    def delayed_query(self):
        """Yields an expression for a query of `db`, which gets its reply "alice" only after the block."""
        holder = unique()
        self.result('const db = await newClient("holder"); await value(db, "select pg_advisory_lock(hashtext($1))", input)', session=holder)
        yield f"""value(db, "select 'alice', pg_advisory_xact_lock(hashtext('{self.name}'))")"""
        self.result("await db.end()", session=holder)

    def open_transaction(self, **fields):
        """Leaves the client `db` with an uncommitted row, and returns its process id."""
        return self.result('const db = await newClient(input); await db.query("begin"); await insert(db, input); await pid(db)', **fields)

    def assert_lost(self, **fields):
        message = self.result_after_loss('await db.query("commit").then(() => "committed", (error) => error.message)', **fields)
        self.assertIn("not queryable", message)
        self.assertEqual(rows(self.name), 0)

    def assert_kept(self, pid, **fields):
        self.assertEqual(self.result('await db.query("commit"); await pid(db)', **fields), pid)
        self.assertEqual(rows(self.name), 1)
