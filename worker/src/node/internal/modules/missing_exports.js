// Handles the import of a name that a module's text does not export.

const { importFile } = require("internal:modules/load");
const { get } = require("internal:modules/records");

const LISTED_NAMES_MAX = 20;

/** @param {(string | symbol)[]} keys */
const listExports = (keys) => {
  const names = keys.filter((key) => typeof key === "string");
  const more = names.length > LISTED_NAMES_MAX ? ` and ${names.length - LISTED_NAMES_MAX} more` : "";
  return `. It exports ${names.slice(0, LISTED_NAMES_MAX).join(", ") || "nothing"}${more}`;
};

/** Returns nothing for a CommonJS module. @param {string} address of a linked module */
exports.describeExports = (address) => {
  const { kind, number } = get(address);
  return kind === "commonjs" ? undefined : listExports(Reflect.ownKeys(host.namespaceOfModule(number)));
};

/**
 * Takes the name from `module.exports`, as bundlers do. The value is wrapped, because it may be a promise.
 * @param {string} address
 * @param {string} name
 * @param {string} specifier
 */
exports.importProperty = async (address, name, specifier) => {
  const exported = Object((await importFile(address)).default);
  if (name in exported) return { value: exported[name] };
  const others = listExports(["default", ...Object.keys(exported)]);
  throw new SyntaxError(`The requested module '${specifier}' does not provide an export named '${name}'${others}`);
};

/**
 * Extends V8's error for an import in a file. It has no other form of the specifier than its message.
 * @param {Error} error
 * @param {Set<{ imports: Map<string, { specifier: string, address: string }> }>} records the modules that were being linked
 */
exports.explainLinkError = (error, records) => {
  const [, specifier, name] = /^The requested module '(.*)' does not provide an export named '(.*?)'/.exec(error.message) ?? [];
  const imports = [...records].flatMap((record) => [...record.imports.values()]);
  if (imports.some((imported) => imported.specifier === specifier && get(imported.address)?.kind === "commonjs")) {
    error.message += `. It is a CommonJS module, so write \`import all from "${specifier}"; const { ${name} } = all;\``;
  }
};
