// Makes tool calls with an official TypeScript SDK, and prints each event as a line of JSON: node client.mjs PLAN
// sdk_client.py writes the plan.

import { createRequire } from "node:module";

const plan = JSON.parse(process.argv[2]);
const require = createRequire(`${plan.fixture}/`);
const identity = { name: "test-client", version: "1" };
const capabilities = plan.answers.length > 0 ? { elicitation: {} } : {};
let onProgress = () => {};

function report(event, value) {
  console.log(JSON.stringify({ event, value }));
}

async function answerForm({ params }) {
  report("form", params);
  if (plan.answersAfterProgress) await new Promise((resolve) => (onProgress = resolve));
  return plan.answers.shift();
}

function createTransport({ StdioClientTransport, SSEClientTransport, StreamableHTTPClientTransport }) {
  const { url, headers } = plan.server;
  if (!url) return new StdioClientTransport(plan.server);
  const Transport = new URL(url).pathname === "/sse" ? SSEClientTransport : StreamableHTTPClientTransport;
  return new Transport(new URL(url), { requestInit: { headers } });
}

async function connectSdk1() {
  const modules = ["types", "client/index", "client/stdio", "client/sse", "client/streamableHttp"];
  const sdk = Object.assign({}, ...modules.map((name) => require(`@modelcontextprotocol/sdk/${name}.js`)));
  const client = new sdk.Client(identity, { capabilities });
  if (capabilities.elicitation) client.setRequestHandler(sdk.ElicitRequestSchema, answerForm);
  await client.connect(createTransport(sdk));
  return { client, callTool: (call, options) => client.callTool(call, undefined, options) };
}

async function connectSdk2() {
  const sdk = { ...require("@modelcontextprotocol/client"), ...require("@modelcontextprotocol/client/stdio") };
  const version =
    plan.protocol >= "2026-07-28"
      ? { versionNegotiation: { mode: { pin: plan.protocol } } }
      : { supportedProtocolVersions: [plan.protocol] };
  const client = new sdk.Client(identity, { capabilities, ...version });
  if (capabilities.elicitation) client.setRequestHandler("elicitation/create", answerForm);
  await client.connect(createTransport(sdk));
  return { client, callTool: (call, options) => client.callTool(call, options) };
}

const { client, callTool } = await (plan.sdk === 1 ? connectSdk1() : connectSdk2());
for (const tool of (await client.listTools()).tools) report("tool", tool);
const options = {
  onprogress(progress) {
    report("progress", progress);
    onProgress();
  },
};
for (const call of plan.calls) report("result", await callTool(call, options));
await client.close();
