// Defines a function or class again from its text, if that has the same meaning at the top level of the new heap.

/**
 * @typedef {object} Definition
 * @property {string} source
 * @property {boolean} isClass
 * @property {boolean} [isStrict] Known only for a plain function.
 * @property {boolean} isNamedByKey Whether it has the name of the variable or property that holds it.
 * @property {boolean} [isKnownTopLevel]
 */

/** @typedef {{ globals: Set<string>, captured: Set<string>, traits: Set<string> }} Dependencies */

/** No enclosing scope would plausibly declare these. */
const STANDARD_NAME = /^([A-Z]\w*|undefined|console|globalThis|isNaN|isFinite|parseInt|parseFloat|(en|de)codeURI(Component)?)$/;

/** The definition cannot be repeated. The message is a noun phrase. */
export class Undefinable extends Error {}

/** @param {string} name */
const mayBeClosure = (name) => new Undefinable(`a function that may be a closure over \`${name}\``);

/** Stands for any variable while a class is defined, so that its static initializers affect nothing. @returns {any} */
function inertValue() {
  // An arrow function could not be extended.
  function target() {}
  /** @type {any} */
  const inert = new Proxy(target, {
    get: (_target, key) => (key === Symbol.toPrimitive ? () => 0 : key === Symbol.iterator ? () => [].values() : inert),
    set: () => true,
    apply: () => inert,
    construct: () => inert,
  });
  return inert;
}

export class Definer {
  /** The functions whose scope the history does not show. @type {Set<Function>} */
  assumed = new Set();
  /** The code that has defined the functions. @type {Set<string>} */
  evaluated = new Set();
  /** @type {Map<string, Dependencies>} */
  #inHistory = new Map();
  /** The number of functions that have each text. @type {Map<string, number>} */
  #counts = new Map();
  #isHistoryComplete;
  #variables;
  #evaluateAsSubmitted;
  #scopesOf = require("node:module")._functionScopes;

  /**
   * @param {string[]} sources The texts of all functions.
   * @param {import("./common.js").Manifest} manifest
   * @param {Map<string, unknown>} variables The session's names, with the values of those that are not objects.
   * @param {(code: string) => any} evaluateAsSubmitted Only submitted code sees a declaration such as `const URL`.
   */
  constructor(sources, { history, isHistoryComplete }, variables, evaluateAsSubmitted) {
    this.#evaluateAsSubmitted = evaluateAsSubmitted;
    this.#variables = variables;
    this.#isHistoryComplete = isHistoryComplete;
    for (const source of sources) this.#counts.set(source, (this.#counts.get(source) ?? 0) + 1);
    for (const code of history) this.#search(code);
    if (this.#inHistory.size === this.#counts.size) return;
    for (const code of history) {
      try {
        // The compiler writes a function as it did in the old engine.
        this.#search(require("node:module").stripTypeScriptTypes(code, { mode: "transform" }));
      } catch {
        // The run had a syntax error.
      }
    }
  }

  /** @param {string} code */
  #search(code) {
    const texts = [...this.#counts.keys()].filter((source) => code.includes(source));
    for (const [index, lists] of (texts.length > 0 ? this.#scopesOf(code, ...texts) : []).entries()) {
      if (lists) this.#inHistory.set(texts[index], merged(lists, this.#inHistory.get(texts[index])));
    }
  }

  /** Whether another function defines one with this text. @param {string} source */
  #isNested(source) {
    const others = [...this.#counts.keys()].filter((other) => other !== source && other.includes(source));
    return others.some((other) => this.#scopesOf(`(${other}\n)`, source)[0] ?? this.#scopesOf(`({${other}\n})`, source)[0]);
  }

  /** @param {Definition} definition @returns {Function} */
  define(definition) {
    const { source, isClass } = definition;
    const [asExpression] = this.#scopesOf(`(${source}\n)`, source);
    const lists = asExpression ?? this.#scopesOf(`({${source}\n})`, source)[0];
    if (!lists) throw new Undefinable("a function that cannot stand alone");
    const { globals, captured, traits } = merged(lists, this.#inHistory.get(source));
    if (captured.size > 0 && !definition.isKnownTopLevel) throw new Undefinable(`a closure over \`${[...captured][0]}\``);
    if (traits.has("static-private")) throw new Undefinable("a class with private static fields");
    // The history shows one function with this text. Another may be a closure from a module or from `eval`.
    const own = [...globals].find((name) => this.#variables.has(name));
    const hasTwin = this.#counts.get(source) !== 1 && !this.#isNested(source);
    if (own !== undefined && hasTwin && !definition.isNamedByKey && !definition.isKnownTopLevel) throw mayBeClosure(own);
    const isAssumed = !this.#inHistory.has(source) && !definition.isKnownTopLevel && this.#assumeTopLevel(definition, globals);

    const directive = !isClass && (definition.isStrict ?? traits.has("strict")) ? '"use strict";' : "";
    const code = asExpression ? `${directive}(${source}\n)` : `${directive}({${source}\n})`;
    const value = this.#evaluate(code, globals);
    this.evaluated.add(code);
    const descriptor = asExpression ? { value } : Object.getOwnPropertyDescriptor(value, Reflect.ownKeys(value)[0]);
    const defined = descriptor?.value ?? descriptor?.get ?? descriptor?.set;
    if (isAssumed) this.assumed.add(defined);
    return defined;
  }

  /**
   * V8 does not reveal a function's scope, and no run has this one's text. Throws on any sign of a closure, unless
   * trimmed runs can explain that. Returns whether a doubt remains.
   * @param {Definition} definition
   * @param {Set<string>} names
   */
  #assumeTopLevel({ source, isClass, isNamedByKey }, names) {
    const doubtful = [...names].filter((name) => this.#variables.has(name) || !STANDARD_NAME.test(name) || !(name in globalThis));
    const unknown = doubtful.find((name) => !this.#variables.has(name) && !(name in globalThis));
    const isSuspect = this.#isHistoryComplete || this.#isNested(source);
    const own = doubtful.find((name) => this.#variables.has(name));
    const captured = unknown ?? (isSuspect ? doubtful[0] : undefined) ?? (isNamedByKey ? undefined : own);
    if (captured !== undefined) throw mayBeClosure(captured);
    if (isClass && !isNamedByKey) throw new Undefinable("a class that no variable or module provides");
    return doubtful.length > 0;
  }

  /** The static fields get their values afterwards, and so does the parent class. @param {string} code @param {Set<string>} names */
  #evaluate(code, names) {
    const own = [...names].filter((name) => this.#variables.has(name));
    const saved = own.map((name) => Object.getOwnPropertyDescriptor(globalThis, name));
    for (const name of own) {
      Reflect.defineProperty(globalThis, name, { value: this.#variables.get(name) ?? inertValue(), writable: true, configurable: true });
    }
    try {
      return this.#evaluateAsSubmitted(code);
    } catch {
      throw new Undefinable("a class whose definition fails when it is repeated");
    } finally {
      for (const [index, name] of own.entries()) {
        const descriptor = saved[index];
        if (descriptor) Reflect.defineProperty(globalThis, name, descriptor);
        else Reflect.deleteProperty(globalThis, name);
      }
    }
  }
}

/** @param {string[][]} lists @param {Dependencies} [other] @returns {Dependencies} */
const merged = ([globals, captured, traits], other) => ({
  globals: new Set([...globals, ...(other?.globals ?? [])]),
  captured: new Set([...captured, ...(other?.captured ?? [])]),
  traits: new Set([...traits, ...(other?.traits ?? [])]),
});
