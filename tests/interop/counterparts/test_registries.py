"""Private registries: Verdaccio as in docs/packages.md, and pypiserver and devpi as in docs/python.md."""

import json
import zipfile

import httpx

from tests.harness.conda_fixtures import conda_program
from tests.harness.manual import code_block, substitute
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import TIMEOUT_SECS

from .counterpart_case import VENV_BIN, CounterpartCase, Server, documented_flags

VERDACCIO = [conda_program("node"), npm_fixture("package-managers") / "node_modules/verdaccio/bin/verdaccio"]
PUBLIC_PACKAGES = npm_fixture("conformance") / "node_modules"
RUNTIME = runtime_directory()
PASSWORD = "made-up-password"


class NpmTests(CounterpartCase):
    def test_verdaccio_with_a_token(self):
        settings = {
            "storage": "storage",
            "auth": {"htpasswd": {"file": "htpasswd"}},
            "packages": {
                "@acme/*": {"access": "$authenticated", "publish": "$authenticated"},
                "**": {"access": "$all", "publish": "$authenticated"},
            },
        }
        config = self.write("config.yaml", json.dumps(settings))
        registry = self.enterContext(Server(4873, *VERDACCIO, "--config", config, "--listen=127.0.0.1:4873"))
        self.serve_https(mirror=registry.port, packages=registry.port)
        account = {"name": "node", "password": PASSWORD}
        token = httpx.put(f"{registry.url}/-/user/org.couchdb.user:node", json=account, timeout=TIMEOUT_SECS).json()["token"]
        example = substitute(code_block("docs/packages.md", containing="_authToken"), "/npm/", "/")
        npmrc = self.write(".npmrc", example)
        for name in "tax", "fee":
            self.write(f"{name}/package.json", json.dumps({"name": f"@acme/{name}", "version": "1.0.0"}))
            self.write(f"{name}/index.js", f"exports.name = '{name}'")
        options = ["--ignore-scripts", "--no-update-notifier", "--registry=https://packages.example.com/", f"--cafile={self.certificate}"]
        for package in "./tax", "./fee", PUBLIC_PACKAGES / "zod", PUBLIC_PACKAGES / "yaml":
            self.output_of("npm", "publish", package, *options, ACME_TOKEN=token)

        flags = [*documented_flags("docs/packages.md", "@acme/*"), "--npmrc", npmrc, "--net-ca", self.certificate]
        node, ana, ben = self.start_node_with_users(*flags, environment={"ACME_TOKEN": token})
        self.assertEqual(ana.result(code_block("docs/packages.md", containing="z.object")), {"port": 80})
        self.assertEqual(ana.result("require('@acme/tax').name", session="demo"), "tax")
        npmrc.write_text(substitute(example, "${ACME_TOKEN}", "revoked"))
        self.assertEqual(ben.result("import('@acme/fee').catch(error => error.cause.code)"), "registry_failed")
        npmrc.write_text(example)
        registry.restart()
        self.assertEqual(ben.result("require('@acme/fee').name"), "fee")
        registry.kill()
        node.restart()
        self.assertEqual(ana.result("require('@acme/tax').name", session="demo"), "tax")


class PythonTests(CounterpartCase):
    def setUp(self):
        super().setUp()
        self.wheels = self.directory / "wheels"
        self.wheels.mkdir()
        for name, requirements in ("acme_tax", "Requires-Dist: acme-rates\n"), ("acme_rates", ""), ("acme_fee", ""):
            with zipfile.ZipFile(self.wheels / f"{name}-1.0-py3-none-any.whl", "w") as wheel:
                wheel.writestr(f"{name}.py", "from acme_rates import RATE" if requirements else "RATE = 19")
                wheel.writestr(f"{name}-1.0.dist-info/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n{requirements}")
                wheel.writestr(f"{name}-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
                wheel.writestr(f"{name}-1.0.dist-info/RECORD", "")

    def check_imports(self, index, path):
        self.serve_https(pypi=index.port)
        table = code_block("docs/python.md", containing="pypi.example.com")
        table = substitute(substitute(table, "USER:PASSWORD", f"node:{PASSWORD}"), "/simple/", path)
        config = self.write("node.toml", f'{table}\nruntime = "{RUNTIME}"')
        node, ana, ben = self.start_node_with_users("--config", config, "--net-ca", self.certificate)
        options = {"language": "python", "session": "demo"}
        self.assertEqual(ana.result("import acme_tax; acme_tax.RATE", **options), 19)
        missing = ana.json("/api/exec", {"code": "import acme_missing", **options})
        self.assertIn("ModuleNotFoundError", str(missing))
        index.restart()
        node.restart()
        self.assertEqual(ben.result("import acme_fee; acme_fee.RATE", **options), 19)
        self.assertEqual(ana.result("acme_tax.RATE", **options), 19)
        self.assertNotIn(PASSWORD, node.log() + str(missing))

    def test_pypiserver_with_a_password(self):
        passwords = self.write("passwords", "node:" + self.output_of("openssl", "passwd", "-apr1", PASSWORD))
        flags = ["--host=127.0.0.1", "--port=3141", "--disable-fallback", "--authenticate=list,download", f"--passwords={passwords}"]
        self.check_imports(self.enterContext(Server(3141, VENV_BIN / "pypi-server", "run", *flags, self.wheels)), "/simple/")

    def test_devpi(self):
        data = f"--serverdir={self.directory}/devpi"
        self.output_of(VENV_BIN / "devpi-init", data, "--no-root-pypi")
        index = self.enterContext(Server(3141, VENV_BIN / "devpi-server", data))
        account = [f"use {index.url}", f"user -c node password={PASSWORD}", f"login node --password={PASSWORD}"]
        for command in *account, "index -c prod", "use node/prod", "upload --from-dir wheels":
            self.output_of(VENV_BIN / "devpi", *command.split())
        self.check_imports(index, "/node/prod/+simple/")
