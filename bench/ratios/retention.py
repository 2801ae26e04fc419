#!/usr/bin/env python3
"""Runs endless and abandoned sessions under the retention recipe, and fails unless storage and memory level off.

One node uses a SeaweedFS bucket and takes incremental backups. The verdict compares the peak of the last quarter with that
of the second. A test of less than 30 minutes may fail because the retention periods are still filling.
"""

import argparse
import sys
import tempfile
import time
from collections import Counter
from datetime import timedelta
from itertools import pairwise
from pathlib import Path

import footprint
from ageing_proxy import AgeingProxy
from endurance_scenarios import expect
from footprint import MIB
from harness import TARGET
from retention_load import EndlessSession, abandon_session, connect, endless_sessions

from tests.harness.python_runtime import runtime_directory
from tests.harness.seaweedfs import BUCKET, SeaweedFs
from tests.harness.testbed import Node

FLAGS = (
    "--session-idle-secs=180",
    "--heap-ttl-secs=20",
    "--task-ttl-secs=30",
    "--execution-ttl-secs=30",
    "--blob-check-secs=60",
    "--snapshot-log-bytes=1048576",
    f"--s3-bucket={BUCKET}",
    # More log objects bring the archive's next snapshot forward.
    "--s3-archive-ms=100",
    "--s3-durability=period",
    "--backup-dir=backups",
    "--backup-secs=120",
    "--backup-count=2",
    "--backup-incremental=true",
    "--config=config.toml",
)
CONFIG = """
[history]
runs-max = 3
trim-interval-secs = 120
pack-after-secs = 60

[python]
packages = []
runtime = "{runtime}"
"""
SWEEP_GRACE = timedelta(hours=1)
SHORTENED_SWEEP_GRACE = timedelta(seconds=60)
KEYS_PER_BATCH = 100
BACKUP_AGE_SECS_MAX = 300
GROWTH_FRACTION_MAX = 0.1
TOLERANCE_MIB = 8
ARCHIVE_LOG = "Bucket: archived log"
ARCHIVE_OBJECTS = "Bucket: archived log, in objects"
# Logs are truncated in cycles that may be longer than a quarter, so they have fixed limits. The Raft log has segments of 64 MiB, and
# the archive takes a snapshot after 64 MiB or 3,600 objects.
# The state's file is compacted at 64 MiB plus six times its rows, which "Data: snapshots" measures.
FIXED_LIMITS = {
    "Data: raft": 2 * 64 + TOLERANCE_MIB,
    "Data: state": 64 + TOLERANCE_MIB,
    ARCHIVE_LOG: 64 + TOLERANCE_MIB,
    ARCHIVE_OBJECTS: 4000,
}

# The size of each resource, in MiB unless its name has another unit.
Sample = dict[str, float]


def take_sample(node: Node, bucket: SeaweedFs) -> Sample:
    pid = node.process.pid
    sample = {f"Data: {part.name}": footprint.disk_mib(part) for part in node.data.iterdir() if part.is_dir()}
    sample["Data: unlinked files"] = footprint.open_files_mib(pid, str(node.data))
    sizes: Counter[str] = Counter()
    objects = bucket.sizes()
    sample[ARCHIVE_OBJECTS] = sum("/log-" in key for key in objects)
    for key, size in objects.items():
        sizes["Bucket: blobs" if key.startswith("blobs/") else ARCHIVE_LOG if "/log-" in key else "Bucket: archived snapshots"] += size
    sample |= {name: size / MIB for name, size in sizes.items()}
    sample["Backups"] = footprint.disk_mib(node.directory / "backups")
    sample["Memory: unreclaimable, with workers"] = footprint.unreclaimable_mib(pid)
    return sample


def send_load(node: Node, bucket: SeaweedFs, sessions: list[EndlessSession], minutes: int, round_secs: float) -> list[Sample]:
    """Returns one sample for each round, and at least one for each quarter."""
    samples: list[Sample] = []
    end = time.monotonic() + minutes * 60
    while time.monotonic() < end or len(samples) < 4:
        number = len(samples)
        # A late round is not made up for, because a burst would raise the peaks.
        deadline = time.monotonic() + round_secs
        with connect(node.address) as client:
            for session in sessions:
                session.advance(client)
            abandon_session(client, number)
        samples.append(take_sample(node, bucket))
        if number % max(1, minutes // 5) == 0:
            sizes = "; ".join(f"{name} {mib:.0f}" for name, mib in sorted(samples[-1].items()) if mib >= 1)
            print(f"Round {number + 1}, MiB: {sizes}", file=sys.stderr)
        time.sleep(max(0, deadline - time.monotonic()))
    return samples


def print_peaks(samples: list[Sample]) -> bool:
    """Returns whether every resource is within its limit."""
    print("| Peak, MiB | Quarter 1 | 2 | 3 | 4 | Limit | Verdict |\n|---|---:|---:|---:|---:|---:|---|")
    is_level = True
    for name in sorted({name for sample in samples for name in sample}):
        values = [sample.get(name, 0) for sample in samples]
        peaks = [max(values[len(values) * quarter // 4 : len(values) * (quarter + 1) // 4]) for quarter in range(4)]
        limit = FIXED_LIMITS.get(name, peaks[1] + max(TOLERANCE_MIB, peaks[1] * GROWTH_FRACTION_MAX))
        verdict = "level"
        if peaks[3] > limit:
            is_level, verdict = False, "GROWING"
        elif name in FIXED_LIMITS:
            truncations = sum(later < earlier * 0.6 for earlier, later in pairwise(values))
            verdict = f"bounded; truncations: {truncations}" if truncations else "within its limit; no truncation seen"
        print(f"| {name} | {' | '.join(f'{peak:.1f}' for peak in peaks)} | {limit:.1f} | {verdict} |", flush=True)
    return is_level


def verify(node: Node, sessions: list[EndlessSession]) -> None:
    with connect(node.address) as client:
        for session in sessions:
            session.verify_contents(client)
        # Repeating all keys may take longer than --session-idle-secs, so the sessions are used between the batches.
        requests = [request for session in sessions for request in session.keyed_requests]
        for start in range(0, len(requests), KEYS_PER_BATCH):
            for request, result in requests[start : start + KEYS_PER_BATCH]:
                expect([request["idempotency_key"], client.run(**request)["result"]], [request["idempotency_key"], result])
            for session in sessions:
                session.verify_contents(client)


def verify_backup(node: Node) -> None:
    """Backups that have stopped would level off too, so the newest must be recent and complete."""
    newest = max((node.directory / "backups").glob("backup-*.mcpv8"))
    age_secs = time.time() - newest.stat().st_mtime
    assert age_secs < BACKUP_AGE_SECS_MAX, f"the newest backup is {age_secs:.0f} s old"
    node.cli("admin", "backup", "verify", newest)


def soak(node: Node, bucket: SeaweedFs, minutes: int, round_secs: float) -> bool:
    sessions = endless_sessions()
    with connect(node.address) as client:
        for session in sessions:
            session.create(client)
    started, cpu_before = time.monotonic(), footprint.cpu_time(node.process.pid)
    samples = send_load(node, bucket, sessions, minutes, round_secs)
    secs = time.monotonic() - started
    cores = (footprint.cpu_time(node.process.pid) - cpu_before).total_ms / 1000 / secs
    print(f"{len(samples)} rounds in {secs / 60:.1f} min. The node and its workers used {cores:.0%} of one core.\n")
    is_level = print_peaks(samples)
    print(f"\nA proxy shortened the bucket sweep's grace period from an hour to {SHORTENED_SWEEP_GRACE.seconds} s.")
    print("Idempotency keys last a day, so their responses were still accumulating in the state and its copies.", flush=True)
    node.cli("admin", "--directory-path", node.data, "compact")
    state_mib = footprint.disk_mib(node.data / "state")
    print(f"After a compaction, the state has {state_mib:.1f} MiB.")
    is_level &= state_mib <= TOLERANCE_MIB
    verify(node, sessions)
    node.kill()
    verify_backup(node)
    node.restart()
    verify(node, sessions)
    keys = sum(len(session.keyed_requests) for session in sessions)
    print(f"All {len(sessions)} endless sessions and {keys} keys were correct before and after a restart. The newest backup is complete.")
    return is_level


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the mcp-v8 binary")
    parser.add_argument("--minutes", type=int, default=60, help="the duration of the load")
    parser.add_argument("--round-secs", type=float, default=20, help="the interval between two runs of each endless session")
    parser.add_argument("--work", type=Path, default=TARGET, help="where to create the directories of the node and the bucket")
    options = parser.parse_args()
    if not (1 <= options.minutes <= 1200 and 0 < options.round_secs <= 60):
        parser.error("--minutes must be between 1 and 1200, and --round-secs positive and at most 60")
    options.work.mkdir(parents=True, exist_ok=True)
    with (
        tempfile.TemporaryDirectory(dir=options.work) as directory,
        SeaweedFs(Path(directory, "bucket")) as bucket,
        AgeingProxy(bucket.port, SWEEP_GRACE - SHORTENED_SWEEP_GRACE) as proxy,
    ):
        environment = bucket.node_environment | {"AWS_ENDPOINT_URL": proxy.url, "RUST_LOG": "warn"}
        node = Node(options.program, *FLAGS, directory=Path(directory, "node"), environment=environment)
        (node.directory / "config.toml").write_text(CONFIG.format(runtime=runtime_directory()))
        with node:
            if not soak(node, bucket, options.minutes, options.round_secs):
                sys.exit("storage or memory did not level off")


if __name__ == "__main__":
    main()
