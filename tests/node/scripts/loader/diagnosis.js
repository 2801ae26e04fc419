// Errors and warnings about imports and packages.
const assert = require("node:assert");
const fs = require("node:fs");
for (const [path, text] of Object.entries({
  "dynamic.cjs": "module.exports = Object.fromEntries([['one', 1], ['later', Promise.resolve()]]);",
  "static.mjs": "export const one = 1;",
  "imports.mjs": "import { one } from './dynamic.cjs';",
  "apps/web/node_modules/nested/index.js": "module.exports = 7;",
  "node_modules/sharp/addon.node": "",
  "node_modules/sharp/index.js": "try { require('./addon.node') } catch {} exports.use = () => { throw new Error('reinstall') };",
  "node_modules/picky/index.js": "exports.use = () => { if (typeof window !== 'undefined') throw new Error('a browser') };",
  "node_modules/slow/index.js": "setTimeout(() => {}, 2000);",
})) {
  fs.mkdirSync(require("node:path").dirname(path), { recursive: true });
  fs.writeFileSync(path, text);
}
await assert.rejects(import("./imports.mjs"), /It is a CommonJS module/);
assert.throws(() => require("nested"), /installed in \/workspace\/apps\/web\/node_modules.*createRequire\("\/workspace\/apps\/web\/"\)/);
assert.strictEqual(require("node:module").createRequire("/workspace/apps/web/")("nested"), 7);
assert.strictEqual(new (require("node:crypto").createHash)("md5").digest().length, 16);
require("sharp");
// --- next run
import { later, one as first } from "./dynamic.cjs";

assert.deepStrictEqual([first, later instanceof Promise], [1, true]);
// --- next run
// expect-status: failed
// expect-reply: export named 'two'. It exports default, one, later
import { two } from "./dynamic.cjs";

two;
// --- next run
// expect-status: failed
// expect-reply: export named 'three'. It exports one
import { three } from "./static.mjs";

three;
// --- next run, restored
// expect-status: failed
// expect-reply: native add-ons cannot be loaded in the sandbox: use jimp
require("sharp").use();
// --- next run
// expect-status: failed
// expect-reply: picky can see the top-level declaration of `window`
const window = {};
require("picky").use(window);
// --- next run
// expect-reply: waited for a timer of slow (2000 ms)
require("slow");
