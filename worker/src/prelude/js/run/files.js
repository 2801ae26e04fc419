// What is done to files before and after the code of a run. The workspace is among the built-in modules.

const { JSONParse, JSONStringify } = internal.primordials;
const { requireBuiltin } = internal.modules;
const { bytesOf, isBlob } = internal.blobs;
const { UNTIDY } = internal;
const { shared } = host;

/** @param {string} json */
internal.changeFiles = (json) => JSONStringify(requireBuiltin("internal:workspace/changes").change(JSONParse(json)));

/** @param {string} json */
internal.findFiles = (json) => JSONStringify(requireBuiltin("internal:workspace/findings").find(JSONParse(json)));

internal.tidyFiles = () => {
  requireBuiltin("internal:workspace").tidy();
  shared[UNTIDY] = 0;
};

/** @param {unknown} value */
internal.bytesOfBlob = (value) => (isBlob(value) ? bytesOf(value) : undefined);
