// The TypeScript library against a real node, behind proxy.py. test_typescript.py runs this file.

import { deepStrictEqual as equal, match, rejects, throws } from "node:assert";
import { env } from "node:process";
import { test } from "node:test";
import { AccessError, ConflictError, connect, NotFoundError, OutcomeUnknownError, RunError, UnavailableError } from "mcp-v8-client";

const js = connect(env.NODE_URL, { key: env.KEY });
const binary = new Uint8Array([255, 0]);
const double = { input_schema: { type: "object", properties: { n: { type: "number" } }, required: ["n"] }, execute: ({ n }) => 2 * n };

async function column(items, field) {
  const values = [];
  for await (const item of items) values.push(item[field]);
  return values;
}

async function lossy(operation, after = "") {
  await (await fetch(`${env.NODE_URL}/cut`, { method: "POST", body: after })).text();
  return operation();
}

test("runs and commands", async () => {
  const lines = [];
  const input = "é\u2028😀".repeat(20_000);
  const run = await js.run("console.log(1); input", {
    input,
    files: { binary },
    return_files: ["."],
    on_output: (line) => lines.push(line),
  });
  equal([run.result, run.files, lines], [input, { binary }, ["1"]]);
  const command = await js.bash("cat; printf $A >&2; exit 3", { stdin: binary, env: { A: "a" } });
  equal([command.exit_code, command.stdout, command.stderr], [3, binary, "a"]);
});

test("errors", async () => {
  await rejects(js.run("missing"), RunError);
  await rejects(js.run("1", { heap_mb: 1e6 }), { name: "InvalidRequestError", code: "limit_too_large" });
  await rejects(connect(env.NODE_URL).run("1"), AccessError);
  await rejects(js.deleteTemplate(".."), TypeError);
  throws(() => connect("localhost"), /http:/);
});

test("tools", async () => {
  const arrivals = [];
  const meet = () =>
    new Promise((resolve) => {
      if (arrivals.push(resolve) === 2) for (const release of arrivals) release("met");
    });
  const session = await js.session(undefined, {
    tools: { double, meet, fail: () => Promise.reject(new Error("no")), map: () => new Map() },
  });
  equal((await session.run("await Promise.all([tools.meet(), tools.meet(), tools.double({n: 2})])")).result, ["met", "met", 4]);
  for (const [name, message] of Object.entries({ double: /invalid arguments/, fail: /Error: no/, map: /can't be sent/ })) {
    await rejects(session.run(`await tools.${name}()`), message);
  }
});

test("live output arrives as lines and as text", async () => {
  const [lines, texts] = [[], []];
  const code = String.raw`for (const text of ['12', '50\n', '\r1%', '\r2%', '\n']) { process.stdout.write(text); await sleep(40) }`;
  const run = await js.run(code, { on_output: (line) => lines.push(line), on_text: (text) => texts.push(text) });
  equal([lines, texts.join("")], [["1250", "\r1%", "\r2%"], run.output]);
});

test("an abort cancels the run", async () => {
  const session = await js.session();
  const controller = new AbortController();
  const code = "var a = 1; console.log(a); await new Promise(resolve => setTimeout(resolve, 100_000))";
  await rejects(session.run(code, { signal: controller.signal, on_output: () => controller.abort() }), { name: "AbortError" });
  equal((await session.run("typeof a")).result, "undefined");
});

test("an abort during a function or before the first event commits nothing", async () => {
  for (const moment of ["call", "response"]) {
    const controller = new AbortController();
    let stream;
    let wasClosed;
    async function observe(url, options) {
      if (url.pathname.endsWith("/cancel")) wasClosed = stream.aborted;
      const response = await fetch(url, options);
      if (url.pathname === "/api/exec") {
        stream = options.signal;
        if (moment === "response") controller.abort();
      }
      return response;
    }
    const slow = () => new Promise(() => controller.abort());
    const session = await connect(env.NODE_URL, { key: env.KEY, fetch: observe }).session(undefined, { tools: { slow } });
    await rejects(session.run("var a = 1; await tools.slow()", { signal: controller.signal }), { name: "AbortError" });
    equal([(await session.run("typeof a")).result, wasClosed], ["undefined", false]);
  }
});

test("values are converted or refused", async () => {
  const files = { buffer: binary.buffer, view: new DataView(new Uint8Array([1, 255, 0]).buffer, 1) };
  equal((await js.run("1", { files, return_files: ["."] })).files, { buffer: binary, view: binary });
  await rejects(async () => js.run("1", { files: { a: new Blob(["a"]) } }), /but got Blob/);
  await rejects((await js.session()).files.write("a", { a: 1 }), /but got Object/);
  for (const value of [new Response("a"), new Blob(["a"]), new Headers({ a: "a" }), new Error("a"), /a/, [1].values()]) {
    await rejects(js.run("await tools.f()", { tools: { f: () => ({ value }) } }), /no JSON form/);
  }
  await rejects(js.run("await tools.f()", { tools: { f: () => Promise.reject({ code: "E1", message: "no" }) } }), /E1: no/);
});

test("sessions and templates", async () => {
  await js.putTemplate("counter", { code: "let n = 0" });
  const session = await js.session(`ts/?é% ${crypto.randomUUID()}`, { template: "counter" });
  equal(await column(js.templates(), "name"), ["counter"]);
  await js.deleteTemplate("counter");
  for (let count = 0; count < 21; count++) await session.run("++n");
  const heaps = await column(session.history(), "heap");
  equal(heaps.length, (await session.info()).commits);
  await (await js.session(session.name)).reset(heaps[1]);
  equal((await (await session.fork()).run("n")).result, 20);
  await rejects(js.session(session.name, { allow_net: [] }), ConflictError);
  await session.delete();
  await rejects(js.getSession(session.name), NotFoundError);
  await js.session(session.name);
  await rejects(session.run("1"), NotFoundError);
});

test("directories and moves", async () => {
  const { files } = await js.session();
  await files.mkdir("a #?/b");
  await files.write("one", binary);
  await files.write("two", "2");
  await rejects(files.move("one", "two"), ConflictError);
  await files.move("one", "two", { overwrite: true });
  await files.move("./two", "a #?/three");
  equal(await column(await files.list(".", { recursive: true }), "name"), ["a #?", "a #?/b", "a #?/three"]);
  equal(await files.read("a #?/three"), binary);
});

test("files", async () => {
  const { files } = await js.session();
  await files.write("d/a #?.json", binary);
  await files.unpack(await files.pack("./d/"), "copy");
  await files.remove("d");
  await rejects(files.remove(".."), { code: "invalid_request" });
  equal(await files.read("/workspace/copy/a #?.json"), binary);
  equal(await column(await files.list(), "name"), ["copy"]);
  await rejects(files.read("copy"), ConflictError);
  await rejects(files.read("d"), NotFoundError);
});

test("tasks and approvals", async () => {
  const code = "console.log('asking'); await tools.double({n: await signal('n', {question: 'Which?'})})";
  const task = await js.startTask(code, { tools: { double: { ...double, needs_approval: true } } });
  await task.signal("n", 21, { question: (await task.wait()).waiting.signals[0].id });
  const [approval] = (await js.task(task.id).wait()).waiting.approvals;
  equal(await column(js.approvals(), "arguments"), [{ n: 21 }]);
  await connect(env.NODE_URL, { key: env.APPROVER_KEY }).decide(approval, { approve: true });
  equal(await js.task(task.id, { tools: { double } }).result(), 42);
  equal(await task.output(), "asking\n");
  await task.delete();
  await rejects(task.info(), NotFoundError);
  const delayed = await js.startTask("1", { delay_ms: 3_600_000 });
  equal(await delayed.output(), "");
  await rejects((await js.startTask("() => 1")).result(), /no JSON form/);
  await delayed.cancel();
  await rejects(delayed.result(), RunError);
});

test("a claim is renewed while its function runs", async () => {
  let release;
  const slow = () =>
    new Promise((resolve) => {
      release = resolve;
    });
  async function observe(url, options) {
    const response = await fetch(url, options);
    if (url.pathname.endsWith("/renew")) release(response.status);
    return response;
  }
  const task = await connect(env.NODE_URL, { key: env.KEY, fetch: observe }).startTask("await tools.slow()", { tools: { slow } });
  equal(await task.result({ lease_ms: 1000 }), 200);
});

test("only a safe run allows a repeat", async () => {
  const sent = [];
  function observe(url, options) {
    if (url.pathname === "/api/exec") sent.push(new Headers(options.headers).get("Idempotency-Repeat"));
    return fetch(url, options);
  }
  const client = connect(env.NODE_URL, { key: env.KEY, fetch: observe });
  equal((await client.run("1")).phases.commit_ms, 0);
  await client.run("1", { safe: true });
  equal(sent, ["deny", "allow"]);
});

test("agents", async () => {
  const agent = await js.startAgent("Write a note", { project: "notes", model: "openai/any" });
  equal((await agent.wait()).answer, "Written.");
  match(new TextDecoder().decode(await agent.diff()), /\+hello/);
  equal([(await agent.apply()).files_changed, (await agent.undo()).files_changed], [["note.txt"], ["note.txt"]]);
  const after = (await column(agent.events(), "seq")).at(-1);
  await agent.send("Thanks");
  await agent.wait();
  equal((await column(agent.events({ after }), "text"))[0], "Thanks");
  const fork = await agent.fork(1);
  await agent.cancel();
  await agent.delete();
  equal(await column(js.agents(), "agent_id"), [fork.id]);
  equal((await js.agent(fork.id).info()).turns, 1);
  await fork.delete();
});

test("an unreachable node is skipped", async () => {
  const cluster = () => connect([env.DEAD_URL, env.NODE_URL], { key: env.KEY });
  equal((await cluster().run("1")).result, 1);
  equal((await (await cluster().session()).info()).commits, 0);
  await rejects(connect(env.DEAD_URL, { retry_ms: 0 }).run("1"), UnavailableError);
});

test("lost responses", async () => {
  const labels = { test: `lost, ${crypto.randomUUID()}` };
  let calls = 0;
  const session = await lossy(() => js.session(undefined, { labels }));
  equal((await lossy(() => session.run("var n = (n ?? 0) + 1; n", { safe: true }))).result, 1);
  const run = await lossy(() => session.run("await tools.pay().catch(() => {}); ++n", { tools: { pay: () => ++calls } }), "event: call");
  equal([run.result, calls], [2, 1]);
  const task = await lossy(() => js.startTask("1", { labels }));
  equal(await column(js.tasks({ labels }), "task_id"), [task.id]);
  equal(await column(js.sessions({ labels }), "name"), [session.name]);
  await lossy(() => rejects(session.run("1"), OutcomeUnknownError));
  const recovered = await lossy(() => session.run("await new Promise(resolve => setTimeout(resolve, 100)); ++n"), "event: start");
  equal(recovered.result, 3);
});

test("a deleted session can be purged", async () => {
  const session = await js.session();
  await session.run("1");
  await rejects(js.purge({ session: session.name }), { name: "InvalidRequestError" });
  await session.delete();
  equal((await js.purge({ session: session.name })).sessions, 1);
});
