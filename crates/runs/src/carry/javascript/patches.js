// Finds what the session has changed in the built-ins, such as `BigInt.prototype.toJSON` or its own `console.log`.

/** @import { Baseline, Member } from "./builtins.js" */
/** @import { Binding, Realm } from "./extract.js" */

import { EXTENSIBLE_LABEL, GLOBAL_ROOT, HOLDER_SUFFIX, PROTOTYPE_LABEL } from "./builtins.js";
import { hasReadableAccessors, loadRoots, marksOf, parseMarks, readListeners, readMembers } from "./builtins.js";
import { isObject, markOf, nameOfPlace, ownValue } from "./common.js";

/** The only state behind an underscore that a public method sets. The rest is the runtime's own. */
const PRIVATE_SETTING = "_maxListeners";
/** The Python interpreter makes these changes, and the new heap has an interpreter of its own. */
const INTERPRETER_CHANGE = /\.sig$|^WebAssembly\./;

export class Patches {
  /** The changes that can be repeated, if their values can be copied. @type {Binding[]} */
  bindings = [];
  /** The names of the other changes. @type {string[]} */
  lost = [];
  /** The path of each built-in object and function. @type {Map<unknown, string[]>} */
  places = new Map();
  /** The keys of each built-in object whose values are the session's. @type {Map<unknown, Set<string | symbol>>} */
  changedKeys = new Map();
  /** The places of the functions that were replaced, by their marks. @type {Map<string, string[][]>} */
  originals = new Map();
  /** @type {[any, string[], string | symbol][]} */
  #replacedFunctions = [];
  #realm;

  /** @param {Realm} realm @param {Baseline} baseline @param {Set<unknown>} variableValues */
  constructor(realm, { objects, listeners }, variableValues) {
    this.#realm = realm;
    const roots = loadRoots(realm.global, realm.require);
    this.#compareListeners(listeners);
    /** The members that each object still has. @type {({ path: string[], members: Map<string, Member> } | undefined)[]} */
    const visited = [];
    for (const [parent, key, marks] of objects) {
      const holder = parent < 0 ? roots.get(key) : visited[parent]?.members.get(key)?.value;
      if (!isObject(holder)) {
        visited.push(undefined);
        continue;
      }
      const path = [...(visited[parent]?.path ?? []), key];
      const members = readMembers(holder, hasReadableAccessors(path), realm.types.isProxy, variableValues);
      this.places.set(holder, path);
      if (marksOf(members) !== marks) this.#compare(holder, path, members, parseMarks(marks));
      visited.push({ path, members });
      for (const { key: name, value } of members.values()) {
        if (typeof value === "function" && typeof name === "string" && !this.places.has(value)) this.places.set(value, [...path, name]);
      }
    }
  }

  /** Keeps the session's functions from running while its values are read, which could change them. */
  disarm() {
    this.#realm.require("node:process").removeAllListeners();
    for (const [holder, [root, ...path], key] of this.#replacedFunctions) {
      const pristine = [...path, key].reduce((value, part) => (isObject(value) ? ownValue(value, part) : undefined), /** @type {any} */ (globalThis));
      const value = path[0] === "console" ? () => {} : pristine;
      if (root === GLOBAL_ROOT && typeof value === "function") Reflect.defineProperty(holder, key, { value });
    }
  }

  /** @param {string[]} marks */
  #compareListeners(marks) {
    const { global, require } = this.#realm;
    const unseen = [...marks];
    for (const { holder, event, callback, isOnce, mark } of readListeners(global, require)) {
      if (unseen.includes(mark)) {
        unseen.splice(unseen.indexOf(mark), 1);
      } else if (holder === global) {
        // Its options cannot be read.
        this.lost.push(`addEventListener(${JSON.stringify(event)})`);
      } else {
        const action = isOnce ? "once" : "on";
        const name = `process.${action}(${JSON.stringify(String(event))})`;
        this.bindings.push({ name, key: event, binding: "property", holder: ["node:process"], action, descriptor: { value: callback, writable: true } });
      }
    }
  }

  /**
   * Removes the changed members from `members`.
   * @param {any} holder
   * @param {string[]} path
   * @param {Map<string, Member>} members
   * @param {Map<string, string>} marks
   */
  #compare(holder, path, members, marks) {
    const changedKeys = new Set();
    this.changedKeys.set(holder, changedKeys);
    for (const label of new Set([...members.keys(), ...marks.keys()])) {
      const member = members.get(label);
      const mark = marks.get(label);
      if (member?.mark === mark || label.startsWith("Symbol(mcp-v8")) continue;
      const isFunction = mark?.startsWith("function ") && !mark.includes("\n");
      if (label.startsWith("_") && label !== PRIVATE_SETTING && member?.descriptor && mark !== undefined && !isFunction) continue;
      if (member?.mark === mark + HOLDER_SUFFIX) {
        // The function is the same, but has got members.
        const added = readMembers(member.value, false, this.#realm.types.isProxy);
        for (const key of [PROTOTYPE_LABEL, "prototype"]) added.delete(key);
        this.#compare(member.value, [...path, label], added, new Map());
        continue;
      }
      members.delete(label);
      changedKeys.add(member?.key ?? label);
      const original = isFunction && mark?.replace(HOLDER_SUFFIX, "");
      if (original) this.originals.set(original, [...(this.originals.get(original) ?? []), [...path, label]]);
      // The global object's other properties are variables.
      if (holder === this.#realm.global && member?.descriptor && typeof member.key === "string") continue;
      if (member && isFunction) this.#replacedFunctions.push([holder, path, member.key]);
      this.#add(path, label, member, mark);
    }
  }

  /** @param {string[]} holder @param {string} label @param {Member | undefined} member @param {string | undefined} oldMark */
  #add(holder, label, member, oldMark) {
    const name = nameOfPlace([...holder, label]);
    if (Symbol.for("mcp-v8.python") in this.#realm.global && INTERPRETER_CHANGE.test(name)) return;
    if (label === EXTENSIBLE_LABEL) {
      this.lost.push(`Object.freeze(${nameOfPlace(holder)})`);
    } else if (member ? !member.descriptor : label.startsWith("Symbol(")) {
      this.lost.push(name);
    } else if (!member?.descriptor) {
      this.bindings.push({ name, key: label, binding: "property", holder, action: "delete", descriptor: { writable: true } });
    } else if (member.descriptor.set && oldMark?.startsWith(member.mark.slice(0, member.mark.indexOf("\n") + 1))) {
      const descriptor = { value: member.value, writable: true };
      this.bindings.push({ name, key: member.key, binding: "property", holder, action: "assign", descriptor });
    } else {
      const mark = "value" in member.descriptor ? markOf(member.value, this.#realm.types.isProxy) : undefined;
      this.bindings.push({ name, key: member.key, binding: "property", holder, descriptor: member.descriptor, mark });
    }
  }
}
