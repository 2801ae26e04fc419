// The file that a specifier stands for, by Node's rules: those of `import`, and those of `require`, which tries more.

const { coded } = require("internal:fs/errors");
const { loaders } = require("internal:modules/extensions");
const {
  addressOf, dirname, isDirectory, isFile, isInstalled, join, pathOf, realPath,
} = require("internal:modules/files");
const { around, exported, imported, read, tsconfigAround } = require("internal:modules/packages");
const { resolve } = require("path");
const { PACKAGES, isCompiled } = internal.modules;

const IMPORT = new Set(["node", "import", "module-sync"]);
const REQUIRE = new Set(["node", "require", "module-sync"]);
const EXTENSIONS = [".js", ".json", ".ts", ".cts", ".mjs", ".mts", ".tsx", ".jsx", ".node"];
const MAINS = ["index.js", "index.json", "index.ts", "index.tsx", "index.jsx"];
/** For each extension that tsc emits, those of the files that it is compiled from. */
const SOURCE_EXTENSIONS = {
  __proto__: null, ".js": [".ts", ".tsx", ".jsx"], ".jsx": [".tsx"], ".mjs": [".mts"], ".cjs": [".cts"],
};

/** The directories of `NODE_PATH`. @type {string[]} */
const globalPaths = [];
exports.globalPaths = globalPaths;

/** Errors of `require` name all who have asked; one is enough. */
const notFound = (what, parent, isRequired, hint = "") => {
  if (!isRequired) {
    return coded(Error, "ERR_MODULE_NOT_FOUND", `Cannot find module '${what}' imported from ${parent}${hint}`);
  }
  // Packages that probe for optional modules compare this message.
  const message = `Cannot find module '${what}'${isInstalled(parent) ? "" : hint}\nRequire stack:\n- ${parent}`;
  const error = coded(Error, "MODULE_NOT_FOUND", message);
  error.requireStack = [parent];
  return error;
};

exports.notFound = notFound;

const withExtension = (stem, extensions) => {
  const extension = extensions?.find((each) => isFile(stem + each));
  return extension === undefined ? undefined : stem + extension;
};

/** The source file that tsc would compile to `path`, such as `u.ts` for `u.js`. */
const sourceOf = (path) => {
  const dot = path.lastIndexOf(".");
  return withExtension(path.slice(0, dot), SOURCE_EXTENSIONS[path.slice(dot)]);
};

/** `path` as it is, or with an extension. */
const asFile = (path) => {
  if (isFile(path)) return path;
  return withExtension(path, EXTENSIONS) ?? withExtension(path, Object.keys(loaders)) ?? sourceOf(path);
};

/** What a directory stands for: its `main`, or its `index`. */
const asDirectory = (path) => {
  if (!isDirectory(path)) return undefined;
  const main = read(path).data?.main;
  const inIndex = (directory) => {
    const name = MAINS.find((each) => isFile(join(directory, each)));
    return name === undefined ? undefined : join(directory, name);
  };
  if (typeof main === "string" && main !== "") {
    const found = asFile(join(path, main)) ?? inIndex(join(path, main));
    if (found !== undefined) return found;
    if (!isInstalled(path) && inIndex(path) !== undefined) {
      const message = `Invalid 'main' field in '${path}/package.json' of '${main}'. Correct it, or tell the module author`;
      require("process").emitWarning(message, "DeprecationWarning", "DEP0128");
    }
  }
  return inIndex(path);
};

/** `@acme/x/sub` or `npm:@acme/x@^1/sub`: the name, the range, and the path in the package. */
const BARE = /^((?:@[^/\\%]+\/)?[^/\\%.@][^/\\%]*)()(\/.*)?$/;
const NPM = /^npm:\/?((?:@[^/@]+\/)?[^/@]+)(?:@([^/]*))?(\/.*)?$/;

/** The directory of a package in the nearest `node_modules` that has it. */
const inNodeModules = (name, from) => {
  for (let directory = from; ; directory = dirname(directory)) {
    const root = join(directory, `node_modules/${name}`);
    if (!directory.endsWith("/node_modules") && isDirectory(root)) return root;
    if (directory === "/") return undefined;
  }
};

/** What only `require` finds by name: a single file in `node_modules`, or anything in `NODE_PATH`. */
const asLooseModule = (specifier, from) => {
  for (let directory = from; ; directory = dirname(directory)) {
    const root = join(directory, "node_modules");
    const found = !directory.endsWith("/node_modules") && isDirectory(root) ? asFile(join(root, specifier)) : undefined;
    if (found !== undefined) return found;
    if (directory === "/") return firstModule(globalPaths.map((root) => join(root, specifier)));
  }
};

/** The file for the first of `paths` that has one. */
const firstModule = (paths) => {
  for (let i = 0; i < paths.length; i++) {
    const found = asFile(paths[i]) ?? asDirectory(paths[i]);
    if (found !== undefined) return found;
  }
  return undefined;
};

const installed = () => require("internal:modules/installed");

/**
 * Where a package is: by the lock, in the files, or from a registry.
 * @returns {{ id?: string, root?: string, file?: string }}
 */
const placeOf = (name, rest, range, isBare, parent, isRequired) => {
  const isOfRegistry = parent.startsWith(PACKAGES);
  const id = isBare && isOfRegistry ? installed().ownerOf(parent)?.dependencies[name] : undefined;
  // What a package brings along in its archive has a `node_modules` of its own.
  if (isBare && (id === undefined || parent.includes("/node_modules/"))) {
    const root = inNodeModules(name, dirname(parent));
    if (root !== undefined) return { root };
    const file = isRequired && !isOfRegistry ? asLooseModule(name + rest, dirname(parent)) : undefined;
    if (file !== undefined) return { file };
  }
  if (id !== undefined) return { id };
  const place = require("internal:modules/registry")(name, range, parent, isRequired);
  if ((place.id ?? place.root) === undefined && isOfRegistry) throw notFound(name, parent, isRequired, `. Import '${name}' first`);
  return place;
};

/** What might have been meant by a path that leads nowhere. */
const hintFor = (path) => {
  const other = asFile(path) ?? asDirectory(path) ?? asFile(path.replace(/\.[cm]?js$/, ""));
  return other === undefined ? "" : `. Did you mean '${other}'?`;
};

const existing = (path, parent, isRequired) => {
  if (isFile(path)) return realPath(path);
  // Projects that are compiled or bundled may leave out extensions and `index`.
  const other = sourceOf(path) ?? (isCompiled(parent) ? firstModule([path]) : undefined);
  if (other !== undefined) return realPath(other);
  if (!isRequired && isDirectory(path)) {
    const message = `Directory import '${path}' is not supported resolving ES modules imported from ${parent}`;
    throw coded(Error, "ERR_UNSUPPORTED_DIR_IMPORT", message + hintFor(path));
  }
  throw notFound(path, parent, isRequired, hintFor(path));
};

/** The address of the file that the package in a directory has for `subpath`. */
const inDirectory = (root, subpath, isBare, parent, isRequired) => {
  const found = read(root);
  let path;
  if (found.data?.exports != null) {
    path = exported(found, subpath, isRequired ? REQUIRE : IMPORT, parent);
  } else if (subpath === ".") {
    path = asDirectory(root) ?? join(root, "index.js");
  } else {
    path = join(root, subpath);
    if (isRequired || !isBare) path = asFile(path) ?? asDirectory(path) ?? path;
  }
  return addressOf(existing(path, parent, isRequired));
};
exports.inDirectory = inDirectory;

/** The address of the file of a package, if the package is there. */
const inPackage = (specifier, parent, isRequired) => {
  const isBare = !specifier.startsWith("npm:");
  const parts = (isBare ? BARE : NPM).exec(specifier);
  if (parts === null) {
    const hint = specifier.startsWith("@/")
      ? 'Define this alias under "paths" in tsconfig.json'
      : "The package name is invalid";
    throw notFound(specifier.slice(0, 200), parent, isRequired, `. ${hint}`);
  }
  const [, name, range, rest = ""] = parts;
  // `require("buffer/")` means the package, and not the built-in module.
  const subpath = rest === "/" ? "." : `.${rest}`;
  const own = isBare ? around(parent) : undefined;
  if (own?.data.name === name && own.data.exports != null) {
    return inDirectory(own.directory, subpath, isBare, parent, isRequired);
  }
  const { id, root, file } = placeOf(name, rest, range || undefined, isBare, parent, isRequired);
  if (file !== undefined) return addressOf(realPath(file));
  if (id === undefined) return root && inDirectory(root, subpath, isBare, parent, isRequired);
  const wanted = { id, subpath, isRequired, isBare };
  const prepared = parent.startsWith(PACKAGES) ? undefined : require("internal:modules/prepared")(wanted);
  return prepared ?? inDirectory(installed().directoryOf(id), subpath, isBare, parent, isRequired);
};

/** Resolves the name of a package, or one that the `imports` of a package.json define. */
const byName = (specifier, parent, isRequired) => {
  if (specifier[0] !== "#") return inPackage(specifier, parent, isRequired);
  const found = imported(specifier, isRequired ? REQUIRE : IMPORT, parent);
  if (typeof found !== "string") return internal.modules.resolve(found.specifier, isRequired, parent);
  return addressOf(existing(found, parent, isRequired));
};

/** Like `byName`, but first tries the `paths` and `baseUrl` of a tsconfig.json. */
const byAlias = (tsconfig, specifier, parent, isRequired) => {
  const { aliased, fallback, error } = require("internal:modules/tsconfig").candidatesFor(tsconfig, specifier);
  const file = firstModule([...aliased, ...fallback]);
  // A file `zod.ts` that imports "zod" means the package.
  if (file !== undefined && file !== parent) return addressOf(realPath(file));
  let failure;
  try {
    const address = byName(specifier, parent, isRequired);
    if (address !== undefined) return address;
  } catch (thrown) {
    failure = thrown;
  }
  const reason = failure !== undefined && BARE.test(specifier) ? `. ${failure.message}` : "";
  if (error !== undefined || aliased.length > 0) {
    const hint = error?.message ?? `${tsconfig} maps it to ${aliased.join(" or ")}, which does not exist`;
    throw notFound(specifier, parent, isRequired, `. ${hint}${reason}`);
  }
  if (failure !== undefined) throw failure;
  return undefined;
};

/**
 * The address of the file that a specifier stands for; that of a built-in module, which a package may name so; nothing
 * for a package that is not there.
 * @param {string} specifier
 * @param {boolean} isRequired
 * @param {string} referrer the path or the address of who asks
 * @returns {string | undefined}
 */
exports.resolve = (specifier, isRequired, referrer) => {
  const parent = pathOf(referrer);
  if (/^(?:\.{0,2}\/|\.{1,2}$|file:)/.test(specifier)) {
    if (isRequired && !specifier.startsWith("file:")) {
      const isPlain = !/(?:^|\/)\.{0,2}$/.test(specifier);
      const path = (isPlain && specifier[0] === "." ? join : resolve)(dirname(parent), specifier);
      const found = (isPlain ? asFile(path) : undefined) ?? asDirectory(path);
      if (found === undefined) throw notFound(specifier, parent, true);
      return addressOf(realPath(found));
    }
    // Most need no reading as an address, which takes longer.
    if (/^\.\.?\/[\w\-./]*\w$/.test(specifier)) {
      return addressOf(existing(join(dirname(parent), specifier), parent, isRequired));
    }
    const url = new URL(specifier, addressOf(parent));
    return addressOf(existing(pathOf(url.href), parent, isRequired), url.search + url.hash);
  }
  const tsconfig = specifier.startsWith("npm:") ? undefined : tsconfigAround(parent);
  return tsconfig === undefined ? byName(specifier, parent, isRequired) : byAlias(tsconfig, specifier, parent, isRequired);
};
