// Creates /usr/share/zoneinfo from the node's time zone database. `zoneinfo`, dateutil and Arrow look there first.

/** @import { Host, Pyodide } from "./host.js" */

import { readFileSync } from "node:fs";

const DIRECTORY = "/usr/share/zoneinfo";

/** @param {Pyodide} pyodide @param {Host} host */
export function installTimeZones({ FS }, host) {
  /** @type {{ version: string, zones: Record<string, [number, number]> }} */
  const { version, zones } = JSON.parse(readFileSync(`${host.glueDirectory}/time_zones.json`, "utf8"));
  const { buffer, byteOffset } = readFileSync(`${host.glueDirectory}/time_zones.bin`);
  for (const [name, [start, end]] of Object.entries(zones)) {
    const path = `${DIRECTORY}/${name}`;
    const slash = path.lastIndexOf("/");
    FS.mkdirTree(path.slice(0, slash));
    const parent = FS.lookupPath(path.slice(0, slash)).node;
    const node = parent.node_ops.mknod(parent, path.slice(slash + 1), 0o100444, 0);
    node.contents = new Uint8Array(buffer, byteOffset + start, end - start);
    node.usedBytes = end - start;
  }
  FS.writeFile(`${DIRECTORY}/+VERSION`, `${version}\n`);
}
