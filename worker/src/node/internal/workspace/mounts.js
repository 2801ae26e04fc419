// Directories of the node, below /mnt. Others change them too, so nothing of them is kept: each look is a question, and
// gives a node of the tree that stands for what was there then.

const { MOUNT, ask } = require("internal:ask");
const { empty } = require("internal:workspace/contents");
const { EACCES, ENOENT, EXDEV, because, toldBy } = require("internal:workspace/failures");
const { touchContents, uncounted } = require("internal:workspace/nodes");
const { PACK_BYTES_MAX } = require("internal:workspace/packs");
const { root } = require("internal:workspace/paths");
const { PROGRAM, RUN } = internal;
const { console } = globalThis;
const { shared } = host;

/** @typedef {import("./nodes").Node} Node @typedef {import("./paths").Place} Place */

const KIND = 0o170000;
const DIRECTORY = 0o040000;
const LEADS_OUT = because(EACCES, "the symbolic link points outside the mounted directory");

/** By the name of a mount, the node on which the session has used it. */
const usedOn = { __proto__: null };
let lastRun = 0;
let printedWarning = "";

/** Has the node do something to a path below /mnt. @param {string} path @param {object} what */
const call = (path, what, body, target) => {
  const mount = path.split("/", 1)[0];
  lastRun = shared[RUN];
  const told = ask(MOUNT, { path, used_on: usedOn[mount], ...what }, body, target);
  if (told.reply.error !== undefined) throw toldBy(told.reply.error);
  usedOn[mount] = told.reply.node;
  return told;
};

/** @param {{ directory: Node, name: string }} place */
const pathOf = ({ directory, name }) => (directory.mounted === "" ? name : `${directory.mounted}/${name}`);

/** What is in a directory, in the way of a Map. @param {Node} directory */
const entriesOf = (directory) => ({
  get(name) {
    try {
      return nodeOf(directory, name, call(pathOf({ directory, name }), { do: "stat" }).reply.found);
    } catch (failure) {
      if (failure === ENOENT) return undefined;
      throw failure;
    }
  },
  *[Symbol.iterator]() {
    const { found, warning } = call(directory.mounted, { do: "list" }).reply;
    // The node adds the warning to the reply, but a task's report has only the warnings since its last step.
    if (typeof warning === "string" && shared[PROGRAM] !== 0 && warning !== printedWarning) {
      printedWarning = warning;
      console.warn(warning);
    }
    for (const [name, facts] of found) {
      yield [name, nodeOf(directory, name, facts)];
    }
  },
});

/** The bytes of a file, in the way of `contents`. Position `null` is its end. @param {string} path @param {boolean} isSecret */
const fileAt = (path, isSecret) => ({
  isSecret,
  read(position, target) {
    for (let done = 0; ;) {
      const part = target.subarray(done, done + PACK_BYTES_MAX);
      const { bytes } = call(path, { do: "read", position: position + done, length: part.length }, undefined, part);
      done += bytes;
      if (bytes < part.length || done === target.length) return done;
    }
  },
  write(position, source) {
    for (let done = 0; done < source.length; done += PACK_BYTES_MAX) {
      const what = { do: "write", position: position === null ? null : position + done };
      call(path, what, source.subarray(done, done + PACK_BYTES_MAX));
    }
  },
  resize: (size) => void call(path, { do: "resize", size }),
});

/** @param {Node} node */
const learn = (node, { number, mode, links, size, read_ms: readMs, written_ms: writtenMs, changed_ms: changedMs }) => {
  if (node.contents !== null) node.contents.size = node.contents.held = size;
  return Object.assign(node, { number, mode, links, readMs, writtenMs, changedMs, madeMs: changedMs });
};

/** @param {Node} directory @returns {Node} */
const nodeOf = (directory, name, facts) => {
  const node = uncounted(facts.mode, null, facts.target, null);
  Object.assign(node, { parent: directory, name, mounted: pathOf({ directory, name }), log: undefined });
  if ((facts.mode & KIND) === DIRECTORY) node.entries = entriesOf(node);
  else if (facts.target === null) node.contents = { ...empty(), elsewhere: fileAt(node.mounted, facts.is_secret === true) };
  else if (facts.leads_out) node.refusal = LEADS_OUT;
  return learn(node, facts);
};

exports.entriesOf = entriesOf;

/** What an open file has come to. @param {Node} node */
exports.refresh = (node) => learn(node, call(node.mounted, { do: "stat" }).reply.found);

/** Fails for a protected file when it is opened, and not only at the first read. @param {Node} node */
exports.requireReadable = (node) => {
  if (node.contents?.elsewhere?.isSecret) call(node.mounted, { do: "read", position: 0, length: 0 });
};

/** Does something to what has a name, or is to have it. @param {Place} place @param {object} what */
exports.changeName = (place, what) => void call(pathOf(place), what);

/** @param {Node} node @param {object} what */
exports.change = (node, what) => void call(node.mounted, what);

/** @param {Place} source @param {Place} target */
exports.move = (source, target) => {
  if (source.directory.mounted === null || target.directory.mounted === null) throw EXDEV;
  call(pathOf(source), { do: "move", to: pathOf(target) });
};

/** A module that was read here may be another in the next run. */
exports.tidy = () => void (lastRun === shared[RUN] && touchContents(root));
