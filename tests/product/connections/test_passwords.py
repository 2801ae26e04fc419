"""The password of a login stays in the node."""

import base64
import ctypes
import json
import re

from tests.harness.databases import DATABASE, PASSWORD, USER
from tests.harness.tcp_relay import TcpRelay
from tests.harness.testbed import reserve_port

from .fixtures import ConnectionTest, DatabaseNode, login_table, postgres, postgres_url, unique, valkey, warnings_of

WRONG_PASSWORD = "wrong-password-7d1b03aa"
ZSTD_MAGIC = re.compile(rb"\x28\xb5\x2f\xfd")
FRAME_BYTES_MAX = 1 << 30


def zstd_library():
    library = ctypes.CDLL("libzstd.so.1")
    for function in library.ZSTD_findFrameCompressedSize, library.ZSTD_decompressBound, library.ZSTD_decompress:
        function.restype = ctypes.c_ssize_t
    return library


def layers(data):
    """Yields the data, and the contents of every zstd frame in it at any depth."""
    yield data
    zstd = zstd_library()
    start = ctypes.cast(data, ctypes.c_void_p).value
    for match in ZSTD_MAGIC.finditer(data):
        frame = ctypes.c_void_p(start + match.start())
        size = zstd.ZSTD_findFrameCompressedSize(frame, ctypes.c_size_t(len(data) - match.start()))
        if size > 0 and 0 < (capacity := zstd.ZSTD_decompressBound(frame, ctypes.c_size_t(size))) <= FRAME_BYTES_MAX:
            buffer = ctypes.create_string_buffer(capacity)
            if (length := zstd.ZSTD_decompress(buffer, ctypes.c_size_t(capacity), frame, ctypes.c_size_t(size))) > 0:
                yield from layers(ctypes.string_at(buffer, length))


def found_in(data, *texts):
    """Those of the texts that occur in the data as UTF-8, UTF-16 or base64."""
    forms = {text.encode(encoding): text for text in texts for encoding in ("utf-8", "utf-16-le")}
    forms |= {base64.b64encode(text.encode()[offset:])[:-4]: text for text in texts for offset in range(3)}
    return {text for layer in layers(data) for form, text in forms.items() if form in layer}


class Passwords(ConnectionTest):
    def test_the_variable_has_no_password_and_no_real_host(self):
        url = f"postgresql://{USER}@database-url.secret.invalid:{postgres().port}/{DATABASE}"
        self.assertEqual(self.result("process.env.DATABASE_URL"), url)

    def test_the_real_host_gets_no_login(self):
        self.assertIn("NOAUTH", self.result(f'await exchange(await connect({valkey().port}), "PING\\r\\n")'))

    def test_code_cannot_choose_another_user_or_server(self):
        client = 'new pg.Pool({{ host: "database-url.secret.invalid", port: {port}, user: "postgres", database: "{database}" }})'
        other_port = self.node.relays["default"].port
        accepted = self.node.relays["default"].accepted
        code = f'await value({client.format(port=other_port, database=DATABASE)}, "select current_user")'
        self.assertEqual((self.result(code), self.node.relays["default"].accepted), (USER, accepted))

    def test_the_password_is_in_no_heap_reply_log_export_or_backup(self):
        """The canary takes the way that a leaked password would take, which shows that the search can find one."""
        canary = f"canary-{unique()}"
        valkey().query("set", self.name, canary)
        closed_port = reserve_port()
        unlisted = self.enterContext(TcpRelay(postgres().port))
        failing = {
            "WRONG": postgres().url(password=WRONG_PASSWORD),
            "WRONG_REDIS": valkey().url(password=WRONG_PASSWORD),
            "CLOSED": postgres_url(f"127.0.0.1:{closed_port}"),
            "DENIED": postgres_url(unlisted.address),
            "UNTRUSTED": postgres().url(sslmode="require"),
            "WRONG_PROTOCOL": f"redis://:{PASSWORD}@127.0.0.1:{postgres().port}",
        }
        config = f'[net.others]\nhosts = ["tcp://127.0.0.1:{closed_port}"]\n'
        config += "".join(login_table(variable, url) for variable, url in failing.items())
        flags = "--audit-log=audit.log", "--audit-code=true"
        node = self.enterContext(DatabaseNode(*flags, config=config, environment={"RUST_LOG": "debug"}))
        node.client.create_template()
        code = f"""
            const db = newPool(input), redis = await connect({valkey().port}, "redis-url.secret.invalid");
            const kept = await exchange(redis, `GET ${{input}}\\r\\n`), errors = {{}};
            for (const variable of {list(failing)}) {{
              const {{ protocol, hostname, port }} = new URL(process.env[variable]);
              const attempt = protocol === "redis:"
                ? connect(port, hostname).then((socket) => exchange(socket, "PING\\r\\n")).then((reply) => Promise.reject(reply))
                : pid(newPool(input, variable));
              errors[variable] = await attempt.then(() => null, (error) => (console.log(error), `${{error}}`));
            }}
            console.log(process.env, db);
            ({{ pid: await pid(db), errors, config: await exchange(redis, "CONFIG GET requirepass\\r\\n") }})"""
        reply = self.execute(code, client=node.client)
        self.assertEqual(reply["status"], "completed", reply)
        self.assertIn("password authentication failed", reply["result"]["errors"]["WRONG"])
        self.assertNotIn(None, reply["result"]["errors"].values())
        self.assertIn("*" * len(PASSWORD), reply["result"]["config"])
        self.assertIn("asterisks", warnings_of(reply))
        task = node.client.task("await pid(newPool(input)); await sleep(400); process.env", input=self.name)
        task.result()

        paths = [f"{self.path}/log", f"{self.path}/variables", task.path, f"{task.path}/timeline", "/api/cluster", "/health?verbose"]
        replies = json.dumps([reply, *map(node.client.call, paths), node.client.call("/api/code-tool", {})]).encode()
        admin = "admin", "--directory-path", node.data
        node.cli(*admin, "backup", "save", node.directory / "backup")
        without_canary = {
            "replies": replies.replace(canary.encode(), b""),
            "metrics": node.client.call("/metrics"),
            "status": node.cli(*admin, "status", "--json").encode(),
        }
        with_canary = {"export": node.client.call(f"{self.path}/export"), "backup": (node.directory / "backup").read_bytes()}
        self.assertEqual(node.stop(), 0)
        without_canary |= {"log": node.log().encode(), "audit log": (node.directory / "audit.log").read_bytes()}
        for place, data in (without_canary | with_canary).items():
            self.assertEqual(found_in(data, PASSWORD, WRONG_PASSWORD, canary), {canary} if place in with_canary else set(), place)
        files = [path for path in node.data.rglob("*") if path.is_file()]
        self.assertEqual(set().union(*(found_in(path.read_bytes(), PASSWORD, WRONG_PASSWORD, canary) for path in files)), {canary})
