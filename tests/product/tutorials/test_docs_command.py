"""`mcp-v8 docs`, its index, and the short help."""

import re
import subprocess
import unittest

from tests.harness.testbed import ROOT

from .pages import PROGRAM

PAGES = sorted((ROOT / "docs").rglob("*.md"))


def output_of(*arguments):
    return subprocess.check_output([PROGRAM, *arguments], env={}, stdin=subprocess.DEVNULL, text=True)


class DocsCommand(unittest.TestCase):
    def test_the_binary_has_every_page(self):
        for page in *PAGES, ROOT / "CHANGELOG.md":
            assert output_of("docs", page.relative_to(ROOT)) == page.read_text(), page

    def test_the_index_lists_every_page(self):
        links = re.findall(r"^- \[.*\]\((.*?)\)", output_of("docs"), re.MULTILINE)
        assert {*links, "README.md"} == {"../CHANGELOG.md", *(str(page.relative_to(ROOT / "docs")) for page in PAGES)}

    def test_references_in_messages_resolve(self):
        sources = [file.read_text() for directory in ("src", "crates") for file in (ROOT / directory).rglob("*.rs")]
        references = set(re.findall(r"`mcp-v8 docs ([a-z][\w./#-]*)`", "".join(sources)))
        assert references
        for reference in references:
            assert output_of("docs", reference).startswith("#")

    def test_an_unknown_page_or_section_is_a_usage_error(self):
        for reference, remedy in ("clustre", "mcp-v8 docs --search clustre"), ("cluster#clock", "clocks"):
            done = subprocess.run([PROGRAM, "docs", reference], capture_output=True, text=True, check=False)
            assert (done.returncode, done.stdout) == (2, "")
            assert remedy in done.stderr

    def test_a_search_lists_sections_that_can_be_printed(self):
        for words, expected in (
            (["secrets"], "network"),
            (["--allow-net"], "network"),
            (["fork", "a", "session"], "sessions"),
            (["how do I restore a backup?"], "backup"),
            (["put_template"], "reference/python-library"),
        ):
            references = re.findall(r"^(\S+)  \(", output_of("docs", "--search", *words), re.MULTILINE)
            assert expected in [reference.partition("#")[0] for reference in references[:5]], (words, references)
            assert len(references) <= 10
            for reference in references:
                assert output_of("docs", reference).startswith("#")

    def test_a_search_without_matches_fails(self):
        done = subprocess.run([PROGRAM, "docs", "--search", "xylophone"], capture_output=True, text=True, check=False)
        assert (done.returncode, done.stdout) == (1, "")
        assert "xylophone" in done.stderr

    def test_the_short_help_fits_100_lines(self):
        assert len(output_of("-h").splitlines()) <= 100
