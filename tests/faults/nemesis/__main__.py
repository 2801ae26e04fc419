"""Injects faults into a real cluster, and checks what its clients observed. See tests/faults/nemesis/README.md.

Exit codes: 0 passed, 1 anomaly, 2 error in the harness or its arguments, 3 only timeouts.
"""

import argparse
import os
import re
import signal
import sys
import tempfile
import threading
from collections.abc import Collection
from pathlib import Path

from .falsify import self_test
from .faults import FAULTS
from .harness import SCENARIOS, WORKLOADS, Harness
from .history import History
from .maintenance.cluster import ManagedCluster
from .maintenance.operations import OPERATIONS, Operator
from .nodes import Cluster
from .options import Options
from .production.cluster import ProductionCluster
from .production.operations import PRODUCTION_OPERATIONS, ProductionOperator
from .report import Report


def absolute_path(text: str) -> Path:
    return Path(text).resolve()


def argument_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(f"python3 -m {__package__}", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument

    def add_list(flag: str, names: Collection[str], separators: str = ",", note: str = "") -> None:
        def parse(text: str) -> list[str]:
            if text == "none":
                return []
            if unknown := set(re.split(f"[{separators}]", text)) - set(names):
                raise argparse.ArgumentTypeError(f"{', '.join(unknown)} is not one of {', '.join(names)}")
            return text.split(",")

        add(flag, type=parse, default=list(names), metavar="A,B", help=f"none, or any of {', '.join(names)} (default: all){note}")

    mode = parser.add_mutually_exclusive_group(required=True)
    mode.add_argument("program", nargs="?", type=absolute_path, help="the mcp-v8 binary")
    mode.add_argument("--falsify", action="store_true", help="test the checkers with planted errors, without a cluster")
    add("--seed", type=int, default=1)
    add("--seconds", type=float, default=35, help="the duration of the random faults or operations (default: 35)")
    add("--nodes", type=int, choices=(3, 5), default=3)
    add("--compute", type=int, choices=range(7), default=2, help="compute nodes that come and go during the random faults (default: 2)")
    add_list("--faults", FAULTS, ",+", "; A+B injects both at once on different nodes")
    add_list("--workloads", WORKLOADS)
    add_list("--scenarios", SCENARIOS)
    add("--scenarios-max", type=int, metavar="N", help="run only N of the scenarios, chosen by the seed")
    add("--victim", choices=("leader", "follower"), help="the role of the node that a random fault hits (default: either)")
    add("--hold", type=float, metavar="SECONDS", help="the duration of each fault (default: 2 to 9)")
    add("--round-trip-ms", type=int, metavar="MS", help="the delay that a slow link adds to a round trip (default: 100 to 3000)")
    add("--gap-max", type=float, default=10, metavar="SECONDS", help="the limit for the majority's time without a write (default: 10)")
    add("--time-scale", type=float, default=1, metavar="FACTOR", help="multiply all time limits, for a slow machine or build")
    add("--rate-scale", type=float, default=1, metavar="FACTOR", help="multiply the request rates")
    add("--local-reads", action="store_true", help="read tags with ?local=true, which should cause stale reads")
    add("--safe-rows", action="store_true", help="declare the database of `rows` safe, which should cause repeated rows")
    add("--keep", type=Path, metavar="DIRECTORY", help="save the logs and the history")
    add("--operator", action="store_true", help="perform routine maintenance instead of the faults, workloads and scenarios")
    add("--production", action="store_true", help="use SeaweedFS, mutual TLS and nginx, and inject their faults; needs --operator")
    add_list("--operations", OPERATIONS | PRODUCTION_OPERATIONS, note="; needs --operator, and --production has its own subset")
    parser.set_defaults(operations=None)
    add("--once", action="store_true", help="perform each operation once, in order, and ignore --seconds; needs --operator")
    add("--upgrade-from", type=absolute_path, metavar="OLD", help="start on this binary, and upgrade node by node; needs --operator")
    add("--mixed-with", type=absolute_path, metavar="OLD", help="run this binary on every second node; the seed decides on which")
    return parser


def main() -> None:
    parser = argument_parser()
    arguments = vars(parser.parse_args())
    if arguments.pop("falsify"):
        sys.exit(0 if self_test() else 1)
    available = list(PRODUCTION_OPERATIONS if arguments["production"] else OPERATIONS)
    if arguments["operations"] is None:
        arguments["operations"] = available
    options = Options(**arguments)
    if not options.operator and (options.production or options.once or options.upgrade_from or options.operations != available):
        parser.error("--production, --operations, --once and --upgrade-from need --operator")
    if options.operator and options.mixed_with:
        parser.error("with --operator, use --upgrade-from instead of --mixed-with")
    if not set(options.operations) <= set(available):
        parser.error(f"{'with' if options.production else 'without'} --production, the operations are {', '.join(available)}")
    if options.keep:
        options.keep.mkdir(parents=True, exist_ok=True)
    history: History = []
    report = Report()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    threading.excepthook = lambda failure: report.add_exception(failure.exc_value)
    with (
        tempfile.TemporaryDirectory(prefix="nemesis-", ignore_cleanup_errors=True) as directory,
        (ProductionCluster if options.production else ManagedCluster if options.operator else Cluster)(options, Path(directory)) as cluster,
    ):
        try:
            if isinstance(cluster, ProductionCluster):
                ProductionOperator(cluster, history, report).run()
            elif isinstance(cluster, ManagedCluster):
                Operator(cluster, history, report).run()
            else:
                Harness(cluster, history, report).run()
        except (Exception, KeyboardInterrupt) as error:
            report.add_exception(error)
    report.show(options.seed, history)
    # After an interruption, clients may still be waiting for replies.
    os._exit(report.exit_code)


if __name__ == "__main__":
    main()
