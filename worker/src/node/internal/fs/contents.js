// Functions of `fs` that are about what is in files.

const { Buffer } = require("buffer");
const { ERR_INVALID_ARG_VALUE, ERR_OUT_OF_RANGE } = require("internal:errors").codes;
const {
  isDescriptor, toAllBytes, toBits, toBoolean, toBytes, toData, toDescriptor, toFlags, toInteger, toNewMode,
  toObject, toOptions, toPath, toPosition,
} = require("internal:fs/arguments");
const { onDescriptor, onPath, onPaths } = require("internal:fs/calls");
const { constants } = require("internal:fs/constants");
const { coded } = require("internal:fs/errors");
const { sizeOf } = require("internal:workspace/database_logs");
const descriptors = require("internal:workspace/descriptors");

/** A buffer of this size has memory that nothing has used before. */
const FETCHED_BYTES_MIN = 256 * 1024;

/** No file that is read as a whole is larger. */
const WHOLE_BYTES_MAX = 2 ** 31 - 1;

const { fetchPages } = host;

const open = onPath("open", descriptors.open);
const close = onDescriptor("close", descriptors.close);
const fileSize = onDescriptor("fstat", (fd) => sizeOf(descriptors.nodeOf(fd)));

// Those of a process's own input, of which there is none, and output, which is the console.
const [INPUT, OUTPUT, ERRORS] = [0, 1, 2];
const read = onDescriptor("read", (fd, target, position) => {
  return fd === INPUT ? 0 : descriptors.read(fd, target, position);
});
const write = onDescriptor("write", (fd, source, position) => {
  if (fd !== OUTPUT && fd !== ERRORS) return descriptors.write(fd, source, position);
  const { stderr, stdout } = require("process");
  // The stream may keep it for a while, and its caller may use it again.
  (fd === OUTPUT ? stdout : stderr).write(Buffer.from(source));
  return source.length;
});
const truncate = onDescriptor("ftruncate", descriptors.truncate);

exports.open = (path, flags, mode) => open(toPath(path), toFlags(flags), toNewMode(mode, 0o666));

exports.close = (fd) => {
  // The console stays, whoever ends a stream upon it.
  if (toDescriptor(fd) > ERRORS) close(fd);
};

// There is no disk to wait for: what a run has written is kept with its other memory.
const fsync = onDescriptor("fsync", descriptors.nodeOf);
const fdatasync = onDescriptor("fdatasync", descriptors.nodeOf);
exports.fsync = (fd) => void fsync(toDescriptor(fd));
exports.fdatasync = (fd) => void fdatasync(toDescriptor(fd));

/** Where in a buffer to read or write: three numbers, or an object that has them. */
const rangeOf = (offsetOrOptions, length, position) => {
  if (offsetOrOptions === null || typeof offsetOrOptions !== "object") {
    return { offset: offsetOrOptions ?? 0, length, position };
  }
  const options = toObject(offsetOrOptions, "options");
  return { offset: options.offset ?? 0, length: options.length, position: options.position };
};

/**
 * Reads into a part of a buffer.
 * @param {ArrayBufferView} buffer
 * @param {any[]} place offset, length and position, or an object that has them
 */
exports.read = (fd, buffer, ...place) => {
  const file = toDescriptor(fd);
  const bytes = toBytes(buffer);
  if (place.length === 1) toObject(place[0] ?? {}, "options");
  const range = rangeOf(...place);
  const offset = toInteger(range.offset, "offset", 0);
  const wanted = Math.trunc(range.length ?? bytes.length - offset) | 0;
  if (wanted === 0) return 0;
  if (bytes.length === 0) throw new ERR_INVALID_ARG_VALUE("buffer", buffer, "is empty and cannot be written");
  if (wanted < 0) throw new ERR_OUT_OF_RANGE("length", ">= 0", wanted);
  if (offset + wanted > bytes.length) throw new ERR_OUT_OF_RANGE("length", `<= ${bytes.length - offset}`, wanted);
  return read(file, bytes.subarray(offset, offset + wanted), toPosition(range.position));
};

/** What is no position means the present one. */
const positionOrNull = (position) => (Number.isSafeInteger(position) && position >= 0 ? position : null);

/**
 * Writes a part of a buffer, or a text: then the third argument is the position and the fourth the encoding.
 * @param {ArrayBufferView | string} buffer
 */
exports.write = (fd, buffer, offsetOrOptions, length, position) => {
  const file = toDescriptor(fd);
  if (!ArrayBuffer.isView(buffer)) {
    if (length === "hex" && buffer?.length % 2 === 1) {
      throw new ERR_INVALID_ARG_VALUE("encoding", length, `is invalid for data of length ${buffer.length}`);
    }
    return write(file, toData(buffer, length, "buffer"), positionOrNull(offsetOrOptions));
  }
  const bytes = toBytes(buffer);
  const range = rangeOf(offsetOrOptions, length, position);
  const offset = toInteger(range.offset, "offset", 0);
  const given = typeof range.length === "number" ? range.length : bytes.length - offset;
  if (offset > bytes.length) throw new ERR_OUT_OF_RANGE("offset", `<= ${bytes.length}`, offset);
  if (given > bytes.length - offset) throw new ERR_OUT_OF_RANGE("length", `<= ${bytes.length - offset}`, given);
  if (given < 0) throw new ERR_OUT_OF_RANGE("length", ">= 0", given);
  return write(file, bytes.subarray(offset, offset + toInteger(given, "length")), positionOrNull(range.position));
};

/** Does one call after the other until one is not done in full. */
const each = (buffers, position, run) => {
  let done = 0;
  for (const bytes of buffers) {
    const length = run(bytes, position === null ? null : position + done);
    done += length;
    if (length < bytes.length) break;
  }
  return done;
};
exports.readv = (fd, buffers, position) => {
  const file = toDescriptor(fd);
  return each(toAllBytes(buffers), positionOrNull(position), (bytes, at) => read(file, bytes, at));
};
exports.writev = (fd, buffers, position) => {
  const file = toDescriptor(fd);
  return each(toAllBytes(buffers), positionOrNull(position), (bytes, at) => write(file, bytes, at));
};

exports.ftruncate = (fd, length = 0) => {
  const size = Math.max(0, toInteger(length, "len"));
  truncate(toDescriptor(fd), size);
};

/** Calls `use` with a descriptor of the file, which can be one already. */
const withFile = (file, flags, mode, use) => {
  if (isDescriptor(file)) return use(toDescriptor(file));
  const fd = exports.open(file, flags, mode);
  try {
    return use(fd);
  } finally {
    close(fd);
  }
};

exports.truncate = (path, length) => {
  if (typeof path === "number") return exports.ftruncate(path, length);
  if (length !== undefined) toInteger(length, "len");
  return withFile(path, "r+", 0o666, (fd) => exports.ftruncate(fd, length));
};

/** All that is in a file; of a descriptor, all that it has not read yet. */
exports.readFile = (path, options) => {
  const { encoding, flag } = toOptions(options, { flag: "r" });
  const bytes = withFile(path, flag, 0o666, (fd) => {
    const size = fd === INPUT ? 0 : fileSize(fd);
    if (size > WHOLE_BYTES_MAX) {
      throw coded(RangeError, "ERR_FS_FILE_TOO_LARGE", `File size (${size}) is greater than 2 GiB`);
    }
    const buffer = Buffer.allocUnsafeSlow(size);
    if (size >= FETCHED_BYTES_MIN) fetchPages(buffer);
    const length = read(fd, buffer, null);
    return length === size ? buffer : buffer.subarray(0, length);
  });
  return encoding ? bytes.toString(encoding) : bytes;
};

const writeWhole = (path, data, options, standardFlag) => {
  const { encoding, flag, flush, mode } = toOptions(options);
  toBoolean(flush ?? false, "options.flush");
  const bytes = toData(data, encoding);
  withFile(path, flag || standardFlag, mode, (fd) => void (bytes.length > 0 && write(fd, bytes, null)));
};
exports.writeFile = (path, data, options) => writeWhole(path, data, options, "w");
exports.appendFile = (path, data, options) => writeWhole(path, data, options, "a");

const copyFile = onPaths("copyfile", descriptors.copyFile);
exports.copyFile = (from, to, mode) => {
  const paths = [toPath(from, "src"), toPath(to, "dest")];
  copyFile(paths[0], paths[1], (toBits(mode) & constants.COPYFILE_EXCL) !== 0);
};
