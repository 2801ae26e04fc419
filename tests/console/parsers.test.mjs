// Property tests for the console's parsers: node --test tests/console/parsers.test.mjs. SEED repeats a run.

import assert from "node:assert/strict";
import { test } from "node:test";
import { parseCsv } from "../../console/lib/csv.js";
import { tokenize } from "../../console/lib/highlight.js";
import { EventParser } from "../../console/lib/stream.js";

const CASES = 500;
let state = Number(process.env.SEED ?? 1 + Math.floor(Math.random() * 2 ** 30));
console.log(`SEED=${state}`);

function below(limit) {
  state = (state * 48271) % 2147483647;
  return state % limit;
}
const list = (length, make) => Array.from({ length }, make);
const text = (parts, lengthMax) => list(below(lengthMax), () => parts[below(parts.length)]).join("");

test("CSV round-trips and respects the row limit", () => {
  for (let i = 0; i < CASES; i++) {
    const rows = list(1 + below(5), () => list(2 + below(3), () => text([...'a ,"\n\ré'], 6)));
    const quote = (field) => (/[,"\r\n]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field);
    const ending = ["\n", "\r\n"][below(2)];
    const csv = rows.map((row) => row.map(quote).join(",")).join(ending) + text([ending], 2);
    const limit = 1 + below(6);
    assert.deepEqual(parseCsv(csv, ",", limit), rows.slice(0, limit), JSON.stringify(csv));
  }
});

test("highlighting preserves the text", () => {
  for (let i = 0; i < CASES; i++) {
    const code = text([..."\"'`\\/*\n (=.1😀", "const", "name"], 30);
    assert.equal(tokenize(code).reduce((all, token) => all + token.text, ""), code);
  }
});

test("events do not depend on how the stream is split", () => {
  for (let i = 0; i < CASES; i++) {
    const events = list(below(4), (_, id) => ({ name: "line", id: String(id), data: text([..."a: \n\u2028"], 8) }));
    const lines = events.flatMap(({ name, id, data }) => [": keep-alive", "", `event: ${name}`, `id: ${id}`, ...data.split("\n").map((it) => `data: ${it}`), ""]);
    let rest = lines.map((line) => line + ["\n", "\r\n"][below(2)]).join("");
    const [parser, parsed] = [new EventParser(), []];
    while (rest) {
      const length = 1 + below(12);
      parsed.push(...parser.push(rest.slice(0, length)));
      rest = rest.slice(length);
    }
    assert.deepEqual(parsed, events);
  }
});
