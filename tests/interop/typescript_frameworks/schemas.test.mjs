// The library's own tools, with real validators.

import { deepStrictEqual as equal, match, rejects } from "node:assert";
import { after, test } from "node:test";
import { tool as langChainTool } from "@langchain/core/tools";
import { toStandardJsonSchema } from "@valibot/to-json-schema";
import { tool as aiTool, jsonSchema, zodSchema } from "ai";
import { type } from "arktype";
import * as v from "valibot";
import { z } from "zod";
import { openNode } from "./support.mjs";

const js = await openNode();
after(() => js.close());
const execute = ({ value }) => String(value instanceof Date ? value.getTime() : value);
const zod = (value) => z.object({ value });
const valibot = (value) => toStandardJsonSchema(v.object({ value }));
const INTEGER = { type: "object", properties: { value: { type: "integer" } }, required: ["value"] };

test("the validator decides, and the signature has the field", async () => {
  for (const [input_schema, value, expected] of [
    [zod(z.string().regex(/^[a-z]{3}$/i)), "EUR", "EUR"],
    [zod(z.coerce.number()), "5", "5"],
    [zod(z.coerce.date()), "1970-01-01", "0"],
    [zod(z.coerce.bigint()), "9007199254740993", "9007199254740993"],
    [zod(z.string().trim().max(1)), " a ", "a"],
    [zod(z.preprocess((text) => text.length, z.int())), "abc", "3"],
    [valibot(v.pipe(v.string(), v.trim(), v.length(1))), " a ", "a"],
    [type({ value: type("string").narrow((text) => text === "a"), "day?": "Date" }), "a", "a"],
    [jsonSchema(INTEGER), 5, "5"],
    [zodSchema(zod(z.coerce.number())), "5", "5"],
  ]) {
    const session = await js.session(undefined, { tools: { f: { input_schema, execute } } });
    match(await session.describe(), /value\??: /);
    const code = "[await tools.f(input), await tools.f({value: {}}).catch(error => error.code)]";
    equal((await session.run(code, { input: { value } })).result, [expected, "invalid_arguments"]);
  }
});

test("what is not a schema or a tool is refused", async () => {
  const fields = [{ value: z.int() }, { type: z.string() }, { value: "number" }, INTEGER.properties, { title: { type: "string" } }];
  const wrappers = [{ schema: INTEGER }, Promise.resolve(INTEGER), jsonSchema(Promise.resolve(INTEGER)), () => INTEGER, [], "object"];
  for (const input_schema of [...fields, ...wrappers]) {
    await rejects(js.run("1", { tools: { f: { input_schema, execute } } }), /input_schema of f is not a supported schema/);
  }
  for (const f of [aiTool({ inputSchema: zod(z.int()), execute }), langChainTool(execute, { name: "f" })]) {
    await rejects(js.run("1", { tools: { f } }), /pass a framework's tools to codeTools/);
  }
});
