"""Agents whose scripted tool calls each add a line to a file. The file must agree with what the model was told.

* `agent-ended`: the value lists the scripted tools, and the result is an `AgentState`.
* `drained`: the agent met a drain and no other fault.
* `workspace-write`: a user's run in the workspace. The value is the agent's status at that time.
* `orphans`: the result lists the workspaces that have no agent.
"""

import contextlib
import time
from collections.abc import Iterator
from dataclasses import dataclass
from random import Random

from ..history import History, Json, Operation, by_name, observation, of_kind
from ..nodes import Node
from ..timing import join, poll, spawn
from .base import InconclusiveError, Workload, lost_its_node

TOOLS = ("edit", "bash", "run_js")
INTERRUPTED = "interrupted, outcome unknown, workspace unchanged"


@dataclass
class AgentState:
    status: str
    # For each tool result, its text if it is an error.
    errors: list[str | None]
    # The numbers of the calls that took effect, in order.
    effects: list[int]


def step(tool: str, **arguments: str) -> Json:
    """A turn of the scripted model. It streams slowly, so that faults also hit model calls."""
    return {"calls": [{"name": tool, "input": arguments}], "delay_ms": 20}


def numbered_step(number: int, tool: str) -> Json:
    """A turn whose call inserts its number before the last line of calls.txt. Only the first turn may use `write`."""
    if tool == "write":
        return step(tool, file_path="calls.txt", content=f"{number}\nend\n")
    if tool == "edit":
        return step(tool, file_path="calls.txt", old_string="end", new_string=f"{number}\nend")
    if tool == "bash":
        return step(tool, command=f"sed -i 's/end/{number}\\nend/' calls.txt && sleep 0.2")
    edited = f'fs.readFileSync("calls.txt", "utf8").replace("end", "{number}\\nend")'
    return step(tool, code=f'{{ const fs = await import("node:fs"); fs.writeFileSync("calls.txt", {edited}) }}')


class AgentWorkload(Workload):
    """The steps that all workloads with agents share."""

    def script(self, name: str, steps: list[Json]) -> Json:
        """Installs a script in the model, and returns the request for an agent that follows it."""
        prompt = f"<{name}>"
        self.cluster.wait("the model to accept a script", lambda: self.cluster.model.request("POST", "/scripts", {prompt: steps}).is_final)
        return {"prompt": prompt, "title": name, "model": "anthropic/scripted"}

    def start_agent(self, name: str, node: Node, request: Json) -> str:
        return str(self.post(Operation("agent-start", name), node, "/api/agents", request)["agent_id"])

    def wait_for_agent(self, node: Node, agent_id: str) -> Json:
        def stopped() -> Json | None:
            agent = self.get(node, f"/api/agents/{agent_id}?wait=2").json
            return None if agent["status"] in ("running", "waiting") else agent

        return self.cluster.wait(f"agent {agent_id} to stop", stopped)

    def tool_errors(self, node: Node, agent_id: str) -> list[str | None]:
        events = self.get(node, f"/api/agents/{agent_id}/log").json["events"]
        return [event["text"] if event["is_error"] else None for event in events if event["type"] == "tool_result"]


class Agents(AgentWorkload):
    clients_per_sec = 0.4

    def client(self, number: int, node: Node, random: Random) -> None:
        name = f"agent{number}"
        tools = ["write", *random.sample(TOOLS, len(TOOLS)), random.choice(TOOLS)]
        agent_id = self.start_agent(name, node, self.script(name, [numbered_step(*call) for call in enumerate(tools)]))
        if random.random() < 0.2:
            time.sleep(random.uniform(0, 1))
            self.delete(name, node, agent_id)
        else:
            self.record_end(name, node, agent_id, tools)

    def delete(self, name: str, node: Node, agent_id: str) -> None:
        self.send_until_final(Operation("agent-delete", name), node, "DELETE", f"/api/agents/{agent_id}")

    def record_end(self, name: str, node: Node, agent_id: str, tools: list[str]) -> None:
        agent = self.wait_for_agent(node, agent_id)
        file = self.get(node, f"/api/sessions/agent-{agent_id}/files/calls.txt")
        effects = [int(line) for line in file.body.split()[:-1]] if file.status == 200 else []
        state = AgentState(agent.get("error") or agent["status"], self.tool_errors(node, agent_id), effects)
        self.history.append(observation("agent-ended", name, tools, state))

    def orphans(self, node: Node) -> list[str]:
        sessions = self.get(node, "/api/sessions?prefix=agent-&limit=1000").json["sessions"]
        agents = self.get(node, "/api/agents?limit=1000").json["agents"]
        return sorted({session["name"] for session in sessions} - {agent["session"] for agent in agents})

    def finish(self) -> None:
        # The cluster may remove an abandoned workspace in the background.
        poll(lambda: not self.orphans(self.nodes[0]), self.cluster.deadline(), 1)
        self.history.append(observation("orphans", "workspaces", result=self.orphans(self.nodes[0])))

    @contextlib.contextmanager
    def held_agent(self, name: str, node: Node, tools: list[str]) -> Iterator[str]:
        """Starts an agent, and holds the model call that produces its last tool call."""
        model = self.cluster.model
        steps = [numbered_step(*call) for call in enumerate(tools)]
        agent_id = self.start_agent(name, node, self.script(name, [*steps[:-1], {**steps[-1], "hold": True}]))
        try:
            self.cluster.wait("a model call", lambda: model.request("GET", "/held?wait=1").status == 200)
            yield agent_id
        finally:
            self.script(name, steps)
            model.request("POST", "/release")

    def drain_during_model_call(self, name: str, node: Node, random: Random) -> None:
        """Drains an agent's node while the model produces a command."""
        tools = ["write", random.choice(["edit", "run_js"]), "bash"]
        with contextlib.ExitStack() as cleanup:
            with self.held_agent(name, node, tools) as agent_id:
                task_path = f"/api/tasks/{self.get(node, f'/api/agents/{agent_id}').json['task_id']}"
                victim = self.cluster.node(self.get(node, task_path).json["node"])
                cleanup.callback(self.cluster.admin, "undrain", victim.name)
                # The command may wait for the agent, and therefore for the model.
                cleanup.callback(spawn(self.cluster.admin, "drain", victim.name).join)
                self.cluster.wait(f"{victim} to refuse work", lambda: victim.request("POST", "/api/exec", {"code": "0"}).code == "draining")
            self.record_end(name, victim.others()[0], agent_id, tools)
        if lost_its_node(self.get(node, task_path).json):
            raise InconclusiveError("the agent's node was lost")
        self.history.append(observation("drained", name))

    def write_to_workspace(self, name: str, node: Node, random: Random) -> None:
        """Runs code in the workspace of a running and then idle agent, with keys that resemble those of its tool calls."""

        def write(status: str) -> None:
            number = random.randrange(100, 1 << 30)
            for key in f"user-{number}", f"{agent_id}-retry-{number}", f"{agent_id}:{number}:1":
                operation = Operation("workspace-write", name, status, idempotency_key=key)
                self.send_until_final(operation, node, "POST", "/api/exec", {"session": f"agent-{agent_id}", "code": "globalThis.x = 1"})

        tools = ["write", "edit"]
        with self.held_agent(name, node, tools) as agent_id:
            write("running")
        self.record_end(name, node, agent_id, tools)
        write("idle")

    def delete_while_running(self, name: str, node: Node, random: Random) -> None:
        """Deletes agents just as their tool calls start."""
        for number in range(6):
            with self.held_agent(f"{name}-{number}", node, ["write"]) as agent_id:
                delay_secs = random.uniform(0.03, 0.15)
            time.sleep(delay_secs)
            self.delete(name, random.choice(self.nodes), agent_id)

    def kill_during_start(self, name: str, node: Node, random: Random) -> None:
        """Kills a node while it copies a project into a new workspace, and then retries the request."""
        project = self.cluster.projects / name
        project.mkdir()
        for number in range(100):
            (project / f"{number}.txt").write_text(random.randbytes(100).hex())
        request = {**self.script(name, [numbered_step(0, "write")]), "project": name}
        observer = node.others()[0]
        earlier = set(self.orphans(observer))
        first = Operation("agent-start", name, idempotency_key=name)
        client = spawn(self.send, first, node, "POST", "/api/agents", request)
        self.cluster.wait("a new workspace", lambda: not client.is_alive() or bool(set(self.orphans(observer)) - earlier), 0.01)
        with node.killed():
            join([client])
        retry = self.send_until_final(Operation("agent-start", name, idempotency_key=name), observer, "POST", "/api/agents", request)
        self.record_end(name, observer, retry.json["agent_id"], ["write"])
        if first.outcome != "unknown":
            raise InconclusiveError("the request ended before the kill")


def check(history: History) -> Iterator[str]:
    drained = by_name(history, "drained")
    for ended in of_kind(history, "agent-ended"):
        state: AgentState = ended.result
        if state.status != "idle" or len(state.errors) != len(ended.value):
            yield f"agent did not finish: {ended.name} has {state} for {ended.value}"
            continue
        if state.effects != [number for number, error in enumerate(state.errors) if error is None]:
            yield f"lost or repeated tool call: {ended.name} has {state} for {ended.value}"
        for tool, error in zip(ended.value, state.errors, strict=True):
            if error is not None and (tool, error) != ("bash", INTERRUPTED):
                yield f"tool call failed: {tool} of {ended.name} returned {error!r}"
            elif error is not None and ended.name in drained:
                yield f"command skipped by a drain: {ended.name} received {error!r}"
    for write in of_kind(history, "workspace-write"):
        if write.code == ("200" if write.value == "running" else "agent_state"):
            yield f"wrong workspace lock: {write} with the key {write.idempotency_key}"
    for orphans in of_kind(history, "orphans"):
        yield from (f"orphaned workspace: {session}" for session in orphans.result)
