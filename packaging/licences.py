#!/usr/bin/env python3
"""Tells the licences of all that is built into the program, with their texts."""
import json
import platform
import re
import subprocess
import sys
from pathlib import Path

# What comes with V8, of which the crate has no texts: holder and licence.
WITH_V8 = {
    "V8": ("the V8 project authors", "BSD-3-Clause"),
    "ICU": ("Unicode, Inc. and others", "Unicode-3.0"),
    "Abseil": ("The Abseil Authors", "Apache-2.0"),
    "Highway": ("Google LLC", "Apache-2.0 OR BSD-3-Clause"),
    "simdutf": ("The simdutf authors", "Apache-2.0 OR MIT"),
    "fast_float": ("The fast_float authors", "Apache-2.0 OR BSL-1.0 OR MIT"),
    "dragonbox": ("Junekey Jeon", "Apache-2.0 WITH LLVM-exception OR BSL-1.0"),
    "FP16": ("Facebook Inc., Georgia Institute of Technology, Google Inc.", "MIT"),
    "libc++, libc++abi, LLVM libc": ("the LLVM project's contributors", "Apache-2.0 WITH LLVM-exception"),
    "GNU C Library": ("the Free Software Foundation and others", "LGPL-2.1-or-later; the sources of mcp-v8 link it anew"),
}
# Other code that `cargo metadata` does not list. The texts of these and of V8's parts are in notices/.
OTHERS = {
    "deno_core, deno_node, deno_web (JavaScript files)": ("2018-2026 the Deno authors", "MIT"),
    "llhttp": ("Fedor Indutny, 2018", "MIT"),
    "Node.js": ("Node.js contributors; Joyent, Inc. and other Node contributors", "MIT"),
    "punycode.js": ("Mathias Bynens", "MIT"),
    "ansi-regex": ("Sindre Sorhus", "MIT"),
    "Rust standard library": ("The Rust Project Contributors", "MIT OR Apache-2.0"),
}
# The licences of fonts and other data that a crate embeds.
ASSET_LICENCES = "assets/*/LICENSE"
NOTICES = Path(__file__).parent / "notices"
BSD = """\
Redistribution and use in source and binary forms, with or without modification, are permitted provided that the
following conditions are met:

1. Redistributions of source code must retain the above copyright notice, this list of conditions and the following
   disclaimer.
2. Redistributions in binary form must reproduce the above copyright notice, this list of conditions and the following
   disclaimer in the documentation and/or other materials provided with the distribution.
3. Neither the name of the copyright holder nor the names of its contributors may be used to endorse or promote products
   derived from this software without specific prior written permission.

THIS SOFTWARE IS PROVIDED BY THE COPYRIGHT HOLDERS AND CONTRIBUTORS "AS IS" AND ANY EXPRESS OR IMPLIED WARRANTIES,
INCLUDING, BUT NOT LIMITED TO, THE IMPLIED WARRANTIES OF MERCHANTABILITY AND FITNESS FOR A PARTICULAR PURPOSE ARE
DISCLAIMED. IN NO EVENT SHALL THE COPYRIGHT HOLDER OR CONTRIBUTORS BE LIABLE FOR ANY DIRECT, INDIRECT, INCIDENTAL,
SPECIAL, EXEMPLARY, OR CONSEQUENTIAL DAMAGES (INCLUDING, BUT NOT LIMITED TO, PROCUREMENT OF SUBSTITUTE GOODS OR SERVICES;
LOSS OF USE, DATA, OR PROFITS; OR BUSINESS INTERRUPTION) HOWEVER CAUSED AND ON ANY THEORY OF LIABILITY, WHETHER IN
CONTRACT, STRICT LIABILITY, OR TORT (INCLUDING NEGLIGENCE OR OTHERWISE) ARISING IN ANY WAY OUT OF THE USE OF THIS
SOFTWARE, EVEN IF ADVISED OF THE POSSIBILITY OF SUCH DAMAGE.
"""


def built_in() -> list[dict]:
    """The packages that the node and its worker are made of, without those that only their build or tests need."""
    command = ["cargo", "metadata", "--locked", "--format-version", "1"]
    command += ["--filter-platform", f"{sys.argv[1] if sys.argv[1:] else platform.machine()}-unknown-linux-gnu"]
    metadata = json.loads(subprocess.run(command, check=True, capture_output=True).stdout)
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    own = [id for id, package in packages.items() if package["source"] is None]
    left = [id for id in own if packages[id]["name"] in ("mcp-v8", "worker")]
    found = set()
    while left:
        id = left.pop()
        if id in found:
            continue
        found.add(id)
        for dependency in nodes[id]["deps"]:
            if any(kind["kind"] is None for kind in dependency["dep_kinds"]):
                left.append(dependency["pkg"])
    return sorted((packages[id] for id in found.difference(own)), key=lambda it: (it["name"], it["version"]))


def main() -> None:
    texts: dict[str, tuple[str, list[str]]] = {}
    print("mcp-v8 is licensed under MIT or Apache-2.0, at your choice. Built into it are:\n")
    for name, (holder, licence) in (WITH_V8 | OTHERS).items():
        print(f"{name}: {licence}\n    Copyright {holder}")
    for package in built_in():
        name = f"{package['name']} {package['version']}"
        print(f"{name}: {package['license']}")
        folder = Path(package["manifest_path"]).parent
        # A crate that links a C library has that library's licence in a subdirectory.
        files = [file for file in sorted(folder.rglob("*") if package["links"] else folder.iterdir())
                 if file.is_file() and re.match(r"(?i)(un)?licen[sc]e|copying|notice|copyright", file.name)
                 and file.suffix not in (".c", ".cc", ".h")]
        files += folder.glob(ASSET_LICENCES)
        if not files:
            print(f"    Copyright {', '.join(package['authors']) or 'its authors'}, {package['repository']}")
        for file in files:
            text = file.read_text(errors="replace").strip()
            texts.setdefault(" ".join(text.split()), (text, []))[1].append(name)
    print(f"\n{'=' * 120}\nBSD-3-Clause\n\n{BSD}")
    for notice in sorted(NOTICES.iterdir()):
        print(f"{'=' * 120}\n{notice.read_text(encoding='utf-8')}")
    for text, names in texts.values():
        print(f"{'=' * 120}\n{', '.join(names)}\n\n{text}\n")


if __name__ == "__main__":
    sys.exit(main())
