"""Gives an agent the ten tasks in tasks.toml, and judges each by its test.

    python3 -m tests.product.agents.coding_tasks PROGRAM [MODEL]

With a MODEL, the provider's key must be in the environment. The script prints successes, turns and tokens.

Without one, a scripted model plays back known solutions. That checks the agent's loop, its tools and the tasks, and says
nothing about any model, so no success rate is printed and any failure makes the exit code 1.

The agent's changes are applied to a temporary copy of each project. The original test then runs in the node's sandbox,
so no code of the model runs on the host.
"""

import contextlib
import json
import os
import sys
import tempfile
import tomllib
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from tests.harness.testbed import Node, ScriptedModel

Json = Any

HERE = Path(__file__).resolve().parent
TASKS: dict[str, Json] = tomllib.loads((HERE / "tasks.toml").read_text())
TEST_FILE = "project.test.mjs"
TEST_IMPORTS = 'import assert from "node:assert/strict";\nimport test from "node:test";\n'
TURNS_MAX = 30
# A task that is still running after this many minutes counts as failed.
MINUTES_MAX = 15
JUDGE = """
const counts = { "test:pass": 0, "test:fail": 0 };
for await (const { type } of require("node:test").run({ files: [input] })) if (type in counts) counts[type]++;
counts
"""


def request(url: str, body: Json = None) -> Json:
    data = None if body is None else json.dumps(body).encode()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(urllib.request.Request(url, data, {"Content-Type": "application/json"})) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        sys.exit(f"{url}: {error.code} {error.read().decode()}")


def create_project(project: Path, task: Json) -> None:
    visible_test = {} if task.get("hidden") else {TEST_FILE: TEST_IMPORTS + task["test"]}
    for name, text in {**task["files"], **visible_test}.items():
        (project / name).parent.mkdir(parents=True, exist_ok=True)
        (project / name).write_text(text)


def passes(url: str, project: Path, task: Json) -> bool:
    paths = [path for path in project.rglob("*") if path.is_file() and not path.is_symlink()]
    files = {str(path.relative_to(project)): path.read_text(errors="replace") for path in paths}
    files[TEST_FILE] = TEST_IMPORTS + task["test"]
    counts = request(f"{url}/api/exec", {"code": JUDGE, "input": TEST_FILE, "files": files}).get("result")
    return bool(counts == {"test:pass": task["test"].count('test("'), "test:fail": 0})


def attempt(url: str, project: Path, model: str) -> tuple[bool, Json]:
    """Returns whether the agent solved the task, and the agent."""
    task = TASKS[project.name]
    if passes(url, project, task):
        sys.exit(f"{project.name}: the test passes before any change")
    new = {"prompt": task["prompt"], "project": project.name, "model": model, "budget": {"turns": TURNS_MAX}}
    address = f"{url}/api/agents/{request(f'{url}/api/agents', new)['agent_id']}"
    for _ in range(MINUTES_MAX):
        agent = request(f"{address}?wait=60")
        if agent["status"] != "running":
            break
    if agent["status"] in ("running", "waiting"):
        request(f"{address}/cancel", {})
    if agent["status"] != "idle":
        return False, agent
    if request(f"{address}/report")["files_changed"]:
        request(f"{address}/apply", {})
    return passes(url, project, task), agent


def scripted_model(directory: Path) -> ScriptedModel:
    scripts = {task["prompt"]: [{"calls": [call]} for call in task["solution"]] for task in TASKS.values()}
    (directory / "scripts.json").write_text(json.dumps(scripts))
    return ScriptedModel("--scripts", directory / "scripts.json")


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    model = sys.argv[2] if len(sys.argv) == 3 else None
    solved = turns = tokens = 0
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for name, task in TASKS.items():
            create_project(directory / "projects" / name, task)
        environment = os.environ if model else stack.enter_context(scripted_model(directory)).node_environment
        url = stack.enter_context(Node(sys.argv[1], environment=environment | {"PROJECTS_PATH": str(directory / "projects")})).url
        print("| Task | Result | Turns | Tokens |\n|---|---|---:|---:|")
        for name in TASKS:
            is_solved, agent = attempt(url, directory / "projects" / name, model or "anthropic/scripted")
            used = sum(agent["usage"].values())
            solved, turns, tokens = solved + is_solved, turns + agent["turns"], tokens + used
            stopped = agent.get("error") or (agent.get("waiting") or {}).get("reason") or agent["status"]
            result = "passed" if is_solved else "test failed" if stopped == "idle" else f"stopped: {stopped}"
            print(f"| {name} | {result} | {agent['turns']} | {used:,} |", flush=True)
    if model:
        print(f"\n{model}: {solved} of {len(TASKS)} tasks solved, {turns} turns, {tokens:,} tokens")
    elif solved == len(TASKS):
        print("\nThe scripted solutions work. This measures no model.")
    else:
        sys.exit("a scripted solution failed")


if __name__ == "__main__":
    main()
