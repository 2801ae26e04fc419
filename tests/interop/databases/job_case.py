"""Runs a job of drivers.toml or libraries.toml in a session, and compares its output with that of Node.js or CPython."""

import json
import subprocess
import tomllib
import zipfile
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tests.harness.conda_fixtures import conda_program
from tests.harness.databases import PASSWORD
from tests.harness.index_fixture import index_fixture
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import TIMEOUT_SECS
from tests.product.python.fixtures import unique
from tests.product.python.references import native_programs

from . import nodes, servers

BUSY_LOOPS = {"javascript": "for (;;);", "python": "while True: pass"}


@dataclass(frozen=True)
class Job:
    language: str
    server: str
    runs: tuple[str, ...]
    # Reads what the runs have written. It can be repeated.
    check: str
    # Creates the client again, if it is not a pool.
    reconnect: str = ""
    # The library closes a connection on which a blocking command waits, which gives a warning.
    abandons_commands: bool = False

    def preamble(self, *, has_login):
        """Defines `url`, `ca` and `show`. With a login, `ca` is empty. Otherwise the driver logs in, over TLS."""
        variable = nodes.VARIABLES.get(self.server)
        url = json.dumps(nodes.tls_url(getattr(servers, self.server)()))
        authority = json.dumps(servers.certificate().authority.read_text())
        if self.language == "python":
            values = f"os.environ['{variable}'], None" if has_login else f"{url}, {authority}"
            return f"import os, ssl\nurl, ca = {values}\ntls = ca and ssl.create_default_context(cadata=ca)\nshow = print\n"
        values = f"url = process.env.{variable}, ca = undefined" if has_login else f"url = {url}, ca = {authority}"
        return f"const {values}, show = (...values) => console.log(JSON.stringify(values));\n"


def load_jobs(name):
    jobs = tomllib.loads(Path(__file__).with_name(name).read_text())
    return {name: Job(**fields | {"runs": tuple(fields["runs"])}) for name, fields in jobs.items()}


def job_variants(jobs):
    """Each job with the node's login, if its server can have one, and with the driver's own."""
    return {
        f"{name}-{'login' if has_login else 'direct'}": (job, has_login)
        for name, job in jobs.items()
        for has_login in ((True, False) if job.server in nodes.VARIABLES else (False,))
    }


@cache
def native_packages():
    directory = servers.temporary_directory()
    for wheel in [*nodes.wheel_fixture().glob("*.whl"), *index_fixture().glob("markupsafe-*.whl")]:
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(directory)
    return directory


@cache
def native_outputs(job):
    """The output of each run, and of the check."""
    directory = servers.temporary_directory()
    steps = [*job.runs, job.check]
    if job.language == "python":
        source = "".join(f"{step}\nprint('---')\n" for step in steps)
        command = [native_programs() / "python", "job.py"]
    else:
        source = "".join(f"{step};\nconsole.log('---');\n" for step in steps) + "process.stdout.write('', () => process.exit());"
        command = [conda_program("node"), "job.mjs"]
        (directory / "node_modules").symlink_to(npm_fixture("databases") / "node_modules")
    (directory / command[1]).write_text(job.preamble(has_login=False) + source)
    environment = {"TZ": "UTC", "HOME": str(directory), "PYTHONPATH": str(native_packages())}
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECS)
    assert done.returncode == 0, f"the job fails natively: {done.stderr[-3000:]}"
    outputs = [output.strip() for output in done.stdout.split("---\n")[:-1]]
    assert len(outputs) == len(steps), done.stdout
    assert all(outputs), done.stdout
    return outputs


def check_job(job, *, has_login, node):
    """Runs the job, and then repeats its check after each kind of loss."""
    *expected_runs, expected_check = native_outputs(job)
    server = getattr(servers, job.server)()
    session = node.new_session() if job.language == "javascript" else unique()

    def run(code, name=session, **fields):
        reply = node.client.run(code, session=name, language=job.language, **fields)
        assert not has_login or PASSWORD not in json.dumps(reply)
        return reply

    def expect(code, output, name=session, *, is_lost=False):
        reply = run(code, name)
        assert reply["status"] == "completed", (reply, code)
        assert reply.get("output", "").strip() == output, (output, reply, code)
        if job.abandons_commands and code in job.runs:
            reply["warnings"] = [warning for warning in reply.get("warnings", []) if "ended before its last write" not in warning]
        check_warnings(reply, is_lost=is_lost)

    def expect_loss(cause, name=session):
        print(f"after {cause}", end=", ")
        if job.reconnect:
            failed = run(job.check, name)
            assert failed["status"] == "failed", failed
            check_warnings(failed, is_lost=True)
            expect(job.reconnect, "", name)
        else:
            expect(job.check, expected_check, name, is_lost=True)
        expect(job.check, expected_check, name)

    expect(job.preamble(has_login=has_login), "")
    for code, output in zip([*job.runs, job.check], [*expected_runs, expected_check], strict=True):
        expect(code, output)

    fork = unique()
    node.client.call("/api/sessions", {"name": fork, "from": session})
    expect_loss("a fork", fork)
    node.client.call(f"/api/sessions/{fork}", method="DELETE")
    expect(job.check, expected_check)

    assert run(BUSY_LOOPS[job.language], timeout_ms=2000)["status"] == "timed_out"
    expect_loss("a killed run")

    servers.close_connections(server)
    expect_loss("the server closed the connection")
    node.client.call(f"/api/sessions/{session}", method="DELETE")


def check_warnings(reply, *, is_lost):
    warnings = [warning for warning in reply.get("warnings", []) if "connection" in warning or "last write" in warning]
    assert any("was lost" in warning for warning in warnings) if is_lost else not warnings, reply
