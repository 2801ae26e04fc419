"""Compares the sockets and TLS that drivers build on with those of Node.js and CPython, against Valkey and an SMTP server."""

import json
import subprocess
import tomllib
from functools import cache

import pytest

from tests.harness.conda_fixtures import conda_program
from tests.harness.databases import PASSWORD, Certificate
from tests.harness.testbed import TIMEOUT_SECS
from tests.product.python.fixtures import unique
from tests.product.python.references import native_programs

from . import nodes, servers

SCRIPTS = tomllib.loads((servers.HERE / "sockets.toml").read_text())


@cache
def other_authority():
    return Certificate(servers.temporary_directory()).authority.read_text()


def settings():
    valkey = servers.valkey()
    return {
        "port": valkey.port,
        "tls_port": valkey.tls_port,
        "smtp_port": servers.smtp().port,
        "closed_port": nodes.closed_port(),
        "password": PASSWORD,
        "ca": valkey.certificate.authority.read_text(),
        "other_ca": other_authority(),
    }


def compare(reply, *command):
    native = subprocess.run(command, cwd=servers.temporary_directory(), env={}, capture_output=True, text=True, timeout=TIMEOUT_SECS)
    assert native.returncode == 0, native.stderr
    assert native.stdout
    assert reply["status"] == "completed", reply["error"]
    assert reply["output"].splitlines() == native.stdout.splitlines()


@pytest.mark.parametrize("name", SCRIPTS["python"])
def test_python(name):
    code = "".join(f"{key} = {value!r}\n" for key, value in settings().items()) + SCRIPTS["preamble"]["python"] + SCRIPTS["python"][name]
    compare(nodes.python_node().client.run(code, session=unique()), native_programs() / "python", "-c", code)


@pytest.mark.parametrize("name", SCRIPTS["javascript"])
def test_javascript(name):
    constants = "".join(f"const {key} = {json.dumps(value)};\n" for key, value in settings().items())
    code = constants + SCRIPTS["preamble"]["javascript"] + SCRIPTS["javascript"][name]
    compare(nodes.javascript_node().client.run(code), conda_program("node"), "--input-type=module", "--eval", code)
