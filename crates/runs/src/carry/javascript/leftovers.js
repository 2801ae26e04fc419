// The parts of a session that are neither variables nor in the node's listing of files.

import { walk, zoneMark } from "./common.js";

/** Packages move by their table, and the others are not the session's. */
const FOREIGN_PATH = /^\/(packages|mnt|dev|proc)$/;
const LISTED_PATH = /^\/(workspace|tmp)(\/|$)/;

/** The lowest free descriptor is used first, so a session rarely has a higher one. */
const DESCRIPTORS_CHECKED = 64;

/** @param {any} fs @param {number} descriptor */
function isOpen(fs, descriptor) {
  try {
    return Boolean(fs.fstatSync(descriptor));
  } catch {
    return false;
  }
}

/** @param {import("./extract.js").Realm} realm */
export function readLeftovers({ fs, require }) {
  const process = require("node:process");
  /** @type {Map<number, string>} */
  const firstLinks = new Map();
  /** @type {object[]} */
  const entries = [];
  walk(fs, "", (path, status) => {
    if (FOREIGN_PATH.test(path)) return false;
    /** @type {Record<string, unknown>} */
    const entry = { path };
    const isListed = LISTED_PATH.test(path);
    if (status.isSymbolicLink()) {
      entry.linkModifiedMs = status.mtimeMs;
      if (!isListed) entry.target = fs.readlinkSync(path);
    } else if (status.isFile() && status.nlink > 1 && firstLinks.has(status.ino)) {
      entry.sameAs = firstLinks.get(status.ino);
    } else {
      if (status.isFile() && status.nlink > 1) firstLinks.set(status.ino, path);
      if (status.isFile() && !isListed) entry.base64 = fs.readFileSync(path, "base64");
      if (status.isDirectory() || !isListed || status.mode & 0o7000) {
        Object.assign(entry, { isDirectory: status.isDirectory(), mode: status.mode & 0o7777, modifiedMs: status.mtimeMs });
      }
    }
    if (Object.keys(entry).length > 1) entries.push(entry);
    return true;
  });
  const descriptors = Array.from({ length: DESCRIPTORS_CHECKED }, (_, index) => index + 3).filter((descriptor) => isOpen(fs, descriptor));
  const lost = Array.from(require("node:perf_hooks").performance.getEntries(), (/** @type {any} */ entry) => `performance.${entry.entryType}`);
  if (process.hasUncaughtExceptionCaptureCallback()) lost.push("process.setUncaughtExceptionCaptureCallback");
  return { entries, descriptors, lost, directory: process.cwd(), environment: Object.entries(process.env), zone: zoneMark(), umask: process.umask() };
}

/**
 * Returns the table of installed npm packages, whose files stay in their packs. Python's wheels are in it too, and are left out.
 * @param {import("./extract.js").Realm} realm
 */
export function readPackages(realm) {
  const module = realm.require("node:module");
  const listed = module._installedPackages?.() ?? [];
  const tables = module._packageTables?.();
  const installed = listed.length === 0 ? new Map() : (tables?.installed ?? captureTable(realm, module));
  /** @type {[string, string][]} */
  const asked = tables ? [...tables.asked] : listed.flatMap((/** @type {any} */ entry) => askedOf(entry));
  const ids = new Set(asked.map(([, id]) => id));
  for (const id of ids) for (const dependency of Object.values(installed.get(id).dependencies)) ids.add(dependency);
  const entries = [...ids].map((id) => ({ ...installed.get(id), directory: undefined, seenAt: undefined, asked: undefined }));
  return { entries, asked, shared: tables && [...tables.shared] };
}

/** @param {{ name: string, version: string, imported_as: string[] }} entry */
const askedOf = ({ name, version, imported_as: keys }) => keys.map((key) => [key, `${name}@${version}`]);

/**
 * Engines up to 0.6.0 do not expose the table, but their list calls its `get`.
 * @param {import("./extract.js").Realm} realm
 * @param {any} module
 */
function captureTable({ global }, module) {
  const prototype = global.Map.prototype;
  const { get } = prototype;
  let table;
  prototype.get = function (/** @type {unknown} */ key) {
    const value = get.call(this, key);
    if (value?.packs) table = this;
    return value;
  };
  try {
    module._installedPackages();
  } finally {
    prototype.get = get;
  }
  return table;
}
