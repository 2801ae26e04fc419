// Makes the packages that buffer random bytes, or count from a random start, discard that state in each run. Otherwise all
// copies of a heap would generate the same ids. The state is private to their modules, so their source is edited.

/** In a package's source, a function that is true once for each object in each run (`prelude/js/run/random.js`). */
const IS_STALE = 'globalThis.Reflect[Symbol.for("mcp-v8.isFirstInRun")]';
const FILE = /^.*\/(?:packages|node_modules)\/((?:@[^/]+\/)?[^/@]+)(?:@[^/]+)?\/.*\.[cm]?js$/;

const BUFFER_OF_LUKEED = /** @type {Edit} */ ([/if \((?=!BUFFER \|\|)/g, `$&${IS_STALE}(HEX) || `]);

/**
 * A pattern and its replacement, which adds no line.
 * @typedef {[RegExp, string]} Edit
 * @type {Map<string, Edit[]>}
 */
const EDITS = new Map([
  ["nanoid", [
    [/if \((?=!pool \|\| pool\.length < bytes\))/g, `$&${IS_STALE}(fillPool) || `],
    // From version 6, each alphabet has a pool.
    [/if \(poolOffset \+ size > pool\.length\)/g, `if (${IS_STALE}(charCodes)) pool = "", poolOffset = poolNext = 0; $&`],
  ]],
  ["uuid", [
    [/if \((?=poolPtr > rnds8Pool\.length)/g, `$&${IS_STALE}(rnds8Pool) || `],
    // Without a new node id, two copies would generate the same time-based id in the same millisecond.
    [/options\.node \|\| _nodeId/g, `options.node || (${IS_STALE}(v1) ? (_nodeId = undefined) : _nodeId)`],
    [/if \((?=!state\.node\))/g, `$&${IS_STALE}(state) || `],
  ]],
  ["uuidv7", [[/if \((?=this\.cursor >= this\.buffer\.length\))/g, `$&${IS_STALE}(this) || `]]],
  ["bson", [
    [/if \((?=PROCESS_UNIQUE === null\))/g, `$&${IS_STALE}(ObjectId) || `],
    [/\((\w+)\.PROCESS_UNIQUE \?\?=/g, `(${IS_STALE}($1) && ($1.PROCESS_UNIQUE = null), $1.PROCESS_UNIQUE ??=`],
    [/buffer\[6\] = MACHINE_ID/g, `if (${IS_STALE}(ObjectID)) MACHINE_ID = Math.random() * 0xffffff | 0; $&`],
  ]],
  ["bson-objectid", [
    [/\(\((?=MACHINE_ID >> 16\))/g, `(${IS_STALE}(ObjectID) && (MACHINE_ID = Math.random() * 0xffffff | 0), (`],
  ]],
  ["hyperid", [
    [/generate\.decode = decode/g, `${IS_STALE}(generate); $&`],
    [/function generate \(\) \{/g, `$& if (${IS_STALE}(generate)) id = baseId(generate.uuid = uuidv4(), urlSafe);`],
  ]],
  ["hexoid", [[/return function ?\(\) ?\{(\s*)if ?\((?=!\w+ ?\|\|)/g, `return function next() {$1if (${IS_STALE}(next) || `]]],
  ["uid", [BUFFER_OF_LUKEED]],
  ["@lukeed/uuid", [BUFFER_OF_LUKEED]],
  // A generator that the code has seeded keeps its sequence.
  ["@faker-js/faker", [[
    /\{next\(\)\{return (\w+)\.(nextF\d+|genrandReal2)\(\)\},seed\((\w+)\)\{/g,
    "{...void($1.isSeeded=arguments[0]!==void 0)," +
      `next(){if(!$1.isSeeded&&${IS_STALE}($1))($1.seed??$1.initGenrand).call($1,Math.random()*2**32>>>0);return $1.$2()},` +
      "seed($3){$1.isSeeded=true;",
  ]]],
]);

/** @param {string} path @param {string} source @returns {string} the source to evaluate */
exports.withFreshRandomState = (path, source) => {
  const edits = EDITS.get(FILE.exec(path)?.[1] ?? "") ?? [];
  return edits.reduce((edited, [pattern, replacement]) => edited.replace(pattern, replacement), source);
};
