import { deepStrictEqual as equal, match } from "node:assert";
import { writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { z } from "zod";
import { AiChat } from "./ai-chat.mjs";
import { LangChainChat } from "./langchain-chat.mjs";
import { startModel } from "./model.mjs";
import { openNode, SVG } from "./support.mjs";

const model = await startModel();
writeFileSync("python.toml", `[python]\nruntime = "${process.env.PYODIDE}"\npackages = []\n`);
const js = await openNode(undefined, { python: true, config: "python.toml" });
after(() => js.close());

for (const Chat of [AiChat, LangChainChat]) {
  test(`${Chat.name}: Python has output, approvals, state and images`, async () => {
    const pay = Chat.tool("pay", z.object({ cents: z.int() }), ({ cents }) => ({ cents }));
    const chat = new Chat(await js.session(undefined, { language: "python" }), { pay }, { needs_approval: ["pay"] });
    const lines = [];
    const steps = ["print('paying')\npaid = await tools.pay(cents=5)", SVG, "paid['cents'] * 2"];
    const { asked } = await chat.send(steps, { onOutput: (text) => lines.push(text.trim()) });
    equal([asked.arguments, lines, model.requests.at(-1).tools[0].name], [{ cents: 5 }, ["paying"], "run_python"]);
    equal((await chat.decide(true)).text, "10");
    match(JSON.stringify(model.requests.at(-1)), /"media_type":"image\/png"/);
  });
}
