"""Assembles the test copy of Pyodide, and prints its directory."""

import sys

from harness.fixture_cache import FixtureError
from harness.python_runtime import runtime_directory

if __name__ == "__main__":
    try:
        print(runtime_directory())
    except FixtureError as error:
        sys.exit(str(error))
