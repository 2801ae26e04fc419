"""Installs a locked set of npm packages from tests/harness/npm, and prints its directory: npm_fixtures.py NAME"""

import sys

from harness.fixture_cache import FixtureError
from harness.npm_fixtures import npm_fixture

if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        print(npm_fixture(sys.argv[1]))
    except FixtureError as error:
        sys.exit(str(error))
