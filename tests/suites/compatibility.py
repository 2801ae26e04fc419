"""Checks docs/compatibility.md against the catalog and the pinned versions."""

import re
from collections.abc import Collection, Iterator


def table_rows(page: str, heading: str) -> list[list[str]]:
    section = page.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if line.startswith("|")][2:]


def problems(page: str, suites: Collection[str], pins: str) -> Iterator[str]:
    """`pins` is the text of the files that pin fixtures. A version with fewer than three parts may be the host's."""
    tested, untested = table_rows(page, "Tested"), table_rows(page, "Not tested")
    if not tested or not untested:
        yield "it needs tables under `Tested` and `Not tested`"
    for product, *cells in tested + untested:
        if not all(cells):
            yield f"{product} has an empty cell"
        for name in re.findall(r"`(.*?)`", cells[-1]):
            if name not in suites:
                yield f"{product} names the suite {name}, which the catalog lacks"
    pinned = set(re.findall(r"\d+\.\d+\.\d+", pins))
    for product, versions, names in tested:
        if "`" not in names:
            yield f"{product} names no suite"
        for version in re.findall(r"\d+\.\d+\.\d+", versions):
            if version not in pinned:
                yield f"{product} has the version {version}, which no fixture pins"
