#!/usr/bin/env python3
"""Increments a counter in several sessions until SIGTERM, and checks that every run takes effect exactly once.

Each run has an idempotency key and is retried after a connection error, a 429 or a 5xx. The script prints `ready` once
every session has run, and a JSON summary at the end. The exit code is 1 if a run failed, was lost or was doubled.
"""

import argparse
import http.client
import json
import signal
import sys
import threading
import time
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

RETRY_SECS = 120
REQUEST_TIMEOUT_SECS = 20


class RunError(Exception):
    """A run failed or returned the wrong count."""


class CounterSession:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.name = f"keyed-{uuid.uuid4()}"
        self.count = 0
        self.slowest_secs = 0.0
        self.retries: Counter[str] = Counter()
        self.runs_by_node: Counter[str] = Counter()

    def post(self, body: str) -> tuple[int, bytes]:
        """Uses a new connection, so that the load balancer chooses a node for each request."""
        headers = {"Content-Type": "application/json"}
        if self.options.token:
            headers["Authorization"] = f"Bearer {self.options.token}"
        connection = http.client.HTTPConnection(urlsplit(self.options.url).netloc, timeout=REQUEST_TIMEOUT_SECS)
        try:
            connection.request("POST", "/api/exec", body.encode(), headers)
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def post_with_retries(self, body: str) -> bytes:
        deadline = time.monotonic() + RETRY_SECS
        while time.monotonic() < deadline:
            try:
                status, text = self.post(body)
            except (OSError, http.client.HTTPException) as error:
                self.retries[type(error).__name__] += 1
            else:
                if status == 200:
                    return text
                if status != 429 and status < 500:
                    raise RunError(f"{self.name}: status {status}: {text!r}")
                self.retries[str(status)] += 1
            time.sleep(0.2)
        raise RunError(f"{self.name}: no success within {RETRY_SECS} s: {dict(self.retries)}")

    def increment(self) -> None:
        code = f"await new Promise(resolve => setTimeout(resolve, {self.options.run_ms})); globalThis.n = (globalThis.n ?? 0) + 1"
        started = time.monotonic()
        execution = json.loads(self.post_with_retries(json.dumps({"session": self.name, "code": code, "idempotency_key": str(self.count)})))
        if execution.get("result") != self.count + 1:
            raise RunError(f"{self.name}: expected {self.count + 1}: {execution}")
        self.count += 1
        self.slowest_secs = max(self.slowest_secs, time.monotonic() - started)
        self.runs_by_node[execution["execution_id"].split("-")[0]] += 1

    def run_until(self, stop: threading.Event) -> None:
        while not stop.is_set():
            self.increment()
        # This run shows that the last fault lost nothing.
        self.increment()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("url")
    parser.add_argument("--token")
    parser.add_argument("--sessions", type=int, default=8)
    parser.add_argument("--run-ms", type=int, default=500, help="how long each run waits; it holds a slot with --runs-waiting-max 0")
    options = parser.parse_args()
    stop = threading.Event()
    for number in signal.SIGTERM, signal.SIGINT:
        signal.signal(number, lambda *_: stop.set())
    sessions = [CounterSession(options) for _ in range(options.sessions)]
    with ThreadPoolExecutor(len(sessions)) as pool:
        list(pool.map(CounterSession.increment, sessions))
        print("ready", flush=True)
        clients = [pool.submit(session.run_until, stop) for session in sessions]
        failures = [str(error) for client in clients if (error := client.exception())]
    summary = {
        "runs": sum(session.count for session in sessions),
        "runs_by_node": sum((session.runs_by_node for session in sessions), Counter()),
        "retries": sum((session.retries for session in sessions), Counter()),
        "slowest_secs": round(max(session.slowest_secs for session in sessions), 1),
        "failures": failures,
    }
    print(json.dumps(summary))
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
