// Holds a local node in DATA until its input ends. It has no top-level await, so it can be bundled as CommonJS.
import process from "node:process";
import { local } from "mcp-v8-client";

local(process.env.DATA, { binary: process.env.BINARY }).then(async (js) => {
  console.log((await js.run("6 * 7")).text);
  process.stdin.on("end", () => js.close()).resume();
});
