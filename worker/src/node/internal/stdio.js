// process.stdout, process.stderr and process.stdin: streams upon the console and upon nothing.

const { Buffer } = require("buffer");
const { Readable, Writable } = require("stream");
const { StringDecoder } = require("string_decoder");

const LOG_LEVEL = 0;
const ERROR_LEVEL = 4;
/** Keeps a large write below the size limit of a frame. */
const CHUNK_CHARS_MAX = 2 ** 20;

/** A stream whose writes go to the run's output unchanged. @param {1 | 2} fd */
const upon = (fd) => {
  const level = fd === 1 ? LOG_LEVEL : ERROR_LEVEL;
  const decoder = new StringDecoder("utf8");
  let hasDecoded = false;
  /** A character that the output cuts off appears as U+FFFD in this run, and not in the next. */
  const endDecoding = () => {
    hasDecoded = false;
    print(decoder.end());
  };
  /** @param {string} text */
  const print = (text) => {
    for (let start = 0, end = 0; start < text.length; start = end) {
      end = start + CHUNK_CHARS_MAX;
      if (text.codePointAt(end - 1) > 0xffff) end++;
      host.print(level, text.slice(start, end), true);
    }
  };
  const stream = new Writable({
    decodeStrings: false,
    write(chunk, encoding, callback) {
      if (typeof chunk === "string" && encoding === "utf8") {
        print(hasDecoded ? decoder.end() + chunk : chunk);
      } else {
        if (!hasDecoded) internal.onRunEnd(endDecoding);
        hasDecoded = true;
        print(decoder.write(typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk));
      }
      callback();
    },
  });
  // It outlives whoever ends it, as in Node.
  stream.destroy = () => stream;
  return Object.assign(stream, { fd, isTTY: false, _type: "pipe", _isStdio: true });
};

module.exports = {
  stdout: upon(1),
  stderr: upon(2),
  stdin: Object.assign(Readable.from([], { objectMode: false }), { fd: 0, isTTY: false }),
};
