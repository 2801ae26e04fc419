// Functions of the code that SQLite calls: scalar ones, aggregates, the authorizer.

const { optionsOf, toBoolean, toFunction, toObject, toText, wrongType } = require("internal:sqlite/arguments");
const { AUTHORIZER } = require("internal:sqlite/connection");
const { isInt32 } = require("internal:validators");

/** @typedef {import("./connection").Connection} Connection */

// What `host/sqlite/functions.rs` asks of an aggregate, beside its value so far.
const STEP = 1;
const INVERSE = 2;
const FINAL = 4;
const SQLITE_IGNORE = 2;

/** @param {Connection} connection @param {string} name @param {number} length @param {Function} callback */
const define = (connection, name, option, length, isAggregate, hasInverse, callback) => {
  const flag = (key) => option(key, toBoolean, false);
  const arity = flag("varargs") ? -1 : length;
  const key = `${arity} ${name}`;
  const number = ++connection.lastNumber;
  connection.callOn(
    "function", connection.handle, name, number, arity,
    flag("useBigIntArguments"), flag("deterministic"), flag("directOnly"), isAggregate, hasInverse,
  );
  connection.callbacks[number] = callback;
  delete connection.callbacks[connection.numbers[key]];
  connection.numbers[key] = number;
};

/** @param {Connection} connection */
exports.defineFunction = (connection, name, options, body) => {
  toText(name, "name");
  const option = optionsOf(options);
  const { length } = toFunction(body, "function");
  define(connection, name, option, length, false, false, (asked, group, isFirst, ...values) => body(...values));
};

/** @param {Connection} connection */
exports.defineAggregate = (connection, name, options) => {
  toText(name, "name");
  const { result, start, step } = toObject(options, "options");
  if (start === undefined) throw wrongType("options.start", "a function or a primitive value");
  toFunction(step, "options.step");
  const option = optionsOf(options);
  const inverse = option("inverse", toFunction);
  const length = Math.max(step.length, inverse?.length ?? 0, 1) - 1;
  /** What each group that is under way has come to. @type {Map<number, { sum: unknown, isWindow: boolean }>} */
  const groups = new Map();
  define(connection, name, option, length, true, inverse !== undefined, (asked, group, isFirst, ...values) => {
    if (isFirst) groups.set(group, { sum: typeof start === "function" ? start() : start, isWindow: false });
    const state = groups.get(group);
    if (asked === STEP) return void (state.sum = step(state.sum, ...values));
    if (asked === INVERSE) return void (state.sum = inverse(state.sum, ...values));
    if (asked === FINAL) groups.delete(group);
    // A window has given all its values before its end.
    if (asked === FINAL && state.isWindow) return undefined;
    state.isWindow = true;
    return typeof result === "function" ? result(state.sum) : state.sum;
  });
};

/** @param {Connection} connection @param {Function | null} callback */
exports.setAuthorizer = (connection, callback) => {
  if (callback !== null && typeof callback !== "function") throw wrongType("callback", "a function or null");
  connection.call("authorize", callback !== null);
  connection.callbacks[AUTHORIZER] = (...action) => {
    const verdict = callback(...action);
    if (!isInt32(verdict)) throw new TypeError("Authorizer callback must return an integer authorization code");
    if (verdict >= 0 && verdict <= SQLITE_IGNORE) return verdict;
    throw new RangeError("Authorizer callback returned a invalid authorization code");
  };
};
