"""No existing rule gains anything from `tcp://` entries, and every limit on `fetch` applies to connections."""

import contextlib
import json
import subprocess
import tempfile
from pathlib import Path

from tests.harness.tcp_relay import TcpRelay
from tests.harness.testbed import TIMEOUT_SECS, wait_until

from .fixtures import (
    ConnectionTest,
    login_table,
    postgres,
    program,
    rows,
    unique,
    valkey,
    wait_closed,
    web_server,
)

# Valkey answers a client that has not logged in with an error, which shows that it was reached.
REACHED = "-NOAUTH Authentication required.\r\n"
PING = """
    var ping = (host, port) => new Promise((resolve) => {
      globalThis.socket = require("node:net").connect(port, host, () => socket.write("PING\\r\\n"));
      socket.on("data", (data) => resolve(`${data}`)).on("error", (error) => resolve(error.message)).on("close", () => resolve("closed"));
    });
"""


class LocalTest(ConnectionTest):
    """Runs code without a server, in a mount namespace where db.internal and alias.internal are the loopback address."""

    def setUp(self):
        super().setUp()
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.directory / "hosts").write_text("127.0.0.1 localhost db.internal alias.internal\n")
        self.relay = self.enterContext(TcpRelay(valkey().port))
        self.port = self.relay.port

    def command(self, config, code):
        (self.directory / "config.toml").write_text(config)
        namespace = ["bwrap", "--dev-bind", "/", "/", "--ro-bind", self.directory / "hosts", "/etc/hosts"]
        command = [*namespace, program(), "exec", "--json", "--config", self.directory / "config.toml", code]
        environment = {"HOME": str(self.directory), "PATH": "/usr/bin:/bin"}
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECS)

    def evaluate(self, config, code):
        done = self.command(config, code)
        self.assertEqual(done.returncode, 0, done)
        return json.loads(done.stdout)["result"]

    def ping(self, config, *hosts, port=None):
        code = f"{PING} const replies = []; for (const host of {list(hosts)}) replies.push(await ping(host, {port or self.port})); replies"
        return self.evaluate(config, code)


class Entries(LocalTest):
    def test_entries_for_http_allow_no_connection(self):
        entries = [self.relay.address, "127.0.0.1", "127.0.0.0/8", "localhost"]
        rule = '[net.internal]\nhosts = ["*.internal"]\nprivate = true'
        hosts = "127.0.0.1", "localhost", "db.internal"
        # Any tcp:// entry turns the feature on.
        for others in [], [f"tcp://127.0.0.1:{postgres().port}"]:
            for host, message in zip(hosts, self.ping(f"allow-net = {entries + others}\n{rule}", *hosts), strict=True):
                self.assertIn(f"tcp://{host}:{self.port}", message)
        self.assertEqual(self.relay.accepted, 0)

    def test_an_entry_for_tcp_allows_no_request(self):
        code = f"""
            const url = "{self.relay.address}/";
            await Promise.all([
              fetch(`http://${{url}}`).catch((error) => error.cause.message),
              fetch(`https://${{url}}`).catch((error) => error.cause.message),
              new Promise((resolve) => new WebSocket(`ws://${{url}}`).onerror = resolve)
                .then((event) => event.error.cause?.message ?? event.message),
              new Promise((resolve) => require("node:http").get(`http://${{url}}`).on("error", (error) => resolve(error.message))),
              new Promise((resolve) => require("node:https").get(`https://${{url}}`).on("error", (error) => resolve(error.message))),
            ])"""
        for message in self.evaluate(f'allow-net = ["{self.relay.entry}"]', code):
            self.assertIn(f"may not reach {self.relay.address}", message)
        self.assertEqual(self.relay.accepted, 0)

    def test_an_entry_allows_only_its_port(self):
        config = f'allow-net = ["{valkey().entry()}"]'
        self.assertIn(self.relay.entry, self.ping(config, "127.0.0.1")[0])
        self.assertEqual(self.ping(config, "127.0.0.1", port=valkey().port), [REACHED])
        self.assertEqual(self.relay.accepted, 0)

    def test_a_login_needs_an_entry_for_its_real_host(self):
        login = login_table("CACHE", f"redis://:unused-password@{self.relay.address}")
        entries = [self.relay.address, f"tcp://cache.secret.invalid:{self.port}"]
        (message,) = self.ping(f"allow-net = {entries}\n{login}", "cache.secret.invalid")
        self.assertIn(self.relay.entry, message)
        self.assertEqual(self.relay.accepted, 0)

    def test_invalid_rules_are_refused(self):
        rule = f'[net.db]\nhosts = ["{self.relay.entry}"]\n'
        for config, expected in {
            'allow-net = ["tcp://db.internal"]': "port",
            f'{rule}methods = ["GET"]': "`methods`",
            f'{rule}paths = ["/"]': "`paths`",
            f'{rule}idempotency = {{ for = "1h" }}': "`idempotency`",
            f"{rule}approve = true": "`approve`",
            f'[secrets.KEY]\nvalue = "made-up-value-123456"\nhosts = ["{self.relay.entry}"]': "`login = true`",
        }.items():
            with self.subTest(expected):
                done = self.command(config, "0")
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(expected, done.stderr)


class Addresses(LocalTest):
    def test_public_covers_no_private_address(self):
        hosts = "127.0.0.1", "127.1", "2130706433", "::ffff:127.0.0.1", "localhost", "db.internal"
        for message in self.ping(f'allow-net = ["tcp://public:{self.port}"]', *hosts):
            self.assertIn("tcp://", message)
        self.assertEqual(self.relay.accepted, 0)

    def test_a_private_name_needs_private_or_its_network(self):
        entry = f"tcp://db.internal:{self.port}"
        (message,) = self.ping(f'allow-net = ["{entry}", "127.0.0.0/8"]\n[net.web]\nhosts = ["db.internal"]\nprivate = true', "db.internal")
        self.assertIn("private = true", message)
        self.assertEqual(self.relay.accepted, 0)
        self.assertEqual(self.ping(f'[net.db]\nhosts = ["{entry}"]\nprivate = true', "db.internal"), [REACHED])
        self.assertEqual(self.ping(f'allow-net = ["{entry}", "tcp://127.0.0.0/8:{self.port}"]', "db.internal"), [REACHED])

    def test_a_private_entry_for_tcp_does_not_help_fetch(self):
        config = f'allow-net = ["db.internal"]\n[net.db]\nhosts = ["tcp://db.internal:{self.port}"]\nprivate = true'
        code = f'await fetch("http://db.internal:{self.port}").catch((error) => error.cause.code)'
        self.assertEqual(self.evaluate(config, code), "network_denied")
        self.assertEqual(self.relay.accepted, 0)

    def test_a_connection_cannot_bypass_an_approval(self):
        hosts = "127.0.0.1", "localhost", "alias.internal"
        tcp_rule = f"[net.db]\nhosts = {[f'tcp://{host}:{self.port}' for host in hosts]}\nprivate = true\n"
        for approved in "127.0.0.1", self.relay.address:
            for message in self.ping(f'{tcp_rule}[net.pay]\nhosts = ["{approved}"]\nmethods = ["POST"]\napprove = true', *hosts):
                self.assertIn("approval", message)
        self.assertEqual(self.relay.accepted, 0)


class Limits(LocalTest):
    def test_the_number_of_connections_is_limited(self):
        replies = self.ping(f'allow-net = ["{self.relay.entry}"]\nnet-run-calls-max = 2', *["127.0.0.1"] * 3)
        self.assertEqual(replies[:2], [REACHED] * 2)
        self.assertIn("--net-run-calls-max", replies[2])

    def test_the_bytes_are_limited(self):
        config = f'allow-net = ["{valkey().entry()}"]\nnet-sent-mb = 1\nnet-received-mb = 1\n{login_table("CACHE", valkey().url())}'
        valkey().query("setrange", self.name, str(2 << 20), "x")
        requests = {"--net-received-mb": rf'"GET {self.name}\r\n"', "--net-sent-mb": r'"*1\r\n$3000000\r\n" + "x".repeat(2 << 20)'}
        for flag, text in requests.items():
            code = f"""await new Promise((resolve) => {{
              const socket = require("node:net").connect({valkey().port}, "cache.secret.invalid", () => socket.write({text}));
              socket.resume().on("error", (error) => resolve(error.message));
            }})"""
            self.assertIn(flag, self.evaluate(config, code))


class Callers(ConnectionTest):
    def test_allow_net_names_the_real_host(self):
        code = "await pid(newPool(input))"
        for entries in [], [self.address], [valkey().entry()], [f"tcp://database-url.secret.invalid:{postgres().port}"]:
            with self.subTest(entries):
                reply = self.execute(code, allow_net=entries, session=None)
                self.assertIn(postgres().entry(), reply["error"]["message"])
                self.assertEqual([call["error"] for call in reply["calls"]], ["network_denied"])
        self.result(code, allow_net=[postgres().entry()], session=None)

    def test_allow_net_cannot_widen_the_rules_of_the_node(self):
        with TcpRelay(valkey().port) as relay:
            self.assertIn(relay.entry, self.result(f'{PING} await ping("127.0.0.1", {relay.port})', allow_net=[relay.entry]))
            self.assertEqual(relay.accepted, 0)

    def test_a_restricted_session_and_its_fork_and_task_have_no_connections(self):
        self.client.call("/api/sessions", {"name": self.name, "template": "drivers", "allow_net": ["127.0.0.0/8"]})
        fork = self.client.call("/api/sessions", {"from": self.name})["name"]
        code = 'await pid(newPool("denied")).catch((error) => error.message)'
        self.assertIn(postgres().entry(), self.result(code, allow_net=[postgres().entry()]))
        self.assertIn(postgres().entry(), self.result(code, session=fork))
        self.assertIn(postgres().entry(), self.client.task(code, session=self.name).result())

    def test_each_run_that_uses_a_connection_has_one_call(self):
        for code in "const db = await newClient(input); await pid(db); await pid(db)", "await pid(db); await pid(db)":
            (call,) = self.execute(code)["calls"]
            self.assertEqual((call["method"], call["host"], call.get("error")), ("TCP", self.address, None))
            self.assertGreater(min(call["bytes_sent"], call["bytes_received"]), 0)
        self.assertEqual(self.execute("await sleep(50)").get("calls", []), [])
        (call,) = self.execute("await pid(db); for (;;);", timeout_ms=2000)["calls"]
        self.assertEqual(call["host"], self.address)

    def test_a_kept_connection_counts_towards_the_quota_on_calls(self):
        frugal = self.node.new_client("frugal")
        self.result("const db = await newClient(input)", client=frugal)
        request = frugal.request("await insert(db, input)", session=self.name, input=self.name)
        wait_until("the quota", lambda: frugal.send("/api/exec", request)[0] == 429, interval_secs=1, timeout_secs=30)
        (used,) = [quota["used"] for quota in frugal.call("/api/me")["quotas"] if quota["quota"] == "calls"]
        self.assertEqual(used, 1 + rows(self.name))

    def test_the_audit_log_has_the_run_and_its_restriction(self):
        self.result("await insert(newPool(input), input)", allow_net=[postgres().entry()])
        log = self.node.directory / "audit.log"
        (line,) = wait_until("the line", lambda: [line for line in log.read_text().splitlines() if self.name in line])
        record = json.loads(line)
        self.assertEqual((record["principal"], record["target"]["allow_net"]), ("alice", [postgres().entry()]))

    def test_erasure_closes_the_connections_of_sessions_and_tasks(self):
        owner = unique()
        client = self.node.new_client(owner)
        self.open_transaction(client=client)
        client.task('await pid(await newClient(input)); await signal("go")', input=self.name).waiting("parked")
        other = unique()
        pid = self.result("const db = await newClient(input); await pid(db)", session=other, input=other)
        self.node.cli("admin", "--directory-path", self.node.data, "erase", "owner", owner, "--yes")
        wait_closed(self.name)
        self.assertEqual((rows(self.name), self.result("await pid(db)", session=other)), (0, pid))

    def test_a_replay_sends_nothing(self):
        code = "await insert(newPool(input), input)"
        heap = self.execute(code)["heap"]
        self.client.send("/api/exec", self.client.request(code, input=self.name, replies_of=heap, session=unique()))
        self.assertEqual(rows(self.name), 1)


class StdioClients(LocalTest):
    @contextlib.contextmanager
    def stdio_client(self, entry):
        command = [program(), "--directory-path", self.directory / "data", "--allow-net", entry]
        environment = {"HOME": str(self.directory), "MCP_V8_VERIFY_STATES": "false", "RUST_LOG": "error"}
        with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

            def call(method, **params):
                print(json.dumps({"jsonrpc": "2.0", "id": unique(), "method": method, "params": params}), file=process.stdin, flush=True)
                return json.dumps(next(message for message in map(json.loads, process.stdout) if "id" in message)["result"])

            try:
                call("initialize", protocolVersion="2025-11-25", capabilities={}, clientInfo={"name": "test", "version": "1"})
                yield call
            finally:
                process.kill()

    def test_each_client_has_only_its_own_entries(self):
        def run(client, code):
            return client("tools/call", name="run_js", arguments={"session": "shared", "code": code})

        with self.stdio_client(self.relay.entry) as allowed, self.stdio_client(web_server().address) as other:
            self.assertIn(self.relay.address, allowed("tools/list"))
            self.assertNotIn(self.relay.address, other("tools/list"))
            self.assertIn("NOAUTH", run(allowed, f'{PING} await ping("127.0.0.1", {self.port})'))
            self.assertIn("true", run(other, "socket.destroyed"))
            wait_until("the connection to close", lambda: not self.relay.clients)
            self.assertIn(self.relay.entry, run(other, f'await ping("127.0.0.1", {self.port})'))
            self.assertEqual(self.relay.accepted, 1)
