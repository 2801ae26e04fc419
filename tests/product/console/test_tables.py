"""Tables and results show the data's own values, in its own order."""

from playwright.sync_api import expect

from .browser import ConsoleTest

SALES = "Umsatz 2026\r\n\r\nStadt;Größe;Umsatz €\r\nKöln;12,5;1.234,56\r\n"


class TablesTest(ConsoleTest):
    def test_a_csv_as_a_spreadsheet_saves_it(self) -> None:
        codecs = "cp1252", "utf-16", "utf-8-sig"
        for codec in codecs:
            self.system.api("alice", f"PUT /api/sessions/sheets/files/{codec}.csv", SALES.encode(codec))
        page = self.open("alice", "sessions/sheets?tab=files")
        for codec in codecs:
            page.get_by_role("link", name=f"{codec}.csv").click()
            table = page.get_by_role("group", name=f"{codec}.csv")
            expect(table.locator("th, td")).to_have_text(["Stadt", "Größe", "Umsatz €", "Köln", "12,5", "1.234,56"])
            self.sees("Umsatz 2026")
            expect(page.get_by_text("read as windows-1252, which is a guess")).to_have_count(int(codec == "cp1252"))
        self.check_accessibility()
        page.get_by_label("Separator").select_option("None")
        expect(table.locator("td").last).to_have_text("Köln;12,5;1.234,56")

    def test_results_keep_their_order_and_digits(self) -> None:
        page = self.open("alice", "playground")
        # Like a Python dict, this proxy has integer keys in an order of its own.
        ranked = "const ranked = () => new Proxy({ 2024: 1, 2025: JSON.rawJSON('9007199254740993') }, { ownKeys: () => ['2025', '2024'] });"
        self.run_code(f"{ranked} [ranked(), ranked()]")
        expect(page.get_by_role("group", name="Result").locator("th, td")).to_have_text(["2025", "2024", *["9007199254740993", "1"] * 2])
        self.run_code(f"{ranked} ranked()")
        expect(page.locator(".leaf:visible")).to_have_text(["2025: 9007199254740993", "2024: 1"])
