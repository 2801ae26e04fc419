"""Runs a node until the application exits or sends SIGTERM, and then deletes a temporary directory.

    _watchdog.py APPLICATION_PID DIRECTORY PROGRAM ARGUMENT...

The application cannot do this itself. PR_SET_PDEATHSIG would fire when its starting thread ends, and its forks would
hold a pipe open after it is killed.
"""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess
import sys

PR_SET_PDEATHSIG = 1
POLL_SECS = 0.2
STOP_SECS_MAX = 5
SIGNALS = {signal.SIGTERM, signal.SIGCHLD}


def main(application_pid: str, directory: str, *command: str) -> None:
    watchdog_pid = os.getpid()

    def die_with_watchdog() -> None:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
        if ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL) != 0 or os.getppid() != watchdog_pid:
            os._exit(1)

    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    try:
        with subprocess.Popen(command, preexec_fn=die_with_watchdog) as node:
            while node.poll() is None and os.getppid() == int(application_pid):
                received = signal.sigtimedwait(SIGNALS, POLL_SECS)
                if received and received.si_signo == signal.SIGTERM:
                    break
            # The application watches this pipe, which now closes together with the node's port.
            os.close(sys.stdout.fileno())
            node.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                node.wait(STOP_SECS_MAX)
            node.kill()
    finally:
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
