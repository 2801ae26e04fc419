// `fs`: each function in its synchronous and its callback form, and what has forms of its own.

require("internal:workspace");
const { Buffer } = require("buffer");
const { unavailable } = require("internal:errors");
const {
  isDescriptor, toAbsolute, toData, toDescriptor, toFunction, toId, toInteger, toMode, toOptions, toPath, toTimeMs,
} = require("internal:fs/arguments");
const { constants } = require("internal:fs/constants");
const contents = require("internal:fs/contents");
const { cp, cpInTime } = require("internal:fs/copy");
const { Dir } = require("internal:fs/dir");
const directories = require("internal:fs/directories");
const { glob } = require("internal:fs/glob");
const { later, named, takeCallback, withCallback, withCount, withPromise } = require("internal:fs/forms");
const names = require("internal:fs/names");
const remove = require("internal:fs/remove");
const { Dirent, Stats } = require("internal:fs/stats");
const { validateFunction } = require("internal:validators");

const READ_BYTES = 16 * 1024;
const PROMISIFIED = Symbol.for("nodejs.util.promisify.custom");

const abortable = new Set([contents.appendFile, contents.readFile, contents.writeFile]);

const checkLength = (_file, length = 0) => toInteger(length, "len");
/** When the callback is missing too, Node reports these faults first. */
const firstChecks = {
  fchmod: (_fd, mode) => toMode(mode),
  fchown: (_fd, user, group) => [toId(user, "uid"), toId(group, "gid")],
  ftruncate: checkLength,
  opendir: (_path, options, callback = options) => toFunction(callback, "callback"),
  truncate: checkLength,
};

for (const [name, run] of Object.entries({ ...names, ...contents, ...directories, ...remove, cp, glob })) {
  exports[`${name}Sync`] = named(`${name}Sync`, run);
  exports[name] = named(name, withCallback(run, abortable.has(run), firstChecks[name]));
}

const { close } = exports;
exports.close = named("close", (fd, callback = throwIfFailed) => close(toDescriptor(fd), toFunction(callback, "cb")));

function throwIfFailed(error) {
  if (error) throw error;
}

// With `flush`, a write ends with a call of the exported `fsync`, which code may have replaced to observe it.
for (const [name, standardFlag] of [["writeFile", "w"], ["appendFile", "a"]]) {
  const [writeSync, write] = [exports[`${name}Sync`], exports[name]];
  /** Writes, and returns the descriptor with a function that releases it. */
  const writeAndHold = (path, data, options) => {
    const { flag, mode } = toOptions(options);
    const bytes = toData(data, options.encoding);
    const fd = isDescriptor(path) ? path : contents.open(path, flag || standardFlag, mode);
    const release = () => void (fd === path || contents.close(fd));
    try {
      writeSync(fd, bytes);
    } catch (error) {
      release();
      throw error;
    }
    return { fd, release };
  };
  exports[`${name}Sync`] = named(`${name}Sync`, (path, data, options) => {
    if (options?.flush !== true) return writeSync(path, data, options);
    const { fd, release } = writeAndHold(path, data, options);
    try {
      exports.fsyncSync(fd);
    } finally {
      release();
    }
  });
  exports[name] = named(name, (path, data, options, callback) => {
    if (options?.flush !== true || options.signal?.aborted) return write(path, data, options, callback);
    toFunction(callback, "cb");
    withCallback(writeAndHold)(path, data, options, (writeError, file) => {
      if (writeError) return callback(writeError);
      exports.fsync(file.fd, (syncError) => {
        file.release();
        callback(syncError);
      });
    });
  });
}

let hasWarnedOfExistsArgument = false;
exports.existsSync = named("existsSync", (path) => {
  try {
    return names.exists(toPath(path));
  } catch (error) {
    if (error.code === "ERR_INVALID_ARG_TYPE" && !hasWarnedOfExistsArgument) {
      hasWarnedOfExistsArgument = true;
      const message = "Passing invalid argument types to fs.existsSync is deprecated";
      require("process").emitWarning(message, "DeprecationWarning", "DEP0187");
    }
    return false;
  }
});

exports.mkdtempDisposableSync = named("mkdtempDisposableSync", (prefix, options) => {
  const path = names.mkdtemp(prefix, options);
  const absolute = toAbsolute(toPath(path));
  const removeDirectory = () => remove.rm(absolute, { force: true, recursive: true });
  return { __proto__: null, path, remove: removeDirectory, [Symbol.dispose]: removeDirectory };
});

exports._toUnixTimestamp = (time, name) => toTimeMs(time, name) / 1000;

exports.realpath.native = withCallback(names.realpath.native);

exports.cp = (from, to, ...args) => {
  const callback = takeCallback(args, 0);
  const tell = (...outcome) => later(() => callback(...outcome));
  cpInTime(from, to, args[0]).then(() => tell(null, undefined), tell);
};

exports.exists = (path, callback) => {
  validateFunction(callback, "cb");
  const isThere = names.exists(path);
  later(() => callback(isThere));
};
exports.exists[PROMISIFIED] = withPromise(names.exists);

const read = withCount(contents.read);
exports.read = (fd, ...args) => {
  toDescriptor(fd);
  const callback = takeCallback(args, 0);
  const [buffer, ...range] = args;
  if (args.length > 1 || ArrayBuffer.isView(buffer)) read(fd, buffer, ...range, callback);
  else read(fd, buffer?.buffer === undefined ? Buffer.alloc(READ_BYTES) : buffer.buffer, buffer, callback);
};
exports.readv = withCount(contents.readv);
exports.write = withCount(contents.write);
exports.writev = withCount(contents.writev);

const counted = { read: ["bytesRead", "buffer"], readv: ["bytesRead", "buffers"] };
counted.write = ["bytesWritten", "buffer"];
counted.writev = ["bytesWritten", "buffer"];
for (const [name, [count, data]] of Object.entries(counted)) {
  const call = named(name, exports[name]);
  call[PROMISIFIED] = (...args) =>
    new Promise((resolve, reject) => {
      call(...args, (error, done, buffer) => {
        if (error) reject(error);
        else resolve({ [count]: done, [data]: buffer });
      });
    });
}

exports.openAsBlob = async (path, options) => new Blob([contents.readFile(path)], options);

/** Packages import these names even where they don't need them. */
for (const name of ["watch", "watchFile"]) {
  exports[name] = named(name, (path) => {
    toPath(path, "filename");
    throw unavailable(`fs.${name}`, "nothing but your own code changes these files");
  });
}
exports.unwatchFile = (path) => void toPath(path, "filename");
exports.lchmod = exports.lchmodSync = undefined;

exports.createReadStream = function createReadStream(path, options) {
  return new exports.ReadStream(path, options);
};
exports.createWriteStream = function createWriteStream(path, options) {
  return new exports.WriteStream(path, options);
};

/** Loads a part when somebody asks for it; libraries put their own in its place. */
const loadLater = (name, load) => {
  Object.defineProperty(exports, name, {
    get: load,
    set(value) {
      Object.defineProperty(exports, name, { value, writable: true, enumerable: true, configurable: true });
    },
    enumerable: true,
    configurable: true,
  });
};
loadLater("ReadStream", () => require("internal:fs/streams").ReadStream);
loadLater("WriteStream", () => require("internal:fs/streams").WriteStream);
loadLater("FileReadStream", () => require("internal:fs/streams").ReadStream);
loadLater("FileWriteStream", () => require("internal:fs/streams").WriteStream);
loadLater("promises", () => require("fs/promises"));

const { F_OK, R_OK, W_OK, X_OK } = constants;
Object.assign(exports, { Dir, Dirent, Stats, F_OK, R_OK, W_OK, X_OK, constants });
