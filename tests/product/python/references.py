"""Downloads what tests and benchmarks compare with: native CPython, Node.js, CPython's tests and the time zone database."""

import json
import os
import subprocess
from pathlib import Path

from tests.harness.python_runtime import cached_directory, runtime_directory

# The version inside Pyodide. Its lock file does not have the patch number.
PYTHON_VERSION = "3.14.2"
NODE_VERSION = "26"
NATIVE_PACKAGES = ("numpy", "pandas", "matplotlib", "openpyxl", "python-dateutil", "pytz", "tzdata")
DEBIAN_SOURCE = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian forky main\n"


def output_of(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=1800, **options)
    assert done.returncode == 0, f"{command} exited with status {done.returncode}\n{done.stdout[-2000:]}\n{done.stderr[-4000:]}"
    return done.stdout


def native_programs():
    """A directory with `node` and `python`, whose packages have the versions in Pyodide's lock file."""

    def install(directory):
        options = ["--yes", "--quiet", "--no-pyc", "--override-channels", "--channel=conda-forge", f"--prefix={directory}/conda"]
        output_of("micromamba", "create", *options, f"python={PYTHON_VERSION}", "python-gil", f"nodejs={NODE_VERSION}", "pip")
        locked = json.loads((runtime_directory() / "pyodide-lock.json").read_text())["packages"]
        pins = [f"{name}=={locked[name]['version']}" for name in NATIVE_PACKAGES]
        output_of(directory / "conda/bin/python", "-m", "pip", "install", "--no-compile", "--only-binary=:all:", *pins)

    return cached_directory(f"native-{PYTHON_VERSION}-{NODE_VERSION}", install) / "conda/bin"


def time_zone_directory(version):
    """PyPI's build of an IANA release. It numbers 2026a as 2026.1."""
    pin = f"tzdata=={version[:4]}.{ord(version[4]) - ord('a') + 1}"

    def install(directory):
        output_of(native_programs() / "python", "-m", "pip", "install", "--no-compile", "--only-binary=:all:", f"--target={directory}", pin)

    return cached_directory(f"tzdata-{version}", install) / "tzdata/zoneinfo"


def cpython_tests():
    """CPython's package `test`."""
    if checkout := os.environ.get("CPYTHON_TESTS"):
        assert (Path(checkout) / "support").is_dir(), f"CPYTHON_TESTS={checkout} is not the Lib/test of a CPython checkout"
        return Path(checkout)

    def download(directory):
        # These settings leave the machine's own sources and package lists untouched.
        (directory / "lists/partial").mkdir(parents=True)
        (directory / "sources.list").write_text(DEBIAN_SOURCE)
        settings = [
            f"Dir::Etc::SourceList={directory}/sources.list",
            "Dir::Etc::SourceParts=-",
            f"Dir::State::Lists={directory}/lists",
            f"Dir::Cache={directory}",
            "Acquire::Languages=none",
            "Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false",
        ]
        apt = ["apt-get", *(f"--option={setting}" for setting in settings)]
        output_of(*apt, "update", "--error-on=any")
        # Debian ships test.support with the standard library.
        output_of(*apt, "download", "libpython3.14-testsuite", "libpython3.14-stdlib", cwd=directory)
        for package in directory.glob("*.deb"):
            output_of("dpkg-deb", "--extract", package, directory)

    return cached_directory("cpython-tests", download) / "usr/lib/python3.14/test"
