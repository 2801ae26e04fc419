#!/usr/bin/env python3
"""Checks that the reference pages of the globals and of the client libraries agree with the sources.

With --write, regenerates them. `scripts/test --suite reference` supplies the variable PROGRAM, the binary whose globals
are listed, and `make docs` passes --write.
"""

import os
import subprocess
import sys
from pathlib import Path

import globals_page
import python_library

from tests.harness.npm_fixtures import npm_fixture

DIRECTORY = Path(__file__).resolve().parent
PAGES = DIRECTORY.parents[1] / "docs/reference"
# The same markers as in src/documentation. The rest of a page is written by hand.
BEGIN = "<!-- Made from the program by `make docs`: -->\n\n"
END = "\n<!-- until here. -->"


def typescript_library() -> str:
    compiler = npm_fixture("typescript") / "node_modules/typescript/lib/typescript.js"
    return subprocess.check_output(["node", DIRECTORY / "typescript_library.mjs", compiler], text=True)


def main() -> None:
    if sys.argv[1:] not in ([], ["--write"]) or "PROGRAM" not in os.environ:
        sys.exit(__doc__)
    sections = {
        "globals.md": globals_page.render(Path(os.environ["PROGRAM"])),
        "python-library.md": python_library.render(),
        "typescript-library.md": typescript_library(),
    }
    outdated = []
    for name, generated in sections.items():
        text = (PAGES / name).read_text()
        before, _, rest = text.partition(BEGIN)
        expected = before + BEGIN + generated + END + rest.partition(END)[2]
        if sys.argv[1:]:
            (PAGES / name).write_text(expected)
        elif text != expected:
            outdated.append(f"docs/reference/{name} is out of date: run `make docs` to regenerate it")
    sys.exit("\n".join(outdated) or 0)


if __name__ == "__main__":
    main()
