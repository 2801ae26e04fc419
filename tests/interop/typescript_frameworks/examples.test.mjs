// Runs the examples of the manual, and those for Mastra and OpenAI Agents.

import { deepStrictEqual as equal, match } from "node:assert";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { startModel } from "./model.mjs";
import { copyExamples, openNode, SVG, script } from "./support.mjs";

const model = await startModel();
const js = await openNode();
after(() => js.close());
const [url, token] = js.consoleUrl().split("/ui/#token=");
const { directory, manual } = copyExamples();
const env = { ...process.env, MCP_V8_TOKEN: token, OPENAI_AGENTS_DISABLE_TRACING: "1", MASTRA_TELEMETRY_DISABLED: "1" };
const run = (...parameters) => promisify(execFile)("node", parameters, { env });

for (const { file, code } of manual) {
  test(file, async () => {
    writeFileSync(file, code.replace("http://127.0.0.1:8080", url));
    const expected = Array.from(code.matchAll(/console\.log\(.*\/\/ (.*)/g), (comment) => comment[1]);
    equal((await run(file)).stdout.trim().split("\n"), expected);
  });
}

for (const name of ["mastra", "openai-agents"]) {
  test(name, async () => {
    const refunds = "var done = []; for (const order of [1, 2]) done.push(await tools.refund({order}).catch(error => error.name))";
    const running = run(`${directory}/frameworks/${name}.ts`, script([refunds, SVG, "done"]));
    const { stdin, stdout } = running.child;
    stdout.on("data", (text) => text.endsWith("[y/N] ") && stdin.write(text.includes('{"order":1}') ? "y\n" : "n\n"));
    match((await running).stdout, /\{"order":1\}\?.*\{"order":2\}\?.*\["refunded 1","NotAllowedError"\]/s);
    match(JSON.stringify(model.requests.at(-1)), /"type":"input_image",[^{]*"image_url":"data:image\/png;base64,iVBOR/);
  });
}
