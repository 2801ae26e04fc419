// What the asynchronous and synchronous forms share: process ids, error objects and redirected streams.

const { errno } = require("internal:os_constants");

/** A command's real process id means nothing outside its sandbox, so ids are only distinct. */
let lastPid = 1000;
exports.nextPid = () => ++lastPid;

/**
 * Creates the error for a command that could not start or was stopped. A system error has Node's message, and any
 * other error keeps the node's explanation.
 * @param {{ code: string, message?: string }} cause
 * @param {"spawn" | "spawnSync"} call
 * @param {{ file: string, args: string[] }} invocation
 */
exports.spawnError = ({ code, message }, call, { file, args }) => {
  const syscall = `${call} ${file}`;
  const isPlain = message === undefined || code === "ENOENT" || code === "EACCES";
  const error = new Error(isPlain ? `${syscall} ${code}` : `${syscall}: ${message}`);
  const number = Object.hasOwn(errno, code) ? { errno: -errno[code] } : {};
  return Object.assign(error, number, { code, syscall, path: file, spawnargs: args });
};

/**
 * Writes a command's output to a file descriptor or a stream.
 * @param {number | import("./options").Stream} target
 * @param {Uint8Array} bytes
 */
exports.writeTo = (target, bytes) => {
  if (typeof target !== "number") target.write(bytes);
  else if (target === 1) require("node:process").stdout.write(bytes);
  else if (target === 2) require("node:process").stderr.write(bytes);
  else require("node:fs").writeFileSync(target, bytes);
};

/** Reads the input that a file descriptor supplies. A run's own standard input is empty. @param {number} fd */
exports.readFrom = (fd) => (fd === 0 ? new Uint8Array(0) : require("node:fs").readFileSync(fd));
