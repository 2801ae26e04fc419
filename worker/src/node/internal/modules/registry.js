// Which package of a registry a name stands for. What the lock does not say the node is asked for: it decides what is
// allowed, and chooses the versions.

const { PACKAGE, ask } = require("internal:ask");
const { asked, directoryOf, installed, nameOf, ownerOf } = require("internal:modules/installed");
const { around, nativeAddOn, read } = require("internal:modules/packages");
const { memberOf, projectOf } = require("internal:modules/project");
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

/**
 * Packages load these optional peers only when code has chosen that database. Most others are only tried, and the package
 * works without them.
 */
const DRIVERS = [
  "pg", "pg-cursor", "pg-hstore", "pg-query-stream", "postgres", "mysql2", "mariadb", "mssql", "tedious", "mongodb", "redis", "ioredis",
  "sql.js",
];

/**
 * The answers that a project's files have decided, by the importer's package and what it has asked for. One holds until
 * these files change.
 * @type {Map<string, { project: import("./project").Project | undefined, id: string }>}
 */
const decided = new Map();

/** @typedef {{ name: string, range: string, declared: { [name: string]: string }, isExplicit: boolean }} Wanted */

/**
 * Asks the node, and records the packages that it adds.
 * @param {Wanted} wanted @param {string} importer @param {import("./project").Project | undefined} project
 * @param {{ earlier?: string, member_version?: string }} more
 * @returns {{ id?: string, error?: { code: string, message: string } }}
 */
const request = ({ name, range, declared, isExplicit }, importer, project, more) => {
  // Once a project is involved, a package that the session has may have other dependencies than this importer must get.
  const resolutions = project === undefined && decided.size === 0 ? undefined : Object.fromEntries(
    [...installed].map(([id, { integrity, dependencies, peers, ranges }]) => [id, { integrity, dependencies, peers, ranges }]),
  );
  const ownName = project === undefined ? undefined : around(importer)?.data.name;
  const { reply } = ask(PACKAGE, {
    name, range, declared, installed: [...installed.keys()], shared: [...shared.values()], importer, resolutions,
    importer_name: typeof ownName === "string" ? ownName : undefined, is_explicit: isExplicit, ...project?.fields, ...more,
  });
  for (const it of reply.packages ?? []) {
    Object.setPrototypeOf(it.dependencies, null);
    it.importer = importer;
    if (!installed.has(it.id)) installed.set(it.id, it);
    for (const peer of it.peers) {
      if (!shared.has(peer)) shared.set(peer, it.dependencies[peer]);
    }
  }
  return reply;
};

/**
 * The package for a name and a range; nothing on a node without packages.
 * @param {Wanted} wanted @param {string} importer @param {boolean} isRequired
 * @returns {{ id?: string, root?: string }}
 */
const install = (wanted, importer, isRequired) => {
  const { name, range } = wanted;
  const key = range === "" ? name : `${name}@${range}`;
  const project = projectOf(importer);
  const decisionKey = `${around(importer)?.directory} ${wanted.isExplicit} ${key}`;
  const decision = decided.get(decisionKey);
  let id = decision?.id ?? asked.get(key) ?? (range === "" ? shared.get(name) : installed.get(key)?.id);
  const isDecided = decision !== undefined && decision.project === project;
  if (id === undefined || (!isDecided && (project !== undefined || decided.size > 0))) {
    const member = project === undefined || wanted.isExplicit ? undefined : memberOf(project, name, range);
    if (member !== undefined && /^(?:\*?$|workspace:)/.test(range)) return { root: member.directory };
    const reply = request(wanted, importer, project, { earlier: id, member_version: member && `${member.data.version}` });
    const code = reply.error?.code;
    // A session keeps what it has, whatever the node allows by now.
    const isKept = code === "packages_off" || (code === "package_denied" && id !== undefined && reply.error.package === nameOf(id));
    if (code !== undefined && !isKept) {
      const nested = require("internal:modules/nested_package").nestedPackageHint(name);
      const advice = nested === undefined ? "" : `. But ${nested}`;
      const error = new Error(`Cannot install package '${key.slice(0, 200)}': ${reply.error.message}${advice}`, { cause: { code } });
      throw Object.assign(error, { code: isRequired ? "MODULE_NOT_FOUND" : "ERR_MODULE_NOT_FOUND" });
    }
    if (!isKept) id = reply.id;
    if (id === undefined) return { root: member?.directory };
    if (project !== undefined || decided.size > 0) decided.set(decisionKey, { project, id });
  }
  asked.set(key, id);
  shared.set(name, id);
  return { id };
};

/**
 * Installs an optional peer if it is a driver, and otherwise remembers it for the run's hint.
 * @param {Wanted} wanted @param {import("./installed").Installed} owner @param {string} file @param {boolean} isRequired
 * @returns {{ id?: string, root?: string }}
 */
const optionalPeer = (wanted, owner, file, isRequired) => {
  const record = (remedy) =>
    require("internal:packages/absent_peers").recordAbsentPeer({ owner: nameOf(owner.id), peer: wanted.name, file, remedy });
  try {
    if (DRIVERS.includes(wanted.name)) return install(wanted, owner.importer ?? file, isRequired);
  } catch (error) {
    record(error.message);
    throw error;
  }
  record(`Import '${wanted.name}' first`);
  return {};
};

/**
 * The package that a file means by a name, where no `node_modules` has it: one of a registry, or a member of its workspace.
 * @param {string} name
 * @param {string | undefined} range that of an `npm:` specifier
 * @param {string} parent the file
 * @param {boolean} isRequired
 * @returns {{ id?: string, root?: string }}
 */
module.exports = (name, range, parent, isRequired) => {
  const owner = ownerOf(parent);
  if (owner?.native.includes(name)) throw nativeAddOn(parent, name);
  if (owner !== undefined && range === undefined && nameOf(owner.id) === name) return { id: owner.id };
  const own = around(parent)?.data;
  const isOfPackage = owner !== undefined || parent.includes("/node_modules/");
  // A package belongs to the project that it was installed for.
  const importer = owner?.importer ?? parent;
  const ofImporter = importer === parent ? undefined : around(importer)?.data;
  // The node has seen this dependency and left it out, as an override can demand.
  const isLeftOut = Object.hasOwn(owner?.ranges ?? {}, name);
  const ofPackage = isLeftOut ? undefined : { dependencies: own?.dependencies };
  const declared = rangesIn(read(MAIN_DIRECTORY).data, ofImporter, isOfPackage ? ofPackage : own);
  const wanted = { name, range: range ?? declared[name] ?? "", declared, isExplicit: range !== undefined };
  if (wanted.isExplicit || name in declared || !isOfPackage) return install(wanted, importer, isRequired);
  // Packages try names to see what is there, which must not install anything.
  const id = shared.get(name) ?? [...installed.keys()].find((id) => nameOf(id) === name);
  if (id !== undefined || owner === undefined) return { id };
  const manifest = read(directoryOf(owner.id)).data;
  if (manifest?.peerDependenciesMeta?.[name]?.optional !== true) return {};
  return optionalPeer({ ...wanted, range: rangesIn({ dependencies: manifest.peerDependencies })[name] ?? "" }, owner, parent, isRequired);
};
module.exports.shared = shared;
