#!/usr/bin/env python3
"""Makes a Python wheel whose one command is the program. Nothing in it is Python: installers put it among the commands.

    wheel.py DIRECTORY PROGRAM VERSION GLIBC ARCHITECTURE LEVEL LICENCES…
"""
import base64
import hashlib
import os
import sys
import time
import zipfile
from pathlib import Path

METADATA = """\
Metadata-Version: 2.1
Name: mcp-v8
Version: {version}
Summary: Runs JavaScript and TypeScript for AI agents, over MCP and HTTP
License: MIT OR Apache-2.0
Classifier: Operating System :: POSIX :: Linux
Description-Content-Type: text/markdown

{description}"""

WHEEL = """\
Wheel-Version: 1.0
Generator: mcp-v8
Root-Is-Purelib: {pure}
Tag: {tag}
"""


def main(directory: str, program: str, version: str, glibc: str, architecture: str, level: str, *licences: str) -> None:
    tag = f"py3-none-manylinux_{glibc.replace('.', '_')}_{architecture}"
    name = f"mcp_v8-{version}"
    description = (Path(__file__).parent / "README.md").read_text()
    files = {f"{name}.data/scripts/mcp-v8": Path(program).read_bytes()}
    write_wheel(directory, name, tag, METADATA.format(version=version, description=description), files, int(level), *licences)


def write_wheel(directory: str, name: str, tag: str, metadata: str, files: dict[str, bytes], level: int, *licences: str) -> None:
    about = f"{name}.dist-info"
    files = files | {f"{about}/licenses/{Path(file).name}": Path(file).read_bytes() for file in licences}
    files[f"{about}/METADATA"] = metadata.encode()
    files[f"{about}/WHEEL"] = WHEEL.format(tag=tag, pure=str(tag.endswith("-any")).lower()).encode()
    record = ""
    for path, content in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        record += f"{path},sha256={digest},{len(content)}\n"
    files[f"{about}/RECORD"] = f"{record}{about}/RECORD,,\n".encode()

    made = time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"]))[:6]
    wheel = Path(directory) / f"{name}-{tag}.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path, made)
            entry.external_attr = (0o100755 if "/scripts/" in path else 0o100644) << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED, level)


if __name__ == "__main__":
    main(*sys.argv[1:])
