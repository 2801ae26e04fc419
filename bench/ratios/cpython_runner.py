"""Runs code in one CPython namespace, or with `--jupyter` in a Jupyter kernel. The protocol is that of monty_runner.py."""
# The type check runs without Jupyter.
# mypy: disable-error-code="import-not-found"

import ast
import json
import sys
import time
from collections.abc import Callable
from typing import Any

NAMESPACE: dict[str, object] = {}


def serve(run: Callable[[str], object]) -> None:
    for line in sys.stdin:
        started = time.perf_counter()
        result = run(json.loads(line))
        print(json.dumps([(time.perf_counter() - started) * 1000, result]), flush=True)


def run_here(code: str) -> object:
    statements, _, expression = code.rpartition("\n")
    exec(statements, NAMESPACE)
    return eval(expression, NAMESPACE)


def serve_jupyter() -> None:
    from jupyter_client.manager import start_new_kernel

    manager, client = start_new_kernel()

    def run(code: str) -> object:
        messages: list[Any] = []
        client.execute_interactive(code, output_hook=messages.append)
        (result,) = (message for message in messages if message["msg_type"] == "execute_result")
        return ast.literal_eval(result["content"]["data"]["text/plain"])

    try:
        serve(run)
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)


if "--jupyter" in sys.argv:
    serve_jupyter()
else:
    serve(run_here)
