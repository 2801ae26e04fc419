// Random sequences of calls on few names, so that they meet in all ways. One seed always gives the same sequence.

"use strict";

const { createHash } = require("node:crypto");

const SEQUENCES = 40;
const CALLS = 400;

/** Numbers from 0 to `below`, by a seed. */
const randomOf = (seed) => {
  let state = seed >>> 0;
  return (below) => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) % below;
  };
};

const PARTS = ["a", "b", "c", "d"];
// These calls are done on a real disk, too, and must not get out of the directory of the test. Its paths go up by this
// at most, links only go down, and it begins far below the directory's top, at a place that none of its names can move.
const UP_MAX = 3;
const HOME = `${"home/".repeat(4 * UP_MAX)}home`;
const FLAGS = ["r", "r+", "w", "w+", "a", "a+", "wx", "ax+"];
// Around the places where the pieces of a file meet, too.
const SIZES = [0, 1, 10, 1000, 65_535, 65_536, 65_537, 140_000];
const MOST_OPEN = 8;

/** All that can be seen of a tree. */
const picture = (fs, path = ".") =>
  fs.readdirSync(path).map((name) => {
    const full = `${path}/${name}`;
    const stats = fs.lstatSync(full);
    const { mode, nlink } = stats;
    if (stats.isDirectory()) return [name, mode, nlink, picture(fs, full)];
    if (stats.isSymbolicLink()) return [name, nlink, fs.readlinkSync(full)];
    return [name, mode, nlink, stats.size, sum(fs.readFileSync(full))];
  });

const isDirectory = (fs, path) => {
  try {
    return fs.statSync(path).isDirectory();
  } catch {
    return false;
  }
};

// Versions of Linux differ in whether a slash behind a file is the first fault of a rename. `cases/names.js` has slashes.
const bare = (path) => path.replace(/\/$/u, "");

const sum = (bytes) => createHash("sha1").update(bytes).digest("hex");

const sequence = (seed) => (fs, record, root, enter) => {
  const random = randomOf(seed);
  const one = (values) => values[random(values.length)];
  const path = (upMost = UP_MAX) => {
    const parts = [one(PARTS)];
    while (random(3) === 0) {
      const ups = parts.filter((part) => part === "..").length;
      parts.push(one(ups < upMost ? [...PARTS, "..", "."] : PARTS));
    }
    return parts.join("/") + (random(12) === 0 ? "/" : "");
  };
  const down = () => path(0);
  const size = () => one(SIZES) + random(3);
  const data = () => Buffer.alloc(size(), String.fromCharCode(97 + random(26)));
  const open = [];
  const withOpen = (run) => (open.length === 0 ? undefined : run(one(open)));
  const read = (fd, position) => {
    const buffer = Buffer.alloc(size());
    return [fs.readSync(fd, buffer, 0, buffer.length, position), sum(buffer)];
  };
  const calls = [
    () => fs.writeFileSync(path(), data(), { flag: one(FLAGS), mode: one([0o600, 0o666]) }),
    () => fs.appendFileSync(path(), data()),
    () => sum(fs.readFileSync(path())),
    () => fs.mkdirSync(path(), { recursive: random(2) === 0 }),
    () => fs.mkdirSync(path()),
    () => fs.rmdirSync(path()),
    () => fs.unlinkSync(path()),
    () => fs.renameSync(bare(path()), bare(path())),
    () => fs.renameSync(bare(path()), bare(path())),
    () => fs.linkSync(path(), path()),
    () => fs.symlinkSync(down(), path()),
    () => fs.truncateSync(path(), size()),
    () => {
      // Node takes away what is at the other path when it can't copy a directory there.
      const [from, to, mode] = [path(), path(), random(2)];
      return isDirectory(fs, from) || fs.copyFileSync(from, to, mode);
    },
    () => fs.chmodSync(path(), one([0o600, 0o755])),
    () => {
      const stats = fs.statSync(path());
      return [stats.mode, stats.nlink, stats.isDirectory() || stats.size];
    },
    () => fs.readdirSync(path()),
    () => fs.realpathSync.native(path()),
    () => random(8) === 0 && fs.rmSync(one(PARTS), { recursive: true, force: true }),
    () => {
      if (open.length < MOST_OPEN) open.push(fs.openSync(path(), one(FLAGS)));
    },
    () => withOpen((fd) => read(fd, null)),
    () => withOpen((fd) => read(fd, size())),
    () => withOpen((fd) => fs.writeSync(fd, data())),
    () => withOpen((fd) => fs.writeSync(fd, data(), 0, 1, size())),
    () => withOpen((fd) => fs.ftruncateSync(fd, size())),
    () => withOpen((fd) => [fs.fstatSync(fd).nlink, sum(fs.readFileSync(fd))]),
    () => withOpen((fd) => {
      open.splice(open.indexOf(fd), 1);
      fs.closeSync(fd);
    }),
  ];
  fs.mkdirSync(HOME, { recursive: true });
  enter(HOME);
  for (let i = 0; i < CALLS; i++) record(one(calls));
  record(() => picture(fs, `.${"/..".repeat(UP_MAX)}`));
  for (const fd of open) fs.closeSync(fd);
};

exports.randomCases = () => {
  const { FS_SEED } = process.env;
  const first = FS_SEED === undefined ? Math.floor(Math.random() * 1e9) : Number(FS_SEED);
  const count = FS_SEED === undefined ? SEQUENCES : 1;
  return Array.from({ length: count }, (_, i) => [`random: FS_SEED=${first + i}`, sequence(first + i)]);
};
