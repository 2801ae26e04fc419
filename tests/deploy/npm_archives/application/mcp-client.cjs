// Calls a tool of the MCP server that the arguments start. NODE_PATH has the SDK.
const { Client } = require("@modelcontextprotocol/sdk/client/index.js");
const { StdioClientTransport } = require("@modelcontextprotocol/sdk/client/stdio.js");

const [command, ...args] = process.argv.slice(2);
const client = new Client({ name: "test", version: "1" });
client.onerror = console.error;
client.connect(new StdioClientTransport({ command, args, env: process.env, stderr: "ignore" }), { timeout: 300_000 }).then(async () => {
  console.log((await client.callTool({ name: "run_js", arguments: { code: "6 * 7" } })).structuredContent.result);
  await client.close();
});
