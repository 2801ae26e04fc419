// `backup`: a database is copied into a file, and other code has its turn between the steps.

const { optionsOf, toFunction, toInteger, toLocation, toText } = require("internal:sqlite/arguments");
const { connectionOf } = require("internal:sqlite/database");

const SQLITE_BUSY = 5;
// A transaction may end while the backup waits, or be meant to stay open.
const WAIT_MS = 10;
const WAITS_MAX = 100;

/** @param {import("./connection").Connection} connection @returns {Promise<number>} the pages */
const copy = async (connection, path, source, target, rate, progress) => {
  const timers = require("timers/promises");
  const handle = connection.callOn("backup", connection.handle, path, source, target);
  try {
    for (let waits = 0; ;) {
      await timers.setImmediate();
      let pages;
      try {
        pages = connection.callOn("copy", handle, rate);
      } catch (error) {
        if (error?.errcode !== SQLITE_BUSY || ++waits > WAITS_MAX) throw error;
        await timers.setTimeout(WAIT_MS);
        continue;
      }
      const [totalPages, remainingPages] = pages;
      if (remainingPages === 0) return totalPages;
      progress?.({ totalPages, remainingPages });
    }
  } finally {
    connection.callOn("close", handle);
  }
};

exports.backup = function backup(sourceDb, path, options = undefined) {
  const connection = connectionOf(sourceDb);
  const location = toLocation(path);
  const option = optionsOf(options);
  const [source, target] = [option("source", toText, "main"), option("target", toText, "main")];
  // With no page at a time it would never end.
  const rate = option("rate", toInteger) || 100;
  return copy(connection, location, source, target, rate, option("progress", toFunction));
};
