"""What the model receives from run_js and run_python, over stdio."""

from dataclasses import dataclass

from ..configured_nodes import PythonNode
from ..images import PNG_PREFIX, black_png, png_size
from .app_test import AppTest
from .applications import CodexWithScripts
from .conversation import Conversation
from .measurements import record


@dataclass
class Language:
    tool: str
    error: str
    image: str
    file: str
    long_log: str
    assignment: str


LANGUAGES = (
    Language(
        tool="run_js",
        error='console.log("checked", 7); throw new Error("out of " + "stock")',
        image=f'Buffer.from("{black_png(32)}", "base64")',
        file='require("fs").writeFileSync("sales.csv", "apple,3")',
        long_log='for (let n = 1; n <= 5000; n++) console.log(`line ${n} of the "log"`); 6 * 7',
        assignment="let price = 1234",
    ),
    Language(
        tool="run_python",
        error='print("checked", 7); raise ValueError("out of " + "stock")',
        image='from PIL import Image; Image.new("L", (32, 32))',
        file='from pathlib import Path; Path("sales.csv").write_text("apple,3");',
        long_log="for n in range(1, 5001): print(f'line {n} of the \"log\"')\n6 * 7",
        assignment="price = 1234",
    ),
)


class Replies(AppTest):
    @classmethod
    def setUpClass(cls):
        # This node only builds the Python template. Each client then runs its own node on the data directory.
        node = cls.enterClassContext(PythonNode(packages=["pillow"]))
        assert node.stop() == 0
        cls.flags = f"--config={node.config}", f"--directory-path={node.data}"

    def each_replies(self, app):
        app.add_stdio_server(*self.flags)
        with Conversation(app) as model:
            for check in self.check_value, self.check_error, self.check_image, self.check_file, self.check_long_log, self.start_session:
                for language in LANGUAGES:
                    with self.subTest(check.__name__, tool=language.tool):
                        check(app, model, language)
        with Conversation(app, *app.resume) as model:
            for language in LANGUAGES:
                self.assertIn(session_name(app, language), model.first_request, "the client did not resume the conversation")
                reply = model.call(language.tool, code="price * 2", session=session_name(app, language))
                self.assertIn("2468", reply.text)
                self.assertNotIn("is new", reply.text)

    def test_value_in_a_script_of_codex(self):
        app = self.new_app(CodexWithScripts)
        app.add_stdio_server(*self.flags)
        with Conversation(app) as model:
            for language in LANGUAGES:
                reply = model.call(language.tool, code="1 + 2")
                record(f"`1 + 2` from a script, {language.tool}", app, len(reply.text))
                self.assertIn(r"Result:\n3", reply.text)
                self.assertNotIn("structuredContent", reply.text)

    def check_value(self, app, model, language):
        reply = model.call(language.tool, code="1 + 2")
        record(f"`1 + 2`, {language.tool}", app, len(reply.text))
        self.assertIn("Result:\n3", reply.text)
        self.assertLess(len(reply.text), 60, reply.text)

    def check_error(self, app, model, language):
        reply = model.call(language.tool, code=language.error)
        record(f"An error, {language.tool}", app, len(reply.text))
        self.assertEqual(reply.text.count("Error: out of stock"), 1, reply.text)
        self.assertEqual(reply.text.count("checked 7"), 1, reply.text)

    def check_image(self, app, model, language):
        reply = model.call(language.tool, code=language.image)
        record(f"The text beside an image, {language.tool}", app, len(reply.text))
        self.assertEqual([png_size(image) for image in reply.images], [(32, 32)])
        self.assertNotIn(PNG_PREFIX, reply.text)

    def check_file(self, app, model, language):
        reply = model.call(language.tool, code=language.file, return_files=["sales.csv"])
        record(f"A link to a file, {language.tool}", app, len(reply.text))
        self.assertRegex(reply.text, r"exec://\S+/files/sales\.csv")

    def check_long_log(self, app, model, language):
        reply = model.call(language.tool, code=language.long_log)
        record(f"A log of 5,000 lines, {language.tool}", app, len(reply.text))
        for part in "Result:\n42", 'line 1 of the "log"', 'line 5000 of the "log"':
            self.assertIn(part, reply.text)
        self.assertRegex(reply.text, r"exec://\S+/output")
        self.assertLess(len(reply.text), 30_000)

    def start_session(self, app, model, language):
        reply = model.call(language.tool, code=language.assignment, session=session_name(app, language))
        self.assertIn(f"Session `{session_name(app, language)}` is new.", reply.text)


def session_name(app, language):
    return f"{app.command}-{language.tool}"
