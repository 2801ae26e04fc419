"""Runs a node of each build, sends load, and pairs measurements. Importing it makes `tests.harness` importable."""

import contextlib
import http.client
import json
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2]))
from tests.harness.testbed import Node

Json = Any
# One value per round.
Samples = list[float]

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
CLIENTS = (1, 16)
ERRORS_ONLY = {"RUST_LOG": "error"}


@dataclass
class Comparison:
    """A row of the report. The samples are rates or times, as `unit` says."""

    name: str
    unit: str
    measured: Samples
    # Empty if the reference is the baseline binary, and none was given.
    reference: Samples
    goal: str = ""
    # The same ratios for the baseline binary.
    baseline: Samples = field(default_factory=list)
    # The row's label in the chart, if it is a headline.
    headline: str = ""

    @property
    def ratios(self) -> Samples:
        return ratios(self.measured, self.reference)

    @property
    def ratio(self) -> float:
        return statistics.median(self.ratios)


def ratios(measured: Samples | None, reference: Samples | None) -> Samples:
    """Divides the samples of each round. A case that was not measured gives no ratios."""
    return [a / b for a, b in zip(measured, reference, strict=True)] if measured and reference else []


def describe_clients(count: int) -> str:
    return "1 client" if count == 1 else f"{count} clients"


class Client(http.client.HTTPConnection):
    """A JSON client with one persistent connection."""

    def call(self, path: str, body: Json = None, method: str = "POST", headers: Mapping[str, str] | None = None) -> Json:
        if body is None:
            self.request("GET", path, headers=headers or {})
        else:
            self.request(method, path, json.dumps(body).encode(), {"Content-Type": "application/json", **(headers or {})})
        response = self.getresponse()
        text = response.read()
        if response.status >= 300:
            raise OSError(f"{path} returned {response.status}: {text!r}")
        return json.loads(text)

    def run(self, code: str, **fields: Json) -> Json:
        execution = self.call("/api/exec", {"code": code, **fields})
        if execution["status"] != "completed":
            sys.exit(f"a run failed: {execution}")
        return execution

    def metric(self, name: str) -> float:
        self.request("GET", "/metrics")
        lines = self.getresponse().read().decode().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"mcp_v8_{name} "))

    def accepts(self, path: str, body: Json = None) -> bool:
        with contextlib.closing(self), contextlib.suppress(OSError):
            self.call(path, body)
            return True
        return False


@dataclass
class Harness:
    # The binaries to measure: "current" and, optionally, "baseline".
    programs: dict[str, str]
    load: str
    work: Path
    rounds: int
    seconds: float

    @contextlib.contextmanager
    def process(self, build: str, *flags: str) -> Iterator[Node]:
        """Runs a node."""
        with (
            tempfile.TemporaryDirectory(dir=self.work) as directory,
            Node(self.programs[build], *flags, directory=Path(directory), environment=ERRORS_ONLY) as node,
        ):
            yield node

    @contextlib.contextmanager
    def node(self, build: str, *flags: str) -> Iterator[str]:
        """Runs a node and yields its address."""
        with self.process(build, *flags) as node:
            yield node.address

    @contextlib.contextmanager
    def nodes(self, *flags: str) -> Iterator[dict[str, str]]:
        """Runs a node of each build."""
        with contextlib.ExitStack() as stack:
            yield {build: stack.enter_context(self.node(build, *flags)) for build in self.programs}

    def rate(self, url: str, body: str, clients: int, seconds_min: float = 0) -> float:
        """Returns the requests per second of a closed loop. Every result must be 3."""
        command = [self.load, "closed", "--url", url, "--body", body, "--content-type", "application/json", "--expect", '"result":3']
        command += ["--concurrency", str(clients), "--seconds", str(max(self.seconds, seconds_min)), "--warmup-seconds", "0.25"]
        report = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
        if report["errors"]:
            sys.exit(f"{body}: {report['first_error']}")
        return float(report["per_second"])

    def runs(self, address: str, code: str, **fields: str) -> Callable[[int], float]:
        """Returns a function from a number of clients to runs per second."""
        if "session" not in fields:
            Client(address).run(code, **fields)
        return lambda clients: self.rate(f"http://{address}/api/exec", json.dumps({"code": code, **fields}), clients)

    def alternate(self, cases: dict[str, Callable[[int], float]], clients: int) -> dict[str, Samples]:
        """Measures each case once per round."""
        rounds = [{name: case(clients) for name, case in cases.items()} for _ in range(self.rounds)]
        return {name: [values[name] for values in rounds] for name in cases}
