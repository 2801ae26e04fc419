"""With an API key, the application uses that provider's package, here against a scripted server."""

from unittest import mock

from playwright.sync_api import expect

from tests.harness.testbed import ScriptedModel

from .chat_page import ChatTest

CODE = """const suppliers = require("fs").readFileSync("invoices.csv", "utf8").split(",");
(await Promise.allSettled(suppliers.map((supplier) => tools.pay({ supplier, amount: 1 })))).map((it) => it.status).join()"""


def step(tool: str, *inputs: object) -> dict[str, object]:
    return {"calls": [{"name": tool, "input": it} for it in inputs]}


class ProviderTest(ChatTest):
    @classmethod
    def tearDownClass(cls) -> None:
        cls.app.restart()

    def use_provider(self, name: str, *flags: str) -> None:
        self.model = self.enterContext(ScriptedModel(*flags))
        with mock.patch.dict(self.app.environment, {f"{name}_API_KEY": "stand-in-key", f"{name}_BASE_URL": f"{self.model.url}/v1"}):
            self.app.restart()

    def set_script(self, *steps: object) -> None:
        expect(self.page.request.post(f"{self.model.url}/scripts", data={"/workspace/invoices.csv": steps})).to_be_ok()

    def test_openai_gets_the_tools_and_only_the_name_of_an_upload(self) -> None:
        self.use_provider("OPENAI")
        self.set_script({"text": "The provider has answered."})
        self.upload()
        expect(self.reply).to_contain_text("The provider has answered.")
        requests = self.page.request.get(f"{self.model.url}/requests").text()
        self.assertIn("Pays a supplier.", requests)
        self.assertNotIn("Alder Roasters", requests)

    def test_anthropic_with_parallel_approvals_and_signed_reasoning(self) -> None:
        # The scripted server checks only bearer tokens, and this package sends `x-api-key`.
        self.use_provider("ANTHROPIC", "--key=")
        # A made-up call pauses the turn, so that the rest of the script can use the real ids.
        made_up = {"task_id": "none", "approval_id": "none", "tool": "pay", "arguments": {}}
        opening = step("run_js", {"code": CODE}), step("confirm_call", made_up)
        self.set_script(*opening)
        self.upload("A,B")
        approvals = sorted(self.app.query_node("Array.fromAsync(js.approvals())"), key=lambda it: it["arguments"]["supplier"])
        calls = [{field: approval[field] for field in made_up} for approval in approvals]
        self.set_script(*opening, step("confirm_call", *calls), {"text": "The provider has finished."})
        self.click("Deny")

        expect(self.button("Approve")).to_have_count(2)
        # In the other order, the AI SDK later swaps the two results. Its `drop_block` allows that, but the scripted server does not.
        self.click("Deny")
        self.page.reload()
        self.click("Approve")
        expect(self.main).to_contain_text("rejected,fulfilled")
        expect(self.main).to_contain_text("The provider has finished.")
        self.assertEqual(self.app.payments(), [{"supplier": "B", "amount": 1}])
        self.send("Thanks")
        expect(self.reply).to_have_text("Done.")
