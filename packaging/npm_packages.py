#!/usr/bin/env python3
"""Writes reproducible npm archives: the TypeScript library, or a platform package and the launcher.

    npm_packages.py client DIRECTORY
    npm_packages.py server DIRECTORY PROGRAM VERSION x64|arm64 LEVEL NOTICES

No package depends on another, because the project does not own their names in the npm registry.
"""

import gzip
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LICENCES = {name: ROOT / name for name in ("LICENSE-APACHE", "LICENSE-MIT")}
LAUNCHER = "bin/mcp-v8-launcher"


def write_archive(directory: Path, manifest: Mapping[str, object], files: Mapping[str, Path], level: int = 9) -> None:
    contents = {name: path.read_bytes() for name, path in {**LICENCES, **files}.items()}
    contents["package.json"] = f"{json.dumps(manifest, indent=2)}\n".encode()
    directory.mkdir(parents=True, exist_ok=True)
    with (
        (directory / f"{manifest['name']}-{manifest['version']}.tgz").open("wb") as file,
        gzip.GzipFile("", "wb", level, file, mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as archive,
    ):
        for name, content in sorted(contents.items()):
            entry = tarfile.TarInfo(f"package/{name}")
            entry.size = len(content)
            entry.mode = 0o755 if name.startswith("bin/") else 0o644
            entry.mtime = int(os.environ.get("SOURCE_DATE_EPOCH", "0"))
            archive.addfile(entry, io.BytesIO(content))


def pack_client(directory: Path) -> None:
    compiler = subprocess.check_output([sys.executable, ROOT / "tests/support/npm_fixtures.py", "typescript"], text=True).strip()
    with tempfile.TemporaryDirectory() as scratch:
        # In a copy, the output does not depend on the packages that a developer has installed.
        package = Path(scratch, "package")
        shutil.copytree(ROOT / "sdk/typescript", package, ignore=shutil.ignore_patterns("node_modules", "dist"))
        (package / "node_modules").symlink_to(Path(compiler, "node_modules"))
        subprocess.run(["node", package / "scripts/build.mjs"], check=True)
        manifest = json.loads((package / "package.json").read_text())
        # The archive has no source to build.
        del manifest["scripts"], manifest["devDependencies"]
        files = [package / "README.md", *filter(Path.is_file, package.glob("dist/**/*"))]
        write_archive(directory, manifest, {str(file.relative_to(package)): file for file in files})


def pack_server(directory: Path, program: Path, version: str, cpu: str, level: int, notices: Path) -> None:
    common = {"version": version, "license": "MIT OR Apache-2.0", "type": "module", "os": ["linux"]}
    readme = {"README.md": ROOT / "packaging/npm/README.md"}
    # A `bin` field here would conflict with the launcher's command.
    platform = {
        "name": f"mcp-v8-linux-{cpu}",
        "description": f"The mcp-v8 server for Linux on {cpu}",
        **common,
        "cpu": [cpu],
        "libc": ["glibc"],
    }
    write_archive(directory, platform, {**readme, "bin/mcp-v8": program, "THIRD-PARTY": notices}, level)
    launcher = {
        "name": "mcp-v8",
        "description": "Runs JavaScript, TypeScript and Python for AI agents, over MCP and HTTP",
        **common,
        "bin": {"mcp-v8": LAUNCHER},
    }
    write_archive(directory, launcher, {**readme, LAUNCHER: ROOT / "packaging/npm/mcp-v8-launcher"})


def main() -> None:
    match sys.argv[1:]:
        case ["client", directory]:
            pack_client(Path(directory))
        case ["server", directory, program, version, "x64" | "arm64" as cpu, level, notices]:
            pack_server(Path(directory), Path(program), version, cpu, int(level), Path(notices))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
