#!/usr/bin/env python3
"""Builds the wheel of sdk/python, without a network or a build backend: client_wheel.py DIRECTORY"""

import sys
import tomllib
from pathlib import Path

from wheel import write_wheel

ROOT = Path(__file__).resolve().parents[1]
SOURCE = ROOT / "sdk" / "python"
COMPRESSION_LEVEL = 9


def main(directory: str) -> None:
    project = tomllib.loads((SOURCE / "pyproject.toml").read_text())["project"]
    headers = [
        ("Metadata-Version", "2.1"),
        ("Name", project["name"]),
        ("Version", project["version"]),
        ("Summary", project["description"]),
        ("License", project["license"]),
        ("Requires-Python", project["requires-python"]),
        *(("Requires-Dist", requirement) for requirement in project["dependencies"]),
    ]
    metadata = "".join(f"{header}: {value}\n" for header, value in headers)
    paths = [*sorted(SOURCE.glob("mcp_v8/**/*.py")), SOURCE / "mcp_v8" / "py.typed"]
    files = {str(path.relative_to(SOURCE)): path.read_bytes() for path in paths}
    name = f"{project['name'].replace('-', '_')}-{project['version']}"
    write_wheel(directory, name, "py3-none-any", metadata, files, COMPRESSION_LEVEL, *map(str, sorted(ROOT.glob("LICENSE-*"))))


if __name__ == "__main__":
    main(*sys.argv[1:])
