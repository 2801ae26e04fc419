// Does the same to files and to buffers, at random, and wants them equal. `input` is the seed.
var fs = require("fs");
var twins = globalThis.twins ?? { a: Buffer.alloc(0), b: Buffer.alloc(0), c: Buffer.alloc(0) };
var state = input;
var random = (below) => (state = (Math.imul(state, 1103515245) + 12345) >>> 0, (state >>> 8) % below);
// Often where two pieces meet.
var size = () => (random(2) ? random(400_000) : Math.max(0, 65_536 * random(6) + random(3) - 1));
var resized = (bytes, length) => Buffer.concat([bytes, Buffer.alloc(0)], length);
for (let step = 0; step < 12; step++) {
  const [name, other] = ["abc"[random(3)], "abc"[random(3)]];
  const fd = fs.openSync(name, fs.constants.O_RDWR | fs.constants.O_CREAT);
  const [position, length, what] = [size(), 1 + (random(2) ? size() : random(99)), random(6)];
  if (what === 0) {
    fs.ftruncateSync(fd, position);
    twins[name] = resized(twins[name], position);
  } else if (what === 1) {
    fs.copyFileSync(name, other);
    twins[other] = Buffer.from(twins[name]);
  } else if (what === 2) {
    const part = Buffer.alloc(length, 1);
    const read = part.subarray(0, fs.readSync(fd, part, 0, length, position));
    if (!read.equals(twins[name].subarray(position, position + length))) throw new Error(`a part of ${name} differs`);
  } else {
    const bytes = Buffer.alloc(length, `${state}.`);
    fs.writeSync(fd, bytes, 0, length, position);
    twins[name] = resized(twins[name], Math.max(twins[name].length, position + length));
    twins[name].set(bytes, position);
  }
  fs.closeSync(fd);
  if (!fs.readFileSync(name).equals(twins[name])) throw new Error(`${name} differs after step ${step}`);
}
fs.appendFileSync("a", "");
require("crypto").createHash("sha256").update(twins.a).digest("hex");
