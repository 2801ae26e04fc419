"""Creates what a suite needs: Debian packages, a Python environment and binaries.

As a script, it prints an interpreter that has a dependency group of tests/pyproject.toml: environment.py GROUP
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from catalog import BINARIES, DEPENDENCY_GROUPS, PREREQUISITES, PYTEST_GROUP, ROOT, Suite

# The groups that the runner's own Python is too old for, with their programs in tests/harness/conda_fixtures.py.
CONDA_PYTHONS = {"dify": "python3.12"}


class SetupError(Exception):
    """A suite's environment cannot be created."""


def run(purpose: str, *command: str | Path) -> None:
    if subprocess.run(command, cwd=ROOT, check=False).returncode:
        raise SetupError(f"failed to {purpose}; see the output above")


def with_common_functions(code: str) -> list[str]:
    return ["bash", "-euc", f"source scripts/common.sh; {code}", "bash"]


@cache
def target_directory() -> Path:
    if not shutil.which("cargo"):
        return ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
    return Path(subprocess.check_output(with_common_functions("target_directory"), cwd=ROOT, text=True).strip())


@contextmanager
def locked_directory(name: str) -> Iterator[Path]:
    """Suites that run in parallel share these directories."""
    directory = target_directory() / "suites" / name
    directory.parent.mkdir(parents=True, exist_ok=True)
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield directory


def is_met(prerequisite: str) -> bool:
    return subprocess.run(["bash", "-c", PREREQUISITES[prerequisite].check], cwd=ROOT, capture_output=True, check=False).returncode == 0


def install_prerequisites(suite: Suite) -> None:
    needs = [*suite.needs, *(["python3-venv"] if suite.python_group else [])]
    missing = {name: PREREQUISITES[name] for name in needs if not is_met(name)}
    if advice := [f"{name} ({prerequisite.remedy})" for name, prerequisite in missing.items() if not prerequisite.package]:
        raise SetupError(f"it needs {' and '.join(advice)}")
    if packages := [prerequisite.package for prerequisite in missing.values()]:
        run("install the Debian packages", *with_common_functions('missing_packages=("$@"); install_missing'), *packages)


def install_uv() -> Path:
    """uv reads uv.lock, and installs the agent frameworks in seconds, where pip takes minutes."""
    [requirement] = DEPENDENCY_GROUPS["uv"]
    with locked_directory(requirement.replace("==", "-").replace(".", "-")) as directory:
        if not (directory / "bin/uv").exists():
            run("create a Python environment", sys.executable, "-m", "venv", "--clear", directory)
            run("install uv", directory / "bin/pip", "install", "--quiet", "--disable-pip-version-check", requirement)
        return directory / "bin/uv"


def export_requirements(group: str, file: Path) -> None:
    """Writes the locked versions and hashes of a group and of pytest. Unlike `uv sync`, this lets a mirror serve them."""
    options = ["--project=tests", f"--python={sys.executable}", "--locked", "--offline", "--no-config", "--quiet"]
    selection = [f"--only-group={group}", f"--only-group={PYTEST_GROUP}", f"--output-file={file}"]
    # With the user's package index, uv would consider the lock file outdated.
    variables = {name: value for name, value in os.environ.items() if not name.startswith("UV_")}
    if subprocess.run([str(install_uv()), "export", *options, *selection], cwd=ROOT, env=variables, check=False).returncode:
        raise SetupError(f"failed to read the group {group} from tests/uv.lock; after changing a dependency, run `uv lock --project tests`")


def base_python(group: str) -> str:
    if group not in CONDA_PYTHONS:
        return sys.executable
    code = f"from tests.harness.conda_fixtures import conda_program; print(conda_program({CONDA_PYTHONS[group]!r}))"
    variables = os.environ | {"TARGET_DIRECTORY": str(target_directory())}
    done = subprocess.run([sys.executable, "-c", code], cwd=ROOT, env=variables, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        raise SetupError(f"failed to install the Python of the group {group}; see the output above")
    return done.stdout.strip()


def python_with(group: str) -> Path:
    """Returns an interpreter that has pytest and a dependency group of tests/pyproject.toml."""
    base = base_python(group)
    pins = sys.version if base == sys.executable else base
    pins += "".join(hashlib.sha256((ROOT / "tests" / file).read_bytes()).hexdigest() for file in ("pyproject.toml", "uv.lock"))
    with locked_directory(f"venv-{group}") as directory:
        python = directory / "bin/python"
        stamp = directory / "installed"
        if not stamp.exists() or stamp.read_text() != pins:
            print(f"Installing the Python packages of the group {group}", file=sys.stderr)
            run("create a Python environment", base, "-m", "venv", "--clear", "--without-pip", directory)
            requirements = directory / "requirements.txt"
            export_requirements(group, requirements)
            run(f"install the group {group}", install_uv(), "pip", "sync", "--quiet", "--python", python, requirements)
            stamp.write_text(pins)
        return python


@cache
def binary(variable: str, profile: str) -> Path:
    """Returns the binary that a variable names, or builds it."""
    if value := os.environ.get(variable):
        path = Path(value).resolve()
        if not path.is_file() or not os.access(path, os.X_OK):
            raise SetupError(f"{variable}={value} is not an executable file; correct it, or unset it to build the binary")
        return path
    build = with_common_functions('require_build_tools; install_missing; check_v8_library; cargo build --locked "$@"')
    # As in scripts/serve, the example makes this build share its crates with the Rust tests.
    targets = ["--workspace", "--exclude=worker", "--example=print_commit", BINARIES[variable].target]
    if profile == "release":
        targets = ["--release", BINARIES[variable].target]
    run(f"build {BINARIES[variable].path}", *build, *targets)
    return target_directory() / ("release" if profile == "release" else "debug") / BINARIES[variable].path


def variables(suite: Suite) -> dict[str, str]:
    """Returns the environment of a suite's command."""
    paths = {name: binary(name, suite.profile) for name in suite.binaries} | {"TARGET_DIRECTORY": target_directory()}
    # V8's build script also reads PYTHON, so setting it for the Rust tests would rebuild the worker.
    if suite.python_group:
        paths["PYTHON"] = python_with(suite.python_group)
    # By default, a debug build compares a session's whole memory after every run, which only the Rust tests need.
    defaults = {"MCP_V8_VERIFY_STATES": "false"} if suite.binaries and suite.profile == "dev" else {}
    return defaults | dict(os.environ) | {name: str(path) for name, path in paths.items()}


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in DEPENDENCY_GROUPS:
        sys.exit(f"{__doc__}\nThe groups are: {', '.join(DEPENDENCY_GROUPS)}")
    try:
        print(python_with(sys.argv[1]))
    except SetupError as error:
        sys.exit(f"error: {error}")
