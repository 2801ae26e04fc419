// The TypeScript library's part of test_libraries.py.

import assert from "node:assert/strict";
import process from "node:process";
import { local } from "../../../sdk/typescript/src/index.ts";

const [directory, binary, config] = process.argv.slice(2);
const client = await local(directory, { binary, config, python: true, verify_states: false });
assert.deepEqual(await client.pythonPackages(), []);

const session = await client.session("typescript", { language: "python", tools: { double: ({ n }) => 2 * n } });
await session.files.write("n", "21");
// A run that had to load the interpreter would have a warning.
assert.deepEqual((await session.run("n = tools.double(n=int(open('n').read()))")).warnings ?? [], []);
assert.equal((await (await session.fork()).run("n // 2")).result, 21);
assert.equal((await session.run("7 // 2", { language: "javascript" })).result, 7);

const reopened = await client.session("typescript", { language: "python" });
for (const durable of [false, true]) {
  const tool = await reopened.codeTool({ durable });
  assert.equal(tool.name, "run_python");
  assert.equal((await tool.execute({ code: "n // 6" })).text, "Result:\n7");
}
await client.close();
