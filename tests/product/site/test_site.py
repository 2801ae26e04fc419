"""Builds the site, and checks its HTML."""

import difflib
import json
import re
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest
import yaml
from markdown_it import MarkdownIt

ROOT = Path(__file__).resolve().parents[3]
DOCS = ROOT / "docs"
SITE_URL = "https://manual.example/mcp-v8/"
SOURCE_URL = "https://git.example/blob/main/"
# Each Markdown file, with the directory of its page.
PAGES = {page: str(page.relative_to(DOCS).with_suffix("")) for page in DOCS.rglob("*.md")}
PAGES |= {DOCS / "README.md": ".", ROOT / "README.md": "overview", ROOT / "CHANGELOG.md": "changelog"}
TAGS = {"h1", "h2", "h3", "h4", "ul", "ol", "li", "pre", "table", "tr", "td", "th", "blockquote", "img", "code", "em", "strong"}


class Page(HTMLParser):
    """The ids and links of a page, and the words and structure of its article."""

    def __init__(self, html):
        super().__init__()
        self.ids, self.links, self.resources, self.text = set(), set(), set(), []
        self.is_in_article = False
        self.feed(html)
        self.outline = "".join(self.text).replace("¶", "").split()

    def handle_starttag(self, tag, attributes):
        attributes = dict(attributes)
        self.ids.add(attributes.get("id"))
        if tag == "a" and "href" in attributes:
            self.links.add(attributes["href"])
        if "src" in attributes or attributes.get("rel") == "stylesheet":
            self.resources.add(attributes.get("src") or attributes["href"])
        self.is_in_article |= tag == "article"
        if self.is_in_article and tag in TAGS:
            self.text.append(f" <{tag}> ")

    def handle_endtag(self, tag):
        if self.is_in_article and tag in TAGS - {"img"}:
            self.text.append(f" </{tag}> ")
        self.is_in_article &= tag != "article"

    def handle_data(self, data):
        if self.is_in_article:
            self.text.append(data)


@pytest.fixture(scope="module")
def pages(site):
    return {(site / path).resolve(): Page((site / path / "index.html").read_text()) for path in PAGES.values()}


def test_every_link_resolves(site, pages):
    broken = []
    for directory, page in pages.items():
        for link in page.links | page.resources:
            url = urlsplit(link)
            if link.startswith(SOURCE_URL):
                is_valid = (ROOT / link.removeprefix(SOURCE_URL).partition("#")[0]).exists()
            elif url.scheme:
                continue
            else:
                target = (directory / unquote(url.path)).resolve()
                is_valid = unquote(url.fragment) in pages[target].ids | {""} if target in pages else target.is_file()
            if not is_valid:
                broken.append(f"{directory.relative_to(site)}: {link}")
    assert not broken


def test_pages_load_nothing_from_other_hosts(pages):
    assert not {resource for page in pages.values() for resource in page.resources if urlsplit(resource).netloc}


def test_pages_have_the_text_and_structure_that_github_shows(site, pages):
    """Zensical's Markdown is not CommonMark, so a list or a table could silently become a paragraph."""
    commonmark = MarkdownIt("commonmark").enable("table")
    differences = []
    for source, path in PAGES.items():
        expected = Page(f"<article>{commonmark.render(source.read_text())}</article>").outline
        actual = pages[(site / path).resolve()].outline
        if actual != expected:
            changes = list(difflib.unified_diff(expected, actual, lineterm=""))[3:30]
            differences.append(f"{source.relative_to(ROOT)}: {' '.join(changes)}")
    assert not differences, "\n".join(differences)


def test_the_search_index_has_every_page(site):
    locations = {item["location"].partition("#")[0] for item in json.loads((site / "search.json").read_text())["items"]}
    assert {location.rstrip("/") or "." for location in locations} == set(PAGES.values())


def test_the_navigation_has_every_page(site):
    navigation = Page((site / "index.html").read_text().partition("<article")[0])
    assert {link.strip("./") or "." for link in navigation.links} >= set(PAGES.values())


def test_the_manual_lists_every_alert_with_its_severity():
    rules = yaml.safe_load((ROOT / "deploy/prometheus/rules.yml").read_text())["groups"][0]["rules"]
    listed = re.findall(r"^\| `(McpV8\w+)` \| `(\w+)` \|", (DOCS / "monitoring.md").read_text(), re.MULTILINE)
    assert dict(listed) == {rule["alert"]: rule["labels"]["severity"] for rule in rules}
