"""Real package managers in shell commands and agents, compared with the same commands outside the sandbox."""

import base64
import contextlib
import json
import os
import re
import socket
import subprocess
import sys
from urllib.parse import urlsplit

from tests.harness.conda_fixtures import conda_program
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.releases import released, upgrade_after_full_stop
from tests.harness.testbed import Cluster, Node, Process, ScriptedModel, reserve_port, wait_until
from tests.product.python.client import Client

from .package_case import MIB, VERSIONS, JavaScriptClient, TestCase, native_environment, registry

PROGRAMS = {
    "pnpm": "@pnpm/exe.linux-*/pnpm",
    "pnpm10": "pnpm10/bin/pnpm.cjs",
    "yarn1": "yarn/bin/yarn.js",
    "yarn": "@yarnpkg/cli-dist/bin/yarn.js",
    "bun": "@oven/bun-linux-*/bin/bun",
    "corepack": "corepack/dist/corepack.js",
}
MANIFEST = {"name": "shop", "private": True, "dependencies": {"ms": "2.1.3"}, "scripts": {"test": "node test.js"}}
SOURCES = {
    "test.js": 'console.log("sum:", require("ms")("1s") + require("semver").major("7.0.0"));\n',
    ".gitignore": "node_modules\n.pnp.*\n.yarn/*\n",
}
# The program, the project's directory, and its further files. `packageManager` names a directory of the fixture.
PROJECTS = {
    "npm": ("npm", ".", {}),
    "npm-unnamed": ("npm", ".", {"package.json": {"name": None}}),
    "pnpm": ("pnpm", ".", {}),
    "pnpm-nested": ("pnpm", "web", {}),
    "pnpm-workspace": ("pnpm", "web", {"../pnpm-workspace.yaml": "packages: [web]\n", "../.gitignore": "node_modules\n"}),
    "pnpm10": ("pnpm10", "web", {}),
    "yarn1": ("yarn1", ".", {}),
    "yarn4": ("yarn", ".", {}),
    "yarn4-local-cache": ("yarn", ".", {".yarnrc.yml": "enableGlobalCache: false\n"}),
    "yarn4-node-modules": ("yarn", "web", {".yarnrc.yml": "nodeLinker: node-modules\n"}),
    "bun": ("bun", ".", {}),
    "bun-isolated": ("bun", "web", {"bunfig.toml": '[install]\nlinker = "isolated"\n'}),
    "corepack": ("corepack pnpm", ".", {"package.json": {"packageManager": "pnpm10"}}),
}
VITE = {"vite": "8.0.0", "vitest": "4.1.0", "react": "19.2.0", "react-dom": "19.2.0", "typescript": "5.9.3"}
TREE_HASH = "find . -type f -print0 | sort -z | xargs -0 cat | cksum"


def project_files(name):
    _, directory, extra = PROJECTS[name]
    manifest = {key: value for key, value in (MANIFEST | extra.get("package.json", {})).items() if value}
    if "packageManager" in manifest:
        lock = json.loads((npm_fixture("package-managers") / "package-lock.json").read_text())
        package = lock["packages"][f"node_modules/{manifest['packageManager']}"]
        digest = base64.b64decode(package["integrity"].removeprefix("sha512-")).hex()
        manifest["packageManager"] = f"{package['name']}@{package['version']}+sha512.{digest}"
    files = SOURCES | extra | {"package.json": json.dumps(manifest, indent=2) + "\n"}
    return {os.path.normpath(f"{directory}/{path}"): text for path, text in files.items()}


def add_and_test(name):
    program, directory, _ = PROJECTS[name]
    return [f"cd {directory} && {program} add semver@7.7.2", f"{program} run test"]


def pack_sizes(node):
    """The total size of a node's plain packs, and that of its compressed ones."""
    sizes = {b"mcpv8pak": 0, b"mcpv8pkz": 0}
    for path in node.data.glob("blobs/??/*"):
        with contextlib.suppress(FileNotFoundError, KeyError), path.open("rb") as blob:
            sizes[blob.read(8)] += path.stat().st_size
    return list(sizes.values())


class ProjectCase(TestCase):
    @classmethod
    def setUpClass(cls):
        cls.modules = npm_fixture("package-managers") / "node_modules"
        cls.programs = cls.temporary_directory()
        cls.programs.chmod(0o755)
        for name, pattern in PROGRAMS.items():
            (cls.programs / name).symlink_to(min(cls.modules.glob(pattern)))

    @classmethod
    def config(cls, url, rule='[commands.net.mirror]\nhosts = ["{host}"]\nprivate = true'):
        path = cls.temporary_directory() / "config.toml"
        visible = [str(directory) for directory in (cls.programs, cls.modules, conda_program("node").parents[1])]
        path.write_text(f"""allow-commands = true
            [commands]
            read-only-paths = {json.dumps(visible)}
            env = {{ PATH = "{native_environment("", cls.programs)["PATH"]}", npm_config_registry = "{url}" }}
            {rule.format(host=urlsplit(url).hostname)}""")
        return f"--config={path}"


class ProjectTests(ProjectCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.projects = cls.temporary_directory()
        cls.home = cls.temporary_directory()
        model = cls.enterClassContext(ScriptedModel())
        cls.model = Client(urlsplit(model.url).port)
        environment = model.node_environment | {"PROJECTS_PATH": str(cls.projects)}
        cls.node = cls.enterClassContext(Node(os.environ["PROGRAM"], cls.config(registry()), environment=environment))
        cls.client = JavaScriptClient(cls.node.port)

    def natively(self, directory, script):
        names = ["npm_config_registry", "pnpm_config_registry", "YARN_REGISTRY", "YARN_NPM_REGISTRY_SERVER", "COREPACK_NPM_REGISTRY"]
        environment = native_environment(self.home, self.programs) | dict.fromkeys(names, registry().rstrip("/"))
        done = subprocess.run(["bash", "-ec", script], cwd=directory, env=environment, capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done)
        return done.stdout

    def agent_patch(self, name, commands):
        steps = [{"calls": [{"name": "bash", "input": {"command": command}}]} for command in commands]
        self.model.call("/scripts", {"Add semver": steps})
        agent = self.client.call("/api/agents", {"prompt": "Add semver", "project": name, "model": "anthropic/scripted"})
        path = f"/api/agents/{agent['agent_id']}"
        wait_until("the agent", lambda: self.client.call(f"{path}?wait=60")["status"] != "running")
        log = json.dumps(self.client.call(f"{path}/log"))
        self.assertTrue("sum: 1007" in log and "exit code" not in log.lower().partition("add semver")[2], log[-3000:])
        return self.client.call(f"{path}/diff")

    def check_agent(self, name, case):
        program, directory, extra = case
        project = self.projects / name
        for path, text in project_files(name).items():
            (project / path).parent.mkdir(parents=True, exist_ok=True)
            (project / path).write_text(text)
        commit = "git init -q; git add -A; git -c user.name=a -c user.email=a@example.com commit -qm a"
        self.natively(project, f"(cd {directory}; {program} install); {commit}")
        for is_installed in (True, False):
            with self.subTest(is_installed=is_installed):
                self.natively(project, "git reset -q --hard" + ("" if is_installed else "; git clean -qfdx"))
                commands = add_and_test(name)
                use_copy = [f"(cd {directory}; yarn node -e 'require(\"ms\")')"] if is_installed and ".yarnrc.yml" in extra else []
                (self.home / "patch").write_bytes(self.agent_patch(name, use_copy + commands))
                actual = self.natively(project, "git apply --cached ~/patch; git diff --cached; git reset -q")
                self.assertIn("sum: 1007", self.natively(project, "\n".join(commands)))
                self.assertEqual(actual, self.natively(project, "git add -A; git diff --cached"))

    def check_session(self, name, _case):
        """The installation works in a fork, which has neither the caches nor a network."""
        add, test = add_and_test(name)
        self.assertEqual(self.client.bash(add, name, files=project_files(name)).get("warnings"), None)
        self.client.call("/api/sessions", {"name": f"{name}-fork", "from": name, "allow_net": None if name == "corepack" else []})
        reply = self.client.bash(test, f"{name}-fork")
        self.assertIn("sum: 1007", reply["output"])
        self.assertEqual(reply.get("warnings"), None)

    def test_npx_keeps_its_download(self):
        self.client.bash("npx --yes semver@7.7.2 1.0.0", "npx")
        reply = self.client.bash("ls -A ~ /workspace | grep -v :; npx --offline semver@7.7.2 -i 1.0.0", "npx", allow_net=[])
        self.assertEqual(reply["output"].split(), ["1.0.1"])

    def test_persistent_home_keeps_global_programs(self):
        self.client.call("/api/sessions", {"name": "global", "persist_tmp": True})
        self.client.bash("npm install -g semver@7.7.2 && corepack enable && pnpm -v", "global", files=project_files("corepack"))
        self.client.call("/api/sessions", {"name": "global-fork", "from": "global", "allow_net": []})
        self.assertEqual(self.client.bash("semver 1.0.0; pnpm -v", "global-fork")["output"].split(), ["1.0.0", "10.18.3"])

    def test_pnpm_keeps_the_store_of_an_earlier_release(self):
        self.client.bash("env -u PNPM_HOME pnpm10 install", "old-store", files=project_files("pnpm"))
        self.client.call("/api/sessions", {"name": "new-checkout", "from": "old-store"})
        self.assertIn("sum: 1007", self.client.bash("pnpm10 add semver@7.7.2 && node test.js", "new-checkout")["output"])

    def test_native_code_and_threads_work_in_a_command(self):
        script = """new worker_threads.Worker('console.log(require("bcrypt").hashSync("a", 4).length)', { eval: true })"""
        reply = self.client.bash(f'npm install --silent bcrypt@{VERSIONS["bcrypt"]}; node -e "$SCRIPT"', "native", env={"SCRIPT": script})
        self.assertEqual(reply["output"], "60\n")

    def test_own_servers_bypass_the_proxy(self):
        script = """const server = http.createServer((_, response) => response.end("ok")).listen(5173, async () => {
            for (const host of ["localhost", "127.0.0.1", "0.0.0.0", "[::1]", "sandbox"]) {
              const [response] = await events.once(http.get(`http://${host}:5173`), "response");
              assert.equal(response.statusCode, 200, host);
              assert.equal(await fetch(`http://${host}:5173`).then((reply) => reply.text(), String), "ok", host);
            }
            process.exit();
        })"""
        self.assertEqual(self.client.bash('node -e "$SCRIPT"', "servers", env={"SCRIPT": script}).get("output", ""), "")

    def test_vite_project(self):
        def added_bytes(script, session, **fields):
            before = sum(pack_sizes(self.node))
            output = self.client.bash(script, session, **fields).get("output", "")
            return sum(pack_sizes(self.node)) - before, output

        files = {"package.json": json.dumps({"dependencies": VITE}), "index.html": "<p>Shop</p>"}
        first, output = added_bytes("npm install --silent; du -sb node_modules", "vite", files=files)
        files |= {"README.md": "hi", "package-lock.json": self.client.bash("cat package-lock.json", "vite")["output"]}
        second, before_move = added_bytes(f"npm ci --silent; (cd node_modules; {TREE_HASH})", "vite-2", files=files)
        moved, _ = added_bytes("mkdir server; mv node_modules server/", "vite-2")
        plain = int(output.split()[0])
        print(f"MiB: {plain / MIB:.1f} as {first / MIB:.1f}, again {second / MIB:.2f}, moved {moved / MIB:.2f}", end=" ", file=sys.stderr)
        self.assertLess(first, 0.4 * plain)
        self.assertLess(max(second, moved), first / 4)

        self.node.restart()
        self.assertEqual(self.client.bash(f"cd server/node_modules; {TREE_HASH}", "vite-2")["output"], before_move)
        self.client.bash("true", "vite")
        hint = self.client.error("npx vite", language="bash", session="vite", timeout_ms=15_000)["hint"]
        port, command = re.search(r"port (\d+).*?`(.*?)`.*keep_processes", hint).groups()
        self.client.bash(command.replace("SERVER", "npx vite"), "vite", keep_processes=True)
        request = f"curl -s --retry 30 --retry-connrefused --retry-delay 1 http://localhost:{port}/"
        self.assertIn("<p>Shop</p>", self.client.bash(request, "vite")["output"])

    def test_copy_keeps_pnpms_links(self):
        self.client.bash(add_and_test("pnpm-nested")[0], "copied", files=project_files("pnpm-nested"))
        self.node.cli("session", "cp", "copied:web", self.home, "--url", self.node.url)
        self.assertEqual(self.natively(self.home / "web", "node test.js"), "sum: 1007\n")


ProjectTests.add_tests(ProjectTests.check_agent, PROJECTS)
ProjectTests.add_tests(ProjectTests.check_session, PROJECTS)


class ProjectMirrorTests(ProjectCase):
    def test_verdaccio_needs_a_private_rule(self):
        directory = self.temporary_directory()
        # The machine's own name is the only one that leads to it without being one of the sandbox's.
        host, port = socket.gethostname(), reserve_port()
        packages = {"**": {"access": "$all", "proxy": "npm"}}
        settings = {"storage": "storage", "uplinks": {"npm": {"url": registry()}}, "packages": packages, "log": {"type": "stdout"}}
        (directory / "config.yaml").write_text(json.dumps(settings))
        arguments = [self.modules / "verdaccio/bin/verdaccio", "--config=config.yaml", f"--listen={host}:{port}"]
        mirror = Process(conda_program("node"), *arguments, directory=directory, environment=native_environment(directory))
        self.enterContext(mirror).wait_until("Verdaccio", lambda: "http address" in mirror.log())
        url = f"http://{host}:{port}/"
        with Node(os.environ["PROGRAM"], self.config(url, 'allow-net = ["{host}"]')) as node:
            self.assertIn("`private = true`", JavaScriptClient(node.port).run("npm view ms", language="bash")["output"])
        with Node(os.environ["PROGRAM"], self.config(url)) as node:
            for name in ("npm", "pnpm", "pnpm10", "yarn1", "yarn4", "bun", "corepack"):
                with self.subTest(name):
                    reply = JavaScriptClient(node.port).bash(" && ".join(add_and_test(name)), name, files=project_files(name))
                    self.assertIn("sum: 1007", reply["output"])


class ProjectUpgradeTests(TestCase):
    def test_plain_packs_of_an_earlier_release_mix_with_compressed_ones(self):
        cluster = self.enterContext(Cluster(released(5, self.temporary_directory()), "--allow-commands"))
        first, second, _ = cluster.nodes
        new, old = JavaScriptClient(first.port), JavaScriptClient(second.port)
        old.bash("mkdir a; seq 1000000 >a/numbers", "old")
        old.bash("mv a b", "old")
        self.assertEqual([pack_sizes(node)[1] for node in cluster.nodes], [0, 0, 0])

        upgrade_after_full_stop(cluster, os.environ["PROGRAM"])
        # This session keeps the released engine.
        script = "tac b/numbers >c; date +%N >>c"
        wait_until("compression", lambda: new.run(script, language="bash", session="old") and pack_sizes(first)[1])
        new.bash("mv b d; mv c d/", "old")
        exported = new.call("/api/sessions/old/export")
        cluster.kill()
        cluster.start()
        new.call("/api/sessions/imported/import", exported)
        for session in "old", "imported":
            self.assertEqual(old.bash("head -n -1 d/c | tac | cmp - d/numbers && wc -l <d/numbers", session)["output"], "1000000\n")
