"""`local()` works in an application that has no files of the library on disk."""

import compileall
import os
import shutil
import sys
import zipapp

import pytest
from support import PROGRAM, ROOT, process

from tests.harness.testbed import wait_until

APPLICATION = """
import sys, mcp_v8
assert "app.pyz" in mcp_v8.__file__
if sys.argv[2] == "frozen":
    # This is what PyInstaller does: its executable is not an interpreter.
    sys.frozen, sys.executable = True, "/bin/false"
js = mcp_v8.local(binary=sys.argv[1])
print(js.run("6 * 7").result, flush=True)
sys.stdin.read()
"""


@pytest.mark.parametrize("kind", ["source", "bytecode", "frozen"])
def test_node_starts_and_ends_with_a_bundle(tmp_path, kind):
    package = shutil.copytree(ROOT / "sdk/python/mcp_v8", tmp_path / "app/mcp_v8", ignore=shutil.ignore_patterns("__pycache__"))
    if kind == "bytecode":
        compileall.compile_dir(package, legacy=True, quiet=1)
        for source in package.glob("*.py"):
            source.unlink()
    (tmp_path / "app/__main__.py").write_text(APPLICATION)
    zipapp.create_archive(tmp_path / "app")
    with process(sys.executable, tmp_path / "app.pyz", PROGRAM, kind, env={**os.environ, "TMPDIR": tmp_path}) as (_, result):
        assert result == "42"
        [scratch] = tmp_path.glob("mcp-v8-local-*")
    wait_until("the watchdog to clean up after the killed application", lambda: not scratch.exists())
