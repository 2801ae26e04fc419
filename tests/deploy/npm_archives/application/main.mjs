// Holds a local node in DATA until its input ends. It has no top-level await, so it can be bundled as CommonJS.
import process from "node:process";
import { local } from "mcp-v8-client";

local(process.env.DATA, { binary: process.env.BINARY }).then(async (js) => {
  const missing = await js.getSession("missing").catch((error) => error);
  if (missing.name !== "NotFoundError") throw new Error(`the bundle has renamed an error to ${missing.name}`);
  console.log((await js.run("6 * 7")).text);
  process.stdin.on("end", () => js.close()).resume();
});
