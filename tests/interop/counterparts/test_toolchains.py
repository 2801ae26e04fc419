"""`mcp-v8 doctor` with conda, mise and Go: commands can use a toolchain once the printed settings are in place."""

import zipfile

from tests.harness.conda_fixtures import conda_program

from .toolchain_case import ToolchainCase

CONDA, GO, MISE, NODE = map(conda_program, ("conda", "go", "mise", "node"))


class ToolchainTests(ToolchainCase):
    def test_conda(self):
        self.write("src/shop/environment.yml", "dependencies: [pycosat]\n")
        self.write("src/shop/solve.py", "import os, pycosat, ssl, sys\nprint(pycosat.solve([[1], [-2]]), sys.prefix)\n")
        self.follow_doctor(f'eval "$({CONDA} shell.bash hook)"; conda activate base')
        prefix = CONDA.parents[1]
        self.check_command("python solve.py; echo $CONDA_PREFIX", f"[1, -2] {prefix}\n{prefix}\n")

    def test_mise(self):
        self.write("src/shop/package.json", "{}")
        version = self.output_of(NODE, "--print", "process.versions.node").strip()
        self.write(".config/mise/config.toml", f'[tools]\nnode = "{version}"\n')
        self.prepare(f"{MISE} link node@{version} {NODE.parents[1]}; {MISE} reshim")
        status, output = self.doctor(f'eval "$({MISE} activate bash --shims)"')
        self.assertEqual(status, 1, output)
        self.assertIn("is a shim of asdf or mise", " ".join(output.split()))
        self.follow_doctor(f'eval "$({MISE} env --shell bash)"')
        self.check_command("node --version", f"v{version}\n")

    def test_go_builds_with_the_module_cache_of_the_host(self):
        manifest = "module example.com/price\n"
        versions = self.write("proxy/example.com/price/@v/v1.0.0.mod", manifest).parent
        (versions / "v1.0.0.info").write_text('{"Version": "v1.0.0"}')
        with zipfile.ZipFile(versions / "v1.0.0.zip", "w") as archive:
            archive.writestr("example.com/price@v1.0.0/go.mod", manifest)
            archive.writestr("example.com/price@v1.0.0/price.go", "package price\nconst Total = 42\n")
        self.write("src/shop/main.go", 'package main\nimport "example.com/price"\nfunc main() { println(price.Total) }\n')
        activation = f"PATH={GO.parent}:$PATH"
        download = f"GOPROXY=file://{self.directory}/proxy GOSUMDB=off go get example.com/price@v1.0.0"
        self.prepare(f"{activation}; go mod init shop; {download}")
        self.follow_doctor(activation)
        self.check_command("go run .", "42\n")
