// The files of a session: a tree in the memory of its process, so that they follow its variables wherever it goes. The
// standard places are there from the start.

const { ROOT, cwd, setCwd } = require("internal:cwd");
const { onPaths } = require("internal:fs/calls");
const { toWellFormedPath } = require("internal:fs/encoding");
const { ENOTDIR } = require("internal:workspace/failures");
const { FOLLOW, get, realPath } = require("internal:workspace/paths");
const { makeFixed, makeMounts } = require("internal:workspace/tree");
const { packLarge } = require("internal:workspace/contents");
const { indexChangedLogs } = require("internal:workspace/database_logs");
const mounts = require("internal:workspace/mounts");
const packs = require("internal:workspace/packs");
const written = require("internal:workspace/written");

/** `Packing` of `worker-protocol`, for a process that is kept. */
const AT_THE_END = 2;

makeFixed(ROOT.slice(1), 0o755);
makeFixed("tmp", 0o1777);
makeMounts("mnt");
written.skip();

const change = onPaths("chdir", (from, to) => {
  if (get(to, FOLLOW).entries === null) throw ENOTDIR;
  setCwd(realPath(to));
});

/** `process.chdir`, with its errors. @param {string} path */
exports.changeDirectory = (path) => change(cwd(), toWellFormedPath(path));

/** The run is over: memory keeps no more of files than it has to. */
exports.tidy = () => {
  try {
    if (host.shared[internal.PACKING] !== AT_THE_END) return;
    indexChangedLogs();
    packLarge();
  } finally {
    packs.tidy();
    mounts.tidy();
    internal.modules.prepared?.tidy();
  }
};
