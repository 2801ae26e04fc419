// SQLite's sessions: what has changed in one database, to be applied to another.

const { checkOwn, optionsOf, toBytes, toFunction, toText, wrongState } = require("internal:sqlite/arguments");
const { CONFLICT, FILTER } = require("internal:sqlite/connection");
const { isInt32 } = require("internal:validators");

/** @typedef {import("./connection").Connection} Connection */

const SQLITE_CHANGESET_ABORT = 2;

exports.Session = class Session {
  #connection;
  #handle;

  /** @param {Connection} connection */
  constructor(mark, connection, options) {
    checkOwn(mark);
    const option = optionsOf(options);
    this.#connection = connection;
    this.#handle = connection.call("record", option("db", toText, "main"), option("table", toText, ""));
  }

  #call(operation, asPatch) {
    if (!this.#connection.isOpen) throw wrongState("database is not open");
    if (this.#handle === undefined) throw wrongState("session is not open");
    return this.#connection.callOn(operation, this.#handle, asPatch);
  }

  changeset() {
    return this.#call("changes", false);
  }
  patchset() {
    return this.#call("changes", true);
  }
  close() {
    this.#call("close");
    this.#handle = undefined;
  }
  [Symbol.dispose]() {
    if (this.#connection.isOpen && this.#handle !== undefined) this.close();
  }
};

/** @param {Connection} connection @returns {boolean} */
exports.applyChangeset = (connection, changeset, options) => {
  toBytes(changeset, "changeset");
  const option = optionsOf(options);
  const onConflict = option("onConflict", toFunction, () => SQLITE_CHANGESET_ABORT);
  const filter = option("filter", toFunction, () => true);
  const resolve = (kind) => {
    const verdict = onConflict(kind);
    return isInt32(verdict) ? verdict : undefined;
  };
  const apply = () => connection.with(CONFLICT, resolve, () => connection.call("apply", changeset));
  return connection.with(FILTER, (_, table) => (filter(table) ? 1 : 0), apply);
};
