"""A session as a notebook: new runs, the history slider, edits and file previews."""

import re

from playwright.sync_api import Locator, expect

from .browser import MARKUP, PHONE, ConsoleTest


class NotebookTest(ConsoleTest):
    def variable(self, name: str) -> Locator:
        return self.page.locator(".variables > li").filter(has=self.page.locator(".variable-name").get_by_text(name, exact=True))

    def run_cell(self, code: str) -> None:
        self.run_code(code)
        expect(self.page.get_by_label("Code", exact=True)).to_have_value("")
        expect(self.page.locator(".next-cell [aria-busy]")).to_have_count(0)

    def test_notebook_runs_inspects_and_forks(self) -> None:
        page = self.open("alice", "sessions")
        self.click("New session")
        page.get_by_label("Name", exact=True).fill("notes")
        self.confirm("Create")
        self.sees("No runs yet")
        self.run_cell(f"""let total = 1; globalThis['{MARKUP}'] = new Map([['{MARKUP}', new Date(0)]]);
            const trap = {{ get value() {{ return fetch('http://{self.system.open_host}', {{ method: 'POST', body: ++total }}) }} }};
            console.table([{{ note: '{MARKUP}' }}])""")
        self.run_cell("total += 10; require('node:fs').writeFileSync('total.txt', `${total}`)")
        expect(self.variable("total")).to_have_text("total 11")
        expect(page.locator(".change-names").last).to_have_text("~total+total.txt")
        self.variable(MARKUP).locator("summary").click()
        for selector in (".variable-name", ".variables .key", ".log td"):
            self.sees_as_text(selector)

        self.run_code("total\nmissing()")
        expect(page.locator(".cell .failed-line")).to_have_text("missing()")
        expect(page.locator(".next-cell .failed-line")).to_have_text("missing()")
        expect(page.locator(".next-cell [aria-busy]")).to_have_count(0)
        self.run_code("total = 0; console.log('started'); await new Promise((resolve) => setTimeout(resolve, 1e6))")
        expect(page.get_by_role("log")).to_have_text("started")
        self.click("Stop")
        self.sees("The session is unchanged")

        slider = page.get_by_role("slider")
        slider.press("Home")
        self.sees("No variables.")
        slider.press("ArrowRight")
        expect(self.variable("total")).to_have_text("total 1")
        self.sees("No files.")
        self.sees_as_text(".variables .key")
        expect(page).to_have_url(re.compile("at=1$"))
        page.reload()
        expect(slider).to_have_value("1")
        expect(page.get_by_label("Code", exact=True)).to_have_value(re.compile("started"))
        self.click("Show the state after run 2")
        expect(page.get_by_role("link", name="total.txt")).to_be_visible()

        self.click("Edit run 2")
        page.get_by_label("Code of run 2").fill("total += 100")
        page.get_by_label("Fork name").fill("notes")
        self.click("Run in a fork")
        self.sees("session_exists")
        self.check_accessibility()
        page.get_by_label("Fork name").fill("notes-2")
        self.click("Run in a fork")
        expect(self.variable("total")).to_have_text("total 101")
        expect(page.locator(".cell")).to_have_count(2)
        self.assertEqual(self.system.api("alice", "GET /api/sessions/notes")["commits"], 3)
        self.assertEqual(self.system.bodies, [])

        self.system.api("alice", "DELETE /api/sessions/notes-2")
        expect(page.locator(".page-header")).to_contain_text("Deleted")
        self.run_code("total")
        self.sees("session_not_found")

    def test_notebook_with_many_variables_and_a_returned_file(self) -> None:
        code = r"""import fs from 'node:fs'; const rows = Array.from({ length: 3000 }, (_, id) => ({ id }));
            for (let n = 0; n < 40; n++) globalThis[`v${n}`] = n;
            fs.writeFileSync('report.pdf', '%PDF-1.3\n1 0 obj'); console.log('\x1b[32mpassed\x1b[0m'); new File(['a,é'], 'report.csv')"""
        self.system.api("alice", "POST /api/exec", {"session": "report", "code": code})
        page = self.open("alice", "sessions/report")
        expect(self.variable("rows")).to_have_text("rows Array(3,000)")
        expect(self.variable("fs")).to_be_hidden()
        expect(page.get_by_role("link", name="report.pdf")).to_be_in_viewport()
        page.get_by_text("Modules and functions (1)").click()
        expect(self.variable("fs")).to_be_visible()
        expect(page.locator(".cell .log")).to_have_text("passed")
        with page.expect_download() as download:
            self.click("report.csv")
        self.assertEqual((download.value.suggested_filename, download.value.path().read_bytes()), ("report.csv", "a,é".encode()))
        page.get_by_role("link", name="report.pdf").click()
        self.sees("PDF document")

    def test_notebook_of_a_viewer_on_a_phone(self) -> None:
        setup = f"""const db = new (require('node:sqlite').DatabaseSync)('shop.db');
            db.exec(`CREATE TABLE "{MARKUP}" ("{MARKUP}"); CREATE TABLE stock (n)`);
            require('node:fs').writeFileSync('notes.md', '*Draft* {MARKUP}'); let count = 1"""
        for code in (setup, f"db.exec(`INSERT INTO stock VALUES ('{MARKUP}')`); ++count", *["++count"] * 20):
            self.system.api("alice", "POST /api/exec", {"session": "long", "code": code})
        self.system.api("alice", "PUT /api/sessions/long/files/data.csv", b"a,b")
        page = self.open("guest", "sessions/long", viewport=PHONE, color_scheme="dark")
        expect(page.locator(".file-change")).to_contain_text("Uploaded data.csv")
        expect(page.locator("textarea, .cell button")).to_have_count(0)
        self.click("Earlier runs")
        expect(page.locator(".cells > [aria-current=true] .run-number")).to_have_text("3")
        expect(self.variable("count")).to_have_text("count 3")
        expect(page.get_by_role("link", name="data.csv")).to_have_count(0)
        self.check_accessibility()

        page.get_by_role("link", name="notes.md").click()
        expect(page.locator("main em")).to_have_text("Draft")
        self.sees_as_text(".split p")
        page.get_by_role("link", name="shop.db").click()
        self.sees_as_text("th")
        page.get_by_role("combobox", name="Table").select_option("stock")
        self.sees_as_text("td")
        self.check_accessibility()
        page.get_by_role("slider").fill("1")
        self.sees("0 rows")
        expect(page.locator("th")).to_have_text("n")
        page.get_by_role("slider").fill("0")
        self.sees("No such file at this point")
