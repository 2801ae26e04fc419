"""Runs each job of jobs.toml with placeholders, and natively with the secrets' values."""

import base64
import hmac
import json
import os
import subprocess
import time
import tomllib
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.harness.conda_fixtures import conda_program
from tests.harness.fixture_cache import CACHE_ROOT, cache_key, create_once
from tests.harness.npm_fixtures import npm_fixture
from tests.harness.pyodide_fixture import PypiWheel, download_from_pypi
from tests.harness.testbed import TIMEOUT_SECS
from tests.interop.npm_workloads.package_case import JavaScriptClient, registry
from tests.product.python.fixtures import PythonNode, runtime_server, unique, using
from tests.product.python.references import native_programs

HERE = Path(__file__).parent
JOBS = {
    f"{language}-{name}": {"language": language, **job}
    for language, jobs in tomllib.loads((HERE / "jobs.toml").read_text()).items()
    for name, job in jobs.items()
}
WEBHOOK_KEY = bytes(range(232, 256))
KEYS = {"HOOK": "a made-up key for signing webhooks", "WHSEC": f"whsec_{base64.b64encode(WEBHOOK_KEY).decode()}", "HEX": "A1b2" * 16}
CONFIG = """
allow-packages = ["*"]
timeout-secs = 300
task-park-ms = 100
secrets.TOKEN = { value = "a-made-up-token", hosts = ["api.example"] }
secrets.AWS_ACCESS_KEY_ID = { value = "AKIAMADEUP", hosts = ["aws.example"] }
secrets.AWS_SECRET_ACCESS_KEY = { value = "a-made-up-aws-key", hosts = ["aws.example"], sign = "aws4", key-id = "AWS_ACCESS_KEY_ID" }
""" + "".join(f'secrets.{name} = {{ value = "{value}", sign = "hmac" }}\n' for name, value in KEYS.items())
PREAMBLES = {
    "javascript": """
import crypto from "node:crypto";
const { env } = process, show = (...values) => console.log(JSON.stringify(values));
const hmac = (key, data = "message", name = "sha256") => crypto.createHmac(name, key).update(data).digest("hex");
const subtleKey = (key) => crypto.subtle.importKey("raw", Buffer.from(key), { name: "HMAC", hash: "SHA-256" }, false, ["sign", "verify"]);
const fails = (action) => Promise.try(action).then(() => false, (error) => error.message.slice(0, 20));
""",
    "python": """
import base64, hashlib, hmac, secrets, sys
from os import environ as env
sys.path.append(input["packages"])
body = input["body"].encode()
def fails(action):
    try:
        action()
    except Exception as error:
        return type(error).__name__
""",
}


def python_packages() -> Path:
    versions = HERE / "versions.json"

    def install(directory: Path) -> None:
        download_from_pypi([PypiWheel(name, **pin) for name, pin in json.loads(versions.read_text()).items()], directory)
        for wheel in directory.glob("*.whl"):
            with zipfile.ZipFile(wheel) as archive:
                archive.extractall(directory / "site")

    return create_once(CACHE_ROOT / "python" / f"signatures-{cache_key(versions)}", install) / "site"


@pytest.fixture(scope="module")
def client() -> Iterator[JavaScriptClient]:
    with using(Path(os.environ["PROGRAM"])):
        node = PythonNode("--allow-commands=true", f"--mount=site={python_packages()}", "--npm-timeout-secs=120", config=CONFIG)
        config = node.directory / "config.toml"
        config.write_text(config.read_text().replace(runtime_server().registry_url, registry(), 1))
        with node:
            yield JavaScriptClient(node.port)


def delivery() -> dict[str, Any]:
    """A webhook with the headers of three senders."""
    body, now = '{"id": "evt_1", "object": "event", "text": "é"}', int(time.time())
    standard = base64.b64encode(hmac.digest(WEBHOOK_KEY, f"msg_1.{now}.{body}".encode(), "sha256")).decode()
    return {
        "body": body,
        "token": KEYS["HOOK"],
        "github": f"sha256={hmac.digest(KEYS['HOOK'].encode(), body.encode(), 'sha256').hex()}",
        "stripe": f"t={now},v1={hmac.digest(KEYS['WHSEC'].encode(), f'{now}.{body}'.encode(), 'sha256').hex()}",
        "standard": {"webhook-id": "msg_1", "webhook-timestamp": str(now), "webhook-signature": f"v1,{standard}"},
        "packages": "/mnt/site",
    }


def native_output(language: str, code: str, directory: Path) -> str:
    given = json.dumps(delivery() | {"packages": str(python_packages())})
    if language == "python":
        program, script, start = native_programs() / "python", "job.py", f"input = {given}"
    else:
        program, script, start = conda_program("node"), "job.mjs", f"const input = {given};"
        (directory / "node_modules").symlink_to(npm_fixture("signatures") / "node_modules")
    (directory / script).write_text(start + code)
    done = subprocess.run([program, script], cwd=directory, env=KEYS, capture_output=True, text=True, timeout=TIMEOUT_SECS)
    assert (done.returncode, bool(done.stdout)) == (0, True), done.stderr
    return done.stdout.strip()


@pytest.mark.parametrize("name", JOBS)
def test_job(client: JavaScriptClient, name: str, tmp_path: Path) -> None:
    job = JOBS[name]
    code = PREAMBLES[job["language"]] + job["code"]
    files = {file: (npm_fixture("signatures") / file).read_text() for file in ("package.json", "package-lock.json")}
    reply = client.run(code, language=job["language"], input=delivery(), files=files)
    if "refusal" in job:
        assert job["refusal"] in reply.get("error", {}).get("message", ""), reply
    else:
        assert reply["status"] == "completed", reply
        assert reply["output"].strip() == native_output(job["language"], code, tmp_path)


@pytest.mark.parametrize(
    ("language", "start", "finish"),
    [
        ("javascript", 'const mac = crypto.createHmac("sha256", env.HOOK).update(input.body)', 'mac.digest("hex")'),
        ("python", 'mac = hmac.new(env["HOOK"].encode(), body, "sha256")', "mac.hexdigest()"),
    ],
)
def test_an_unfinished_hmac_survives_a_fork_and_a_parked_task(client: JavaScriptClient, language: str, start: str, finish: str) -> None:
    expected, session, fork = delivery()["github"].removeprefix("sha256="), unique(), unique()
    start = PREAMBLES[language] + start
    client.result(f"{start}\n0", language=language, session=session, input=delivery())
    client.call("/api/sessions", {"name": fork, "from": session})
    assert client.result(finish, language=language, session=fork) == expected
    task = client.task(f'{start}\nawait signal("go")\n{finish}', language=language, input=delivery())
    task.waiting("parked")
    task.signal("go", True)
    assert task.result() == expected


def test_aws_libraries_may_sign_with_placeholders(client: JavaScriptClient) -> None:
    """The node signs their requests again. These are the SDK's signing key, its cache key and its canonical request."""
    code = """
        const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: key, TOKEN } = env;
        const request = `GET\\n/\\n\\nhost:a\\nx-amz-security-token:${TOKEN}`;
        [hmac(`AWS4${key}`, "20260101"), hmac(key, id), crypto.hash("sha256", request), key]"""
    signing_key, cache_name, request_hash, placeholder = client.result(PREAMBLES["javascript"] + code)
    assert signing_key == hmac.digest(f"AWS4{placeholder}".encode(), b"20260101", "sha256").hex()
    assert len(cache_name) == len(request_hash) == 64


def test_commands_get_neither_placeholders_nor_empty_keys(client: JavaScriptClient) -> None:
    refused = client.run('printf a | openssl dgst -sha256 -hmac "$HOOK"', language="bash")
    assert (refused["exit_code"], "HOOK is a secret of the node" in refused["output"]) == (1, True), refused
    for script, env in [('HOOK=own; echo "$HOOK"', {}), ('echo "$HOOK"', {"HOOK": "own"}), ('[ -n "$HOOK" ] || echo own', {})]:
        assert client.run(script, language="bash", env=env)["output"].strip() == "own"
    assert "HOOK" not in client.result('require("node:child_process").execSync("env").toString()')
    assert "TOKEN" not in client.result('import subprocess; subprocess.check_output(["env"], text=True)', language="python")
