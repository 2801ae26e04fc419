#!/usr/bin/env python3
"""Builds the manual as a static site with search. `make site` runs this script with the pinned version of Zensical.

The pages are written for GitHub and `mcp-v8 docs`, so the script gives Zensical an adapted copy of them. The navigation
follows the index, docs/README.md.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from search_index import annotate_index, install_worker

CONFIG = Path(__file__).resolve().parent
ROOT = CONFIG.parents[1]
DOCS = ROOT / "docs"
INDEX = DOCS / "README.md"
# The pages whose path on the site is not their path in docs/.
RENAMED = {INDEX: "index.md", ROOT / "README.md": "overview.md", ROOT / "CHANGELOG.md": "changelog.md"}
FENCE = re.compile(r"( *)(`{3,})(\w*)")
CODE_SPAN = r"(?P<ticks>`+).+?(?P=ticks)"
# Matches code spans too, so that a link inside one stays as it is.
LINK = re.compile(rf"{CODE_SPAN}|\[(?P<text>(?:[^\[\]`]|`[^`]*`)*)\]\((?P<target>[^)\s]+)\)")
LIST_ITEM = re.compile(r"( *)([*-]|\d+\.) +")

Navigation = list[dict[str, "str | Navigation"]]


def site_path(file: Path) -> str | None:
    """The path of a file among the site's sources, or None if the site does not have it."""
    if file in RENAMED:
        return RENAMED[file]
    return str(file.relative_to(DOCS)) if file.is_relative_to(DOCS) and not file.is_dir() else None


def adapt_link(match: re.Match[str], page: Path, source_url: str | None) -> str:
    """A link to a file outside the manual leads to the repository. Without `source_url`, it only names the file."""
    target = match["target"]
    if not target or target.startswith("#") or re.match(r"[a-z]+:", target):
        return match[0]
    path, separator, anchor = target.partition("#")
    file = (page.parent / path).resolve()
    if destination := site_path(file):
        relative = os.path.relpath(destination, Path(site_path(page) or "").parent)
        return f"[{match['text']}]({relative}{separator}{anchor})"
    if not file.exists():
        sys.exit(f"{page.relative_to(ROOT)}: the link {target} leads nowhere")
    name = file.relative_to(ROOT)
    if source_url:
        return f"[{match['text']}]({source_url.rstrip('/')}/{name}{separator}{anchor})"
    return match["text"] if str(name) in match["text"] else f"{match['text']} (`{name}`)"


def adapt_text(line: str, page: Path, source_url: str | None) -> str:
    if line.lstrip().startswith("|"):
        # GitHub needs a backslash before a pipe in a table's code span. Python-Markdown would print it.
        line = re.sub(CODE_SPAN, lambda span: span[0].replace("\\|", "|"), line)
    return LINK.sub(lambda match: adapt_link(match, page, source_url), line)


def adapt_lines(page: Path, source_url: str | None) -> Iterator[str]:
    """Python-Markdown needs one word after a fence, four spaces for each level of a list, and a blank line before an item
    that follows another block."""
    # The column at which the contents of each open list item start.
    item_columns: list[int] = []
    open_fence = ""
    follows_item = False
    for line in page.read_text().splitlines():
        indent = len(line) - len(line.lstrip(" "))
        while line.strip() and not open_fence and item_columns and indent < item_columns[-1]:
            item_columns.pop()
        margin = "    " * len(item_columns)
        content = line[min(indent, item_columns[-1]) :] if item_columns else line
        fence = FENCE.match(content)
        item = None if open_fence else LIST_ITEM.match(line)
        if open_fence:
            if content.strip() == open_fence:
                open_fence = ""
            yield margin + content
        elif fence:
            open_fence = fence[2]
            yield from ("", margin + fence[0])
        else:
            if item and not follows_item:
                yield ""
            yield margin + adapt_text(content.lstrip() if item else content, page, source_url)
        if item:
            item_columns.append(item.end())
        follows_item = item is not None


def navigation() -> Navigation:
    """A section for each heading of the index, with the pages that it lists."""
    entries: Navigation = [{"Contents": RENAMED[INDEX]}, {"Overview": RENAMED[ROOT / "README.md"]}]
    for section in INDEX.read_text().split("\n## ")[1:]:
        links = re.findall(r"^- \[(.*?)\]\((.*?)\)", section, re.MULTILINE)
        pages: Navigation = [{title.replace("`", ""): site_path((DOCS / path).resolve()) or path} for title, path in links]
        entries.append({section.partition("\n")[0]: pages})
    return entries


def write_sources(directory: Path, source_url: str | None) -> None:
    shutil.copytree(DOCS, directory, ignore=shutil.ignore_patterns("*.md"))
    shutil.copy(CONFIG / "manual.css", directory)
    for page in {*DOCS.rglob("*.md"), *RENAMED}:
        (directory / (site_path(page) or "")).write_text("\n".join(adapt_lines(page, source_url)) + "\n")


def build(directory: Path, site_url: str | None, source_url: str | None) -> None:
    for name in "source", "html", ".cache":
        shutil.rmtree(directory / name, ignore_errors=True)
    write_sources(directory / "source", source_url)
    # JSON is valid YAML.
    settings = {"nav": navigation(), **({"site_url": site_url} if site_url else {})}
    config = directory / "zensical.yml"
    config.write_text((CONFIG / "zensical.yml").read_text() + "".join(f"{key}: {json.dumps(value)}\n" for key, value in settings.items()))
    if subprocess.run([sys.executable, "-m", "zensical", "build", "--strict", "--config-file", config], check=False).returncode:
        sys.exit("building the site failed; see the output above")
    install_worker(directory / "html", directory / "npm")
    annotate_index(directory / "html")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="the build directory; the site is its subdirectory html")
    parser.add_argument("--site-url", help="the address at which the site will be served")
    parser.add_argument("--source-url", help="the address of the repository's files, such as https://github.com/OWNER/NAME/blob/main")
    options = parser.parse_args()
    build(options.directory.resolve(), options.site_url, options.source_url)
    print(f"To read the site, run: python3 -m http.server --bind 127.0.0.1 --directory {options.directory / 'html'}")


if __name__ == "__main__":
    main()
