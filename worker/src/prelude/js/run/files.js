// What is done to files before and after the code of a run. The workspace is among the built-in modules.

const { JSONParse, JSONStringify, StringPrototypeSlice } = internal.primordials;
const { requireBuiltin } = internal.modules;
const { bytesOf, isBlob, typeOf } = internal.blobs;
const { isFile, nameOf } = internal.files;
const { UNTIDY } = internal;
const { shared } = host;

const LABEL_CHARS_MAX = 4096;

/** @param {string} json */
internal.changeFiles = (json) => JSONStringify(requireBuiltin("internal:workspace/changes").change(JSONParse(json)));

/** @param {string} json */
internal.findFiles = (json) => requireBuiltin("internal:workspace/findings").find(JSONParse(json));

/** @param {string} query the run's file query as JSON, or "" if there is none */
internal.discardedFiles = (query) =>
  requireBuiltin("internal:workspace/discarded").discardedPaths(query === "" ? [] : JSONParse(query).paths);

internal.writtenFiles = () => requireBuiltin("internal:workspace/written").take();

/** @param {string} script */
internal.runShellScript = (script) => JSONStringify(requireBuiltin("internal:commands/shell").runScript(script));

internal.refreshFiles = () => requireBuiltin("internal:commands/sharing").refresh();

internal.publishFiles = () => requireBuiltin("internal:commands/sharing").publish();

internal.tidyFiles = () => {
  requireBuiltin("internal:workspace").tidy();
  shared[UNTIDY] = 0;
};

/** @param {unknown} value */
internal.bytesOfBlob = (value) => (isBlob(value) ? bytesOf(value) : undefined);

/**
 * The type and the name of a File, separated by a line break, which a type cannot contain.
 * @param {unknown} value
 */
internal.labelOfFile = (value) =>
  isFile(value) ? StringPrototypeSlice(`${typeOf(value)}\n${nameOf(value)}`, 0, LABEL_CHARS_MAX) : undefined;
