"""Playwright's, the filesystem and the memory server work from code, and two owners share nothing through them."""

import base64
import tempfile
import unittest
from pathlib import Path

from tests.harness.testbed import wait_until

from ..images import PNG_PREFIX, black_png, png_size
from ..tool_results import images_of, text_of
from ..website import Website
from .reference_node import Owner, ReferenceNode


class ReferenceServers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.shared_directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory())).resolve()
        cls.website = cls.enterClassContext(Website())
        cls.node = cls.enterClassContext(ReferenceNode(cls.shared_directory))
        cls.ana, cls.ben = Owner(cls.node, "ana"), Owner(cls.node, "ben")

    def visit(self, owner, session):
        """Opens a new page in the session's browser, and returns the cookies that the website received."""
        page = self.website.page()
        owner.evaluate("await tools.browser.browser_navigate({ url: input })", input=page.url, session=session)
        return page.requests[0]["Cookie"]

    def allowed_directories(self, owner, server):
        listing = owner.evaluate(f"(await tools.{server}.list_allowed_directories()).content")
        return [Path(line) for line in listing.splitlines() if line.startswith("/")]

    def entities(self, owner):
        return set(owner.evaluate("(await tools.memory.read_graph()).entities.map((entity) => entity.name)"))

    def check_image(self, result, size):
        self.assertEqual([png_size(image) for image in images_of(result)], [size], text_of(result))
        self.assertNotIn(PNG_PREFIX, text_of(result))

    def test_browsers_share_no_cookies(self):
        self.visit(self.ana, "shop")
        log_in = '() => { document.cookie = "login=ana; path=/; max-age=3600" }'
        self.ana.evaluate("await tools.browser.browser_evaluate({ function: input })", input=log_in, session="shop")
        self.assertEqual(self.visit(self.ana, "shop"), "login=ana")
        self.assertIsNone(self.visit(self.ben, "shop"))
        # A browser with a profile on disk would save its cookies when it closes.
        for owner in self.ben, self.ana:
            owner.evaluate("await tools.browser.browser_close()", session="shop")
        self.assertIsNone(self.visit(self.ben, "shop"))

    def test_browsers_save_files_in_separate_directories(self):
        for owner in self.ana, self.ben:
            self.visit(owner, "shop")
            owner.evaluate('await tools.browser.browser_take_screenshot({ filename: "receipt.png" })', session="shop")
        self.assertEqual(len(list((self.node.data / "mcp-servers").rglob("receipt.png"))), 2)

    def test_screenshot_without_arguments_reaches_the_model(self):
        resized = self.ana.call("run_python", code="tools.browser.browser_resize(width=320, height=240)", session="screen")
        self.assertFalse(resized["isError"], resized)
        self.visit(self.ana, "screen")
        for tool, code in (
            ("run_js", "await tools.browser.browser_take_screenshot({})"),
            ("run_js", "await tools.mcp__browser__browser_take_screenshot({})"),
            ("run_js", "({ page: await tools.browser.browser_take_screenshot({}) })"),
            ("run_python", "tools.browser.browser_take_screenshot()"),
            ("run_python", '{"page": tools.browser.browser_take_screenshot()}'),
        ):
            with self.subTest(code):
                self.check_image(self.ana.call(tool, code=code, session="screen"), (320, 240))

    def test_owners_share_no_files(self):
        [directory] = self.allowed_directories(self.ana, "files")
        path = str(directory / "diary.txt")
        read = "(await tools.files.read_text_file({ path: input })).content"
        self.ana.evaluate('await tools.files.write_file({ path: input, content: "private" })', input=path)
        self.assertEqual(self.ana.evaluate(read, input=path), "private")
        self.assertIn("Access denied", text_of(self.ben.call("run_js", code=read, input=path)))
        self.assertEqual(self.ben.evaluate('(await tools.files.list_directory({ path: "." })).content'), "")

    def test_media_file_reaches_the_model(self):
        [directory] = self.allowed_directories(self.ana, "files")
        (directory / "logo.png").write_bytes(base64.b64decode(black_png(32)))
        for tool, code in (
            ("run_js", 'await tools.files.read_media_file({ path: "logo.png" })'),
            ("run_js", 'await tools.mcp__files__read_media_file({ path: "logo.png" })'),
            ("run_python", 'tools.files.read_media_file(path="logo.png")'),
        ):
            with self.subTest(code):
                self.check_image(self.ana.call(tool, code=code), (32, 32))

    def test_uncaught_tool_error_has_its_message_once(self):
        for tool, code in (
            ("run_js", 'await tools.files.read_text_file({ path: "missing.txt" })'),
            ("run_python", 'tools.files.read_text_file(path="missing.txt")'),
        ):
            with self.subTest(tool):
                text = text_of(self.ana.call(tool, code=code))
                self.assertEqual(text.count("no such file or directory"), 1, text)

    def test_roots_become_the_allowed_directories(self):
        # The server asks for its roots in the background.
        anas = wait_until("ana's roots", lambda: self.allowed_directories(self.ana, "rooted"))
        bens = wait_until("ben's roots", lambda: self.allowed_directories(self.ben, "rooted"))
        self.assertEqual([len(anas), len(bens)], [2, 2])
        self.assertEqual(set(anas) & set(bens), {self.shared_directory})

    def test_parallel_entities_are_complete_private_and_durable(self):
        names = {f"customer {number}" for number in range(10)}
        create = 'tools.memory.create_entities({ entities: [{ name, entityType: "person", observations: [] }] })'
        self.ana.evaluate(f"await Promise.all(input.map((name) => {create}))", input=list(names))
        self.assertEqual(self.entities(self.ana), names)
        self.assertEqual(self.entities(self.ben), set())
        self.node.restart()
        self.assertEqual(self.entities(self.ana), names)
