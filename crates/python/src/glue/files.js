// Serves /workspace, /tmp and /mnt to Emscripten's file system from `node:fs`.
//
// JavaScript, commands and the file API change these files without Emscripten's knowledge. Its own NODEFS caches every
// node, so it would report deleted files and old file types. Here each lookup creates a node that no cache retains.

import { Buffer, isUtf8 } from "node:buffer";
import fs from "node:fs";
import process from "node:process";

const SHARED_DIRECTORIES = ["workspace", "tmp", "mnt"];
/** Other code interpreters keep the user's files in these directories, so they are links to the workspace. */
const HOME_DIRECTORIES = ["/home/pyodide", "/home/user", "/home/sandbox"];
const DATA_DIRECTORY = "/mnt/data";
/** The directories of the interpreter and its libraries. */
const SYSTEM_PATH = /^\/(dev|lib|proc|usr|var\/cache)\//;
/** Keeps `os.path.samefile` from confusing the interpreter's files with the session's, which have the same inodes. */
const PRIVATE_DEVICE = 0x7fff;
const NEW_FILE_PERMISSIONS = 0o666;
const PERMISSION_BITS = 0o7777;
const SEEK_CUR = 1;
const SEEK_END = 2;
const PROT_WRITE = 2;
const MAP_SHARED = 1;
/** Emscripten's values, which are those of x86. */
const O_CREAT_EXCL = 0o300;
const O_NOFOLLOW = 0o400000;
const MERGE_BYTES = 2 ** 20;
const MUTATIONS = new Set(["setattr", "rename", "unlink", "write", "msync"]);

// User code can replace the members of the module.
const {
  chmodSync, closeSync, existsSync, fchmodSync, fstatSync, fsyncSync, ftruncateSync, lstatSync, mkdirSync, openSync, readSync,
  readdirSync, readlinkSync, renameSync, rmdirSync, statSync, statfsSync, symlinkSync, truncateSync, unlinkSync,
  utimesSync, writeSync,
} = fs;
const { umask } = process;
const { O_APPEND, O_RDWR, O_WRONLY, S_IFDIR, S_IFLNK, S_IFREG } = fs.constants;

export const fileActivity = {
  /** Increases whenever the session's files may have changed. */
  generation: 0,
  /** A file that the run has created where only this interpreter can read it. @type {string | undefined} */
  privatePath: undefined,
};

/** The inode and what changes with the contents. It is empty if the file cannot be read. @param {string} path */
export function fileVersion(path) {
  try {
    const { ino, size, mtimeMs, ctimeMs } = statSync(path);
    return `${ino} ${size} ${mtimeMs} ${ctimeMs}`;
  } catch {
    return "";
  }
}

/** @param {string} path */
export const inodeOf = (path) => fileVersion(path).split(" ")[0];

/**
 * Writes the bytes that differ from `original`, and updates it. A mapping is only a copy of its file, so writing all of
 * it would undo what others have written since.
 * @param {number} descriptor @param {number} position @param {Uint8Array} original @param {Uint8Array} changed
 */
function writeChanges(descriptor, position, original, changed) {
  const length = changed.findLastIndex((byte, index) => byte !== original[index]) + 1;
  if (length === 0) return;
  const merged = new Uint8Array(length);
  readSync(descriptor, merged, 0, length, position);
  for (let index = 0; index < length; index++) {
    if (changed[index] !== original[index]) merged[index] = changed[index];
  }
  writeSync(descriptor, merged, 0, length, position);
  original.set(changed);
}

/**
 * @param {Bridge.EmscriptenModule} module
 * @param {(stream: Bridge.FileStream, address: number) => void} onMapped called when the start of a file is mapped
 * @param {(stream: Bridge.FileStream) => boolean} isOutdated whether its operations must fail
 */
export function mountSessionFiles(module, onMapped, isOutdated) {
  const { ERRNO_CODES, FS } = module;
  // All three directories have one mount, because Emscripten refuses to rename between mounts.
  const mount = { opts: { root: "/workspace" } };

  /** @param {string} code */
  const errnoError = (code) => new FS.ErrnoError(ERRNO_CODES[code] ?? ERRNO_CODES.EINVAL);

  /**
   * Converts the errors of `node:fs`, because any other exception in a system call is fatal to the interpreter.
   * @template {object} T
   * @param {T} operations
   * @returns {T}
   */
  const withErrno = (operations) => {
    const entries = Object.entries(operations).map(([name, operation]) => [
      name,
      /** @param {unknown[]} args */
      (...args) => {
        if (MUTATIONS.has(name)) fileActivity.generation++;
        try {
          return operation(...args);
        } catch (/** @type {any} */ error) {
          if (typeof error?.code === "string") throw errnoError(error.code);
          throw error instanceof RangeError ? errnoError("ENOMEM") : error;
        }
      },
    ]);
    return Object.fromEntries(entries);
  };

  /** @param {Bridge.FileNode} parent @param {string} name */
  const childPath = (parent, name) => `${FS.getPath(parent)}/${name}`;

  /** @param {Bridge.FileNode} parent @param {string} name @param {number} mode @returns {Bridge.FileNode} */
  const createNode = (parent, name, mode) => {
    // Emscripten enforces a node's mode, and the session's file system does not. `stat` reports the stored mode.
    const node = new FS.FSNode(parent, name, mode | (FS.isDir(mode) ? 0o700 : 0o600), 0);
    return Object.assign(node, { mount, node_ops: nodeOperations, stream_ops: streamOperations });
  };

  /** Stands in for a mount named `data`. @param {Bridge.FileNode} parent @param {string} name @returns {Bridge.FileNode} */
  const dataLink = (parent, name) => {
    const getattr = () => Object.assign(lstatSync("/workspace"), { mode: S_IFLNK | 0o777 });
    return Object.assign(createNode(parent, name, S_IFLNK), { node_ops: { ...nodeOperations, getattr, readlink: () => "/workspace" } });
  };

  /** @type {Bridge.NodeOperations} */
  const nodeOperations = withErrno(/** @satisfies {Bridge.NodeOperations} */ ({
    lookup(parent, name) {
      const path = childPath(parent, name);
      const stats = lstatSync(path, { throwIfNoEntry: false });
      if (stats === undefined && path === DATA_DIRECTORY) return dataLink(parent, name);
      if (stats === undefined) throw errnoError("ENOENT");
      return Object.assign(createNode(parent, name, stats.mode), { id: stats.ino });
    },
    getattr: (node) => lstatSync(FS.getPath(node)),
    setattr(node, { mode, size, atime, mtime }) {
      const path = FS.getPath(node);
      if (mode !== undefined) {
        if (FS.isLink(node.mode)) throw errnoError("ENOTSUP");
        // `open` sets the mode of a file that it has created in a second step, and applies no umask. Some mounts refuse
        // that step, so it is skipped for the default mode.
        const permissions = mode & PERMISSION_BITS;
        if (!node.isNew) chmodSync(path, permissions);
        else if (permissions !== NEW_FILE_PERMISSIONS) chmodSync(path, permissions & ~umask());
      }
      // Unlike `truncate`, opening with O_TRUNC also discards the log of a SQLite database that is being replaced.
      if (size === 0) closeSync(openSync(path, "w"));
      else if (size !== undefined) truncateSync(path, size);
      if (atime !== undefined || mtime !== undefined) {
        const stats = statSync(path);
        utimesSync(path, new Date(Math.round(atime ?? stats.atimeMs)), new Date(Math.round(mtime ?? stats.mtimeMs)));
      }
    },
    mknod(parent, name, mode) {
      const path = childPath(parent, name);
      if (FS.isDir(mode)) mkdirSync(path, mode & PERMISSION_BITS);
      else if (FS.isFile(mode)) closeSync(openSync(path, "wx"));
      else throw errnoError("EPERM");
      return Object.assign(createNode(parent, name, mode), { isNew: true });
    },
    rename: (node, parent, name) => renameSync(FS.getPath(node), childPath(parent, name)),
    unlink: (parent, name) => unlinkSync(childPath(parent, name)),
    rmdir: (parent, name) => rmdirSync(childPath(parent, name)),
    readdir: (node) => [".", "..", ...readdirSync(FS.getPath(node))],
    symlink: (parent, name, target) => symlinkSync(target, childPath(parent, name)),
    readlink: (node) => readlinkSync(FS.getPath(node)),
    statfs: (path) => statfsSync(path),
  }));

  /** For an open directory, whose listing must not fail because of one entry. @type {Bridge.NodeOperations} */
  const listingOperations = {
    ...nodeOperations,
    lookup(parent, name) {
      try {
        return nodeOperations.lookup(parent, name);
      } catch (error) {
        if (!(error instanceof FS.ErrnoError)) throw error;
        // The entry was deleted during the listing, and EINVAL makes Emscripten skip it.
        if (error.errno === ERRNO_CODES.ENOENT) throw errnoError("EINVAL");
        return createNode(parent, name, S_IFREG);
      }
    },
  };

  /** @param {ArrayBufferView} view @param {number} offset @param {number} length */
  const bytesOf = (view, offset, length) => new Uint8Array(view.buffer, view.byteOffset + offset, length);

  /**
   * The contents of each writable mapping when it was last read or written, by its position in the file.
   * @type {WeakMap<Bridge.FileStream, Map<number, Uint8Array>>}
   */
  const mappings = new WeakMap();

  /** @param {Bridge.FileStream} stream */
  const descriptorOf = (stream) => {
    if (stream.shared.isOutdated || isOutdated(stream)) throw errnoError("ESTALE");
    return stream.shared.descriptor;
  };

  /** @type {Bridge.StreamOperations} */
  const streamOperations = withErrno(/** @satisfies {Bridge.StreamOperations} */ ({
    open(stream) {
      const { node, shared } = stream;
      try {
        shared.descriptor = openSync(stream.path, stream.flags & (O_WRONLY | O_RDWR | O_APPEND));
      } catch (error) {
        // Emscripten has already allocated its own descriptor, and would leak it.
        FS.closeStream(stream.fd);
        throw error;
      }
      shared.references = 1;
      if (FS.isDir(node.mode)) {
        stream.node = Object.assign(createNode(node.parent, node.name, node.mode), { node_ops: listingOperations });
      }
    },
    dup({ shared }) {
      shared.references++;
    },
    close({ shared }) {
      if (--shared.references === 0) closeSync(shared.descriptor);
    },
    getattr: (stream) => fstatSync(descriptorOf(stream)),
    setattr(stream, { mode, size }) {
      if (mode !== undefined) fchmodSync(descriptorOf(stream), mode & PERMISSION_BITS);
      if (size !== undefined) ftruncateSync(descriptorOf(stream), size);
    },
    read: (stream, view, offset, length, position) =>
      readSync(descriptorOf(stream), bytesOf(view, offset, length), 0, length, position),
    write: (stream, view, offset, length, position) =>
      writeSync(descriptorOf(stream), bytesOf(view, offset, length), 0, length, position),
    llseek(stream, offset, whence) {
      let position = offset;
      if (whence === SEEK_CUR) position += stream.position;
      if (whence === SEEK_END) position += fstatSync(stream.shared.descriptor).size;
      if (position < 0) throw errnoError("EINVAL");
      return position;
    },
    fsync({ shared }) {
      fsyncSync(shared.descriptor);
      return 0;
    },
    mmap(stream, length, position, protection, flags) {
      const original = protection & PROT_WRITE && flags & MAP_SHARED ? new Uint8Array(length) : undefined;
      const address = module.mmapAlloc(length);
      if (address === 0) throw errnoError("ENOMEM");
      streamOperations.read(stream, module.HEAPU8, address, length, position);
      if (original !== undefined) {
        original.set(module.HEAPU8.subarray(address, address + length));
        mappings.set(stream, (mappings.get(stream) ?? new Map()).set(position, original));
      }
      if (position === 0) onMapped(stream, address);
      return { ptr: address, allocated: true };
    },
    msync(stream, view, position, length) {
      const original = mappings.get(stream)?.get(position);
      if (original === undefined) throw errnoError("EBADF");
      for (let start = 0; start < length; start += MERGE_BYTES) {
        const changed = bytesOf(view, start, Math.min(MERGE_BYTES, length - start));
        writeChanges(stream.shared.descriptor, position + start, original.subarray(start), changed);
      }
      return 0;
    },
  }));

  // Every system call reads its paths here. Emscripten's own decoder gives different paths the same text: it replaces
  // or misreads invalid bytes, and drops a leading byte order mark.
  module.SYSCALLS.getStr = (address) => {
    if (address === 0) return "";
    const heap = module.HEAPU8;
    const bytes = Buffer.from(heap.buffer, address, heap.indexOf(0, address) - address);
    if (isUtf8(bytes)) return bytes.toString();
    // An errno has no room for a remedy, but `node:fs` adds one to the run's warnings.
    existsSync(bytes);
    throw errnoError("EILSEQ");
  };
  FS.rmdir("/tmp");
  for (const name of SHARED_DIRECTORIES) {
    const node = createNode(FS.root, name, S_IFDIR);
    // The root directory refuses to delete or replace an entry that is a mount point.
    node.mounted = { root: node };
    FS.root.contents[name] = node;
    FS.hashAddNode(node);
  }
  FS.chdir("/workspace");
  FS.rmdir(HOME_DIRECTORIES[0]);
  for (const path of HOME_DIRECTORIES) FS.symlink("/workspace", path);
  const { hashAddNode, lookupNode, mayDelete, mknod, open } = FS;
  // The cache's keys are inode numbers, which the session and the interpreter's own file system assign independently.
  FS.lookupNode = (parent, name) => {
    if (parent.mount !== mount) return lookupNode(parent, name);
    if (!FS.isDir(parent.mode)) throw errnoError("ENOTDIR");
    return parent.node_ops.lookup(parent, name);
  };
  for (const { node: operations } of Object.values(FS.filesystems.MEMFS.ops_table)) {
    const { getattr } = operations;
    operations.getattr = (node) => Object.assign(getattr(node), { dev: PRIVATE_DEVICE });
  }
  // Emscripten would follow a dangling link, and create its target.
  FS.open = (path, flags, mode) => open(path, (flags & O_CREAT_EXCL) === O_CREAT_EXCL ? flags | O_NOFOLLOW : flags, mode);
  FS.mknod = (path, mode, device) => {
    const node = mknod(path, mode, device);
    if (node.mount !== mount && FS.isFile(mode) && !SYSTEM_PATH.test(path)) fileActivity.privatePath = path;
    return node;
  };
  // Unlike Linux, Emscripten refuses to delete the working directory, which breaks `tempfile.TemporaryDirectory`.
  FS.mayDelete = (parent, name, isDirectory) => {
    const errno = mayDelete(parent, name, isDirectory);
    return errno === ERRNO_CODES.EBUSY && parent.mount === mount ? 0 : errno;
  };
  // `rename` adds the moved node to the cache.
  FS.hashAddNode = (node) => {
    if (node.mount !== mount) hashAddNode(node);
  };
}
