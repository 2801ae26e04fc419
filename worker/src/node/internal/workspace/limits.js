// What a workspace can hold. Names and paths are bounded as on Linux.

const { PACKING, WORKSPACE_MB } = internal;
const { MathMin } = internal.primordials;
const { shared } = host;

/** Contents that are memory of the process; no module is larger. */
exports.BYTES_MAX = 16 * 2 ** 20;
/** Contents of all files together, as the node says; holes take none. */
exports.allBytesMax = () => {
  const told = shared[WORKSPACE_MB] * 2 ** 20;
  return shared[PACKING] === 0 ? MathMin(told || Infinity, exports.BYTES_MAX) : told;
};
/** Files, directories and links. */
exports.FILES_MAX = 100_000;
exports.NAME_BYTES_MAX = 255;
/** With the zero that ends a path on Linux. */
exports.PATH_BYTES_MAX = 4096;
/** Symbolic links on one path. */
exports.LINKS_MAX = 40;
/** Open at the same time. */
exports.DESCRIPTORS_MAX = 1024;
/** One file, with its holes. */
exports.FILE_BYTES_MAX = 2 ** 47;
