"""Packages that meet a top-level name, a limit of the sandbox, a fork or a checksum."""

import base64
import gzip
import http.server
import re
import socket
import sys
import threading
import tomllib
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .package_case import HERE, MIB, PinnedClient, TestCase, package_node

GZIPPED = gzip.compress(b"stored")
AWS = 'endpoint: input, region: "us-east-1", credentials: { accessKeyId: "a", secretAccessKey: "b" }'
ASK_OPENAI = '(await new (require("openai"))({ baseURL: input, apiKey: "a" }).models.retrieve("m")).id'
# Each expression makes a generator. The parts of an id that depend on the time are cut off.
OBJECT_ID = '() => new (require("%s").ObjectId)().toString().slice(8)'
ID_GENERATORS = [
    *(f'(await import("{name}")).nanoid' for name in ("nanoid", "npm:nanoid@5.1.16", "npm:nanoid@4.0.2", "nanoid/non-secure")),
    'require("nanoid").customAlphabet("abcdefghij", 20)',
    'require("npm:nanoid@3.3.20").nanoid',
    *(f'require("{name}").v4' for name in ("uuid", "npm:uuid@8.3.2", "@lukeed/uuid", "@lukeed/uuid/secure")),
    *(f'() => require("{name}").v1().slice(-12)' for name in ("uuid", "npm:uuid@8.3.2")),
    '() => require("npm:uuid@11.1.1").v7().slice(-10)',
    *(OBJECT_ID % name for name in ("bson", "npm:bson@6.10.4", "npm:bson@4.7.2", "npm:bson@1.1.6")),
    '() => require("npm:bson-objectid@2.0.4")().toString().slice(8)',
    'require("npm:uuidv7@1.0.2").uuidv4',
    'require("hyperid")()',
    'require("hexoid").hexoid()',
    'require("npm:hexoid@1.0.0")()',
    *(f'require("{name}").uid' for name in ("uid", "uid/secure")),
    *(f'require("{name}/locale/en").faker.string.uuid' for name in ("@faker-js/faker", "npm:@faker-js/faker@8.4.1")),
]


class Api(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        is_object = self.path.startswith("/bucket/")
        if is_object:
            self.send_header("Content-Encoding", "gzip")
            self.send_header("x-amz-checksum-crc32", base64.b64encode(zlib.crc32(GZIPPED).to_bytes(4)).decode())
        self.end_headers()
        self.wfile.write(GZIPPED if is_object else b'{"id": "m"}')

    def do_POST(self):
        self.do_GET()

    def log_message(self, *_):
        pass


def explanation(error):
    return f"{error['message']} {error.get('hint', '')}"


class PackageTests(TestCase):
    @classmethod
    def setUpClass(cls):
        server = cls.enterClassContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Api))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.shutdown)
        cls.port = server.server_port
        cls.url = f"http://127.0.0.1:{cls.port}"
        cls.node = cls.enterClassContext(package_node(f"--allow-net=127.0.0.1:{cls.port}"))
        cls.client = PinnedClient(cls.node.port)

    def result(self, code, **fields):
        return self.client.result(code, input=self.url, **fields)

    def test_shadowed_builtins_do_not_change_packages(self):
        for declaration, use, expected in [
            ("const URL = input", '(await require("axios").get(URL)).data.id', "m"),
            ('import { setTimeout } from "node:timers/promises"', ASK_OPENAI, "m"),
            ("function process(row) {}", '(await new (require("exceljs").Workbook)().xlsx.writeBuffer()).length > 0', True),
            ("var parseFloat = () => 45", 'require("papaparse").parse("4.5", { dynamicTyping: true }).data', [[4.5]]),
            ("class JSON {}", 'require("ejs").render("<%= JSON.stringify([a]) %>", { a: 1 })', "[1]"),
        ]:
            with self.subTest(declaration):
                self.assertEqual(self.result(f"{declaration};\n{use}", session="shadows"), expected)
                self.assertEqual(self.result(use, session="shadows"), expected)

    def test_hint_names_a_browser_global(self):
        declaration = 'const { window, document } = require("linkedom").parseHTML("<p>")'
        for code in (f"{ASK_OPENAI}; {declaration}", f"{declaration}; {ASK_OPENAI}"):
            hint = self.client.error(code, session="browser", input=self.url)["hint"]
            self.assertIn("top-level declaration of `window` and `document`", hint)
        self.result(re.search("first run `(.*?)`", hint)[1], session="browser")
        self.assertEqual(self.result(ASK_OPENAI, session="browser"), "m")

    def test_pdf_parse(self):
        code = """import { PDFDocument } from "pdf-lib"; import { PDFParse } from "pdf-parse";
            const pdf = await PDFDocument.create(); pdf.addPage().drawText("Invoice 7");
            (await new PDFParse({ data: await pdf.save() }).getText()).pages[0].text"""
        self.assertEqual(self.result(code), "Invoice 7")

    def test_openpgp(self):
        code = """import * as pgp from "openpgp"; const passwords = ["p"];
            const armoredMessage = await pgp.encrypt({ message: await pgp.createMessage({ text: "hi" }), passwords });
            (await pgp.decrypt({ message: await pgp.readMessage({ armoredMessage }), passwords })).data"""
        self.assertEqual(self.result(code), "hi")

    def test_named_import_from_lodash(self):
        self.assertEqual(self.result('import { groupBy } from "lodash"; groupBy([1.5], Math.floor)'), {"1": [1.5]})

    def test_s3_object_with_encoding_and_checksum(self):
        code = f"""const s3 = new (require("@aws-sdk/client-s3").S3)({{ {AWS}, forcePathStyle: true }});
            const object = await s3.getObject({{ Bucket: "bucket", Key: "a" }});
            [object.ContentEncoding, await object.Body.transformToString("hex")]"""
        self.assertEqual(self.result(code), ["gzip", GZIPPED.hex()])

    def test_bedrock_is_told_to_use_http1(self):
        code = f"""import {{ BedrockRuntime }} from "@aws-sdk/client-bedrock-runtime";
            import {{ NodeHttpHandler }} from "@smithy/node-http-handler";
            (await new BedrockRuntime({{ {AWS}, OPTION }}).invokeModel({{ modelId: "m", body: "1" }})).body.transformToString()"""
        error = self.client.error(code.replace("OPTION", ""), input=self.url)
        self.assertEqual(self.result(code.replace("OPTION", re.search("`(.*?)`", error["message"])[1])), '{"id": "m"}')

    def test_nock(self):
        code = 'import nock from "%s"; nock(input).get("/").reply(200, { id: "mock" }); (await (await fetch(input)).json()).id'
        self.assertIn("nock 14", str(self.client.run(code % "nock", input=self.url)["warnings"]))
        reply = self.client.run(code % "npm:nock@14.0.10", input=self.url)
        self.assertEqual((reply.get("result"), reply.get("warnings")), ("mock", None), reply)

    def test_raw_tcp_is_told_which_entry_it_needs(self):
        options = f'{{ host: "127.0.0.1", port: {self.port} }}'
        for name, use in {
            "pg": f"new driver.Client({options}).connect()",
            "mysql2/promise": f"driver.createConnection({options})",
            "ioredis": f'new driver({options}).get("a")',
        }.items():
            with self.subTest(name):
                self.result(f'const driver = require("{name}")', session="tcp")
                error = self.client.error(f"await {use}", session="tcp", timeout_ms=10_000)
                self.assertRegex(explanation(error), f"raw TCP.*--allow-net tcp://127.0.0.1:{self.port}")

    def next_of_source_and_fork(self, name, setup):
        self.result(f"{setup}; for (let i = 0; i < 5; i++) next()", session=name)
        self.assertNotIn("warnings", self.client.call("/api/sessions", {"name": f"{name}-fork", "from": name}))
        return [self.result("[next(), next(), next()]", session=session) for session in (name, f"{name}-fork")]

    def test_forks_generate_different_ids(self):
        for number, generator in enumerate(ID_GENERATORS):
            with self.subTest(generator):
                source, fork = self.next_of_source_and_fork(f"ids-{number}", f"const next = {generator}")
                self.assertEqual(set(source) & set(fork), set())

    def test_a_seeded_faker_keeps_its_sequence(self):
        setup = 'const { faker } = require("@faker-js/faker/locale/en"); faker.seed(1); const next = faker.string.uuid'
        expected = self.result(f"{setup}; Array.from({{ length: 8 }}, () => next()).slice(5)")
        self.assertEqual(self.next_of_source_and_fork("seeded", setup), [expected, expected])

    def test_fetch_refuses_dispatchers_that_it_cannot_obey(self):
        setup = 'const { Agent, MockAgent, ProxyAgent, setGlobalDispatcher } = require("npm:undici@7.16.0");'
        for code in [
            "setGlobalDispatcher(new MockAgent()); await fetch(input)",
            "await fetch(input, { dispatcher: new ProxyAgent(input) })",
            'await fetch(input, { dispatcher: new Agent({ connect: { cert: "a", key: "b" } }) })',
        ]:
            self.assertIn("not available in this sandbox", self.client.error(setup + code, input=self.url)["message"])
        code = "await (await fetch(input, { dispatcher: new Agent({ headersTimeout: 9000 }) })).json()"
        self.assertEqual(self.result(setup + code), {"id": "m"})

    def check_alternative(self, _name, case):
        for code in case["refused"]:
            with self.subTest(code):
                text = explanation(self.client.error(code))
                self.assertRegex(text, f"({case.get('cause', 'native add-on')}).*sandbox.*{re.escape(case['advice'])}")
                self.assertNotIn("android", text)
        if "instead" in case:
            self.assertIs(self.result(case["instead"]), True)


PackageTests.add_tests(PackageTests.check_alternative, tomllib.loads((HERE / "alternatives.toml").read_text()))


class LargePackageTests(TestCase):
    def test_twenty_runs_share_googleapis(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(300)
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        node = self.enterContext(package_node(f"--allow-net={address}"))
        client = PinnedClient(node.port)
        client.result("1", session="stores-the-engine")

        def memory_bytes(field):
            return int(re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) << 10

        Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
        before = memory_bytes("VmRSS")
        code = f'const {{ google }} = require("googleapis"); await fetch("http://{address}"); typeof google.drive("v3").files.list'
        with ThreadPoolExecutor(20) as pool:
            runs = [pool.submit(client.result, code) for _ in range(20)]
            arrived = [self.enterContext(listener.accept()[0]) for _ in runs]
            added = memory_bytes("VmHWM") - before
            for connection in arrived:
                # A client rejects a response that precedes its request.
                connection.settimeout(300)
                self.assertTrue(connection.recv(65536))
                connection.sendall(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
            self.assertEqual([run.result() for run in runs], ["function"] * 20)
        print(f"peak: {added / MIB:.0f} MiB more", end=" ", file=sys.stderr)
        self.assertLess(added, 300 * MIB)

    def test_tensorflow_beyond_the_memory_budget_survives_a_kill(self):
        node = self.enterContext(package_node("--packages-cache-mb=8"))
        client = PinnedClient(node.port)
        self.assertEqual(client.result('const tf = require("@tensorflow/tfjs"); tf.tensor([1, 2]).sum().arraySync()', session="s"), 3)
        node.restart()
        code = 'JSON.parse(require("fs").readFileSync(require.resolve("@tensorflow/tfjs/dist/tf.js.map"))).version'
        self.assertEqual(client.result(code, session="s"), 3)
