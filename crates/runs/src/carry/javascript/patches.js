// Finds what the session has put on built-ins, such as `BigInt.prototype.toJSON` or its own `console.log`.

/** @import { Binding, Realm } from "./extract.js" */

import { isObject, ownValue, sourceOf } from "./common.js";

/** The runtime's objects that sessions patch most often. This context has no pristine copy of them. */
const RUNTIME_HOLDERS = ["console", "process", "crypto", "performance"];
/** A shorter function may be in both the history and the runtime by chance. */
const SOURCE_CHARS_MIN = 6;

/** @param {unknown} value */
export const isNative = (value) => typeof value === "function" && /\{\s*\[native code\]\s*\}$/.test(sourceOf(value));

/** @param {unknown} value @param {string[]} history */
export function isInHistory(value, history) {
  const text = typeof value === "function" && !isNative(value) ? sourceOf(value) : "";
  return text.length >= SOURCE_CHARS_MIN && history.some((code) => code.includes(text));
}

/** @param {any} root @param {string[]} path */
const find = (root, path) => path.reduce((value, key) => (isObject(value) ? ownValue(value, key) : undefined), root);

/** @param {Realm} realm @param {string[]} history @param {string[]} ownNames @returns {Binding[]} */
export function readPatches({ global, require }, history, ownNames) {
  const standard = Object.getOwnPropertyNames(globalThis).filter((name) => /^[A-Z]/.test(name));
  /** @type {[string[], unknown, unknown][]} */
  const holders = [...standard.flatMap((name) => [[name], [name, "prototype"]]), ...RUNTIME_HOLDERS.map((name) => [name])]
    .filter(([name]) => !ownNames.includes(name))
    .map((path) => [path, find(global, path), RUNTIME_HOLDERS.includes(path[0]) ? undefined : find(globalThis, path)]);
  for (const name of require("node:module").builtinModules) {
    const isUsed = !RUNTIME_HOLDERS.includes(name) && history.some((code) => code.includes(`${name}"`) || code.includes(`${name}'`));
    const specifier = name.replace(/^(node:)?/, "node:");
    if (isUsed) holders.push([[specifier], require(specifier), undefined]);
  }
  return holders.flatMap(([holder, theirs, pristine]) =>
    (isObject(theirs) ? Object.getOwnPropertyNames(theirs) : []).flatMap((name) => {
      const descriptor = Object.getOwnPropertyDescriptor(theirs, name) ?? {};
      const value = descriptor.value ?? descriptor.get;
      const replaces = isInHistory(value, history);
      // The new engine ignores an addition that it has too.
      const isAddition = isObject(pristine)
        ? !Object.hasOwn(pristine, name) && !isNative(value)
        : RUNTIME_HOLDERS.includes(holder[0]) && value !== undefined && !isObject(value);
      /** @type {Binding} */
      const patch = { name, binding: "property", descriptor, holder, isOptional: !replaces };
      return replaces || isAddition ? [patch] : [];
    }),
  );
}
