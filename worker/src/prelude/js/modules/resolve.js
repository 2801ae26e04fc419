// What the name of a module stands for. `import` and `require` ask here, in all their forms, and get an address
// (`node:path`, `file:///workspace/a.js`) or an error that tells why not, and what to do. Files and the packages in them
// are found by `../../../node/internal/modules/`.

const {
  Error, StringPrototypeCharCodeAt, StringPrototypeEndsWith, StringPrototypeIndexOf, StringPrototypeSlice,
  StringPrototypeStartsWith, TypeError, define,
} = internal.primordials;
const { isBuiltin, shared } = host;

const SPECIFIER_CHARS_MAX = 200;

// The file that code sent as text would be.
const MAIN_DIRECTORY = "/workspace";
const MAIN_FILE = `${MAIN_DIRECTORY}/main.js`;
// Where the packages of registries are.
const PACKAGES = "/packages/";
// By an import of this, with a path behind it, `mcp-v8 exec` tells which file it runs.
const MAIN_MARKER = "mcp-v8:main/";

/** The file that a run has been told to be, and that run. */
const entry = { __proto__: null, file: MAIN_FILE, run: -1 };
const entryFile = () => (entry.run === shared[internal.RUN] ? entry.file : undefined);

// Node has these under their names with `node:` alone.
const schemeOnly = { __proto__: null, sea: true, sqlite: true, test: true, "test/reporters": true };

const errorOf = (Type, code, message) => {
  const error = new Type(message);
  define(error, "code", code, true);
  return error;
};

const shown = (specifier) => {
  if (specifier.length <= SPECIFIER_CHARS_MAX) return specifier;
  return `${StringPrototypeSlice(specifier, 0, SPECIFIER_CHARS_MAX)}...`;
};

// The scheme of a URL with its colon, or nothing.
const schemeOf = (specifier) => {
  const end = StringPrototypeIndexOf(specifier, ":");
  for (let i = 0; i < end; i++) {
    const code = StringPrototypeCharCodeAt(specifier, i) | 32;
    const isLetter = code >= 97 && code <= 122;
    // A digit, or one of `+`, `-` and `.`, behind a letter.
    if (!isLetter && (i === 0 || !((code >= 48 && code <= 57) || (code >= 43 && code <= 46)))) return "";
  }
  return end > 1 ? StringPrototypeSlice(specifier, 0, end + 1) : "";
};

const INLINE = "Otherwise, include the code in your script";

/** `[what can't be found, why and what to do, Node's code for `import`]` */
const whyNot = (specifier) => {
  const scheme = schemeOf(specifier);
  const code = scheme === "" ? "ERR_MODULE_NOT_FOUND" : "ERR_UNSUPPORTED_ESM_URL_SCHEME";
  if (scheme === "jsr:") return ["package", `jsr: specifiers are not supported; use npm: instead. ${INLINE}`, code];
  if (scheme === "" || scheme === "npm:") {
    const there = "packages outside /workspace/node_modules are not available without --allow-packages";
    return ["package", `${there}. Built-in modules such as 'node:path' are always available. ${INLINE}`, code];
  }
  return ["module", `URL imports are not supported; use an npm: package if one exists. ${INLINE}`, code];
};

/**
 * The address of a module: `node:path`, or that of a file.
 * @param {string} specifier
 * @param {boolean} isRequired by `require`, whose errors have other codes
 * @param {string} referrer the path or the address of the file that asks
 */
const resolve = (specifier, isRequired, referrer = entryFile() ?? MAIN_FILE) => {
  const planned = modules.prepared?.find(referrer)?.resolve(specifier, isRequired);
  if (planned !== undefined) return planned;
  const hasScheme = StringPrototypeStartsWith(specifier, "node:");
  const name = hasScheme ? StringPrototypeSlice(specifier, 5) : specifier;
  if (isBuiltin(name) && (hasScheme || schemeOnly[name] === undefined)) return `node:${name}`;
  if (hasScheme) {
    throw errorOf(Error, "ERR_UNKNOWN_BUILTIN_MODULE", `No such built-in module: ${shown(specifier)}`);
  }
  const scheme = schemeOf(specifier);
  if (StringPrototypeStartsWith(specifier, MAIN_MARKER)) {
    modules.requireBuiltin("internal:modules/load").enter(StringPrototypeSlice(specifier, MAIN_MARKER.length));
    return "node:process";
  }
  if (scheme === "" || scheme === "file:" || scheme === "npm:") {
    const address = modules.requireBuiltin("internal:modules/resolve").resolve(specifier, isRequired, referrer);
    if (address !== undefined) return address;
  }
  const why = whyNot(specifier);
  const what = isRequired ? "module" : why[0];
  const file = referrer === MAIN_FILE ? referrer : modules.requireBuiltin("internal:modules/files").pathOf(referrer);
  const from = file === MAIN_FILE ? "" : ` imported from ${file}`;
  const mayBeNested = scheme === "" && !modules.requireBuiltin("internal:modules/files").isInstalled(file);
  const nested = mayBeNested ? modules.requireBuiltin("internal:modules/nested_package").nestedPackageHint(specifier) : undefined;
  const message = `Cannot find ${what} '${shown(specifier)}'${from}: ${nested ?? why[1]}`;
  const error = errorOf(Error, isRequired ? "MODULE_NOT_FOUND" : why[2], message);
  if (isRequired) define(error, "requireStack", [file], true);
  throw error;
};

/** Whether a file is TypeScript or JSX, whose imports follow tsc's rules. @param {string} file */
const isCompiled = (file) =>
  StringPrototypeEndsWith(file, ".ts") || StringPrototypeEndsWith(file, ".tsx") || StringPrototypeEndsWith(file, ".jsx") ||
  StringPrototypeEndsWith(file, ".mts") || StringPrototypeEndsWith(file, ".cts");

/** Whether a module is what the attribute `type` says. @param {string} address @param {string | undefined} type */
const checkType = (address, type, referrer = MAIN_FILE) => {
  const end = StringPrototypeIndexOf(address, "?");
  const isJson = StringPrototypeEndsWith(end < 0 ? address : StringPrototypeSlice(address, 0, end), ".json");
  if (isJson && type === undefined && !isCompiled(referrer)) {
    const message = `Module "${address}" needs an import attribute of "type: json"`;
    throw errorOf(TypeError, "ERR_IMPORT_ATTRIBUTE_MISSING", message);
  }
  if (type !== undefined && (type !== "json" || !isJson)) {
    const message = `Module "${address}" is not of type "${type}"`;
    throw errorOf(TypeError, "ERR_IMPORT_ATTRIBUTE_TYPE_INCOMPATIBLE", message);
  }
};

/**
 * The same for an import with attributes: their names and values in turn.
 * @param {string} specifier
 * @param {string[]} attributes
 * @param {string} referrer
 */
const resolveImport = (specifier, attributes, referrer) => {
  const address = resolve(specifier, false, referrer);
  let type;
  for (let i = 0; i < attributes.length; i += 2) {
    const key = attributes[i];
    const value = attributes[i + 1];
    if (key !== "type") {
      const message = `Import attribute "${key}" with value "${value}" is not supported`;
      throw errorOf(TypeError, "ERR_IMPORT_ATTRIBUTE_UNSUPPORTED", message);
    }
    type = value;
  }
  checkType(address, type, referrer);
  return address;
};

// `prepared` has the files that this run has got with a prepared import. `testFile` is the file that `run` of
// node:test is running as if it were the main module.
const modules = {
  MAIN_DIRECTORY, MAIN_FILE, PACKAGES, checkType, entry, entryFile, errorOf, isCompiled, prepared: undefined, resolve,
  testFile: undefined, importTracer: undefined, requireTracer: undefined,
};
internal.modules = modules;
internal.resolveImport = resolveImport;
