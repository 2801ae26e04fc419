// A registry on loopback that has the packages of a `node_modules`, and a server of ours that takes them from there.

const { execFile, execFileSync, spawn } = require("node:child_process");
const { createHash } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const os = require("node:os");
const path = require("node:path");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { promisify } = require("node:util");

const NPM_FIXTURES = path.join(__dirname, "../support/npm_fixtures.py");
const SETTLE_TRIES_MAX = 300;
const SETTLE_PAUSE_MS = 100;

/** @typedef {{ directory: string, manifest: any }} Found */

/**
 * Copies the `node_modules` of an npm fixture into a directory.
 * @param {string} name
 * @param {string} directory
 * @returns {void}
 */
const copyFixture = (name, directory) => {
  const fixture = execFileSync("python3", [NPM_FIXTURES, name], { encoding: "utf8" }).trim();
  fs.mkdirSync(directory, { recursive: true });
  execFileSync("cp", ["-R", path.join(fixture, "node_modules"), directory]);
};
exports.copyFixture = copyFixture;

/** A directory that has the real packages in its `node_modules`, until this process ends. */
exports.unpack = () => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "packages-"));
  process.on("exit", () => fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130));
  copyFixture("conformance", folder);
  return folder;
};

/** All packages in a directory, each before those in its own `node_modules`. @returns {Found[]} */
const packagesIn = (modules) => (fs.existsSync(modules) ? fs.readdirSync(modules) : []).flatMap((name) => {
  const directory = path.join(modules, name);
  if (name.startsWith("@")) return packagesIn(directory);
  const file = path.join(directory, "package.json");
  if (!fs.existsSync(file)) return [];
  return [{ directory, manifest: require(file) }, ...packagesIn(path.join(directory, "node_modules"))];
});
exports.packagesIn = packagesIn;

/** Serves them, and gives its URL. @param {Found[]} packages */
exports.startRegistry = async (packages) => {
  const served = new Map();
  const server = http.createServer((request, response) => {
    const found = served.get(decodeURIComponent(request.url));
    response.writeHead(found === undefined ? 404 : 200).end(Buffer.isBuffer(found) ? found : JSON.stringify(found));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${server.address().port}`;
  for (const { directory, manifest } of packages) {
    const { name, version } = manifest;
    const pack = ["-ch", "--hard-dereference", "-I", "gzip -1", "--exclude=node_modules", "-C", directory, "."];
    const { stdout: bytes } = await promisify(execFile)("tar", pack, { encoding: "buffer", maxBuffer: 1 << 26 });
    const place = `/${name}/-/${version}.tgz`;
    const dist = { tarball: url + place, integrity: `sha512-${createHash("sha512").update(bytes).digest("base64")}` };
    served.set(place, bytes);
    served.set(`/${name}`, { name, versions: { ...served.get(`/${name}`)?.versions, [version]: { ...manifest, dist } } });
  }
  return url;
};

/** Starts the program until this process ends, and gives what posts requests to `/api/exec`. */
exports.startServer = async (program, registry, directory) => {
  const flags = ["--http-port", "0", "--directory-path", directory, "--allow-packages", "*", "--npm-registry", registry];
  const env = { RUST_LOG: "error", MCP_V8_VERIFY_STATES: "false" };
  const server = spawn(program, flags, { env, stdio: ["ignore", "pipe", "inherit"] });
  process.prependListener("exit", () => server.kill("SIGKILL"));
  server.on("exit", (code) => {
    throw new Error(`the server ended with ${code}`);
  });
  const [line] = await once(readline.createInterface(server.stdout), "line");
  const url = line.split(" ").at(-1);
  const headers = { "content-type": "application/json" };
  const exec = async (body) =>
    (await fetch(`${url}/api/exec`, { method: "POST", headers, body: JSON.stringify(body) })).json();
  /** How many imports there were that the node had `prepared`: "yes", "no" or "not_yet". */
  const imports = async (prepared) => {
    const figures = await (await fetch(`${url}/metrics`)).text();
    return Number(new RegExp(`imports_total{prepared="${prepared}"} (\\d+)`).exec(figures)?.[1] ?? 0);
  };
  /** The first reply for which nothing was still being prepared, and whether something had been. */
  const execSettled = async (body) => {
    for (let tries = 0; tries < SETTLE_TRIES_MAX; tries++) {
      const [waited, prepared] = [await imports("not_yet"), await imports("yes")];
      const reply = await exec(body);
      if (await imports("not_yet") === waited) return { reply, isPrepared: await imports("yes") > prepared };
      await sleep(SETTLE_PAUSE_MS);
    }
    throw new Error(`the node neither prepares an import nor gives it up: ${body.code}`);
  };
  return { exec, execSettled };
};
