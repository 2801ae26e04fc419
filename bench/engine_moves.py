"""Measures what a move to a new engine adds to a session's next run, and how many sessions the sweep moves per CPU second.

OLD creates the sessions, and PROGRAM moves them. A run without a move, in a session that is just as cold, is the reference.
Run it at the top of the repository: python3 -m bench.engine_moves PROGRAM OLD
"""

import argparse
import json
import statistics
import time
import urllib.request
from pathlib import Path
from typing import Any, NamedTuple

from tests.harness.cpu_time import cpu_ms
from tests.harness.python_runtime import runtime_directory
from tests.harness.testbed import Node

USED_SESSIONS = 7
SWEPT_SESSIONS = 20
TIMEOUT_SECS = 900


class Workload(NamedTuple):
    language: str
    runs: list[str]


JAVASCRIPT = ["const rows = []; const total = () => rows.length", "require('fs').writeFileSync('a', 'text')", *["rows.push({ n: 1 })"] * 8]
PYTHON = ["import pandas as pd; df = pd.DataFrame({'n': range(1000)})", "def total(): return df.n.sum()", *["df.n += 1"] * 8]
WORKLOADS = {
    "JavaScript, replayed": Workload("javascript", JAVASCRIPT),
    "JavaScript, carried": Workload("javascript", ["const at = Date.now()", *JAVASCRIPT[:-1]]),
    "Python with a DataFrame, carried": Workload("python", PYTHON),
}


def run_ms(node: Node, session: str, language: str, code: str) -> float:
    body = json.dumps({"session": session, "language": language, "code": code}).encode()
    request = urllib.request.Request(f"{node.url}/api/exec", body, {"Content-Type": "application/json"})
    started = time.perf_counter()
    with urllib.request.urlopen(request, timeout=TIMEOUT_SECS) as response:
        reply = json.load(response)
    assert reply["status"] == "completed", reply
    return (time.perf_counter() - started) * 1000


def admin(node: Node, *words: str) -> Any:
    return json.loads(node.cli("admin", f"--directory-path={node.data}", "-o", "json", *words))


def measure(program: Path, old: Path, workload: Workload) -> list[str]:
    is_python = workload.language == "python"
    node = Node(old, *(["--config=config.toml"] if is_python else []))
    node.timeout_secs = TIMEOUT_SECS
    (node.directory / "config.toml").write_text(f'[python]\nruntime = "{runtime_directory()}"\npackages = ["pandas"]\n')
    sessions = [f"s{number}" for number in range(2 * USED_SESSIONS + SWEPT_SESSIONS)]
    with node:
        for session in sessions:
            for code in workload.runs:
                run_ms(node, session, workload.language, code)
        [engine] = [engine["id"] for engine in admin(node, "engines")["engines"]]
        node.stop()
        node.program = program
        node.restart()
        run_ms(node, "new", workload.language, "1")

        def remaining() -> int:
            return next(int(entry["sessions"]) for entry in admin(node, "engines")["engines"] if entry["id"] == engine)

        def next_runs(names: list[str]) -> float:
            return statistics.median(run_ms(node, name, workload.language, "total()") for name in names)

        plain_ms = next_runs(sessions[:USED_SESSIONS])
        admin(node, "engines", "move", engine, "--carry-values", "--sweep-percent=0")
        moving_ms = next_runs(sessions[USED_SESSIONS : 2 * USED_SESSIONS])
        swept = remaining()
        assert swept == USED_SESSIONS + SWEPT_SESSIONS
        assert node.process is not None
        before_ms = cpu_ms(node.process.pid)
        admin(node, "engines", "move", engine, "--carry-values", "--sweep-percent=100")
        node.wait_until("the sweep", lambda: remaining() == 0, interval_secs=1)
        rate = swept / (cpu_ms(node.process.pid) - before_ms) * 1000
    return [f"{plain_ms:.0f}", f"{moving_ms - plain_ms:.0f}", f"{rate:.1f}"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("old", type=Path)
    arguments = parser.parse_args()
    print("| Session of ten runs | A cold run, ms | Added by the move, ms | Swept per CPU second |\n|---|---:|---:|---:|")
    for name, workload in WORKLOADS.items():
        print(f"| {name} | {' | '.join(measure(arguments.program.resolve(), arguments.old.resolve(), workload))} |", flush=True)


if __name__ == "__main__":
    main()
