"""One client for the rows of bench/heaps that are asked one request at a time, and its table.

Facts are lines of JSON: the program (PROGRAM), a row, a value.
"""

import contextlib
import json
import mmap
import os
import signal
import subprocess
import sys
import time

from sessions_probe import Client, middle

LARGE = {"memory_mb": 2000, "heap_mb": 2000, "array_buffer_mb": 2000, "timeout_ms": 600000}
ROWS = "Array.from({length: 1e5}, (_, i) => ({id: i, name: 'row ' + i, value: i / 7, tags: [i % 9, i % 13]}))"
CODE = {
    "short-lived objects": "const ring = []; for (let i = 0; i < 1e7; i++) ring[i & 1023] = {i, a: [i, i + 1]};",
    "objects that stay": "const all = []; for (let i = 0; i < 7e5; i++) all.push({i, s: 'x' + i, a: [i]});",
    "trees": "const tree = n => n ? {l: tree(n - 1), r: tree(n - 1)} : null; for (let i = 0; i < 100; i++) tree(16);",
    "JSON": f"let rows = {ROWS}; for (let i = 0; i < 4; i++) rows = JSON.parse(JSON.stringify(rows));",
}


def tell(row, value):
    fact = json.dumps({"program": os.environ["PROGRAM"], "row": row, "value": value})
    print(fact, flush=True)
    print(fact, file=sys.stderr)


def fill(client, name, mb):
    """Makes the data of bench/sessions, and gives the time beyond the run itself."""
    ms, reply = client.run(
        f"""var all = [], k = 0, seed = 1; const draw = () => (seed = seed * 48271 % 2147483647);
        for (let i = 0; i < {mb} * 7000; i++) all.push({{id: i, name: 'row ' + draw(), value: draw() / 7, tags: [i % 9, i % 13]}}); 0""",
        name,
        **LARGE,
    )
    return ms - reply["duration_ms"]


def touch(mb):
    """Uses memory once and frees it: a virtual machine gets each page from its host when it is first touched."""
    free = os.sysconf("SC_AVPHYS_PAGES") * mmap.PAGESIZE
    if size := min(int(mb) << 20, free // 2):
        with mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS) as memory:
            # They come back in one piece, and are the first to be given out again.
            with contextlib.suppress(OSError):
                memory.madvise(mmap.MADV_HUGEPAGE)
            for at in range(0, size, mmap.PAGESIZE):
                memory[at] = 1


def settle(pid):
    """Waits for what the node does behind its answers, such as images: a minute at most."""
    before = -10
    for _ in range(200):
        with open(f"/proc/{pid}/stat", encoding="ascii") as stat:
            ticks = sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13]))
        if ticks - before <= 2:
            return
        before = ticks
        time.sleep(0.3)


def small(client, name, times):
    return middle([client.run("k = k + 1", name, **LARGE)[0] for _ in range(times)])


def sizes(client, pid, times, *all_mb):
    for mb in map(int, all_mb):
        name = f"of-{mb}"
        tell(f"new objects made durable, beyond the run, ms: {mb} MB", fill(client, name, mb))
        settle(pid)
        tell(f"a small run in a warm session, p50 ms: {mb} MB", small(client, name, 10 * int(times)))
        client.run("all.reduce((sum, it) => sum + it.name.length + it.tags[0], 0)", name, **LARGE)
        tell(f"the same right after a run that read all, p50 ms: {mb} MB", small(client, name, 9))
        for number in range(int(times)):
            # No file has this heap, and a branch has no process yet.
            heap = client.run("k = k + 1", name, **LARGE)[1]["heap"]
            for branch, way in enumerate(["from blobs", "from the file of another session"]):
                client.post("/api/sessions", {"name": f"{name}-{number}-{branch}", "heap": heap})
                cold(client, f"{name}-{number}-{branch}", mb, way)


def cold(client, name, mb, way):
    sent_ms = time.time() * 1000
    ms, reply = client.run("[Date.now(), all.length]", name, **LARGE)
    begun_ms, objects = reply["result"]
    if objects != mb * 7000:
        sys.exit(f"{name} has {objects} objects")
    # That clock tells whole milliseconds.
    tell(f"a cold session's first line, {way}, p50 ms: {mb} MB", begun_ms + 0.5 - sent_ms)
    tell(f"a cold session's first answer, {way}, p50 ms: {mb} MB", ms)


def cached(client, pid, times, *all_mb):
    """The sessions of `sizes`, on a node that keeps one process."""
    for mb in map(int, all_mb):
        client.run("k", f"of-{mb}", **LARGE)
        for _ in range(int(times)):
            # The cache takes 64 MB a second, and a process has half as much again as its data.
            time.sleep(mb / 36)
            client.run("1", "other")
            settle(pid)
            cold(client, f"of-{mb}", mb, "after it has made room")


def code(client, times):
    for name, body in CODE.items():
        timed = f"(() => {{ const begun = performance.now(); {body} return performance.now() - begun }})()"
        for _ in range(int(times)):
            theirs = float(subprocess.run(["node", "-p", timed], capture_output=True, check=True).stdout)
            tell(f"times Node's time: {name}", client.run(timed, **LARGE)[1]["result"] / theirs)


def kill(client, victim_url, pid, role, name):
    """The next run through a node that lives, in a session of the victim or, where that leads, of its own."""
    (Client(victim_url) if role == "owner" else client).run("var n = 1", name)
    os.kill(int(pid), signal.SIGKILL)
    ms, reply = client.run("++n", name, idempotency_key=name)
    if reply["result"] != 2:
        sys.exit(f"{name} counted to {reply['result']}")
    tell(f"the {role} is killed, next run: p50 ms", ms)
    tell(f"the {role} is killed, next run: max ms", ms)


def report(path):
    groups, programs = {}, {}
    with open(path, encoding="utf-8") as facts:
        for fact in map(json.loads, facts):
            programs[fact["program"]] = None
            rows = groups.setdefault(fact["row"].split(":")[0], {})
            rows.setdefault(fact["row"], {}).setdefault(fact["program"], []).append(fact["value"])
    print("| |", " | ".join(programs), "|\n|---|" + "---|" * len(programs))
    for rows in groups.values():
        for row, values in rows.items():
            cells = [(max if row.endswith("max ms") else middle)(values[it]) if it in values else None for it in programs]
            cells = ["" if it is None else f"{it:,.0f}" if it >= 100 else f"{it:.3g}" for it in cells]
            print(f"| {row} |", " | ".join(cells), "|")


if __name__ == "__main__":
    what, first, *rest = sys.argv[1:]
    if what == "report":
        report(first)
    elif what == "touch":
        touch(first)
    elif what == "pick":
        # From what another tool has printed: FIELD ROW, any number of times.
        for field, row in zip(rest[::2], rest[1::2]):
            tell(row, json.loads(first)[field])
    else:
        {"sizes": sizes, "cached": cached, "code": code, "kill": kill}[what](Client(first), *rest)
