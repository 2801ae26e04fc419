"""Scripts of the kind that agents write, stateless and in a session, beside workerd and Monty."""

import contextlib
import itertools
import json
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import peers
import script_catalog
from harness import Client, Comparison, Harness, Json, Samples, ratios
from script_catalog import Script
from small_runs import store_engine
from templates import imported_modules, npm_registry

# Runs a script once, and returns the milliseconds and the result.
Runner = Callable[[], tuple[float, Json]]
# The milliseconds of each case.
Times = dict[str, Samples]

RUNS_PER_ROUND = 5
# The directory of each package's ES modules.
PACKAGES = {"zod": "zod", "yaml": "yaml/browser"}
# The goal of each mode. The modes without one appear only in the summary.
MODES = {"stateless": "≥ 3", "in a session": "≥ 2", "stateless, at the top level": "", "in a session, at the top level": ""}
# The first value is Monty's default.
MONTY_RUNS_PER_PROCESS = {"Monty with reused processes": 1000, "Monty with a process per run": 1}
LOADER = """
export default { async fetch(request, env) {
  const { code, input } = await request.json();
  const worker = { compatibilityDate: "2026-10-01", mainModule: "m.js", modules: { ...MODULES, "m.js": code }, globalOutbound: null };
  return env.LOADER.load(worker).getEntrypoint().fetch("http://worker/", input && { method: "POST", body: input });
} };
"""
SERIAL_NUMBERS = itertools.count()


def http_runner(address: str, path: str, code: str, **fields: Json) -> Runner:
    client = Client(address)

    def run() -> tuple[float, Json]:
        # Each source text is unique, so that no system can reuse its compiled code.
        body = json.dumps({"code": f"{code} // {next(SERIAL_NUMBERS)}", **fields}).encode()
        started = time.perf_counter()
        client.request("POST", path, body, {"Content-Type": "application/json"})
        response = client.getresponse()
        text = response.read()
        elapsed_ms = (time.perf_counter() - started) * 1000
        if response.status != 200 or json.loads(text).get("error"):
            sys.exit(f"{code}\nfailed with {text!r}")
        return elapsed_ms, json.loads(text)["result"]

    return run


def node_runner(address: str, script: Script, mode: str) -> Runner:
    code = script.code if "top level" in mode else script.expression
    session = {"session": f"s{next(SERIAL_NUMBERS)}"} if "session" in mode else {}
    return http_runner(address, "/api/exec", script.imports + code, **script.fields, **session)


def evaluate_in_nodejs(expression: str, imports: str = "") -> Json:
    code = f"{imports} console.log(JSON.stringify({expression}))"
    return json.loads(subprocess.check_output([peers.conda_program("nodejs", "node"), "--no-warnings", "--input-type=module", "-e", code]))


@contextlib.contextmanager
def workerd_runner(harness: Harness, script: Script, node_modules: Path) -> Iterator[Runner]:
    expression, imports, modules = script.expression, script.imports, {}
    if script.typescript:
        expression = evaluate_in_nodejs(f"(await import('node:module')).stripTypeScriptTypes({json.dumps(expression)})")
    for package in script.packages:
        imports = imports.replace(f'"{package}"', f'"./{package}/index.js"')
        modules.update({f"{package}/{name}": text for name, text in imported_modules(node_modules / PACKAGES[package]).items()})
    read_input = "const input = await request.json();" if script.input else ""
    code = f"{imports} export default {{ async fetch(request) {{ {read_input} return Response.json({{ result: {expression} }}) }} }}"
    probe = {"code": "export default { fetch: () => Response.json(0) }"}
    with peers.workerd_server(harness, f"const MODULES = {json.dumps(modules)};{LOADER}", probe) as address:
        yield http_runner(address, "/", code, **{name: json.dumps(value) for name, value in script.fields.items()})


@contextlib.contextmanager
def monty_runner(python: Path, script: Script, runs_per_process: int) -> Iterator[Runner]:
    command = [str(python), str(Path(__file__).with_name("monty_runner.py")), str(runs_per_process)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def run() -> tuple[float, Json]:
            print(json.dumps(f"{script.python} # {next(SERIAL_NUMBERS)}"), file=process.stdin, flush=True)
            elapsed_ms, result = json.loads(next(iter(process.stdout or []), "") or sys.exit(f"{script.name} failed in Monty"))
            return elapsed_ms, result

        yield run


def measure(harness: Harness, script: Script, runners: dict[str, Runner], expected: Json) -> Times:
    """Returns each runner's median time per round. The runners take turns, and every result must equal `expected`."""

    def checked_ms(name: str) -> float:
        elapsed_ms, result = runners[name]()
        if result != expected:
            sys.exit(f"{script.name}: {name} returned {result!r} instead of {expected!r}")
        return elapsed_ms

    # The first run creates the session and installs packages.
    for name in runners:
        checked_ms(name)
    # A runner's runs are consecutive, so that the work it does after a response delays itself and not the next runner.
    rounds = [{name: [checked_ms(name) for _ in range(RUNS_PER_ROUND)] for name in runners} for _ in range(harness.rounds)]
    return {name: [statistics.median(times[name]) for times in rounds] for name in runners}


def geometric_means(scripts: list[Times]) -> Times:
    rounds = {case: zip(*(times[case] for times in scripts), strict=True) for case in scripts[0]}
    return {case: [statistics.geometric_mean(values) for values in rounds[case]] for case in rounds}


def speed(subject: str, times: Times, mode: str, peer: str, goal: str = "", headline: str = "") -> Comparison:
    """The peer's time divided by ours, so a ratio above 1 means that mcp-v8 is faster."""
    baseline = ratios(times[peer], times.get(f"baseline {mode}"))
    return Comparison(f"{subject}: {peer} ÷ {mode}", "ms", times[peer], times[f"current {mode}"], goal, baseline, headline)


def summarize(scripts: dict[str, Times], mode: str, peer: str, goal: str = "") -> Iterator[Comparison]:
    if not scripts:
        return
    headline = f"{len(scripts)} realistic scripts, {mode}, against {peer} (1 client)" if goal else ""
    yield speed(f"**Geometric mean of {len(scripts)} scripts**", geometric_means(list(scripts.values())), mode, peer, goal, headline)
    ranking = sorted(scripts, key=lambda name: speed(name, scripts[name], mode, peer).ratio)
    yield speed(f"Worst, `{ranking[0]}`", scripts[ranking[0]], mode, peer, "≥ 1" if goal and mode == "stateless" else "")
    yield speed(f"Best, `{ranking[-1]}`", scripts[ranking[-1]], mode, peer)


def beside_workerd(harness: Harness) -> Iterator[Comparison]:
    scripts, compared = script_catalog.load(), {}
    with contextlib.ExitStack() as stack:
        flags, node_modules = [], ""
        if any(script.packages for script in scripts):
            registry, node_modules = stack.enter_context(npm_registry())
            flags = ["--npm-registry", registry, "--allow-packages", ",".join(PACKAGES)]
        nodes = stack.enter_context(harness.nodes(*flags))
        for address in nodes.values():
            store_engine(address)
        for script in scripts:
            runners = {f"{build} {mode}": node_runner(address, script, mode) for build, address in nodes.items() for mode in MODES}
            if script.no_workerd:
                times = measure(harness, script, runners, evaluate_in_nodejs(script.expression, script.imports))
                name = f"`{script.name}`: in a session ÷ stateless. Not compared with workerd, because {script.no_workerd}"
                yield Comparison(name, "ms", times["current in a session"], times["current stateless"])
                continue
            with workerd_runner(harness, script, Path(node_modules)) as workerd:
                compared[script.name] = measure(harness, script, {**runners, "workerd": workerd}, workerd()[1])
            yield from (speed(f"`{script.name}`", compared[script.name], mode, "workerd") for mode, goal in MODES.items() if goal)
    for mode, goal in MODES.items():
        yield from summarize(compared, mode, "workerd", goal)
        if compared and "baseline" in harness.programs:
            means = geometric_means(list(compared.values()))
            yield Comparison(f"Geometric mean, {mode}: baseline ÷ current", "ms", means[f"baseline {mode}"], means[f"current {mode}"])


def beside_monty(harness: Harness) -> Iterator[Comparison]:
    python, empty, compared = peers.python_with("pydantic-monty"), Script("1 + 2", "1 + 2", python="1 + 2"), {}
    with harness.nodes() as nodes:
        for script in (empty, *(script for script in script_catalog.load() if script.python)):
            with contextlib.ExitStack() as stack:
                runners = {f"{build} stateless": http_runner(address, "/api/exec", script.code) for build, address in nodes.items()}
                runners |= {name: stack.enter_context(monty_runner(python, script, runs)) for name, runs in MONTY_RUNS_PER_PROCESS.items()}
                compared[script.name] = measure(harness, script, runners, runners["current stateless"]()[1])
    empty_times = compared.pop(empty.name)
    for peer in MONTY_RUNS_PER_PROCESS:
        yield speed(f"`{empty.name}`", empty_times, "stateless", peer)
        yield from summarize(compared, "stateless", peer)


def stored_bytes(harness: Harness) -> Iterator[Comparison]:
    """The deltas of a session that runs every script without packages five times."""
    if "baseline" not in harness.programs:
        return
    scripts = [script for script in script_catalog.load() if not script.packages] * RUNS_PER_ROUND

    def kib_per_run(client: Client, session: str) -> float:
        total_bytes = 0
        for script in scripts:
            client.run(script.imports + script.expression, session=session, **script.fields)
            total_bytes += client.call(f"/api/sessions/{session}/log?limit=1")["commits"][0]["delta_bytes"]
        return total_bytes / len(scripts) / 1024

    with harness.nodes() as nodes:
        sizes = {build: [kib_per_run(Client(address), f"s{n}") for n in range(harness.rounds)] for build, address in nodes.items()}
    yield Comparison("Stored changes of a realistic script ÷ baseline", "KiB", sizes["current"], sizes["baseline"])
