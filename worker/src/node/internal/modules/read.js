// From a file to a module that has not run yet: what kind it is, and V8's reading of its text.

const { coded } = require("internal:fs/errors");
const { customLoader } = require("internal:modules/extensions");
const { pathOf, take } = require("internal:modules/files");
const { around, nativeAddOn, tsconfigAround } = require("internal:modules/packages");
const { add } = require("internal:modules/records");
const { withFreshRandomState } = require("internal:packages/random_state");
const { compileCommonJs, compileModule, stripTypes } = host;

/** @typedef {import("./records").Record} Record */

const kinds = {
  __proto__: null, ".mjs": "module", ".mts": "module", ".cjs": "commonjs", ".cts": "commonjs", ".json": "json",
  ".wasm": "module",
};

/** An ES module that imports and exports what a module of WebAssembly does. @param {string} base64 */
const aroundWebAssembly = (base64) => {
  const { Module } = globalThis.WebAssembly;
  const compiled = new Module(Uint8Array.fromBase64(base64));
  const from = [...new Set(Module.imports(compiled).map(({ module }) => JSON.stringify(module)))];
  const names = Module.exports(compiled).map(({ name }) => JSON.stringify(name));
  return `${from.map((name, i) => `import * as i${i} from ${name};`).join("")}
    const { Global, Instance, Module } = globalThis.WebAssembly;
    const compiled = new Module(globalThis.Uint8Array.fromBase64("${base64}"));
    const { exports } = new Instance(compiled, { ${from.map((name, i) => `[${name}]: i${i}`)} });
    const plain = (it) => (it instanceof Global ? it.value : it);
    ${names.map((name, i) => `const e${i} = plain(exports[${name}]); export { e${i} as ${name} };`).join("")}`;
};

/** What the names say; "" if they leave it to the text. */
const kindOf = (path, type, isRequired) => {
  const dot = path.lastIndexOf(".");
  const extension = dot > path.lastIndexOf("/") + 1 ? path.slice(dot) : "";
  if (kinds[extension] !== undefined) return kinds[extension];
  // In a CommonJS package, tsc compiles `import` and `export`, so these files may have either syntax.
  if (extension === ".ts" || extension === ".tsx" || extension === ".jsx") return type === "module" ? type : "";
  if (extension === ".js" || extension === "" || isRequired) {
    return type === "module" || type === "commonjs" ? type : "";
  }
  throw coded(TypeError, "ERR_UNKNOWN_FILE_EXTENSION", `Unknown file extension "${extension}" for ${path}`);
};

/** @param {Record} record */
const readModule = (record, code) => {
  // What `import.meta` has is made from this comment, so that it can be told of a module that is no longer known.
  const text = code.includes("meta") ? `${code}\n//# sourceURL=${record.address}` : code;
  const compiled = compileModule(record.address, text);
  record.kind = "module";
  record.number = compiled[0];
  record.requests = compiled.slice(1);
};

/** Has V8 read the text. Where nothing says what it is, an ES module is what is no CommonJS. @param {Record} record */
const readText = (record) => {
  const { code } = record;
  if (record.kind === "module") {
    readModule(record, code);
    return;
  }
  try {
    record.make = compileCommonJs(record.path, code);
  } catch (error) {
    if (record.kind === "commonjs" || !(error instanceof SyntaxError)) throw error;
    try {
      readModule(record, code);
    } catch (other) {
      // Of the two errors that one counts which the text is meant for.
      throw /^\s*(?:import|export)\b/m.test(code) ? other : error;
    }
    return;
  }
  record.kind = "commonjs";
};

/** Compiles a file with JSX, and notes how to tell whether its options have changed. @param {Record} record */
const compileJsx = (record, text) => {
  const settings = () => require("internal:modules/tsconfig").jsxSettings(tsconfigAround(record.path), text);
  const used = settings();
  record.hasSameOptions = () => JSON.stringify(settings()) === JSON.stringify(used);
  return stripTypes(record.path, text, { ...used, isModule: record.kind === "module" });
};

/**
 * Reads the file at an address.
 * @param {string} address
 * @param {boolean} isRequired
 * @returns {Record}
 */
module.exports = (address, isRequired) => {
  const prepared = internal.modules.prepared?.find(address);
  const path = prepared?.path ?? pathOf(address);
  if (path.endsWith(".node")) throw nativeAddOn(path, path);
  const { kind, type, names, taken } = prepared?.read() ??
    { kind: "", names: null, taken: take(path), type: around(path)?.data.type };
  const record = {
    address, path, kind: kindOf(path, type, isRequired) || kind, type, taken, imports: new Map(), number: 0,
    requests: [], code: "", make: undefined, value: undefined, names, isLinked: false, isDone: false,
    hasSameOptions: undefined, isCached: false, definesTests: false, dynamicImports: undefined,
  };
  const text = taken.text ?? "";
  const loader = isRequired ? customLoader(path) : undefined;
  if (loader !== undefined) {
    record.kind = "commonjs";
    record.make = (_exports, _require, module) => loader(module, path);
  } else if (record.kind === "json") {
    try {
      record.value = JSON.parse(text);
    } catch (error) {
      error.message = `${path}: ${error.message}`;
      throw error;
    }
    record.isDone = true;
  } else {
    if (path.endsWith(".wasm")) record.code = aroundWebAssembly(text);
    else if (/\.[jt]sx$/.test(path)) record.code = compileJsx(record, text);
    else record.code = /\.[cm]?ts$/.test(path) ? stripTypes(path, text) : withFreshRandomState(path, text);
    readText(record);
  }
  add(record);
  return record;
};
