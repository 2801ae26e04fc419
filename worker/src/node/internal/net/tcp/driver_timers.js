// Tells the timers with which drivers expire, check and reopen their connections from those that a run must wait for.

const { packagesIn } = require("internal:packages/refusals");
const { getActiveTimer } = require("ext:deno_node/internal/timers.mjs");

/** The packages that look after a driver's connections, without opening any themselves. */
const POOLS = /(^|-)pool$|^(tarn|knex|mongoose|bull|bullmq|pg-boss|pg-listen)$/;

/** The packages that have opened a connection. @type {Set<string>} */
const drivers = new Set();

module.exports = {
  /** @param {string} files the stack on which a socket was created, innermost first */
  addDriver(files) {
    const [name] = packagesIn(files);
    if (name !== undefined) drivers.add(name);
  },

  /**
   * Any other package's timer may stand for the code's own work, such as a delayed retry. A timer that resolves a promise
   * has a callback without a file, and code waits for that too.
   * @param {number} id
   * @param {boolean} isReferenced
   */
  isDriverTimer(id, isReferenced) {
    const callback = getActiveTimer(id)?._onTimeout;
    if (typeof callback !== "function") return false;
    if (!isReferenced) return true;
    const [name] = packagesIn(`${host.fileOfFunction(callback)}`);
    return name !== undefined && (drivers.has(name) || POOLS.test(name));
  },
};
