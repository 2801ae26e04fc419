#!/usr/bin/env python3
"""Runs what README.md and docs/ show, against this program: tests/documentation.py target/debug/mcp-v8

The `sh` blocks of a page run in their order in one shell, in an empty directory, beside a server on port 8080. A `json` or
`text` block right below one is what it prints, but for white space; `…` stands for anything. What needs more than this
machine (containers, a bucket, a build) is marked `sh elsewhere`, and is not run.

Links have to lead somewhere too, and .env.example has to name what the compose files take. Of the written pages,
only the upgrade guide may name an earlier release. A guide may have 900 words of prose. Without a program, only these checks run.
"""
import contextlib
import ctypes
import fcntl
import os
import pathlib
import re
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
import tomllib

ROOT = pathlib.Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
# tests/product/tutorials runs the first two pages and the tutorials, and tests/interop/counterparts/test_examples.py the others.
RUN_ELSEWHERE = {"production.md", "python.md", "agents.md", "approvals.md", "commands.md", "git.md", "mcp-servers.md", "models.md",
                 "projects.md", "tools.md", "background.md"}
PAGES = [ROOT / "README.md", *sorted(page for page in DOCS.glob("*.md") if page.name not in RUN_ELSEWHERE),
         *sorted(DOCS.glob("reference/*.md"))]
REFERENCE = {DOCS / f"{name}.md" for name in ("api", "configuration", "errors", "metrics", "problems", "settings")}
WRITTEN = sorted(set(DOCS.rglob("*.md")) - REFERENCE)
# The index lists performance.md and compatibility.md with the reference: they are for looking up figures and versions.
GUIDES = [ROOT / "README.md", *sorted(set(WRITTEN) - {*DOCS.glob("reference/*.md"), DOCS / "performance.md", DOCS / "compatibility.md"})]
GUIDE_WORDS_MAX = 900
BLOCK = re.compile(r"^ *```sh\n(.*?)^ *```\n(?:\n* *```(?:json|text)\n(.*?)^ *```\n)?", re.M | re.S)


def own_network():
    """Ports of its own, where the system lets us; else those that the pages name have to be free."""
    new_network = 0x40000000
    if ctypes.CDLL(None).unshare(new_network) == 0:
        with socket.socket() as any_socket:
            set_flags, up = 0x8914, 1
            fcntl.ioctl(any_socket, set_flags, struct.pack("16sh14x", b"lo", up))


@contextlib.contextmanager
def shell(script, home, log):
    """A shell with the program, as a user has it; what it started ends with it."""
    environment = {"HOME": str(home), "TMPDIR": str(home), "PATH": f"{home}/bin:{os.environ['PATH']}", "LANG": "C.UTF-8",
                   # A debug build looks over all that a session keeps after each run, which others test.
                   "MCP_V8_VERIFY_STATES": "false"}
    with tempfile.TemporaryDirectory(dir=home, ignore_cleanup_errors=True) as directory, open(home / log, "w") as output:
        process = subprocess.Popen(["bash", "-euc", script], cwd=directory, env=environment, stdin=subprocess.DEVNULL,
                                   stdout=output, stderr=output, start_new_session=True)
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def matches(output: str, documented: str) -> bool:
    """Whether a block printed its documented output, if it has any."""
    pattern = ".*".join(map(re.escape, "".join(documented.split()).split("…")))
    return not documented or re.fullmatch(pattern, "".join(output.split())) is not None


def run(page, home):
    """What is wrong with the commands of a page."""
    blocks = BLOCK.findall(page.read_text())
    script = "".join(f"exec >{home}/{number}\n{commands}\n" for number, (commands, _) in enumerate(blocks))
    with shell(script, home, "log") as process:
        try:
            status = process.wait(timeout=180)
        except subprocess.TimeoutExpired:
            status = "no end within 180 s"
    if status:
        yield f"{page.relative_to(ROOT)}: ended with {status}\n{(home / 'log').read_text()[-3000:]}"
        return
    for number, (commands, shown) in enumerate(blocks):
        printed = (home / str(number)).read_text()
        if not matches(printed, shown):
            yield f"{page.relative_to(ROOT)}:\n{commands}printed\n{printed}\nand not\n{shown}"


def commands(program):
    """What is wrong with the commands of all pages."""
    own_network()
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        home = pathlib.Path(directory)
        (home / "bin").mkdir()
        (home / "bin/mcp-v8").symlink_to(program)
        # A reply that is an error fails its page.
        (home / ".curlrc").write_text("silent\nshow-error\nfail-with-body\n")
        log = home / "server.log"
        with shell("exec mcp-v8 --http-port 8080", home, log.name) as server:
            health = [program, "health", "--url", "http://127.0.0.1:8080"]
            begun = time.monotonic()
            # Where the port is another server's, that one is not to be asked.
            while "listening on" not in log.read_text() or subprocess.run(health, capture_output=True).returncode:
                if server.poll() is not None or time.monotonic() - begun > 180:
                    return [f"the server did not start:\n{log.read_text()}"]
                time.sleep(0.1)
            return [fault for page in PAGES for fault in run(page, home)]


def anchors(page):
    """The headings of a page, as links name them."""
    for heading in re.findall(r"^#+ (.*)", page.read_text(), re.M):
        yield re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def links(page):
    """The links of a page that lead nowhere."""
    for link in re.findall(r"\]\(([^)\s]+)\)", page.read_text()):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if "://" not in link and not (target.exists() and (not anchor or anchor in anchors(target))):
            yield f"{page.relative_to(ROOT)}: {link} leads nowhere"


def variables():
    """What .env.example lacks of the compose files' variables, or has too much."""
    compose = "".join(file.read_text() for file in [*ROOT.glob("docker-compose*.yml"), ROOT / ".env.example"])
    taken = set(re.findall(r"(?<!\$)\$\{(\w+)", compose)) | set(re.findall(r"^ +(?:- )?([A-Z]+_\w+):?$", compose, re.M))
    named = set(re.findall(r"^#?(\w+)=", (ROOT / ".env.example").read_text(), re.M))
    listed = set(re.findall(r"^\w+$", (ROOT / "deploy/compose-variables.list").read_text(), re.M))
    # docs/settings.md describes the listed MCP_V8_ variables, so the example may omit them. Compose itself reads COMPOSE_FILE.
    taken |= {name for name in listed if name in named or not name.startswith("MCP_V8_")} | {"COMPOSE_FILE"}
    for name in sorted(taken ^ named):
        yield f".env.example: {name} is {'missing' if name in taken else 'taken by no compose file'}"


def old_releases():
    """Reports each mention of an earlier release outside the upgrade guide."""
    current = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    earlier = set(re.findall(r"^## (\d+\.\d+\.\d+)", (ROOT / "CHANGELOG.md").read_text(), re.M)) - {current}
    if not earlier:
        yield "CHANGELOG.md: no heading names an earlier release"
    for page in sorted({ROOT / "README.md", *WRITTEN} - {DOCS / "upgrading.md"}):
        for number, line in enumerate(page.read_text().splitlines(), 1):
            # Match whole numbers, so that an IP address or another project's pre-release does not count.
            for release in sorted(earlier.intersection(re.findall(r"\d+(?:\.\d+)+(?:-alpha|-beta|-rc)?", line))):
                yield f"{page.relative_to(ROOT)}:{number}: release {release} belongs in docs/upgrading.md or CHANGELOG.md"


def prose_words(markdown: str) -> int:
    """Counts the words outside code blocks and tables. A code span is one word, and a link counts only its text."""
    text = re.sub(r"^ *(`{3,}).*?^ *\1$", "", markdown, flags=re.M | re.S)
    text = re.sub(r"^ *\|.*|<!--.*?-->|!\[.*?\]\(.*?\)|(?<=\])\([^)\s]+\)", "", text, flags=re.M)
    return sum(any(map(str.isalnum, word)) for word in re.sub(r"(`+).+?\1", "code", text).split())


def long_guides():
    """Reports each guide that has too much prose."""
    for page in GUIDES:
        if (words := prose_words(page.read_text())) > GUIDE_WORDS_MAX:
            yield (f"{page.relative_to(ROOT)}: {words} words of prose, but a guide may have {GUIDE_WORDS_MAX}; "
                   "move its exceptions and limits to docs/reference/, or split it by job")


def main():
    linked = {*ROOT.glob("*.md"), *ROOT.glob("*/*.md"), *ROOT.glob("crates/**/*.md"), *WRITTEN}
    faults = [fault for page in sorted(linked) for fault in links(page)]
    faults += variables()
    faults += old_releases()
    faults += long_guides()
    if len(sys.argv) > 1:
        faults += commands(pathlib.Path(sys.argv[1]).resolve())
    sys.exit("\n\n".join(faults) or 0)


if __name__ == "__main__":
    main()
