#!/usr/bin/env python3
"""Measures how long cancelling a busy loop takes, and fails if the median is 100 ms or more.

Usage: bench/ratios/cancel.py PROGRAM
"""

import json
import statistics
import sys
import time

from harness import ERRORS_ONLY, Client

from tests.harness.testbed import Node

ROUNDS = 50
MEDIAN_MS_MAX = 100


def cancel_ms(client: Client) -> float:
    client.request("POST", "/api/exec", "console.log('started'); for (;;);", {"Content-Type": "text/plain", "Prefer": "respond-async"})
    path = json.load(client.getresponse())["location"]
    while not (output := client.call(f"{path}/output"))["data"]:
        if output["status"] not in {"queued", "running"}:
            sys.exit(f"the loop did not start: {output}")
    started = time.perf_counter()
    reply = client.call(f"{path}/cancel", {})
    if reply["status"] != "cancelled":
        sys.exit(f"the loop was not cancelled: {reply}")
    return (time.perf_counter() - started) * 1000


def main() -> None:
    if not sys.argv[1:]:
        sys.exit(__doc__)
    with Node(sys.argv[1], environment=ERRORS_ONLY) as node:
        client = Client(node.address)
        samples = [cancel_ms(client) for _ in range(ROUNDS)]
    median = statistics.median(samples)
    print(f"| Cancellations | Median (ms) | Maximum (ms) |\n|---|---|---|\n| {ROUNDS} | {median:.1f} | {max(samples):.1f} |")
    if median >= MEDIAN_MS_MAX:
        sys.exit(f"the median must be below {MEDIAN_MS_MAX} ms")


if __name__ == "__main__":
    main()
