"""What a user does in the chat, and the requests that its server refuses."""

import json

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from tests.harness.testbed import wait_until

from .chat_page import ChatTest

PAYMENT = {"supplier": "Alder Roasters", "amount": 1260}
UNPAID_ROW = '"Alder Roasters",1260\n'
# Counts the pixels of the bars' colour along the middle of each bar.
BAR_WIDTHS = """async (image) => {
  await image.decode();
  const context = new OffscreenCanvas(1340, 168).getContext("2d");
  context.drawImage(image, 0, 0, 1340, 168);
  return [52, 116].map((y) => new Uint32Array(context.getImageData(0, y, 1340, 1).data.buffer).filter((it) => it === 0xffe5464f).length);
}"""


class ConversationTest(ChatTest):
    def test_upload_chart_approve_after_reload_and_rewind(self) -> None:
        self.screenshot("1-empty")
        self.upload()
        expect(self.reply.get_by_role("img")).to_be_visible()
        self.screenshot("2-chart")

        self.request_payment()
        self.page.reload()
        expect(self.main.get_by_role("img")).to_be_visible()
        self.assertEqual(json.loads(self.reply.locator("h2 + pre").inner_text()), PAYMENT)
        self.assertEqual(self.app.payments(), [])
        self.screenshot("3-approval-after-reload")
        self.assertEqual([it["id"] for it in Axe().run(self.page).response["violations"] if it["impact"] in ("serious", "critical")], [])
        self.click("Approve")
        expect(self.reply).to_contain_text("Paid 1260 to Alder Roasters")
        self.assertNotIn(UNPAID_ROW, self.export())
        self.screenshot("4-approved-and-exported")

        self.click("Rewind", 1)
        expect(self.alert).to_contain_text("such as payments, are not undone")
        self.screenshot("5-rewound")
        self.page.reload()
        expect(self.main.get_by_role("article")).to_have_count(2)
        self.assertIn(UNPAID_ROW, self.export())
        self.assertEqual(self.app.payments(), [PAYMENT])

    def test_chart_is_computed_from_the_latest_upload(self) -> None:
        self.upload()
        self.upload('\ufeffname,amount\r\nCafé #1,5\r\n"A & <B>, Ltd",30\r\nCafé #1,2.5\r\n', "März 100%.csv")
        first, second = self.reply.get_by_role("img").evaluate(BAR_WIDTHS)
        self.assertAlmostEqual(second / first, 7.5 / 30, delta=0.01)
        self.assertEqual(self.export(), 'supplier,amount\n"A & <B>, Ltd",30\n"Café #1",7.5\n')

    def test_denial_pays_nothing_and_the_next_call_asks_again(self) -> None:
        self.page.set_viewport_size({"width": 390, "height": 844})
        self.upload()
        self.request_payment()
        self.click("Deny")
        expect(self.reply).to_contain_text("You denied the call")
        self.assertEqual(self.app.running_tasks(), [])
        self.screenshot("6-denied-on-a-phone")
        self.request_payment()
        expect(self.main.locator(".denied")).to_have_count(1)
        self.assertEqual(self.app.payments(), [])
        self.click("Approve")
        self.assertEqual(self.app.payments(), [PAYMENT])

    def test_approval_survives_killing_the_application_and_its_node(self) -> None:
        self.upload()
        self.request_payment()
        self.app.kill()
        self.button("Approve").click()
        expect(self.alert).to_contain_text("The server is unreachable")
        self.app.restart()
        self.page.reload()
        self.click("Approve")
        self.assertEqual(self.app.payments(), [PAYMENT])
        self.assertNotIn(UNPAID_ROW, self.export())

    def test_rewind_or_new_message_cancels_waiting_code(self) -> None:
        self.upload()
        for cancel in lambda: self.click("Rewind", -1), lambda: self.send("Hello"):
            self.request_payment()
            self.assertEqual(len(self.app.running_tasks()), 1)
            cancel()
            self.assertEqual(self.app.running_tasks(), [])
            expect(self.button("Approve")).to_have_count(0)
            self.assertIn(UNPAID_ROW, self.export())
        self.assertEqual(self.app.payments(), [])

    def test_rewinding_the_first_turn_empties_the_session(self) -> None:
        self.upload()
        self.click("Rewind")
        self.assertEqual(self.app.query_node('(await js.session("chat")).files.list()'), [])
        self.send("export")
        expect(self.reply).to_contain_text("unpaid is not defined")
        expect(self.reply).to_contain_text("The code failed")

    def test_live_output_and_stop(self) -> None:
        self.upload()
        self.button("Count for a minute").click()
        expect(self.reply).to_contain_text("Second 3")
        expect(self.reply.locator(".badge")).to_have_text("running")
        self.screenshot("7-live-output")
        self.click("Stop")
        expect(self.reply.locator(".badge")).to_have_text("stopped")
        self.screenshot("8-stopped")
        wait_until("the code to stop early", lambda: not self.app.running_tasks(), timeout_secs=30)
        self.assertIn(UNPAID_ROW, self.export())

    def test_bad_uploads_are_explained(self) -> None:
        self.upload("a,1\n" * 600_000)
        expect(self.alert).to_contain_text("Upload a smaller file")
        self.upload("a,1\n", "invoices.xlsx")
        expect(self.alert).to_contain_text("Choose a .csv file")
        expect(self.main.get_by_role("article")).to_have_count(0)
        self.upload("")
        expect(self.reply).to_contain_text("The file has no rows")
        self.upload('name,amount\nA,"1,200"\n')
        expect(self.reply).to_contain_text('but got: A,"1,200"')
        self.screenshot("9-bad-upload")

    def test_server_accepts_only_one_decision_about_the_stored_call(self) -> None:
        self.upload()
        self.request_payment()
        post = self.page.request.post
        messages = self.page.request.get("/api/messages").json()
        decision = {"type": "decision", "id": messages[-1]["parts"][-1]["approval"]["id"], "approved": True}
        for body in decision | {"messages": messages}, decision | {"approved": "no"}:
            self.assertEqual(post("/api/chat", data=body).status, 400)
        for headers in {"Host": "other.test"}, {"Origin": "http://other.test", "Content-Type": "text/plain"}:
            self.assertEqual(post("/api/chat", data=decision, headers=headers).status, 403)
        self.assertIn("no longer waits", post("/api/chat", data=decision | {"id": "unknown"}).text())
        self.assertEqual(post("/api/messages/unknown/rewind", data={}).status, 404)
        self.assertEqual(self.app.payments(), [])

        # Another tab approves first.
        self.assertIn("Paid 1260", post("/api/chat", data=decision).text())
        self.click("Approve")
        expect(self.alert).to_contain_text("no longer waits")
        expect(self.reply).to_contain_text("Paid 1260")
        self.assertEqual(self.app.payments(), [PAYMENT])
