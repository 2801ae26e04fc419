// Finds the session's files that Python has open for writing. Most runs leave none, and then need no call into Python.

const ACCESS_MODE_MASK = 3;
const STANDARD_STREAMS = 3;

/** @param {Bridge.EmscriptenModule} module */
export function trackOpenFiles({ FS }) {
  /** @type {WeakSet<object>} */
  const known = new WeakSet();

  /** @param {Bridge.FileStream | null} stream @returns {stream is Bridge.FileStream} */
  const isWritable = (stream) => stream?.shared.descriptor !== undefined && (stream.flags & ACCESS_MODE_MASK) !== 0;

  return {
    /** Pairs of a descriptor and the path with which it was opened, as JSON. */
    list: () => JSON.stringify(FS.streams.slice(STANDARD_STREAMS).filter(isWritable).map(({ fd, path }) => [fd, path])),
    /** Whether one of the files was opened since the last call. */
    hasNew() {
      let isNew = false;
      for (let fd = STANDARD_STREAMS; fd < FS.streams.length; fd++) {
        const stream = FS.streams[fd];
        if (!stream || !isWritable(stream) || known.has(stream.shared)) continue;
        known.add(stream.shared);
        isNew = true;
      }
      return isNew;
    },
  };
}
