// Installs a wheel into the interpreter's in-memory file system.
//
// Python reads most files of a package once or never, so they stay compressed and are inflated only while they are open.

/** @import { FileNode, FileStream, Host, Pyodide } from "./host.js" */

import { readFileSync } from "node:fs";
import { inflateRawSync } from "node:zlib";

/** @typedef {{ name: string, sizeBytes: number, crc: number, isDeflated: boolean, data: Uint8Array }} ZipEntry */

const END_SIGNATURE = 0x06054b50;
const END_BYTES = 22;
const ENTRY_SIGNATURE = 0x02014b50;
const ENTRY_BYTES = 46;
const LOCAL_HEADER_BYTES = 30;
const STORED = 0;
const DEFLATED = 8;
const ACCESS_MODE_MASK = 3;
const decoder = new TextDecoder();

/** @param {Uint8Array} archive @returns {ZipEntry[]} */
function readZipDirectory(archive) {
  const fields = new DataView(archive.buffer, archive.byteOffset, archive.length);
  const u16 = (/** @type {number} */ offset) => fields.getUint16(offset, true);
  const u32 = (/** @type {number} */ offset) => fields.getUint32(offset, true);
  let end = archive.length - END_BYTES;
  while (end >= 0 && u32(end) !== END_SIGNATURE) end--;
  if (end < 0) throw new Error("its file is not a ZIP archive");
  const entries = [];
  let offset = u32(end + 16);
  const directoryEnd = offset + u32(end + 12);
  while (offset < directoryEnd) {
    if (directoryEnd > end || u32(offset) !== ENTRY_SIGNATURE) throw new Error("the directory of its archive is damaged");
    const method = u16(offset + 10);
    const nameEnd = offset + ENTRY_BYTES + u16(offset + 28);
    const name = decoder.decode(archive.subarray(offset + ENTRY_BYTES, nameEnd));
    const header = u32(offset + 42);
    const dataStart = header + LOCAL_HEADER_BYTES + u16(header + 26) + u16(header + 28);
    const dataEnd = dataStart + u32(offset + 20);
    if (dataEnd > end || (method !== STORED && method !== DEFLATED)) throw new Error(`${name} has an unsupported ZIP format`);
    if (name.split("/").includes("..")) throw new Error(`${name} is outside the package`);
    if (!name.endsWith("/")) {
      const data = archive.subarray(dataStart, dataEnd);
      entries.push({ name, sizeBytes: u32(offset + 24), crc: u32(offset + 16), isDeflated: method === DEFLATED, data });
    }
    offset = nameEnd + u16(offset + 30) + u16(offset + 32);
  }
  return entries;
}

/** Applies the wheel format's rules for the `.data` directory. @param {string} name @param {string} directory */
function targetPath(name, directory) {
  const [, scheme, rest] = /^[^/]+\.data\/(purelib|platlib|data)\/(.+)$/.exec(name) ?? [];
  return scheme === "data" ? `/${rest}` : `${directory}/${rest ?? name}`;
}

/** @param {Host} host @param {{ wanted: object, installed: Record<string, string> }} request */
export function resolvePackages(host, { wanted, installed }) {
  if (host.resolvePackages === undefined) return { failure: "this session's engine cannot install packages; use a new session" };
  try {
    return { wheels: host.resolvePackages(wanted, installed) };
  } catch (error) {
    const { message, code } = Object(error);
    return { failure: message, isDenied: code === "package_denied" };
  }
}

/**
 * @param {Pyodide} pyodide @param {Host} host
 * @returns {(name: string, directory: string, archivePath?: string) => string | undefined} Installs a package, or returns why that failed.
 */
export function createInstaller({ FS, ERRNO_CODES }, host) {
  /** @type {PropertyDescriptor & ThisType<FileNode>} */
  const lazyContents = {
    get() {
      try {
        if (this.inflated === undefined) {
          const { buffer, byteOffset, length } = inflateRawSync(this.deflated, { chunkSize: this.usedBytes + 64 });
          this.inflated = new Uint8Array(buffer, byteOffset, length);
        }
        return this.inflated;
      } catch {
        // Any other type of exception would be fatal inside a system call.
        throw new FS.ErrnoError(ERRNO_CODES.EIO);
      }
    },
    set(contents) {
      this.inflated = contents;
      this.isModified = true;
    },
  };
  const lazyOperations = {
    ...FS.filesystems.MEMFS.ops_table.file.stream,
    open(/** @type {FileStream} */ { node, flags }) {
      if ((flags & ACCESS_MODE_MASK) !== 0) node.isModified = true;
    },
    close(/** @type {FileStream} */ { node }) {
      if (!node.isModified) node.inflated = undefined;
    },
  };

  /** @param {FileNode} parent @param {string} name @param {ZipEntry} entry @param {string} wheelPath */
  function createFile(parent, name, { data, isDeflated, sizeBytes, crc }, wheelPath) {
    // The packages of one namespace may contain the same file.
    if (Object.hasOwn(parent.contents, name)) FS.unlink(`${FS.getPath(parent)}/${name}`);
    const node = parent.node_ops.mknod(parent, name, 0o100755, 0);
    node.usedBytes = sizeBytes;
    // For `bytecode.js`.
    node.wheelPath = wheelPath;
    node.crc = crc;
    node.stream_ops = lazyOperations;
    if (!isDeflated) {
      node.contents = data;
      return;
    }
    node.deflated = data;
    Object.defineProperty(node, "contents", lazyContents);
  }

  return (name, directory, archivePath) => {
    try {
      const wheelPath = archivePath ?? host.installPackage(name);
      const { buffer, byteOffset, length } = readFileSync(wheelPath);
      /** @type {Map<string, FileNode>} */
      const parents = new Map();
      for (const entry of readZipDirectory(new Uint8Array(buffer, byteOffset, length))) {
        const path = targetPath(entry.name, directory);
        const parentPath = path.slice(0, path.lastIndexOf("/") + 1);
        if (!parents.has(parentPath)) FS.mkdirTree(parentPath);
        const parent = parents.get(parentPath) ?? FS.lookupPath(parentPath).node;
        parents.set(parentPath, parent);
        createFile(parent, path.slice(parentPath.length), entry, wheelPath);
      }
      return undefined;
    } catch (error) {
      const { message, errno } = Object(error);
      if (error instanceof RangeError) return `${message}; raise \`array_buffer_mb\`, or use a new session`;
      return message ?? `its files could not be created (errno ${errno})`;
    }
  };
}
