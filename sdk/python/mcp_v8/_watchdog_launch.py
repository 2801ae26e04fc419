"""Starts the watchdog, also from an application that is a zip archive or a frozen executable."""

import contextlib
import gc
import os
import pkgutil
import signal
import subprocess
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

SCRIPT_NAME = "_watchdog.py"
# Waits for the watchdog to exit.
Wait = Callable[[], object]


def launch(scratch: Path, arguments: Sequence[str], *, cwd: Path, env: Mapping[str, str], lease: int, log: int) -> Wait:
    """The watchdog gets its own session, because an application may continue to use the node after Ctrl-C."""
    arguments = [str(scratch), *arguments]
    # A frozen application's `sys.executable` would start the application again. Nuitka defines `__compiled__`.
    has_interpreter = sys.executable and not getattr(sys, "frozen", False) and "__compiled__" not in globals()
    if not (has_interpreter and (source := _source())):
        return _fork(arguments, cwd, env, lease, log)
    script = scratch / SCRIPT_NAME
    script.write_bytes(source)
    command = [sys.executable, "-I", "-S", str(script), *arguments]
    return subprocess.Popen(command, cwd=cwd, env=env, stdin=lease, stdout=subprocess.DEVNULL, stderr=log, start_new_session=True).wait


def _source() -> bytes | None:
    try:
        return pkgutil.get_data(__name__, SCRIPT_NAME)
    except OSError:
        # The application ships only bytecode.
        return None


def _fork(arguments: Sequence[str], cwd: Path, env: Mapping[str, str], lease: int, log: int) -> Wait:
    """Runs the watchdog in a copy of this process. This is the last resort, because the copy retains the application's memory."""
    # This module needs ctypes, which a client that only connects may lack.
    from . import _watchdog

    # A forked child closes the original, like all leases.
    inherited_lease = os.dup(lease)
    try:
        if (pid := os.fork()) == 0:
            try:
                _detach(inherited_lease, log)
                os.chdir(cwd)
                os.environ.clear()
                os.environ.update(env)
                _watchdog.main(*arguments)
            except Exception:
                os.write(2, traceback.format_exc().encode())
            finally:
                os._exit(0)
    finally:
        os.close(inherited_lease)

    def wait() -> None:
        # The application may collect its children itself.
        with contextlib.suppress(ChildProcessError):
            os.waitpid(pid, 0)

    return wait


def _detach(lease: int, log: int) -> None:
    """Drops the application's signal handlers and files."""
    # The finalizers of the application's objects would close descriptors that have been reused.
    gc.freeze()
    os.setsid()
    signal.set_wakeup_fd(-1)
    for number in signal.valid_signals():
        if callable(signal.getsignal(number)):
            signal.signal(number, signal.SIG_DFL)
    for target, source in enumerate([lease, log, log]):
        os.dup2(source, target)
    os.closerange(3, max(map(int, os.listdir("/proc/self/fd"))) + 1)
