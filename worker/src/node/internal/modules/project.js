// Finds the project of an importing file, and reads the files in which it prescribes packages. The node interprets
// them, except for npm's lock file: in this form, older nodes obey that too.

const { coded } = require("internal:fs/errors");
const { dirname, isDirectory, isFile, isSame, join, take } = require("internal:modules/files");
const { read } = require("internal:modules/packages");
const { MAIN_DIRECTORY, PACKAGES } = internal.modules;

/** Each lock file and its package manager, in the order of their priority. */
const LOCK_FILES = [
  ["npm-shrinkwrap.json", "npm"], ["package-lock.json", "npm"], ["pnpm-lock.yaml", "pnpm"], ["yarn.lock", "yarn"], ["bun.lock", "bun"],
  ["bun.lockb", "bun"], ["deno.lock", "deno"],
];
const PNPM_SETTINGS = "pnpm-workspace.yaml";
const SETTINGS = [PNPM_SETTINGS, ".yarnrc.yml", ".yarnrc", ".npmrc", "bunfig.toml"];
const MANIFEST_SETTINGS = ["overrides", "resolutions", "pnpm", "patchedDependencies"];

/**
 * The same object for as long as the files are unchanged. `fields` go into each request to the node.
 * @typedef {object} Project
 * @property {string} directory
 * @property {import("./files").Snapshot[]} snapshots
 * @property {string} names of the lock file and the patches
 * @property {object} fields
 */

/** By their directories. @type {Map<string, Project>} */
const projects = new Map();

/** @param {string} directory @returns {string | undefined} */
const lockFileIn = (directory) => {
  const present = LOCK_FILES.filter(([name]) => isFile(join(directory, name)));
  const declared = present.length > 1 ? `${read(directory).data?.packageManager}`.split("@")[0] : undefined;
  return (present.find(([, manager]) => manager === declared) ?? present[0])?.[0];
};

/** @param {string} directory */
const isWorkspace = (directory) => read(directory).data?.workspaces !== undefined || isFile(join(directory, PNPM_SETTINGS));

/** @param {string} directory @returns {string[]} */
const patchesIn = (directory) => {
  const isApplied = Object.values(read(directory).data?.scripts ?? {}).some((script) => `${script}`.includes("patch-package"));
  const path = join(directory, "patches");
  /** @type {string[]} */
  const names = isApplied && isDirectory(path) ? require("node:fs").readdirSync(path) : [];
  return names.filter((name) => name.endsWith(".patch"));
};

/** @param {string} directory */
const hasSettings = (directory) =>
  MANIFEST_SETTINGS.some((key) => read(directory).data?.[key] !== undefined) ||
  SETTINGS.some((name) => isFile(join(directory, name))) ||
  patchesIn(directory).length > 0;

/** A workspace's root governs its members, whose own settings no package manager reads. @param {string} file */
const rootOf = (file) => {
  const directories = [];
  // The settings that a package has published are for its own development.
  const start = file.startsWith(PACKAGES) ? MAIN_DIRECTORY : dirname(file.replace(/\/node_modules\/.*/, "/node_modules"));
  for (let path = start; path !== "/"; path = dirname(path)) directories.push(path);
  if (!directories.includes(MAIN_DIRECTORY)) directories.push(MAIN_DIRECTORY);
  const nearest = directories.findIndex((path) => lockFileIn(path) !== undefined || isWorkspace(path) || hasSettings(path));
  if (nearest === -1) return undefined;
  const found = directories[nearest];
  return lockFileIn(found) === undefined ? (directories.slice(nearest).find(isWorkspace) ?? found) : found;
};

/**
 * Converts the nested `dependencies` of a lock file of npm 5 or 6 to the entries of later ones.
 * @param {any} dependencies @param {string} prefix @returns {[string, any][]}
 */
const flattened = (dependencies, prefix) => Object.entries(dependencies ?? {}).flatMap(([key, entry]) => {
  const path = `${prefix}node_modules/${key}`;
  const [, name = key, version = entry?.version] = /^npm:(.+)@(.+)$/.exec(entry?.version) ?? [];
  return [[path, { ...entry, name, version }], ...flattened(entry?.dependencies, `${path}/`)];
});

/** The hashes of archives by ids, and the ids by their paths. @param {import("./files").Snapshot} snapshot */
const readNpmLock = ({ path, text }) => {
  let lock;
  try {
    lock = JSON.parse(text ?? "null");
  } catch (error) {
    throw coded(Error, "ERR_INVALID_PACKAGE_CONFIG", `Invalid lock file ${path}. ${/** @type {Error} */ (error).message}`);
  }
  /** @type {Record<string, string>} */
  const hashes = Object.create(null);
  /** @type {Record<string, string>} */
  const paths = Object.create(null);
  for (const [place, entry] of lock?.packages ? Object.entries(lock.packages) : flattened(lock?.dependencies, "")) {
    const start = place.lastIndexOf("node_modules/");
    if (start === -1 || typeof entry?.version !== "string") continue;
    const id = `${entry.name ?? place.slice(start + "node_modules/".length)}@${entry.version}`;
    paths[place] = id;
    // A bundled copy of the same version has no hash, and must not erase this one.
    hashes[id] ||= `${entry.integrity ?? ""}`;
  }
  return { locked: hashes, lock_paths: paths };
};

/** Returns nothing if no file prescribes more than ranges. @param {string} file @returns {Project | undefined} */
exports.projectOf = (file) => {
  const directory = rootOf(file);
  if (directory === undefined) return undefined;
  const lockFile = lockFileIn(directory);
  const patches = patchesIn(directory);
  const names = [lockFile, ...patches].join("/");
  const known = projects.get(directory);
  if (known?.names === names && known.snapshots.every(isSame)) return known;
  const files = ["package.json", ...SETTINGS, ...(lockFile === undefined ? [] : [lockFile])];
  const snapshots = files.map((name) => take(join(directory, name)));
  const texts = Object.fromEntries(files.map((name, index) => [name, snapshots[index].text]));
  const npmLock = lockFile?.endsWith(".json") ? readNpmLock(snapshots[files.length - 1]) : undefined;
  if (lockFile !== undefined && npmLock !== undefined) delete texts[lockFile];
  const fields = { ...npmLock, project_directory: directory, project: { lock_file: lockFile, texts, patches } };
  const project = { directory, snapshots, names, fields };
  projects.set(directory, project);
  return project;
};

/**
 * The member of the project's workspace that has this name.
 * @param {Project} project @param {string} name @param {string} range
 * @returns {import("./packages").Package | undefined}
 */
exports.memberOf = ({ directory }, name, range) => {
  const workspaces = read(directory).data?.workspaces;
  // pnpm lists its members in YAML, but links only those that a dependency marks with this protocol.
  const listed = workspaces?.packages ?? workspaces ?? (range.startsWith("workspace:") ? ["**"] : []);
  const patterns = Array.isArray(listed) ? listed.map(String) : [];
  if (patterns.length === 0) return undefined;
  const included = patterns.filter((pattern) => !pattern.startsWith("!")).map((pattern) => `${pattern}/package.json`);
  const excluded = patterns.filter((pattern) => pattern.startsWith("!")).map((pattern) => `${pattern.slice(1)}/package.json`);
  /** @type {string[]} */
  const paths = require("node:fs").globSync(included, { cwd: directory, exclude: ["**/node_modules", ...excluded] });
  return paths.map((path) => read(dirname(join(directory, path)))).find(({ data }) => data?.name === name);
};
