// StatementSync: which value goes to which parameter, and rows one by one.

const { OWN, checkOwn, toBoolean, wrongState } = require("internal:sqlite/arguments");
const { IteratorPrototype, ObjectSetPrototypeOf, list } = internal.primordials;

/**
 * @typedef {import("./connection").Connection} Connection
 * @typedef {Record<"readBigInts" | "returnArrays" | "allowBareNamedParameters" | "allowUnknownNamedParameters", boolean>} Manner
 */

/** What options say of how statements take and give values. @param {Manner} [base] @returns {Manner} */
const mannerOf = (option, base) => {
  const flag = (name, otherwise) => option(name, toBoolean, base?.[name] ?? otherwise);
  return {
    readBigInts: flag("readBigInts", false),
    returnArrays: flag("returnArrays", false),
    allowBareNamedParameters: flag("allowBareNamedParameters", true),
    allowUnknownNamedParameters: flag("allowUnknownNamedParameters", false),
  };
};

/** @param {string | null | undefined} name */
const isNamed = (name) => typeof name === "string" && name[0] !== "?";

/** The place of each name. @param {(string | null)[]} names @param {boolean} withBare @returns {Map<string, number>} */
const placesOf = (names, withBare) => {
  const places = new Map();
  names.forEach((name, index) => {
    if (name === null) return;
    places.set(name, index + 1);
    if (!withBare) return;
    const bare = name.slice(1);
    if (places.has(bare)) {
      const both = `'${names[places.get(bare) - 1]}' and '${name}'`;
      throw wrongState(`Cannot create bare named parameter '${bare}' because of conflicting names ${both}.`);
    }
    places.set(bare, index + 1);
  });
  return places;
};

class StatementSyncIterator {
  /** @type {(isWanted: boolean) => unknown} */
  #advance;

  constructor(mark, advance) {
    checkOwn(mark);
    this.#advance = advance;
  }
  next() {
    const value = this.#advance(true) ?? null;
    return { __proto__: null, done: value === null, value };
  }
  return() {
    this.#advance(false);
    return { __proto__: null, done: true, value: null };
  }
}
ObjectSetPrototypeOf(StatementSyncIterator.prototype, IteratorPrototype);

class StatementSync {
  #connection;
  #handle;
  #manner;
  /** @type {(string | null)[] | undefined} */
  #names;
  /** @type {Map<string, number> | undefined} */
  #places;
  /** How often it was begun: an iterator belongs to one of these times. */
  #starts = 0;

  /** @param {Connection} connection @param {string} sql @param {Manner} manner */
  constructor(mark, connection, sql, manner) {
    checkOwn(mark);
    this.#connection = connection;
    this.#handle = connection.call("prepare", sql);
    this.#manner = manner;
  }

  #call(operation, a, b, c) {
    return this.#connection.callOn(operation, this.#handle, a, b, c);
  }

  #checkOpen() {
    if (!this.#connection.isOpen) throw wrongState("statement has been finalized");
  }

  /** Places and values in turn. @param {unknown[]} given */
  #bindings(given) {
    const names = (this.#names ??= this.#call("parameters"));
    const bindings = list();
    const first = given[0];
    const hasNamed = Object(first) === first && !ArrayBuffer.isView(first);
    if (hasNamed) {
      const places = (this.#places ??= placesOf(names, this.#manner.allowBareNamedParameters));
      for (const key of Object.keys(first)) {
        const place = places.get(key);
        if (place !== undefined) {
          bindings[bindings.length] = place;
          bindings[bindings.length] = first[key];
        } else if (!this.#manner.allowUnknownNamedParameters) {
          throw wrongState(`Unknown named parameter '${key}'`);
        }
      }
    }
    for (let i = hasNamed ? 1 : 0, place = 0; i < given.length; i++) {
      while (isNamed(names[place])) place++;
      bindings[bindings.length] = ++place;
      bindings[bindings.length] = given[i];
    }
    return bindings;
  }

  /** @param {string} operation @param {unknown[]} given */
  #start(operation, given) {
    const bindings = given.length === 0 ? undefined : this.#bindings(given);
    this.#starts++;
    return this.#call(operation, this.#manner.readBigInts, this.#manner.returnArrays, bindings);
  }

  run(...given) {
    const told = this.#start("run", given);
    return { changes: told[0], lastInsertRowid: told[1] };
  }
  get(...given) {
    return this.#start("get", given);
  }
  all(...given) {
    return this.#start("all", given);
  }
  iterate(...given) {
    this.#start("begin", given);
    const start = this.#starts;
    let isDone = false;
    return new StatementSyncIterator(OWN, (isWanted) => {
      this.#checkOpen();
      if (isDone) return undefined;
      const isCurrent = start === this.#starts;
      if (isWanted && !isCurrent) throw wrongState("iterator was invalidated: its statement was run again");
      // It stays so after a failure: the statement would begin anew.
      isDone = true;
      if (!isCurrent) return undefined;
      const row = this.#call(isWanted ? "next" : "reset", this.#manner.readBigInts, this.#manner.returnArrays);
      isDone = row === undefined;
      return row;
    });
  }
  columns() {
    return this.#call("columns").map(([column, database, name, table, type]) => (
      { __proto__: null, column, database, name, table, type }
    ));
  }

  get sourceSQL() {
    return this.#call("sql", false);
  }
  get expandedSQL() {
    return this.#call("sql", true);
  }

  /** @param {keyof Manner} key */
  #set(key, value, name = key) {
    this.#checkOpen();
    this.#manner = { ...this.#manner, [key]: toBoolean(value, name) };
    this.#places = undefined;
  }
  setAllowBareNamedParameters(enabled) {
    this.#set("allowBareNamedParameters", enabled);
  }
  setAllowUnknownNamedParameters(enabled) {
    this.#set("allowUnknownNamedParameters", enabled, "enabled");
  }
  setReadBigInts(enabled) {
    this.#set("readBigInts", enabled);
  }
  setReturnArrays(enabled) {
    this.#set("returnArrays", enabled);
  }
}

module.exports = { StatementSync, mannerOf };
