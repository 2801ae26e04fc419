// An open database as the host has it, and the way there. No code of the user gets one.

const { failure, forgetFailure, onFile, room } = require("internal:sqlite/files");
const { beginOperation } = require("internal:sqlite/open_files");
const { RUN, primordials: { ReflectApply } } = internal;
const { prepareSqlite, shared, sqlite } = host;

// SQLITE_READONLY, SQLITE_IOERR, SQLITE_FULL and SQLITE_CANTOPEN.
const ABOUT_FILES = [8, 10, 13, 14];

/** @type {number | undefined} */
let preparedRun;

/** @typedef {ArrayBuffer} Handle of a connection or a part of it, which is closed when this is collected */

class Connection {
  /** @type {Handle} */
  handle;
  isOpen = true;
  /** What SQLite calls, by the numbers that it knows them by. @type {Record<number, Function | undefined>} */
  callbacks = { __proto__: null };
  /** The number of each function, by its arity and name. @type {Record<string, number>} */
  numbers = { __proto__: null };
  lastNumber = 0;
  #listener = (number, ...given) => ReflectApply(this.callbacks[number], undefined, given);

  /** An operation of `host/sqlite/mod.rs`. @param {string} operation @param {Handle | undefined} handle */
  callOn(operation, handle, a, b, c, d, e, f, g, h) {
    if (preparedRun !== shared[RUN]) {
      prepareSqlite(onFile, room);
      preparedRun = shared[RUN];
    }
    forgetFailure();
    beginOperation();
    try {
      return sqlite(operation, handle, this.#listener, a, b, c, d, e, f, g, h);
    } catch (error) {
      // SQLite says that a disk is full; the workspace knows which limit that is.
      const cause = failure();
      if (cause !== undefined && ABOUT_FILES.includes(error?.errcode & 0xff)) error.cause ??= cause;
      throw error;
    }
  }

  /** One on the connection itself. @param {string} operation */
  call(operation, a, b) {
    return this.callOn(operation, this.handle, a, b);
  }

  /** With another callback of that number while `body` runs. @param {number} number @param {Function} callback */
  with(number, callback, body) {
    const before = this.callbacks[number];
    this.callbacks[number] = callback;
    try {
      return body();
    } finally {
      this.callbacks[number] = before;
    }
  }
}

module.exports = { AUTHORIZER: -1, FILTER: -2, CONFLICT: -3, Connection };
