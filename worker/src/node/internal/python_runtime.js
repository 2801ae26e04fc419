// Obtains Pyodide, the glue and wheels from the node, as directories under /packages. The node's side is
// `python::provider`. A replay finds a response by the text of its request, so the requests must not change.

const { PREPARING, PYTHON, ask } = require("internal:ask");
const { directoryOf, installed, ownerOf } = require("internal:modules/installed");
const packs = require("internal:workspace/packs");

/**
 * @typedef {{ id: string, integrity: string, packs: [string, number][], index_end: number, code_end: number }} Archive
 * @typedef {{ name: string, version: string, imports: string[], depends: string[], install_dir: string }} WheelSummary
 * @typedef {{ file_name: string, archive: Archive }} WheelFile
 * @typedef {{ pyodide: string, runtime: Archive, glue: Archive, wheels: (WheelSummary & WheelFile)[] }} Distribution
 */

/**
 * The operator's current list. A node without wheels for this heap's Pyodide sends a `reason` instead of `wheels`.
 * @typedef {{ listed: string[], implied: string[], wheels?: WheelSummary[], reason?: string,
 *   on_demand?: [string, string][], prefixes?: string[] }} PackageList
 */

/** @param {object} body */
const request = (body) => {
  const { reply } = ask(PYTHON, body);
  if (reply.error !== undefined) throw Object.assign(new Error(reply.error.message), { code: reply.error.code });
  return reply;
};

/** Adds an archive to the heap's packages and returns its directory. @param {Archive} archive @returns {string} */
const mount = (archive) => {
  if (!installed.has(archive.id)) {
    installed.set(archive.id, { ...archive, dependencies: Object.create(null), peers: [], native: [] });
  }
  return directoryOf(archive.id);
};

/** @param {Distribution} distribution @returns {PackageList} */
const currentList = ({ pyodide }) => {
  const { reply } = ask(PYTHON, { operation: "list", pyodide });
  return reply.error === undefined ? reply : { listed: [], implied: [], reason: reply.error.message };
};

/** The wheels in this heap's history that the list still allows. @param {Distribution} own @param {PackageList} list */
const retainedWheels = (own, list) => {
  const allowed = new Set([...list.listed, ...list.implied]);
  for (const name of allowed) {
    for (const dependency of own.wheels.find((wheel) => wheel.name === name)?.depends ?? []) allowed.add(dependency);
  }
  return own.wheels.filter((wheel) => allowed.has(wheel.name));
};

/** @param {Distribution} own @param {PackageList} list @returns {WheelSummary[]} */
const availableWheels = (own, list) => {
  if (list.wheels !== undefined) return list.wheels;
  // These cannot be installed. They are included so that an import reports the reason.
  const missing = list.listed
    .filter((name) => !own.wheels.some((wheel) => wheel.name === name))
    .map((name) => ({ name, version: "0", imports: [name.replaceAll("-", "_")], depends: [], install_dir: "site" }));
  return [...retainedWheels(own, list), ...missing];
};

/**
 * The bytecode that this heap has received, by the path of its wheel. It is not mounted, because the session's files,
 * their limit and its list of packages must not depend on when the node had compiled a wheel.
 * @type {Map<string, { packs: [string, number][], start: number }>}
 */
const bundles = new Map();

/** Without a bundle, the node gives the same response until the run ends. @param {Distribution} own @param {string} path */
const bundleOf = ({ pyodide }, path) => {
  const archive = ownerOf(path);
  if (archive !== undefined && !bundles.has(path)) {
    const source = { file_name: path.slice(path.lastIndexOf("/") + 1), integrity: archive.integrity, pack: archive.packs[0][0] };
    const { bundle } = ask(PYTHON, { operation: "bytecode", pyodide, source }).reply;
    if (bundle === undefined) return undefined;
    for (const [pack, bytes] of bundle.packs) packs.count(pack, bytes);
    bundles.set(path, bundle);
  }
  return bundles.get(path);
};

/** @param {Uint8Array} [body] */
const exchangeWithCompiler = (body) => {
  const { reply, bytes } = ask(PREPARING, {}, body);
  if (reply.error !== undefined) throw new Error("only the node compiles packages");
  return bytes;
};

/** Requests the node's distribution, which then belongs to this heap. */
exports.open = () => {
  /** @type {Distribution} */
  const own = request({ operation: "open" });
  // A wheel may be mounted much later, so its packs count as used from now on.
  for (const wheel of own.wheels) {
    for (const [pack, bytes] of wheel.archive.packs) packs.count(pack, bytes);
  }
  return {
    runtimeDirectory: mount(own.runtime),
    glueDirectory: mount(own.glue),

    listPackages() {
      const list = currentList(own);
      return availableWheels(own, list).map(({ name, version, imports, depends, install_dir }) => ({
        name, version, imports, depends, installDirectory: install_dir, isListed: list.listed.includes(name),
      }));
    },

    /** @param {string} name */
    installPackage(name) {
      const list = currentList(own);
      /** @type {WheelFile | undefined} */
      const file = list.wheels === undefined
        ? retainedWheels(own, list).find((wheel) => wheel.name === name)
        : request({ operation: "install", pyodide: own.pyodide, name });
      if (file === undefined) throw new Error(`${name} is unavailable: ${list.reason}`);
      return `${mount(file.archive)}/${file.file_name}`;
    },

    /** @param {string} path @param {number} offset @param {Uint8Array} target */
    readBytecode(path, offset, target) {
      const bundle = bundleOf(own, path);
      if (bundle === undefined) return false;
      let position = bundle.start + offset;
      let filled = 0;
      for (const [pack, bytes] of bundle.packs) {
        const count = Math.min(bytes - position, target.length - filled);
        if (count > 0) {
          packs.read(pack, position, target.subarray(filled, filled + count));
          filled += count;
        }
        position = Math.max(position - bytes, 0);
      }
      return filled === target.length;
    },

    receiveArchive: () => exchangeWithCompiler(),
    submitBytecode: (/** @type {Uint8Array} */ bundle) => void exchangeWithCompiler(bundle),

    listOnDemand() {
      const { on_demand: packages = [], prefixes = [] } = currentList(own);
      return { packages, prefixes };
    },

    /** @param {object} wanted @param {Record<string, string>} versions of the installed packages */
    resolvePackages(wanted, versions) {
      /** @type {{ wheels: (WheelSummary & WheelFile)[] }} */
      const { wheels } = request({ operation: "resolve", pyodide: own.pyodide, wanted, installed: versions });
      return wheels.map(({ name, version, imports, depends, install_dir, archive, file_name }) => ({
        name, version, imports, depends, installDirectory: install_dir, isListed: false, path: `${mount(archive)}/${file_name}`,
      }));
    },
  };
};
