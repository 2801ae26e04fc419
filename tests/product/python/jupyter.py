"""Runs cells in a native Jupyter kernel and in a session, and gives their outcomes one form."""

import hashlib
import json
import tempfile
from pathlib import Path

from tests.harness.python_runtime import cached_directory

from .references import native_programs, output_of

KERNEL_PACKAGES = ("ipython==9.12.0", "ipykernel==7.4.0", "jupyter-client==8.10.0", "nbformat", "pypdf==7.4.2", "cryptography")
# The versions that the tests' nodes load.
ANALYSIS_PACKAGES = ("scipy==1.18.0", "scikit-learn==1.8.0", "sympy==1.14.0", "seaborn==0.13.2", "networkx==3.6.1")


def native_python(packages=()):
    """Native CPython with the packages of `native_programs`, a kernel and `packages`."""

    def install(directory):
        output_of(native_programs() / "python", "-m", "venv", "--system-site-packages", "--without-pip", directory)
        output_of(directory / "bin/python", "-m", "pip", "install", "--no-compile", "--only-binary=:all:", *KERNEL_PACKAGES, *packages)

    key = hashlib.sha256(repr((native_programs().parents[1].name, KERNEL_PACKAGES, packages)).encode()).hexdigest()[:12]
    return cached_directory(f"kernel-{key}", install) / "bin/python"


def run_natively(cells, directory, packages=()):
    """The kernel has only loopback, and can write only to `directory` and to its own files."""
    python = native_python(packages)
    fonts = python.parents[1] / "matplotlib"
    fonts.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as home:
        sandbox = ["bwrap", "--unshare-all", "--die-with-parent", "--ro-bind", "/", "/"]
        sandbox += ["--dev", "/dev", "--proc", "/proc", "--tmpfs", "/run"]
        sandbox += [word for path in (home, directory, fonts) for word in ("--bind", path, path)]
        environment = {
            "HOME": home,
            "TMPDIR": home,
            "PATH": f"{python.parent}:/usr/bin:/bin",
            "SHELL": "/bin/bash",
            "LANG": "C.UTF-8",
            "TZ": "UTC",
            "PYTHONHASHSEED": "0",
            "MPLCONFIGDIR": str(fonts),
        }
        # Without -P, this directory's modules would hide those of the same name.
        command = *sandbox, python, "-P", Path(__file__).with_name("kernel_driver.py")
        outcomes = json.loads(output_of(*command, input=json.dumps(cells), cwd=directory, env=environment))
    return json.loads(json.dumps(outcomes).replace(str(directory), "/workspace"))


def run_in_session(client, session, source):
    """Returns the outcome as `kernel_driver` does, and the reply."""
    reply = client.run(source, session=session)
    text = reply.get("result_text")
    return {
        "output": reply.get("output", ""),
        "result": None if text == "None" else text,
        "error": reply["error"].get("name") or reply["error"]["code"] if "error" in reply else None,
        "pictures": len(reply.get("pictures", [])) or int("picture" in reply),
    }, reply
