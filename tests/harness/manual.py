"""Reads examples from the manual, so that the tests run what users copy."""

import re

from .testbed import ROOT


def code_block(page: str, *, section: str | None = None, containing: str) -> str:
    """The only code block of a page, or of its second-level section, that contains a text."""
    text = (ROOT / page).read_text()
    if section:
        text = text.partition(f"\n## {section}\n")[2].partition("\n## ")[0]
    blocks: list[str] = [block for block in re.findall(r"^```[^\n]*\n(.*?)\n```$", text, re.M | re.S) if containing in block]
    assert len(blocks) == 1, f"{page} has {len(blocks)} code blocks with `{containing}` in {section or 'all sections'}"
    return blocks[0]


def substitute(example: str, old: str, new: str) -> str:
    """Replaces a text that the example must contain."""
    assert old in example, f"the manual's example lacks `{old}`:\n{example}"
    return example.replace(old, new)
