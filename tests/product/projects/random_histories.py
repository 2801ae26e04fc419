"""Runs random histories of edits, applies, undos and kills against a node, with git as the judge.

In each round, an agent and a person edit, rename and delete files and ignore rules. Then the agent's changes are applied,
or the last apply is undone. `git ls-files`, `git check-ignore` and `git merge-file` predict the reply and every byte of the
project, and `git apply` checks the diff since the last apply.
"""

import argparse
import http.client
import json
import os
import random
import shlex
import shutil
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.harness.testbed import Node, ScriptedModel, wait_until

ROUNDS_PER_AGENT = 20
PATIENCE_SECS = 120
LOCK = ".mcp-v8-apply-lock"
DIRECTORIES = ["", "src/", "dist/", "src/out/"]
NAMES = ["a.js", "b.js", "c.map", "d.log", ".env", "é f.txt"]
PATTERNS = ["dist/", "out", "*.log", "!d.log", "*.{js,map}", "/a.js", "**/b.js", "[cd].*", ".env", "src/*", "!src/", "!*.js", "*"]
CONFLICT = object()
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def request(url, body=None):
    data = None if body is None else json.dumps(body).encode()
    try:
        response = OPENER.open(urllib.request.Request(url, data, {"Content-Type": "application/json"}), timeout=PATIENCE_SECS)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        text = response.read()
        return response.status, json.loads(text) if "json" in response.headers.get("Content-Type", "") else text


def accepted(url, body=None):
    status, reply = request(url, body)
    assert status < http.HTTPStatus.MULTIPLE_CHOICES, (url, status, reply)
    return reply


def git(directory, *arguments, stdin=b"", codes=(0,)):
    done = subprocess.run(["git", *arguments], cwd=directory, input=stdin, capture_output=True, check=False)
    assert done.returncode in codes, done
    return done


def names(output):
    return set(output.stdout.decode().split("\0")[:-1])


def read_tree(root):
    tree = {}
    for directory, children, files in os.walk(root):
        children[:] = [child for child in children if child != ".git"]
        tree |= {str(Path(directory, name).relative_to(root)): Path(directory, name).read_bytes() for name in files}
    return tree


def write_tree(root, tree):
    for path, contents in tree.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        if contents is None:
            (root / path).unlink(missing_ok=True)
        else:
            (root / path).write_bytes(contents)


def differences(old, new):
    return {path: (old.get(path), new.get(path)) for path in sorted({*old, *new}) if old.get(path) != new.get(path)}


class Author:
    """Writes random shell commands. All lines that they write differ, so each diff has only one correct form."""

    def __init__(self, rng):
        self.rng = rng
        self.lines = 0

    def line(self, path):
        self.lines += 1
        if path.endswith("ignore"):
            return f"{self.rng.choice(PATTERNS)}{' ' * self.lines}\n"
        return f"line {self.lines}" + self.rng.choice(["\n", "\n", "\r\n"])

    def new_file(self, path):
        count = self.rng.randint(1, 2) if path.endswith("ignore") else self.rng.randint(4, 12)
        return self.rng.choice(["", "", "\ufeff"]) + "".join(self.line(path) for _ in range(count))

    def path(self):
        return self.rng.choice(DIRECTORIES) + self.rng.choice([*NAMES, ".gitignore"])

    def command(self, tree):
        action = self.rng.choice(["edit"] * 8 + ["add", "add", "rm", "mv", "git mv", "git add"]) if tree else "add"
        new = self.path()
        # Both authors prefer the same files, so that many applies have to merge.
        path = new if action == "add" else self.rng.choice(sorted(tree)[-self.rng.choice([3, 99]) :])
        quoted = shlex.quote(path)
        if action in ("mv", "git mv"):
            if "ignore" in path + new:
                return "true"
            return f"mkdir -p ./{os.path.dirname(new)}; {action} {quoted} {shlex.quote(new)} 2>/dev/null || true"
        if action in ("rm", "git add"):
            return f"{action} -f {quoted}"
        if action == "add":
            text = self.new_file(path)
        else:
            lines = tree[path].decode().splitlines(keepends=True)
            start = self.rng.randint(0, len(lines))
            lines[start : start + self.rng.randint(0, 1)] = [self.line(path) for _ in range(self.rng.randint(0, 2))]
            text = "".join(lines)
        return f"mkdir -p ./{os.path.dirname(path)}; printf %s {shlex.quote(text)} >{quoted}"

    def edit(self, directory, count):
        """Runs commands in a directory, and returns them as a script."""
        commands = ["true"]
        for _ in range(count):
            commands.append(self.command(read_tree(directory)))
            subprocess.run(["sh", "-ec", commands[-1]], cwd=directory, check=True)
        return "\n".join(commands)


class History:
    """One project and one agent. `mirror` gets the same commands as the agent's workspace."""

    def __init__(self, root, seed, node, model, counts):
        self.rng = random.Random(seed)
        self.author = Author(self.rng)
        self.node, self.model, self.counts = node, model, counts
        self.project, self.mirror, self.scratch = root / "projects" / "shop", root / "mirror", root / "scratch"
        for directory in (self.project, self.mirror):
            shutil.rmtree(directory, ignore_errors=True)
            git(root, "init", directory)
        files = {path: self.author.new_file(path).encode() for path in [self.author.path() for _ in range(16)]}
        write_tree(self.project, files | {".git/info/exclude": self.author.new_file("ignore").encode()})
        write_tree(root, {".config/git/ignore": self.author.new_file("ignore").encode()})
        git(self.project, "add", "-f", *self.rng.sample(sorted(files), 4))
        self.start = {path: files[path] for path in names(git(self.project, "ls-files", "-zco", "--exclude-standard"))}
        self.applied = self.start
        self.undoable = None
        write_tree(self.mirror, self.start)
        git(self.mirror, "add", "-f", *names(git(self.project, "ls-files", "-z")))

        agent = accepted(f"{node.url}/api/agents", {"prompt": "wait", "project": "shop", "model": "anthropic/scripted"})
        self.agent = f"/api/agents/{agent['agent_id']}"
        self.wait_for_agent()
        listing = {"session": agent["session"], "language": "bash", "code": "find . -name .git -prune -o -type f -printf '%P\\n'"}
        copied = set(accepted(f"{node.url}/api/exec", listing)["output"].splitlines())
        assert copied == set(self.start), f"the copy differs from git's list in {copied ^ set(self.start)}"

    def wait_for_agent(self):
        wait_until("the agent to be idle", lambda: accepted(f"{self.node.url}{self.agent}?wait=30")["status"] == "idle")

    def fill_scratch(self, tree):
        shutil.rmtree(self.scratch, ignore_errors=True)
        self.scratch.mkdir()
        write_tree(self.scratch, tree)

    def merge_file(self, base, ours, theirs):
        if base == ours:
            return theirs
        if theirs in (base, ours):
            return ours
        if None in (base, ours, theirs):
            return CONFLICT
        self.fill_scratch({"base": base, "ours": ours, "theirs": theirs})
        merged = git(self.scratch, "merge-file", "-p", "ours", "base", "theirs", codes=range(128))
        self.counts["files merged by line"] += not merged.returncode
        return CONFLICT if merged.returncode else merged.stdout

    def merge(self, project, changes):
        changes = dict(changes)
        for old, (contents, after) in list(changes.items()):
            moved_to = [new for new, change in changes.items() if change == (None, contents) and new not in project]
            if contents and after is None and moved_to and old in project:
                changes |= {old: (project[old], None), moved_to[0]: (None, project[old])}
        merged = project | {path: self.merge_file(base, project.get(path), new) for path, (base, new) in changes.items()}
        return {path: contents for path, contents in merged.items() if contents is not None}

    def ignored(self, project, workspace):
        rules = {}
        for path in [f"{directory}.gitignore" for directory in DIRECTORIES]:
            merged = self.merge_file(self.applied.get(path), project.get(path), workspace.get(path))
            rules[path] = workspace.get(path) if merged is CONFLICT else merged
        self.fill_scratch(rules)
        new = set(workspace) - {*self.start, *self.applied} - names(git(self.mirror, "ls-files", "-z"))
        stdin = "".join(f"{path}\0" for path in new).encode()
        arguments = [f"--git-dir={self.project}/.git", "--work-tree=.", "check-ignore", "-z", "--stdin"]
        return names(git(self.scratch, *arguments, stdin=stdin, codes=(0, 1)))

    def play_round(self, kills):
        call = {"name": "bash", "input": {"command": self.author.edit(self.mirror, self.rng.randint(1, 4))}}
        accepted(f"{self.model.url}/scripts", {"work": [{"calls": [call]}]})
        accepted(f"{self.node.url}{self.agent}/messages", {"text": "work"})
        self.author.edit(self.project, self.rng.randint(0, 2))
        self.wait_for_agent()
        project = read_tree(self.project)
        if self.undoable and self.rng.randrange(4) == 0:
            applied, reverse = self.undoable
            if self.change("undo", reverse, set(), kills):
                self.applied, self.undoable = applied, None
            return
        workspace = read_tree(self.mirror)
        omitted = self.ignored(project, workspace)
        workspace = {path: contents for path, contents in workspace.items() if path not in omitted}
        self.fill_scratch(self.applied)
        git(self.scratch, "apply", "--allow-empty", stdin=accepted(f"{self.node.url}{self.agent}/diff?since=apply"))
        assert read_tree(self.scratch) == workspace, ("wrong diff", differences(read_tree(self.scratch), workspace))
        pending = differences(self.applied, workspace)
        if self.change("apply", pending, omitted, kills) and pending:
            self.undoable = self.applied, differences(read_tree(self.project), project)
            self.applied = workspace

    def change(self, operation, changes, omitted, kills):
        """Requests an apply or an undo, checks the result, and returns whether it was accepted."""
        before = read_tree(self.project)
        expected = self.merge(before, changes)
        conflicts = [path for path, contents in expected.items() if contents is CONFLICT]
        if kills and not conflicts and expected != before:
            status = self.kill_during(operation)
            if read_tree(self.project) == expected:
                self.counts["kills, then completed"] += 1
                return True
            assert status is None and read_tree(self.project) == before, (status, differences(before, read_tree(self.project)))
            self.counts["kills, then rolled back"] += 1
        status, reply = request(f"{self.node.url}{self.agent}/{operation}", {})
        after = read_tree(self.project)
        if conflicts:
            assert (status, reply.get("code"), after) == (409, "project_conflict", before), (reply, conflicts)
            write_tree(self.project, {path: self.rng.choice(changes[path]) for path in conflicts})
        else:
            assert (status, after) == (200, expected), (reply, differences(after, expected))
            assert (reply["files_changed"], set(reply["files_omitted"])) == (list(differences(before, after)), omitted), reply
        self.counts["conflicts" if conflicts else operation] += 1
        return not conflicts

    def kill_during(self, operation):
        """Kills the node in the middle of a request, and restarts it. Returns the reply's status if there was one."""
        stage = self.rng.choice(["lease", "manifest", "manifest", "committed"])
        delay_secs = self.rng.random() / 1000

        def is_reached():
            return any(stage in files for _, _, files in os.walk(self.project / LOCK))

        with ThreadPoolExecutor() as pool:
            reply = pool.submit(request, f"{self.node.url}{self.agent}/{operation}", {})
            wait_until(f"the stage {stage}", lambda: reply.done() or is_reached(), interval_secs=0)
            time.sleep(delay_secs)
            self.node.kill()
        self.node.restart()
        wait_until("the project to be unlocked", lambda: not (self.project / LOCK).exists())
        return None if reply.exception() else reply.result()[0]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--rounds", type=int, default=40)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the first agent's seed; each agent adds 1")
    arguments = parser.parse_args()
    counts = Counter()
    with tempfile.TemporaryDirectory() as root, ScriptedModel("--no-bodies") as model:
        Path(root, "projects").mkdir()
        git_environment = {"HOME": root, "XDG_CONFIG_HOME": f"{root}/.config", "GIT_CONFIG_NOSYSTEM": "1", "GIT_CEILING_DIRECTORIES": root}
        os.environ.update(git_environment)
        environment = {**git_environment, **model.node_environment, "PROJECTS_PATH": f"{root}/projects"}
        with Node(arguments.program, "--allow-commands", environment=environment) as node:
            for seed, first in enumerate(range(0, arguments.rounds, ROUNDS_PER_AGENT), arguments.seed):
                print(f"round {first}: seed {seed}", flush=True)
                history = History(Path(root), seed, node, model, counts)
                for number in range(min(ROUNDS_PER_AGENT, arguments.rounds - first)):
                    history.play_round(kills=number % 10 == seed % 10)
    print(f"{arguments.rounds} rounds agree with git:", "; ".join(f"{name}: {count}" for name, count in sorted(counts.items())))


if __name__ == "__main__":
    main()
