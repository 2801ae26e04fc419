// Which package of a registry a name stands for. What the lock does not say the node is asked for: it decides what is
// allowed, and chooses the versions.

const { PACKAGE, ask } = require("internal:ask");
const { coded } = require("internal:fs/errors");
const { isFile, isSame, take } = require("internal:modules/files");
const { asked, installed, nameOf, ownerOf } = require("internal:modules/installed");
const { around, nativeAddOn, read } = require("internal:modules/packages");
const { MAIN_DIRECTORY } = internal.modules;

/** Ids by names, of what code has imported last and of peers: what a name alone means. @type {Map<string, string>} */
const shared = new Map();

/** The ranges by names in these package.json; later ones count more. @returns {{ [name: string]: string }} */
const rangesIn = (...manifests) => {
  const ranges = { __proto__: null };
  for (const data of manifests) {
    for (const table of ["peerDependencies", "devDependencies", "dependencies", "optionalDependencies"]) {
      for (const [name, range] of Object.entries(data?.[table] ?? {})) {
        if (typeof range === "string") ranges[name] = range;
      }
    }
  }
  return ranges;
};

/** What package-lock.json said when it was read last. */
let lock = { taken: undefined, hashes: {}, paths: {} };

/**
 * The hashes of archives in that file by ids, and the ids by their paths.
 * @returns {{ hashes: { [id: string]: string }, paths: { [path: string]: string } }}
 */
const locked = () => {
  if (lock.taken !== undefined && isSame(lock.taken)) return lock;
  const taken = take(`${MAIN_DIRECTORY}/package-lock.json`);
  let packages;
  try {
    packages = JSON.parse(taken.text ?? "null")?.packages;
  } catch (error) {
    throw coded(Error, "ERR_INVALID_PACKAGE_CONFIG", `Invalid lock file ${taken.path}. ${error.message}`);
  }
  lock = { taken, hashes: { __proto__: null }, paths: { __proto__: null } };
  for (const [place, it] of Object.entries(packages ?? {})) {
    const at = place.lastIndexOf("node_modules/");
    if (at === -1 || typeof it?.version !== "string") continue;
    const id = `${it.name ?? place.slice(at + "node_modules/".length)}@${it.version}`;
    lock.paths[place] = id;
    // A bundled copy of the same version has no hash, and must not erase this one.
    lock.hashes[id] ||= `${it.integrity ?? ""}`;
  }
  return lock;
};

/** @param {string} id of a dependency of the workspace whose version the node has chosen */
const warnOfIgnoredLockFile = (id) => {
  const file = ["yarn.lock", "pnpm-lock.yaml", "bun.lock", "npm-shrinkwrap.json"].find((name) => isFile(`${MAIN_DIRECTORY}/${name}`));
  if (file === undefined) return;
  host.warn(`${id} was installed without regard to ${file}; for the locked versions, install into node_modules or use a shell command`);
};

/** The id for a name and a range; nothing on a node without packages. @returns {string | undefined} */
const install = (name, range, declared, importer, isRequired) => {
  const key = range === "" ? name : `${name}@${range}`;
  let id = asked.get(key) ?? (range === "" ? shared.get(name) : installed.get(key)?.id);
  if (id === undefined) {
    const { hashes, paths } = locked();
    const { reply } = ask(PACKAGE, {
      name, range, declared, installed: [...installed.keys()], shared: [...shared.values()], locked: hashes,
      lock_paths: paths, importer,
    });
    if (reply.error !== undefined) {
      const { code, message } = reply.error;
      if (code === "packages_off") return undefined;
      const nested = require("internal:modules/nested_package").nestedPackageHint(name);
      const advice = nested === undefined ? "" : `. But ${nested}`;
      const error = new Error(`Cannot install package '${key.slice(0, 200)}': ${message}${advice}`, { cause: { code } });
      throw Object.assign(error, { code: isRequired ? "MODULE_NOT_FOUND" : "ERR_MODULE_NOT_FOUND" });
    }
    for (const it of reply.packages) {
      Object.setPrototypeOf(it.dependencies, null);
      if (!installed.has(it.id)) installed.set(it.id, it);
      for (const peer of it.peers) {
        if (!shared.has(peer)) shared.set(peer, it.dependencies[peer]);
      }
    }
    id = reply.id;
    if (declared[name] === range && !(id in hashes)) warnOfIgnoredLockFile(id);
  }
  asked.set(key, id);
  shared.set(name, id);
  return id;
};

/**
 * The id of the package that a file means by a name, where no `node_modules` has it.
 * @param {string} name
 * @param {string | undefined} range that of an `npm:` specifier
 * @param {string} parent the file
 * @param {boolean} isRequired
 * @returns {string | undefined}
 */
module.exports = (name, range, parent, isRequired) => {
  const owner = ownerOf(parent);
  if (owner?.native.includes(name)) throw nativeAddOn(parent, name);
  if (owner !== undefined && range === undefined && nameOf(owner.id) === name) return owner.id;
  const own = around(parent)?.data;
  const isOfPackage = owner !== undefined || parent.includes("/node_modules/");
  const declared = rangesIn(read(MAIN_DIRECTORY).data, isOfPackage ? { dependencies: own?.dependencies } : own);
  const wanted = range ?? declared[name];
  if (wanted !== undefined || !isOfPackage) return install(name, wanted ?? "", declared, parent, isRequired);
  // Packages try names to see what is there, which must not install anything.
  return shared.get(name) ?? [...installed.keys()].find((id) => nameOf(id) === name);
};
module.exports.shared = shared;
