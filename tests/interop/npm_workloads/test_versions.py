"""An import gets the versions that the project's own package manager installs."""

import base64
import hashlib
import http.server
import io
import json
import os
import random
import subprocess
import tarfile
import threading

from tests.harness.testbed import Node

from . import test_projects
from .package_case import JavaScriptClient, native_environment

SEED = int(os.environ.get("SEED", "1"))
ROUNDS = int(os.environ.get("ROUNDS", "2"))
# A package exports its version and those of everything below it.
INDEX = """const { version, dependencies, peerDependencies } = require("./package.json");
    const names = Object.keys({ ...dependencies, ...peerDependencies });
    module.exports = { version, ...Object.fromEntries(names.map((name) => [name, require(name)])) };"""
# Each command, and the lock file that it writes.
MANAGERS = {
    "npm": ("npm install --no-audit", "package-lock.json"),
    "npm-format-1": ("npm install --no-audit --lockfile-version=1", "package-lock.json"),
    "yarn1": ("yarn1 install", "yarn.lock"),
    "yarn4": ("touch yarn.lock && yarn install", "yarn.lock"),
    "pnpm10": ("pnpm10 install", "pnpm-lock.yaml"),
    "pnpm": ("pnpm install", "pnpm-lock.yaml"),
    "bun": ("bun install", "bun.lock"),
}
SHOP = {
    **{f"leaf@{version}": {} for version in ("1.0.0", "1.1.0", "1.2.0", "2.0.0", "2.1.0")},
    "fork@1.0.5": {},
    "@s/middle@1.0.0": {"dependencies": {"leaf": "^1.0.0"}},
    "left@1.0.0": {"dependencies": {"@s/middle": "^1.0.0", "leaf": "^1.0.0"}},
    "right@1.0.0": {"dependencies": {"leaf": "^2.0.0"}},
    "outer@1.0.0": {"dependencies": {"right": "^1.0.0"}},
    "plugin@1.0.0": {"peerDependencies": {"leaf": "^1.0.0"}},
}
TOP = {"left": "^1.0.0", "outer": "^1.0.0"}
# The package manager, the fields of package.json, and further files.
OVERRIDES = {
    "npm_everywhere": ("npm", {"overrides": {"leaf": "1.1.0"}}),
    "npm_by_range": ("npm", {"overrides": {"leaf@^2": "2.0.0"}}),
    "npm_nested": ("npm", {"overrides": {"outer": {"leaf": "1.0.0"}, "left": {"leaf": "2.0.0"}}}),
    "npm_nearest": ("npm", {"overrides": {"leaf": "1.0.0", "outer": {"leaf": "1.1.0", "right": {".": "1.0.0", "leaf": "2.0.0"}}}}),
    "npm_other_parent": ("npm", {"overrides": {"right@2": {"leaf": "1.0.0"}}}),
    "npm_alias": ("npm", {"overrides": {"leaf": "npm:fork@^1"}}),
    "npm_reference": ("npm", {"dependencies": {**TOP, "plugin": "1", "leaf": "2.0.0"}, "overrides": {"leaf": "$leaf"}}),
    "yarn1_everywhere": ("yarn1", {"dependencies": {**TOP, "leaf": "2.0.0"}, "resolutions": {"leaf": "1.1.0"}}),
    "yarn1_paths": ("yarn1", {"resolutions": {"right/leaf": "1.0.0", "left/**/leaf": "1.1.0"}}),
    "yarn1_any_parent": ("yarn1", {"resolutions": {"**/right/leaf": "2.0.0"}}),
    "yarn4_everywhere": ("yarn4", {"dependencies": {**TOP, "leaf": "2.0.0"}, "resolutions": {"leaf": "npm:1.1.0"}}),
    "yarn4_parents": ("yarn4", {"resolutions": {"right/leaf": "1.0.0", "@s/middle@npm:1.0.0/leaf": "2.0.0"}}),
    "yarn4_descriptor": ("yarn4", {"resolutions": {"leaf@npm:^1.0.0": "npm:fork@1.0.5", "leaf@npm:^2": "2.0.0"}}),
    "pnpm_parents": ("pnpm10", {"pnpm": {"overrides": {"leaf": "1.0.0", "right@>=1>leaf": "2.0.0"}}}),
    "pnpm_by_range": ("pnpm10", {"pnpm": {"overrides": {"leaf@<2": "1.1.0"}}}),
    "pnpm_workspace_file": ("pnpm", {}, {"pnpm-workspace.yaml": "overrides:\n  leaf: &old 1.0.0\n  'right>leaf': *old\n"}),
    "bun_everywhere": ("bun", {"overrides": {"leaf": "1.1.0"}}),
}


class Registry(http.server.ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.files = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def publish(self, packages):
        for specifier, fields in packages.items():
            name, _, version = specifier.rpartition("@")
            manifest = {"name": name, "version": version, **fields}
            content = io.BytesIO()
            with tarfile.open(fileobj=content, mode="w:gz") as archive:
                for file, text in ("package.json", json.dumps(manifest)), ("index.js", INDEX):
                    entry = tarfile.TarInfo(f"package/{file}")
                    entry.size = len(text)
                    archive.addfile(entry, io.BytesIO(text.encode()))
            path = f"/{name}/-/{name.rpartition('/')[2]}-{version}.tgz"
            data = self.files[path] = content.getvalue()
            integrity = f"sha512-{base64.b64encode(hashlib.sha512(data).digest()).decode()}"
            dist = {"tarball": self.url + path, "integrity": integrity, "shasum": hashlib.sha1(data).hexdigest()}
            versions = json.loads(self.files.get(f"/{name}", "{}")).get("versions", {}) | {version: manifest | {"dist": dist}}
            times = dict.fromkeys(versions, "2020-01-01T00:00:00.000Z")
            catalog = {"name": name, "dist-tags": {"latest": max(versions)}, "versions": versions, "time": times}
            self.files[f"/{name}"] = json.dumps(catalog).encode()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        content = self.server.files.get(self.path.replace("%2f", "/").replace("%2F", "/"))
        self.send_response(404 if content is None else 200)
        self.send_header("Content-Type", "application/octet-stream" if self.path.endswith(".tgz") else "application/json")
        self.send_header("Content-Length", str(len(content or b"")))
        self.end_headers()
        self.wfile.write(content or b"")

    def log_message(self, *_):
        pass


def random_packages(generator, names, versions):
    def needs(position):
        later = generator.sample(names[position + 1 :], min(3, len(names) - position - 1))
        return {name: generator.choice(["^1.0.0", "~1.0.0", "1.0.0", "^2.0.0", "*", "1 || 2"]) for name in later}

    return {f"{name}@{version}": {"dependencies": needs(position)} for position, name in enumerate(names) for version in versions}


class VersionTests(test_projects.ProjectCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.registry = cls.enterClassContext(Registry())
        cls.addClassCleanup(cls.registry.shutdown)
        cls.registry.publish(SHOP)
        cls.node = cls.enterClassContext(Node(os.environ["PROGRAM"], "--allow-packages=*", f"--npm-registry={cls.registry.url}"))
        cls.client = JavaScriptClient(cls.node.port)

    def install(self, manager, files):
        """Returns what index.js exports after a native installation, and the files with the lock file."""
        directory = self.temporary_directory()
        for name, text in files.items():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(text)
        command, lock_file = MANAGERS[manager]
        names = ["npm_config_registry", "pnpm_config_registry", "YARN_REGISTRY", "YARN_NPM_REGISTRY_SERVER"]
        environment = native_environment(self.temporary_directory(), self.programs) | dict.fromkeys(names, self.registry.url)
        environment |= {"YARN_UNSAFE_HTTP_WHITELIST": "127.0.0.1", "YARN_NODE_LINKER": "node-modules", "YARN_ENABLE_TELEMETRY": "0"}
        if manager == "yarn4":
            del environment["YARN_REGISTRY"]
        script = f"({command}) >&2; node -p 'JSON.stringify(require(`./index.js`))'"
        done = subprocess.run(["bash", "-ec", script], cwd=directory, env=environment, capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done)
        return json.loads(done.stdout), files | {lock_file: (directory / lock_file).read_text()}

    def imported(self, files, main="index.js", **fields):
        return self.client.result(f"require('./{main}')", files=files, **fields)

    def check_overrides(self, name, case):
        manager, fields, *others = case
        manifest = {"name": "shop", "version": "1.0.0", "dependencies": TOP, **fields}
        if manager == "yarn1":
            manifest["packageManager"] = "yarn@1.22.22"
        files = {"package.json": json.dumps(manifest), "index.js": INDEX, **(others[0] if others else {})}
        expected, locked = self.install(manager, files)
        self.assertEqual(self.imported(locked), expected, "with the lock file")
        self.assertEqual(self.imported(files), expected, "without it")
        self.client.result("require('left'); require('outer'); 0", session=name)
        self.assertEqual(self.imported(files, session=name), expected, "in a session that has the packages")

    def check_lock_file(self, manager, _command):
        for seed in range(SEED, SEED + ROUNDS):
            with self.subTest(seed=seed):
                generator = random.Random(seed)
                names = [f"{'@s/' if number % 3 == 0 else ''}{manager}-{seed}-{number}" for number in range(7)]
                self.registry.publish(random_packages(generator, names, ["1.0.0", "1.0.1", "1.1.0", "2.0.0"]))
                dependencies = {names[0]: "^1.0.0", names[1]: "latest", names[4]: "~1.0.0", "alias": f"npm:{names[3]}@^2.0.0"}
                member = {"name": "member", "version": "1.0.0", "dependencies": dependencies}
                top = {"name": "top", "version": "1.0.0", "private": True, "dependencies": {names[2]: "^1.0.0", names[4]: "^2.0.0"}}
                files = {"index.js": INDEX}
                if seed % 2 == 0 and manager != "npm-format-1":
                    is_pnpm = manager.startswith("pnpm")
                    top["dependencies"]["member"] = "workspace:*" if is_pnpm else "^1.0.0"
                    files |= {"packages/member/package.json": json.dumps(member), "packages/member/index.js": INDEX}
                    files |= {"pnpm-workspace.yaml": "packages: [packages/*]"} if is_pnpm else {}
                    top |= {} if is_pnpm else {"workspaces": ["packages/*"]}
                else:
                    top["dependencies"] |= dependencies
                expected, locked = self.install(manager, files | {"package.json": json.dumps(top)})
                self.registry.publish(random_packages(generator, names, ["1.0.2", "1.2.0", "2.1.0"]))
                self.assertEqual(self.imported(locked), expected)
                self.assertEqual(self.imported({f"app/{name}": text for name, text in locked.items()}, "app/index.js"), expected)


VersionTests.add_tests(VersionTests.check_overrides, OVERRIDES)
VersionTests.add_tests(VersionTests.check_lock_file, MANAGERS)
