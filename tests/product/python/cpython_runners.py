"""Runs a module of CPython's tests natively or on a node, and continues after a test that crashes or stalls."""

import contextlib
import hashlib
import http.client
import json
import pickle
import re
import select
import shutil
import tempfile
import time
from pathlib import Path

from tests.harness.python_runtime import cached_directory
from tests.harness.testbed import Process

from .cpython_modules import ALL_MODULES
from .references import PYTHON_VERSION, cpython_tests, native_programs, output_of

DRIVER = Path(__file__).with_name("cpython_driver.py").read_text()
START_SECS_MAX = 120
NATIVE_STALL_SECS = 20
RESTARTS_MAX = 60


def library():
    """A directory with the package `test`, and in `extras` the modules that the tests import but Pyodide lacks."""

    def copy(directory):
        shutil.copytree(cpython_tests(), directory / "test")
        shutil.copytree(cpython_tests().parent / "dbm", directory / "extras/dbm")
        shutil.copy(cpython_tests().parent / "_pydecimal.py", directory / "extras")

    key = hashlib.sha256(bytes(cpython_tests())).hexdigest()[:16]
    return cached_directory(f"cpython-library-{key}", copy)


def packed_library():
    """A directory with what the modules need in one file. Importing from a mount would take thousands of calls to the node."""

    def pack(directory):
        root = directory / "library"
        shutil.copytree(library(), root)
        output_of(native_programs() / "python", "-m", "compileall", "-q", "--invalidation-mode=unchecked-hash", root / "test/support")
        entries = {path.stem: path for path in (root / "test").glob("test_*") if path.suffix in ("", ".py")}
        # `test.support` imports the last one.
        needed = [*{module.partition(".")[0] for module in ALL_MODULES}.intersection(entries), "test_tools"]
        for name in needed:
            path = entries[name]
            sources = b"".join(file.read_bytes() for file in (path.rglob("*.py") if path.is_dir() else [path]))
            imported = {match.decode() for match in re.findall(rb"(?:\btest\.|import )(test_\w+)", sources)}
            needed += imported.intersection(entries).difference(needed)
        unneeded = {path for name, path in entries.items() if name not in needed}
        paths = [path for path in root.rglob("*") if path.is_file() and unneeded.isdisjoint([path, *path.parents])]
        (directory / "files.pickle").write_bytes(pickle.dumps({str(path.relative_to(root)): path.read_bytes() for path in paths}))
        shutil.rmtree(root)

    key = hashlib.sha256(f"{library()} {ALL_MODULES} {Path(__file__).read_text()}".encode()).hexdigest()[:16]
    return cached_directory(f"cpython-packed-{key}", pack)


@contextlib.contextmanager
def native_attempt(exchange):
    """The tests signal processes and open ports, so they get their own namespaces. Like a session's code, they ignore file modes."""
    prefix = native_programs().parent
    sandbox = ["--unshare-all", "--die-with-parent", "--new-session", "--uid", "0", "--gid", "0", "--cap-add", "CAP_DAC_OVERRIDE"]
    sandbox += ["--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc", "--tmpfs", "/run", "--tmpfs", "/tmp", "--chdir", "/tmp"]
    sandbox += ["--bind", prefix, prefix, "--ro-bind", library(), "/tmp/library", "--bind", exchange, "/tmp/exchange"]
    # LOCPATH hides the machine's locales.
    environment = {"TZ": "UTC", "LANG": "C.UTF-8", "LOCPATH": "/nonexistent", "PYTHONHASHSEED": "0", "HOME": "/tmp"}
    code = f"{DRIVER}\nrun_module('/tmp/library', '/tmp/exchange')"
    with Process("bwrap", *sandbox, prefix / "bin/python", "-c", code, environment=environment) as process:
        yield lambda: None if process.is_running() else f"crashed: {process.log()[-500:]}"


@contextlib.contextmanager
def node_attempt(node):
    """The node mounts `packed_library` and `exchange`. Closing the connection cancels the run."""

    def ending():
        if select.select([connection.sock], [], [], 0)[0]:
            error = json.load(connection.getresponse()).get("error", {})
            return f"run failed: {error.get('code')}: {error.get('message')}"
        return None

    code = f"{DRIVER}\nrun_module(unpack('/mnt/library/files.pickle', '/var/library'), '/mnt/exchange')"
    request = {"language": "python", "code": code, "timeout_ms": 900_000}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.port)) as connection:
        connection.request("POST", "/api/exec", json.dumps(request), {"Content-Type": "application/json"})
        yield ending


def watch(journal, ending, stall_secs):
    """Returns why the attempt has ended."""
    size, deadline = journal.stat().st_size, time.monotonic() + START_SECS_MAX
    while not (reason := ending()):
        if size != (size := journal.stat().st_size):
            deadline = time.monotonic() + stall_secs
        if time.monotonic() > deadline:
            return "stalled"
        time.sleep(0.05)
    return reason


def collect(module, wanted, exchange, attempt, stall_secs):
    """Returns the last journal entry of each test."""
    journal = exchange / "journal.jsonl"
    entries = {}
    for restarts in range(RESTARTS_MAX):
        journal.write_text("")
        plan = {"module": module, "wanted": wanted, "done": list(entries), "is_careful": restarts > 0}
        (exchange / "plan.json").write_text(json.dumps(plan))
        with attempt() as ending:
            reason = watch(journal, ending, stall_secs)
        added = {entry.pop("test"): entry for entry in map(json.loads, journal.read_text().splitlines())}
        assert added or restarts == 0, f"no test of {module} started: {reason}"
        entries |= {test: {"problems": [reason]} if entry.get("problems") == ["unfinished"] else entry for test, entry in added.items()}
        if entries.pop("end", None) is not None:
            return entries
    raise AssertionError(f"more than {RESTARTS_MAX} tests of {module} crash or stall")


def cached_entries(name, create):
    def write(directory):
        (directory / "entries.json").write_text(json.dumps(create()))

    return json.loads((cached_directory(name, write) / "entries.json").read_text())


def native_entries(module):
    def run():
        with tempfile.TemporaryDirectory() as exchange:
            return collect(module, None, Path(exchange), lambda: native_attempt(exchange), NATIVE_STALL_SECS)

    key = hashlib.sha256(f"{PYTHON_VERSION} {library()} {DRIVER}".encode()).hexdigest()[:16]
    return cached_entries(f"native-outcomes/{key}/{module}", run)


def node_entries(node, module, wanted, stall_secs):
    return collect(module, wanted, node.directory / "exchange", lambda: node_attempt(node), stall_secs)
