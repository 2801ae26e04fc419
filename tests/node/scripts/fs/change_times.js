// Every change gives a file a later `ctime`, even within one millisecond.
const assert = require("node:assert/strict");
const fs = require("node:fs");

const fd = fs.openSync("a", "w");
const changes = [
  () => fs.writeFileSync("a", "same size"),
  () => fs.writeSync(fd, "x", 0),
  () => fs.appendFileSync("a", "x"),
  () => fs.ftruncateSync(fd, 1),
  () => fs.chmodSync("a", 0o600),
  () => fs.utimesSync("a", 1, 1),
];
for (let round = 0; round < 200; round++) {
  for (const change of changes) {
    const before = fs.statSync("a").ctimeMs;
    change();
    const after = fs.statSync("a").ctimeMs;
    assert.ok(before < after && after < Date.now() + 1000, `${change}: ${before}, then ${after}`);
  }
}
fs.closeSync(fd);
