// A key keeps its value whatever keys earlier objects had.
const assert = require("node:assert/strict");

const characters = ["\\", "\n", '"', "n", "u", "0", "\0", "\u00e9", "\u2028", "\ud800"];
const keys = ["", ...characters, ...characters.flatMap((first) => characters.map((second) => first + second))];
const escapeAll = (key) => `"${key.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`)}"`;
const parsers = {
  plain: (text) => JSON.parse(text),
  reviver: (text) => JSON.parse(text, (_key, value, _context) => value),
  siblings: (text) => JSON.parse(`[${text},${text},${text}]`)[2],
  response: (text) => new Response(text).json(),
  clone: (text) => structuredClone(JSON.parse(text)),
};

// V8 confuses keys only among objects that begin alike and have few continuations, so each case has its own prefix.
let cases = 0;
for (const [name, parse] of Object.entries(parsers)) {
  for (const quote of [JSON.stringify, escapeAll]) {
    for (const key of keys) {
      cases++;
      const prefix = { [`group${cases >> 5}`]: 0, [`case${cases}`]: 0 };
      const textWith = (quoted) => `${JSON.stringify(prefix).slice(0, -1)},${quoted}:1}`;
      const lookalike = quote(key).slice(1, key.length + 1);
      const earlier = await parse(textWith(JSON.stringify(lookalike)));
      const later = await parse(textWith(quote(key)));
      assert.deepEqual(earlier, { ...prefix, [lookalike]: 1 }, `${name}: ${JSON.stringify(lookalike)}`);
      assert.deepEqual(later, { ...prefix, [key]: 1 }, `${name}: ${quote(key)}`);
    }
  }
}

globalThis.kept = JSON.parse('{"restored":0,"a\\\\":1}');
// --- next run, restored
// request: {"input": {"restored": 0, "a\n": 1}}
assert.deepEqual(Object.keys(globalThis.input).sort(), ["a\n", "restored"]);
