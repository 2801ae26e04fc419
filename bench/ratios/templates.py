"""Runs that start from a template, beside empty runs and workerd."""

import contextlib
import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

import peers
from harness import CLIENTS, ROOT, Client, Comparison, Harness, describe_clients, ratios
from small_runs import store_engine

from tests.harness.testbed import Process, wait_until

# The numbers of rows that make templates of about 20 and 300 MB, with their goals.
GOALS = {140_000: "≤ 1.3", 2_400_000: "≤ 1.6"}
TABLE = "const table = Array.from({ length: %d }, (_, id) => ({ id, name: 'row ' + id, price: id + 0.5, stock: id %% 100 })); 0"
LOOKUP = "table[Math.floor(Math.random() * table.length)].price % 1 * 6"
IMPORT = "import { z } from 'zod';"
VALIDATE = "z.object({ name: z.string(), count: z.number() }).parse({ name: 'a', count: 3 }).count"
REGISTRY = """
const { packagesIn, startRegistry, unpack } = require(process.argv[1]);
const modules = `${unpack()}/node_modules`;
startRegistry(packagesIn(modules)).then((url) => console.log(JSON.stringify([url, modules])));
"""


@contextlib.contextmanager
def npm_registry() -> Iterator[tuple[str, str]]:
    """Runs a registry, and yields its URL and the directory of its packages."""
    with Process("node", "-e", REGISTRY, ROOT / "tests/packages/registry.js") as registry:
        url, modules = json.loads(registry.first_line())
        try:
            yield url, modules
        finally:
            # The registry deletes its packages on SIGTERM.
            registry.stop()


def data(harness: Harness) -> Iterator[Comparison]:
    with harness.nodes() as nodes:
        node, names = nodes["current"], {}
        cases = {build: harness.runs(address, "1 + 2") for build, address in nodes.items()}
        for rows in GOALS:
            template = Client(node).call(f"/api/templates/table-{rows}", {"code": TABLE % rows}, "PUT")
            names[rows] = f"Template of {template['memory_bytes'] / 1e6:.0f} MB"
            cases[f"start {rows}"] = harness.runs(node, "1 + 2", template=template["name"])
            cases[f"lookup {rows}"] = harness.runs(node, LOOKUP, template=template["name"])
        if old := nodes.get("baseline"):
            heap = Client(old).run(TABLE % min(GOALS), session="table")["heap"]
            cases[f"heap {min(GOALS)}"] = harness.runs(old, "1 + 2", heap=heap)
        for address in nodes.values():
            store_engine(address)
        for clients in CLIENTS:
            times = {name: [1000 * clients / it for it in rates] for name, rates in harness.alternate(cases, clients).items()}
            against, empty = f"÷ empty run, {describe_clients(clients)}", times["current"]
            for rows, goal in GOALS.items():
                baseline = ratios(times.get(f"heap {rows}"), times.get("baseline"))
                yield Comparison(f"{names[rows]} {against}", "ms", times[f"start {rows}"], empty, goal, baseline)
                yield Comparison(f"{names[rows]}, reading a random row {against}", "ms", times[f"lookup {rows}"], empty)


def imported_modules(package: Path) -> dict[str, str]:
    """The sources that the package's index.js imports, directly or not."""
    sources: dict[str, str] = {}
    pending = ["index.js"]
    while pending:
        if (name := pending.pop()) not in sources:
            sources[name] = (package / name).read_text()
            specifiers = re.findall(r"""^(?:import|export|\}).* ["'](\.[^"']+\.js)["']""", sources[name], re.MULTILINE)
            pending += [os.path.normpath(Path(name).parent / it) for it in specifiers]
    return sources


def zod(harness: Harness) -> Iterator[Comparison]:
    with npm_registry() as (registry, modules), contextlib.ExitStack() as nodes:
        node = nodes.enter_context(harness.node("current", "--npm-registry", registry, "--preload", "zod"))
        wait_until("the default template", lambda: Client(node).accepts("/api/templates/default"))
        Client(node).call("/api/templates/used", {"code": IMPORT + VALIDATE}, "PUT")
        store_engine(node)
        cases = {
            "workerd": peers.workerd(harness, VALIDATE, 'import { z } from "./index.js";', imported_modules(Path(modules, "zod"))),
            "preloaded": harness.runs(node, IMPORT + VALIDATE),
            "used": harness.runs(node, VALIDATE, template="used"),
        }
        if "baseline" in harness.programs:
            old = nodes.enter_context(harness.node("baseline", "--npm-registry", registry, "--allow-packages", "zod"))
            cases["baseline"] = harness.runs(old, IMPORT + VALIDATE)
        for clients in CLIENTS:
            rates = harness.alternate(cases, clients)
            baseline = ratios(rates.get("baseline"), rates["workerd"])
            for case, name in (("preloaded", "zod with `--preload`"), ("used", "zod in a template that has used it")):
                headline = f"{name.replace('`', '')}, against workerd" if clients > 1 else ""
                row = f"{name} ÷ workerd, {describe_clients(clients)}"
                yield Comparison(row, "runs/s", rates[case], rates["workerd"], "≥ 40", baseline, headline)
