"""Runs the client scenarios of the official MCP conformance suite.

    python3 -m tests.interop.mcp_conformance.client_scenarios PROGRAM [SCENARIO...]

Each scenario runs once for each protocol version that it lists. The exit code is 0
if exactly the scenarios in expected-failures.toml fail.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import Any
from urllib.parse import urljoin, urlsplit
from urllib.request import urlopen

from tests.harness.npm_fixtures import npm_fixture
from tests.harness.testbed import ROOT
from tests.interop.mcp_python_sdk.operated_node import Node, servers_flag

HERE = Path(__file__).resolve().parent
LOGINS_MAX = 3
ARGUMENTS = {"add_numbers": {"a": 1, "b": 2}, "valid_tool": {"region": "us-west1"}, "lookup_user": {"id": "1"}}
# The suite expects this client id, and never fetches it.
METADATA_URL = "https://conformance-test.local/client-metadata.json"


def published_issuer(url: str) -> str:
    """Looks up the server's provider, as an operator does before registering a client there."""
    with urlopen(urljoin(url, f"/.well-known/oauth-protected-resource{urlsplit(url).path}")) as response:
        return str(json.load(response)["authorization_servers"][0])


def oauth_settings(scenario: str, context: dict[str, Any], url: str) -> dict[str, str]:
    keys = {"client_id": "client-id", "client_secret": "client-secret", "issuer": "issuer"}
    keys |= {"private_key_pem": "private-key", "signing_algorithm": "signing-algorithm"}
    settings = {key: context[name] for name, key in keys.items() if name in context}
    if "issuer" not in settings and settings.keys() & {"client-secret", "private-key"}:
        settings["issuer"] = published_issuer(url)
    grant = "client-credentials" if "client-credentials" in scenario else "authorization-code"
    return {**settings, "grant": grant, "client-metadata-url": METADATA_URL}


def act_as_client(program: str, url: str, directory: Path) -> None:
    """Calls the scenario's tools from code. As the operator, runs the login command that an error asks for."""
    scenario = os.environ["MCP_CONFORMANCE_SCENARIO"]
    context = json.loads(os.environ.get("MCP_CONFORMANCE_CONTEXT", "{}"))
    servers = servers_flag(directory / "servers.json", {"s": {"url": url, "oauth": oauth_settings(scenario, context, url)}})
    script = """{
        const calls = input.calls ?? Object.keys(tools.s).map(name => ({name, arguments: input.arguments[name] ?? {}}));
        const errors = [];
        for (const call of calls) await tools.s[call.name](call.arguments).catch(error => errors.push(error.message));
        if (calls.length === 0) await tools.s.none().catch(error => error.code === "tool_not_found" || errors.push(error.message));
        return errors.join("\\n");
    }"""
    with Node(program, servers) as node:
        for logins in range(LOGINS_MAX + 1):
            error = node.run(script, input={"calls": context.get("toolCalls"), "arguments": ARGUMENTS})
            command = re.search("`mcp-v8 admin login (.*?)`", error)
            if not command or logins == LOGINS_MAX or (error := node.login(*command[1].split())):
                break
    # This scenario's server has no `tools/call`. The call only makes the node compile the schema.
    is_expected = scenario == "json-schema-ref-no-deref" and "-32601" in error
    sys.exit(None if is_expected or not error else error)


def run_suite(program: str, selected: list[str], directory: Path) -> None:
    package = npm_fixture("conformance") / "node_modules/@modelcontextprotocol/conformance"
    suite = ["node", "--import", HERE / "glob_shim.mjs", package / "dist/index.js"]
    listing = subprocess.run([*suite, "list", "--client"], check=True, capture_output=True, text=True).stdout
    scenarios = re.findall(r"- (\S+) \[(.*)\]", listing)
    runs = [(name, version) for name, versions in scenarios for version in versions.split(",") if name in (selected or [name])]
    # The suite passes a client without skills in these scenarios, but checks nothing.
    runs = [(name, version) for name, version in runs if not name.startswith("sep-2640")]
    assert runs, listing
    reasons = tomllib.loads((HERE / "expected-failures.toml").read_text())
    passed = unexpected = 0
    for name, version in runs:
        command = [*suite, "client", "--scenario", name, "--timeout", "120000"]
        command += ["--command", f"{sys.executable} -m {__spec__.name} --client {program}"]
        command += [] if version == "extension" else ["--spec-version", version]
        result = subprocess.run(command, cwd=ROOT, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        has_passed = result.returncode == 0 and "OVERALL: PASSED" in result.stdout and "Passed: 0/" not in result.stdout
        passed += has_passed
        print("pass" if has_passed else "FAIL", name, version, reasons.get(name, ""), flush=True)
        if has_passed == (name in reasons):
            unexpected += 1
            print(result.stdout)
    print(f"{passed} of {len(runs)} runs passed; {unexpected} differ from expected-failures.toml")
    sys.exit(unexpected > 0)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        match sys.argv[1:]:
            case ["--client", program, url]:
                act_as_client(program, url, Path(scratch))
            case [program, *selected]:
                run_suite(program, selected, Path(scratch))
            case _:
                sys.exit(__doc__)
