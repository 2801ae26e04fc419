// Standard output, standard error and the random devices.
//
// The default devices do not suit a process image. They hold back unfinished lines and random bytes, which would reach
// later runs and forks, and they read the clock at each write, which would mark every run that prints as nondeterministic.

/** @import { FileStream, Host, Pyodide } from "./host.js" */

import { randomFillSync } from "node:crypto";

const WRITE_BYTES_MAX = 2 ** 19;
const STREAMING = { stream: true };

/** @typedef {(stream: FileStream, memory: Int8Array, offset: number, length: number) => number} Transfer */

/** @param {Int8Array} memory @param {number} offset @param {number} length */
const view = (memory, offset, length) => new Uint8Array(memory.buffer, memory.byteOffset + (offset >>> 0), length);

/** @param {Pyodide} pyodide @param {Host} host @param {1 | 2} fd @returns {() => void} */
function connectOutput({ FS }, host, fd) {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  let mayBeInCharacter = false;
  /** @type {Transfer} */
  const write = (_stream, memory, offset, length) => {
    for (let start = 0; start < length; start += WRITE_BYTES_MAX) {
      const bytes = view(memory, offset + start, Math.min(length - start, WRITE_BYTES_MAX));
      mayBeInCharacter = bytes[bytes.length - 1] > 0x7f;
      host.write(fd, decoder.decode(bytes, mayBeInCharacter ? STREAMING : undefined));
    }
    return length;
  };
  const stream = FS.getStream(fd);
  stream.stream_ops = { ...stream.stream_ops, write };
  FS.registerDevice(stream.node.rdev, stream.stream_ops);
  return () => {
    if (!mayBeInCharacter) return;
    mayBeInCharacter = false;
    const rest = decoder.decode();
    if (rest !== "") host.write(fd, rest);
  };
}

/** @param {Pyodide} pyodide @param {Host} host @returns {() => void} A function that ends a run's output. */
export function installDevices(pyodide, host) {
  const { FS } = pyodide;
  /** @type {Transfer} */
  const read = (_stream, memory, offset, length) => randomFillSync(view(memory, offset, length)).length;
  for (const path of ["/dev/random", "/dev/urandom"]) FS.getDevice(FS.stat(path).rdev).stream_ops.read = read;
  const endStdout = connectOutput(pyodide, host, 1);
  const endStderr = connectOutput(pyodide, host, 2);
  return () => {
    endStdout();
    endStderr();
  };
}
