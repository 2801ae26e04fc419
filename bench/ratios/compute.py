"""Multiplication of two matrices with 200 rows in typed arrays, with the loops at the top level, beside the newest Node.js."""

import subprocess
from collections.abc import Iterator

import peers
from harness import Client, Comparison, Harness, Samples, ratios

SCRIPT = """const n = 200, matrix = (modulus) => new Float64Array(n * n).map((_, at) => at %% modulus);
const a = matrix(7), b = matrix(5), c = matrix(1), started = performance.now();
for (let i = 0; i < n; i++) %s
performance.now() - started"""
# Compilers treat the two usual loop orders very differently.
LOOPS = {
    "ijk": "for (let j = 0; j < n; j++) { let s = 0; for (let k = 0; k < n; k++) s += a[i * n + k] * b[k * n + j]; c[i * n + j] = s }",
    "ikj": "for (let k = 0; k < n; k++) for (let j = 0; j < n; j++) c[i * n + j] += a[i * n + k] * b[k * n + j];",
}
SAMPLES_PER_ROUND = 5


def matrices(harness: Harness) -> Iterator[Comparison]:
    node = peers.conda_program("nodejs", "node")
    version = subprocess.check_output([node, "-p", "process.versions.node"], text=True).strip()
    with harness.nodes() as nodes:
        for order, loops in LOOPS.items():
            times: dict[str, Samples] = {name: [] for name in ("node", *nodes)}
            for _ in range(SAMPLES_PER_ROUND * harness.rounds):
                times["node"].append(float(subprocess.check_output([node, "-p", SCRIPT % loops])))
                for build, address in nodes.items():
                    times[build].append(Client(address).run(SCRIPT % loops)["result"])
            name = f"Matrix multiplication in {order} order ÷ Node.js {version}"
            yield Comparison(name, "ms", times["current"], times["node"], "≤ 1.1", ratios(times.get("baseline"), times["node"]))
