import { equal } from "node:assert";
import { spawn } from "node:child_process";
import { globSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { openNode, until } from "./support.mjs";

// The tests have their own network namespace.
const ADDRESS = "127.0.0.1:8787";
const WORKER = `
import { connect } from "./index.js";
export default {
  async fetch(request) {
    const { url, key, durable, code } = await request.json();
    const started = Promise.withResolvers();
    const tool = await (await connect(url, { key }).session("s")).codeTool({ durable });
    const reply = tool.run(code, { on_output: started.resolve });
    return new Response(await Promise.race([started.promise, reply.then(({ text }) => text)]));
  },
};`;

test("a run that its request abandoned does not fail the next one", async (t) => {
  await using js = await openNode();
  const [url, key] = js.consoleUrl().split("/ui/#token=");
  const cwd = "node_modules/mcp-v8-client/dist";
  const modules = globSync("*.js", { cwd }).map((name) => `(name = "${name}", esModule = embed "${cwd}/${name}")`);
  writeFileSync("main.js", WORKER);
  writeFileSync(
    "config.capnp",
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "main", worker = (compatibilityDate = "2026-01-01", modules = [(name = "main.js", esModule = embed "main.js"), ${modules}])),
        (name = "internet", network = (allow = ["local"])),
      ],
      sockets = [(name = "http", address = "${ADDRESS}", service = "main")],
    );`,
  );
  const server = spawn(process.env.WORKERD, ["serve", "config.capnp"], { detached: true, stdio: ["ignore", "ignore", "inherit"] });
  t.after(() => process.kill(-server.pid, "SIGKILL"));
  const run = async (fields) =>
    (await fetch(`http://${ADDRESS}`, { method: "POST", body: JSON.stringify({ url, key, ...fields }) })).text();
  await until(() => run({ code: "0" }).catch(() => false));
  for (const durable of [false, true]) {
    equal(await run({ durable, code: "console.log('started'); await new Promise(resolve => setTimeout(resolve, 2000))" }), "started");
    equal(await run({ durable, code: "6 * 7" }), "Result:\n42");
  }
});
