// The members of `process` that stand for system calls: signals, credentials and resource usage. They behave as in an
// unprivileged process that is alone on its machine. This file is loaded on first use.

const { codes, unavailable } = require("internal:errors");
const { queueIo } = require("internal:event_loop");
const { signals } = require("internal:os_constants");
const { validateArray, validateObject, validateUint32 } = require("internal:validators");
const { process } = internal;
const { activeMs } = host;

const STANDARD_ACCOUNTS = ["root", "nobody", "nogroup"];
const ERRNO = { EPERM: -1, EINVAL: -22 };

/**
 * @param {keyof typeof ERRNO} code
 * @param {string} syscall
 * @param {string} message
 */
const systemError = (code, syscall, message) => Object.assign(new Error(message), { errno: ERRNO[code], code, syscall });

/**
 * Delivers a signal to this process's listeners. Returns 0, or a negative error number.
 * @param {number | string} pid
 * @param {number} signal
 */
const _kill = (pid, signal) => {
  const name = Object.keys(signals).find((key) => signals[key] === signal);
  if (name === undefined && signal !== 0) return ERRNO.EINVAL;
  if (Number(pid) !== process.pid || (name !== undefined && process.listenerCount(name) === 0)) {
    throw unavailable("process.kill", "there are no other processes, and this one ends with its run");
  }
  // Signal 0 only tests whether the process exists.
  if (name !== undefined) queueIo(() => process.emit(name, name, signal));
  return 0;
};

/**
 * @param {any} pid
 * @param {string | number} [signal]
 */
const kill = (pid, signal = "SIGTERM") => {
  const isNumeric = typeof pid === "number" || (typeof pid === "string" && pid !== "");
  if (!isNumeric || !Number.isInteger(Number(pid))) throw new codes.ERR_INVALID_ARG_TYPE("pid", "number", pid);
  if (!Number.isInteger(signal) && !Object.hasOwn(signals, signal)) throw new codes.ERR_UNKNOWN_SIGNAL(signal);
  // Libraries replace `_kill` to intercept signals.
  if (process._kill(pid, typeof signal === "number" ? signal : signals[signal])) {
    throw systemError("EINVAL", "kill", "kill EINVAL");
  }
  return true;
};

/**
 * @param {unknown} id
 * @param {string} name the argument's name
 */
const validateId = (id, name) => {
  if (typeof id === "number") validateUint32(id, name);
  else if (typeof id !== "string") throw new codes.ERR_INVALID_ARG_TYPE(name, ["number", "string"], id);
};

/**
 * Returns whether `id` is the process's own user or group, which have the same name and number.
 * @param {unknown} id
 * @param {"User" | "Group"} kind
 */
const isOwnId = (id, kind) => {
  const { uid, username } = require("node:os").userInfo();
  if (typeof id === "string" && id !== username && !STANDARD_ACCOUNTS.includes(id)) throw new codes.ERR_UNKNOWN_CREDENTIAL(kind, id);
  return id === uid || id === username;
};

/** @param {string} syscall */
const notPermitted = (syscall) => systemError("EPERM", syscall, "EPERM, Operation not permitted");

/**
 * @param {string} syscall
 * @param {"User" | "Group"} kind
 */
const idSetter = (syscall, kind) => (/** @type {unknown} */ id) => {
  validateId(id, "id");
  if (!isOwnId(id, kind)) throw notPermitted(syscall);
};

/** @param {unknown[]} groups */
const setgroups = (groups) => {
  validateArray(groups, "groups");
  for (const [index, id] of groups.entries()) validateId(id, `groups[${index}]`);
  for (const id of groups) isOwnId(id, "Group");
  throw notPermitted("setgroups");
};

/** @param {Record<string, unknown>} previous */
const validateUsage = (previous) => {
  validateObject(previous, "prevValue");
  for (const key of ["user", "system"]) {
    const value = previous[key];
    if (typeof value !== "number") throw new codes.ERR_INVALID_ARG_TYPE(`prevValue.${key}`, "number", value);
    if (!(value >= 0 && value <= Number.MAX_SAFE_INTEGER)) {
      throw new codes.ERR_INVALID_ARG_VALUE.RangeError(`prevValue.${key}`, value);
    }
  }
};

/**
 * Reports the elapsed time of the runs. The kernel's CPU clock restarts with every fork, and so with every run of a session.
 * @param {{ user: number, system: number }} [previous]
 */
const cpuUsage = (previous) => {
  if (previous !== undefined) validateUsage(previous);
  return { user: Math.round(activeMs() * 1000) - (previous?.user ?? 0), system: 0 };
};

const activeResources = () => require("ext:deno_node/internal/process/active_resources.ts");

const getActiveResourcesInfo = () => {
  const timers = require("ext:deno_node/internal/timers.mjs");
  const names = [...activeResources().getActiveResourceNames(), ...timers.getActiveResourcesInfo()];
  // Timers of code that was sent as text have no `Timeout`.
  const all = internal.listTimers();
  for (let i = 0; i < all.length; i++) {
    if (all[i].isReferenced && timers.getActiveTimer(all[i].id) === undefined) names.push("Timeout");
  }
  return names;
};

/** @param {"ref" | "unref"} name */
const referenceSetter = (name) => (/** @type {any} */ target) => {
  const method = target?.[Symbol.for(`nodejs.${name}`)] ?? target?.[name];
  if (typeof method === "function") method.call(target);
};

module.exports = {
  _getActiveHandles: () => activeResources().getActiveHandles(),
  _getActiveRequests: () => activeResources().getActiveRequests(),
  _kill,
  cpuUsage,
  getActiveResourcesInfo,
  kill,
  ref: referenceSetter("ref"),
  setegid: idSetter("setegid", "Group"),
  seteuid: idSetter("seteuid", "User"),
  setgid: idSetter("setgid", "Group"),
  setgroups,
  setuid: idSetter("setuid", "User"),
  threadCpuUsage: cpuUsage,
  unref: referenceSetter("unref"),
};
