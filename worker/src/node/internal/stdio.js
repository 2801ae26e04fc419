// process.stdout, process.stderr and process.stdin: streams upon the console and upon nothing.

const commandActivity = require("internal:commands/activity");
const { nextTick } = require("internal:ticks");
const { Readable, Writable } = require("stream");
const { StringDecoder } = require("string_decoder");

/** Begun lines of both streams. They are told when the code pauses, or when the console says something. */
const flushes = [];
internal.flushOutput = () => {
  for (const flush of flushes) flush();
};

const LOG_LEVEL = 0;
const ERROR_LEVEL = 4;
/** Keeps a large write below the size limit of a frame. */
const CHUNK_CHARS_MAX = 2 ** 20;

/** A stream whose lines come on the console. */
const upon = (print, fd) => {
  const decoder = new StringDecoder("utf8");
  let rest = "";
  const flush = () => {
    const text = rest;
    rest = "";
    if (text !== "") print(text);
  };
  flushes.push(flush);
  const level = fd === 1 ? LOG_LEVEL : ERROR_LEVEL;
  let hasEndHook = false;
  /** A character that the output cuts off appears as U+FFFD in this run, and not in the next. */
  const endChunks = () => {
    hasEndHook = false;
    host.print(level, decoder.end(), true);
  };
  const stream = new Writable({
    decodeStrings: false,
    write(chunk, encoding, callback) {
      const text = rest + (typeof chunk === "string" ? chunk : decoder.write(chunk));
      // A command's output arrives in arbitrary chunks, so a pause between two writes must not end the line.
      // Separate streams are exact, so it must not end one there either.
      if (commandActivity.lastRun === host.shared[internal.RUN] || internal.features().separate_output === true) {
        rest = "";
        if (!hasEndHook) internal.onRunEnd(endChunks);
        hasEndHook = true;
        for (let start = 0, end = 0; start < text.length; start = end) {
          end = start + CHUNK_CHARS_MAX;
          if (text.codePointAt(end - 1) > 0xffff) end++;
          host.print(level, text.slice(start, end), true);
        }
        return void callback();
      }
      const end = text.lastIndexOf("\n");
      const isWaiting = rest !== "";
      rest = "";
      if (end !== -1) print(text.slice(0, end));
      rest = text.slice(end + 1);
      if (rest !== "" && !isWaiting) nextTick(flush);
      callback();
    },
  });
  // It outlives whoever ends it, as in Node.
  stream.destroy = () => stream;
  return Object.assign(stream, { fd, isTTY: false, _type: "pipe", _isStdio: true });
};

module.exports = {
  stdout: upon((text) => internal.console.log("%s", text), 1),
  stderr: upon((text) => internal.console.error("%s", text), 2),
  stdin: Object.assign(Readable.from([], { objectMode: false }), { fd: 0, isTTY: false }),
};
