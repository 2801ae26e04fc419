"""Tests the TypeScript package with real frameworks, providers and validators.

    python3 -m tests.interop.typescript_frameworks PROGRAM [NAME]...

Installs the package's archive in a temporary application, and runs NAME.test.mjs there, with only loopback.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.harness.conda_fixtures import conda_program
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import INHERITED_VARIABLES, ROOT

TESTS = Path(__file__).resolve().parent
MOUNTS = ["--dev-bind", "/", "/", "--proc", "/proc", "--tmpfs", "/run"]
ISOLATION = ["bwrap", *MOUNTS, "--unshare-net", "--unshare-pid", "--die-with-parent", "--as-pid-1", "tini", "--"]


def create_application(directory):
    shutil.copytree(TESTS, directory, dirs_exist_ok=True)
    (directory / "package.json").write_text('{"type": "module"}')
    installed = directory / "node_modules/mcp-v8-client"
    installed.mkdir(parents=True)
    for package in (npm_fixture("frameworks") / "node_modules").iterdir():
        (installed.parent / package.name).symlink_to(package)
    subprocess.run([ROOT / "packaging/typescript-client", directory], check=True)
    subprocess.run(["tar", "--extract", "--strip-components=1", "--file", *directory.glob("*.tgz")], cwd=installed, check=True)


def main(program, *names):
    names = names or sorted(file.name.removesuffix(".test.mjs") for file in TESTS.glob("*.test.mjs"))
    with tempfile.TemporaryDirectory() as temporary:
        directory = Path(temporary)
        create_application(directory)
        (directory / "mcp-v8").symlink_to(Path(program).resolve())
        environment = {variable: os.environ[variable] for variable in INHERITED_VARIABLES if variable in os.environ}
        environment |= {"PATH": f"{directory}:{conda_program('node').parent}:{os.defpath}", "HOME": temporary, "ROOT": ROOT}
        if "python" in names:
            environment["PYODIDE"] = runtime_directory()
        if "workerd" in names:
            environment["WORKERD"] = npm_fixture("workerd") / "node_modules/.bin/workerd"
        command = [*ISOLATION, "node", "--test", "--test-timeout=900000", *(f"{name}.test.mjs" for name in names)]
        return subprocess.run(command, cwd=directory, env=environment, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 1 else __doc__)
