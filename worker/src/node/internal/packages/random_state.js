// Recognises the packages that buffer random bytes or count from a random start. All copies of a heap continue from the
// same state, so they generate the same ids.

const FILE = /\/(?:packages|node_modules)\/(nanoid|uuid|bson|hyperid|hexoid|uid|@lukeed\/uuid|@faker-js\/faker)(?:@[^/]+)?\/(.*js)$/;

/** @param {{ path: string, code: string }} record a module that has been read */
exports.noteRandomState = ({ path, code }) => {
  const match = FILE.exec(path);
  if (match === null) return;
  const { 1: name, 2: file } = match;
  if (name === "nanoid" && !file.startsWith("index.")) return;
  // From version 9, uuid leaves this to the platform.
  if (name === "uuid" && (!file.endsWith("/v4.js") || code.includes("randomUUID"))) return;
  host.noteRandomState(name);
};
