// Tags for template literals, which bind what stands in `${}` and keep the statements that were used last.

const { checkOwn, wrongType } = require("internal:sqlite/arguments");

/** @typedef {import("./statement").StatementSync} StatementSync */

// Goes before the values, so that an object among them is not taken for named ones.
const NO_NAMES = Object.freeze({});

exports.SQLTagStore = class SQLTagStore {
  #database;
  #capacity;
  #currentLife;
  #life;
  /** The one that was used last comes last. @type {Map<string, StatementSync>} */
  #statements = new Map();

  /** @param {number} capacity @param {() => number} currentLife another one whenever all statements have ended */
  constructor(mark, database, capacity, currentLife) {
    checkOwn(mark);
    this.#database = database;
    this.#capacity = capacity;
    this.#currentLife = currentLife;
  }

  /** @param {string[]} parts @returns {StatementSync} */
  #statementOf(parts) {
    const statements = this.#statements;
    const life = this.#currentLife();
    if (life !== this.#life) statements.clear();
    this.#life = life;
    if (!Array.isArray(parts) || parts.some((part) => typeof part !== "string")) {
      throw wrongType("strings", "the parts of a template literal");
    }
    const sql = parts.join("?");
    const statement = statements.get(sql) ?? this.#database.prepare(sql);
    statements.delete(sql);
    statements.set(sql, statement);
    if (statements.size > this.#capacity) statements.delete(statements.keys().next().value);
    return statement;
  }

  run(parts, ...values) {
    return this.#statementOf(parts).run(NO_NAMES, ...values);
  }
  get(parts, ...values) {
    return this.#statementOf(parts).get(NO_NAMES, ...values);
  }
  all(parts, ...values) {
    return this.#statementOf(parts).all(NO_NAMES, ...values);
  }
  iterate(parts, ...values) {
    return this.#statementOf(parts).iterate(NO_NAMES, ...values);
  }
  clear() {
    this.#statements.clear();
  }

  get size() {
    return this.#statements.size;
  }
  get capacity() {
    return this.#capacity;
  }
  get db() {
    return this.#database;
  }
};
