// Property tests for the console's parsers: node --test tests/product/console/parsers.test.mjs. SEED repeats a run.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { inspect } from "node:util";
import { parsePrinted, restoreLostValues } from "../../../console/lib/console-text.js";
import { parseCsv, readTable } from "../../../console/lib/csv.js";
import { parseDiff, patchLines } from "../../../console/lib/diff.js";
import { tokenize } from "../../../console/lib/highlight.js";
import { parseJson } from "../../../console/lib/json.js";
import { alternativeNodes } from "../../../console/lib/nodes.js";
import { EventParser } from "../../../console/lib/stream.js";
import { lastStates, stripEscapes } from "../../../console/lib/terminal-text.js";
import { describeVariable } from "../../../console/lib/variables.js";

const CASES = 500;
let state = Number(process.env.SEED ?? 1 + Math.floor(Math.random() * 2 ** 30));
console.log(`SEED=${state}`);

function below(limit) {
  state = (state * 48271) % 2147483647;
  return state % limit;
}
const list = (length, make) => Array.from({ length }, make);
const text = (parts, lengthMax) => list(below(lengthMax), () => parts[below(parts.length)]).join("");

test("escape sequences are removed, and no other text", () => {
  const sequences = ["\x1b[0m", "\x1b[38;2;1;2;3m", "\x1b[?25l", "\x1b(B", "\x1b7", "\x1b]0;title\x07", "\x1b]8;;file:///a\x1b\\"];
  for (let i = 0; i < CASES; i++) {
    const parts = list(5, () => text([..."m[];3é \n"], 5));
    assert.equal(stripEscapes(`${parts.map((part) => text(sequences, 3) + part).join("")}\x1b[3`), parts.join(""));
  }
});

test("a variable's type and length follow from its text", () => {
  const items = [1, "a, b", { a: [1, 2] }, [], null, "... 3 more items"];
  for (let i = 0; i < CASES; i++) {
    const array = list(1 + below(150), () => items[below(items.length)]);
    assert.deepEqual(describeVariable(inspect(array)), { isCode: false, type: `Array(${array.length})` });
  }
  const types = { "Array(9)": Array(9), "Array(1)": /a/.exec("a"), "Buffer(70)": Buffer.alloc(70), "Set(1)": new Set([1]), "Object, 2 keys": { a: 1, below } };
  for (const [type, value] of Object.entries(types)) assert.deepEqual(describeVariable(inspect(value)), { isCode: false, type });
  for (const code of [below, list, EventParser, inspect({ below, list, text })]) assert.ok(describeVariable(String(code)).isCode, String(code));
});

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

test("a table keeps its values, whatever separates them and stands above them", () => {
  const titles = ["Stadt", "Größe", "Umsatz €"];
  const rows = [["Köln", "12,5", "1.234,56"], ["Bonn; Beuel", "7,25", "a|b"], ["Ulm", "", "3,5"]];
  for (const separator of ",;\t|") {
    const line = (row) => row.map((field) => (field.includes(separator) ? `"${field}"` : field)).join(separator);
    for (const above of [[], ["Umsatz 2026", ""], [`Bericht${separator.repeat(2)}`], [`sep=${separator}`]]) {
      for (const ending of ["\n", "\r\n", "\r"]) {
        const csv = [...above, ...[titles, ...rows].map(line), "", ""].join(ending);
        const table = readTable(csv, { rowsMax: 9, isCut: false });
        assert.deepEqual([table.separator, table.titles, table.rows], [separator, titles, rows], JSON.stringify(csv));
      }
    }
  }
  const cells = (csv, isCut = false) => {
    const { preamble, titles, rows } = readTable(csv, { rowsMax: 9, isCut });
    return [...preamble, titles, ...rows];
  };
  assert.deepEqual(cells("Preis\n12,5\n\n13,5\n"), [["Preis"], ["12,5"], [""], ["13,5"]]);
  assert.deepEqual(cells("Report\na,a\n1,2\n3,4,5"), ["Report", ["a", "a", ""], ["1", "2"], ["3", "4", "5"]]);
  assert.deepEqual(cells(",amount\n2025,1\n2024,12", true), [["", "amount"], ["2025", "1"]]);
  assert.deepEqual(cells("\n"), [[]]);
});

test("JSON keeps the order of its keys", () => {
  const generate = (depth) => {
    const keys = [...new Set(list(below(5), () => text([..."012a", '":', "\\", "__proto__"], 3)))];
    const value = () => (depth && below(2) ? generate(depth - 1) : JSON.stringify([text([..."1\\", '":'], 5), below(9)]));
    return `{${keys.map((key) => `${JSON.stringify(key)}:${value()}`)}}`;
  };
  for (let i = 0; i < CASES; i++) {
    const json = generate(2);
    assert.equal(JSON.stringify(parseJson(json)), json);
    assert.equal(JSON.stringify(restoreLostValues(parseJson(json), parsePrinted(inspect(JSON.parse(json))))), json);
  }
});

test("highlighting preserves the text", () => {
  for (let i = 0; i < CASES; i++) {
    const code = text([..."\"'`\\/*\n #(=.1😀", "const", "name"], 30);
    const language = ["javascript", "configuration", "script", "compiled", "python"][below(5)];
    assert.equal(tokenize(code, language).reduce((all, token) => all + token.text, ""), code);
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

test("printed values keep their structure, whatever their strings contain", () => {
  const string = () => text([..."'\"`\\\n ,:[]{}a", " => ", "Map(1) {"], 30);
  const generate = (depth) => {
    const children = list(depth && below(4), () => generate(depth - 1));
    const pairs = children.map((child, index) => [`k${index}${string()}`, child]);
    const values = [children, new Set(children), new Map(pairs), Object.fromEntries(pairs), { __proto__: null, children }];
    return [...values, string(), new Date(below(1e9)), NaN, /[a,]'/][below(9)];
  };
  const childrenOf = (value) => (value.values ? [...value.values()] : Object.values(value));
  const shape = (value) => (typeof value === "object" ? childrenOf(value).map(shape) : []);
  const parsedShape = ({ entries = [] }) => entries.map(([, child]) => parsedShape(child));
  for (let i = 0; i < CASES; i++) {
    const value = [generate(3)];
    const printed = inspect(value, { depth: null });
    assert.deepEqual(parsedShape(parsePrinted(printed) ?? {}), shape(value), printed);
    assert.equal(parsePrinted(printed.slice(0, below(printed.length)))?.entries, undefined, printed);
  }
});

test("a result takes only what JSON loses from its printed text", () => {
  const plain = { deep: [[[[{ a: null }]]]], long: list(150, () => ({})), text: "Map(1) {", empty: [{}, [], null] };
  const value = { plain, lost: [new Map([[1, 2]]), new RangeError("it's [wrong"), new Date(0), NaN] };
  const restored = restoreLostValues(JSON.parse(JSON.stringify(value)), parsePrinted(inspect(value)));
  assert.deepEqual(restored.plain, plain);
  const starts = restored.lost.map((item) => item.text.split("\n")[0]);
  assert.deepEqual(starts, ["Map(1) { 1 => 2 }", "RangeError: it's [wrong", "1970-01-01T00:00:00.000Z", "NaN"]);
});

test("a diff by Git gives the files' names, counts and line numbers", (context) => {
  const cwd = mkdtempSync(`${tmpdir()}/diff-`);
  context.after(() => rmSync(cwd, { recursive: true }));
  const line = () => text(["a", "+", "-- ", "@@ -1 +1 @@", "diff --git a/a b/a", "\r", "\u2028", "\\"], 3);
  const files = new Map();
  for (const side of "ab") mkdirSync(`${cwd}/${side}`);
  for (let i = 0; i < 100; i++) {
    const name = `${text([..."a é"], 4)}${i}`;
    const before = list(1 + below(40), line);
    const after = [...before.flatMap((old) => (below(10) ? [old] : list(below(3), line))), "end"];
    writeFileSync(`${cwd}/a/${name}`, `${before.join("\n")}\n`);
    writeFileSync(`${cwd}/b/${name}`, after.join("\n"));
    files.set(name, { before, after });
  }
  const diff = parseDiff(spawnSync("git", ["diff", "--no-index", "--no-prefix", "a", "b"], { cwd, encoding: "utf8", env: { PATH: process.env.PATH } }).stdout);
  assert.deepEqual(new Set(diff.map((file) => file.name)), new Set(files.keys()));
  for (const { name, hunks, added, removed } of diff) {
    const { before, after } = files.get(name);
    assert.equal(added - removed, after.length - before.length);
    for (const { kind, text, oldNumber, newNumber } of patchLines(hunks.slice(0, -1))) {
      if (kind === "context" || kind === "removed") assert.equal(text.slice(1), before[oldNumber - 1]);
      if (kind === "context" || kind === "added") assert.equal(text.slice(1), after[newNumber - 1]);
    }
  }
});

test("a page offers only nodes that it can reach as securely as its own", () => {
  const nodes = [{ name: "own", url: "http://own.test" }, { name: "local", url: "http://127.0.0.1:1" }, { name: "remote", url: "http://remote.test" }, { name: "stdio" }];
  const offered = (page) => alternativeNodes(nodes, page).map((node) => node.name);
  assert.deepEqual(["http://localhost", "http://own.test", "https://own.test"].map(offered), [["local", "remote"], ["remote"], []]);
});

test("a progress bar shows its last state", () => {
  assert.equal(lastStates("a\r\n[ERROR] \r1%\r2%\n3%\r4%\r"), "a\r\n[ERROR] 2%\n4%\r");
});
