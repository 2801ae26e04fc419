const assert = require("node:assert");
const { local, ApiError } = require("mcp-v8-client");

local().then(async (js) => {
  // With two copies of the library, `instanceof` would fail.
  if (process.features.require_module) assert.strictEqual((await import("mcp-v8-client")).ApiError, ApiError);
  console.log((await js.run("6 * 7")).text);
  await js.close();
});
