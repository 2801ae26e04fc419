"""Runs Python code in Monty. Reads one JSON string of code per line, and prints [milliseconds, result] for each.

Usage: monty_runner.py RUNS_PER_PROCESS
"""
# The type check runs without Monty.
# mypy: disable-error-code="import-not-found"

import json
import sys
import time

from pydantic_monty import Monty

with Monty(max_checkouts_per_worker=int(sys.argv[1]), pre_warm=1) as pool:
    for line in sys.stdin:
        code = json.loads(line)
        started = time.perf_counter()
        with pool.checkout() as session:
            result = session.feed_run(code)
        print(json.dumps([(time.perf_counter() - started) * 1000, result]), flush=True)
