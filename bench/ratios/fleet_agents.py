"""Simulated agents. Each has a session, and alternates between a pause and a run that waits for a tool."""

import asyncio
import itertools
import json
import math
import random
import re
import statistics
import time
from dataclasses import dataclass, field

import script_catalog
from harness import Client, Json
from script_catalog import Script

PAUSE_SECS = (1, 10)
TOOL_MS = (200, 5000)
# An agent then deletes its session and starts another.
RUNS_PER_SESSION = (10, 50)
REQUEST_TIMEOUT_SECS = 120
CALIBRATION_RUNS = 3


@dataclass
class Job:
    """A script, with its result and its own duration on an idle node."""

    script: Script
    result: Json
    script_ms: float


@dataclass
class Turn:
    """A finished run. One that was refused or failed has an infinite latency."""

    added_ms: float
    script_ms: float
    error: str = ""
    script: str = ""
    added_by_stage_ms: dict[str, float] = field(default_factory=dict)


def calibrate(client: Client) -> list[Job]:
    """Lets each script that needs no package time itself, at the top level of a stateless run."""
    jobs = []
    for script in script_catalog.load():
        if not script.packages:
            result = client.run(script.imports + script.code, **script.fields)["result"]
            timed = f"{script.imports} const startedAtMs = performance.now(); {script.code}; performance.now() - startedAtMs"
            times_ms = [client.run(timed, **script.fields)["result"] for _ in range(CALIBRATION_RUNS)]
            jobs.append(Job(script, result, statistics.median(times_ms)))
    return jobs


@dataclass
class Connection:
    """A minimal HTTP client, because the agents share the CPUs with the node."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    async def send(self, method: str, path: str, body: bytes = b"") -> tuple[int, bytes]:
        headers = f"Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
        self.writer.write(f"{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n".encode() + body)
        async with asyncio.timeout(REQUEST_TIMEOUT_SECS):
            head = await self.reader.readuntil(b"\r\n\r\n")
            length = re.search(rb"content-length: (\d+)", head)
            return int(head.split()[1]), await self.reader.readexactly(int(length[1]) if length else 0)


class Fleet:
    """Agents that are spread evenly over the nodes. They run until their event loop ends."""

    def __init__(self, ports: list[int], jobs: list[Job], seed: int) -> None:
        self._ports = ports
        self._jobs = jobs
        self._seed = seed
        self._agents: list[asyncio.Task[None]] = []
        self._turns: list[Turn] = []

    def grow_to(self, agents: int) -> None:
        self._agents += [asyncio.create_task(self._run_agent(number)) for number in range(len(self._agents), agents)]

    async def observe(self, seconds: float) -> list[Turn]:
        """Waits, and returns the runs that have ended since the previous call. Raises an agent's exception."""
        failed, _ = await asyncio.wait(self._agents, timeout=seconds, return_when=asyncio.FIRST_EXCEPTION)
        for agent in failed:
            agent.result()
        turns, self._turns = self._turns, []
        return turns

    async def _run_agent(self, number: int) -> None:
        generator = random.Random(f"{self._seed} {number}")
        await asyncio.sleep(generator.uniform(0, PAUSE_SECS[1]))
        connection = Connection(*await asyncio.open_connection("127.0.0.1", self._ports[number % len(self._ports)]))
        for generation in itertools.count():
            session = f"fleet-{number}-{generation}"
            for _ in range(generator.randint(*RUNS_PER_SESSION)):
                turn = await take_turn(connection, session, generator.choice(self._jobs), generator.randint(*TOOL_MS))
                self._turns.append(turn)
                await asyncio.sleep(generator.uniform(*PAUSE_SECS))
            await connection.send("DELETE", f"/api/sessions/{session}")


async def take_turn(connection: Connection, session: str, job: Job, tool_ms: int) -> Turn:
    code = f"{job.script.imports} await tools.slow.wait({{ ms: {tool_ms} }}); {job.script.code}"
    request = json.dumps({"code": code, "session": session, **job.script.fields}).encode()
    started = time.perf_counter()
    status, response = await connection.send("POST", "/api/exec", request)
    elapsed_ms = (time.perf_counter() - started) * 1000
    execution = json.loads(response)
    if status != 200 or execution["status"] != "completed":
        return Turn(math.inf, 0, f"{job.script.name}: {response.decode():.400}")
    if execution["result"] != job.result:
        raise AssertionError(f"{job.script.name} returned {execution['result']!r} instead of {job.result!r}")
    expected_ms = tool_ms + job.script_ms
    return Turn(elapsed_ms - expected_ms, job.script_ms, "", job.script.name, added_by_stage(execution, elapsed_ms, expected_ms))


def added_by_stage(execution: Json, elapsed_ms: float, expected_ms: float) -> dict[str, float]:
    """Divides a run's added latency among its stages. Releases before 0.5.0 report none."""
    if not (phases := execution.get("phases")):
        return {}
    stages = {
        "restore": phases["restore_ms"],
        "worker": execution["duration_ms"] - expected_ms,
        "capture": phases["run_ms"] - execution["duration_ms"],
        "commit": phases["commit_ms"],
    }
    return {**stages, "other": elapsed_ms - expected_ms - sum(stages.values())}
