// What to use instead of a package that needs something that the sandbox lacks. `tests/interop/npm_workloads/` runs each one.

/** @type {[packages: string, advice: string][]} */
const ALTERNATIVES = [
  ["sharp @napi-rs/image", "use jimp"],
  ["canvas @napi-rs/canvas skia-canvas", "use pureimage, or return SVG text"],
  ["@resvg/resvg-js", "use @resvg/resvg-wasm"],
  ["bcrypt @node-rs/bcrypt", "use bcryptjs"],
  ["argon2 @node-rs/argon2 @node-rs/xxhash @node-rs/crc32", "use hash-wasm"],
  ["better-sqlite3 sqlite3 libsql duckdb @duckdb/node-bindings", "use node:sqlite"],
  ["nodejs-polars", "use arquero"],
  ["@tensorflow/tfjs-node", "use @tensorflow/tfjs"],
  ["esbuild esbuild-wasm @swc/core oxc-transform", "use sucrase to compile, or @rollup/wasm-node to bundle"],
  ["rollup rolldown", "use @rollup/wasm-node"],
  ["lightningcss", "use lightningcss-wasm"],
  ["node-sass sass-embedded", "use sass"],
  ["libxmljs libxmljs2", "use @xmldom/xmldom"],
  ["pino", "use pino without a `transport`"],
  ["fflate", "use its synchronous functions, such as gzipSync"],
  ["piscina tinypool workerpool", "import the worker's module and call its function"],
  ["@smithy/node-http-handler", "give the client `requestHandler: new NodeHttpHandler()` from @smithy/node-http-handler"],
];

/** @param {string[]} packages @returns {string | undefined} the advice for the first one that has any */
exports.alternativeTo = (packages) =>
  packages.map((name) => ALTERNATIVES.find(([names]) => names.split(" ").includes(name))?.[1]).find(Boolean);

exports.USE_A_COMMAND = "run the script with `node` in a shell command, if the server has --allow-commands";
