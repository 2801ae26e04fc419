// The TypeScript code tool, worker and value conversions against a real node. test_typescript.py runs this file.

import { deepStrictEqual as equal, match, ok, rejects } from "node:assert";
import { env } from "node:process";
import { test } from "node:test";
import { connect, InvalidRequestError } from "mcp-v8-client";

const js = connect(env.NODE_URL, { key: env.KEY });
const approver = connect(env.NODE_URL, { key: env.APPROVER_KEY });
const SVG = `'<svg xmlns="http://www.w3.org/2000/svg" width="8" height="8"></svg>'`;

async function shop() {
  const refunds = [];
  const tools = { refund: { needs_approval: true, execute: ({ order }) => refunds.push(order) } };
  return { refunds, tools, session: await js.session(undefined, { tools }) };
}

test("replies are bounded and have JSON, causes, images and files", async () => {
  const session = await js.session(undefined, { tools: { orders: () => [] } });
  const { description, execute } = await session.codeTool();
  match(description, /tools\.orders\(/);
  ok((await execute({ code: "console.log('row\\n'.repeat(50000))" })).text.length < 25_000);
  equal((await execute({ code: "({a: [{b: [{c: {d: 1}}]}]})" })).text, 'Result:\n{"a":[{"b":[{"c":{"d":1}}]}]}');
  equal((await execute({ code: SVG })).images[0].media_type, "image/png");
  equal((await execute({ code: "new File(['a'], 'a.csv')" })).files, { "a.csv": "a" });
  equal((await execute({ script: "1" })).is_error, true);
  const code = "console.log('first'); throw new Error('outer', {cause: 'inner'})";
  match((await execute({ code })).text, /outer.*inner/s);
  match((await session.run(code, { check: false })).text, /^first\n.*outer.*inner/s);
  equal([...(await session.run(SVG)).png.subarray(0, 2)], [0x89, 0x50]);
});

test("code continues after a decision, and a repeated call does not run again", async () => {
  const { refunds, tools, session } = await shop();
  const tool = await session.codeTool();
  const code = "var count = await tools.refund({order: 1}); await tools.refund({order: 2}).catch(error => error.message)";
  const [first, parallel] = await Promise.all([tool.run(code, { key: "a" }), tool.run("1", { key: "b" })]);
  equal([first.waiting, first.approvals[0].arguments, parallel.is_error, refunds], [true, { order: 1 }, true, []]);
  const approval = { [first.approvals[0].approval_id]: true };
  await rejects(tool.resume(first.task_id, approval), /give the code tool an `approver`/);
  await rejects(tool.resume(first.task_id, true), TypeError);
  await rejects((await (await js.session()).codeTool()).resume(first.task_id), /not started by/);

  const reopened = await (await js.getSession(session.name, { tools })).codeTool({ approver });
  await rejects(reopened.resume(first.task_id, { ...approval, "a1-1": false }), /has no approval "a1-1"/);
  equal(refunds, []);
  await reopened.resume(first.task_id, approval);
  const second = await reopened.resume(first.task_id, approval);
  const last = await reopened.resume(second.task_id, { [second.approvals[0].approval_id]: `too late ${"é".repeat(2000)}` });
  match(last.text, /too late/);
  equal(await tool.run(code, { key: "a" }), last);
  equal([refunds, (await tool.run("count")).text], [[1], "Result:\n1"]);
});

test("a task is cancelled by an abort, or if it waits for nobody", async () => {
  const controller = new AbortController();
  let release;
  const slow = () =>
    new Promise((resolve) => {
      release = resolve;
      controller.abort();
    });
  const session = await js.session(undefined, { tools: { slow } });
  const tool = await session.codeTool({ durable: true });
  await rejects(tool.run("await tools.slow(); globalThis.after = 1", { signal: controller.signal }), { name: "AbortError" });
  release();
  equal((await tool.run("typeof after")).text, "Result:\nundefined");
  const reply = await (await session.codeTool({ durable: true, wait_ms: 1 })).run("await sleep('1d')");
  ok(reply.is_error && reply.text.startsWith("The code was cancelled"), reply.text);
});

test("workers answer each approved call once", async () => {
  const { refunds, tools, session } = await shop();
  const labels = { shop: session.id };
  const workers = [1, 2].map((calls_max) => js.worker(tools, { labels, calls_max, poll_ms: 50 }));
  const running = Promise.all(workers.map((worker) => worker.run()));
  try {
    for (const order of [1, 2, 3]) {
      const { id } = await js.startTask("await tools.refund(input)", { input: { order }, tools, labels });
      await approver.decide((await js.task(id).wait()).waiting.approvals[0], { approve: true });
      equal(await js.task(id).result(), order);
    }
  } finally {
    for (const worker of workers) worker.stop();
    await running;
  }
  equal(refunds, [1, 2, 3]);
  await rejects(connect(env.NODE_URL, { key: "wrong" }).worker(tools).run(), { name: "AccessError" });
});

test("a Standard Schema declares, checks and converts the arguments", async () => {
  const validate = async ({ day }) =>
    Number.isNaN(Date.parse(day)) ? { issues: [{ message: "not a date", path: [{ key: "day" }] }] } : { value: { day: new Date(day) } };
  const jsonSchema = { input: () => ({ type: "object", properties: { day: { type: "string" } }, required: ["day"] }) };
  const execute = ({ day }) => day.getUTCFullYear();
  const described = { "~standard": { version: 1, vendor: "test", validate, jsonSchema } };
  const callable = Object.assign(() => {}, { "~standard": { version: 1, vendor: "test", validate } });
  const tools = { a: { input_schema: described, output_schema: described, execute }, b: { input_schema: callable, execute } };
  match((await js.run("JSON.stringify(await searchTools('a'))", { tools })).result, /day: string/);
  for (const name of Object.keys(tools)) {
    equal((await js.run(`await tools.${name}({day: '2026-05-01'})`, { tools })).result, 2026);
    await rejects(js.run(`await tools.${name}({day: 'soon'})`, { tools }), /invalid arguments: day: not a date/);
  }
});

test("seeded values survive a round trip through a tool", async () => {
  const seed = Number(env.SEED ?? 1);
  console.log(`SEED=${seed}`);
  let state = seed;
  function below(limit) {
    state = (state * 48_271) % 2_147_483_647;
    return state % limit;
  }
  const pick = (choices) => choices[below(choices.length)];
  const some = (make) => Array.from({ length: below(4) }, make);
  const text = () => some(() => pick(["a", '"', "\\", "\n", "\0", "\u2028", "😀", "__proto__", ":12345678901234567891"])).join("");
  const leaves = [text, () => pick([null, true, 5e-324, 1e300, 2 ** 53 - 1]), () => (below(1e9) - 5e8) / (1 + below(999))];
  function value(depth) {
    const child = () => value(depth - 1);
    return pick(depth > 0 ? [child, () => some(child), () => Object.fromEntries(some(() => [text(), child()]))] : leaves)();
  }
  const values = Array.from({ length: 300 }, () => value(below(5)));
  let received;
  const take = (args) => {
    received = args.values;
  };
  const run = await js.run("const values = await tools.give(); await tools.take({values}); values", {
    tools: { give: () => values, take },
  });
  equal([received, run.result], [values, values]);
});

test("other values are converted exactly, or refused with their path", async () => {
  const through = async (value) => (await js.run("await tools.f()", { tools: { f: () => ({ rows: [{ value }] }) } })).result.rows[0].value;
  const large = [2 ** 53, -(2 ** 60), 1e18, 1e21, String(1e18)];
  equal(await through(large), large);
  const shared = { a: 1 };
  const converted = await through([7n, 2n ** 64n, new Float32Array([0.5]), new Date(0), new URL("http://a/"), shared, shared]);
  equal(converted, [7, "18446744073709551616", [0.5], "1970-01-01T00:00:00.000Z", "http://a/", shared, shared]);
  equal((await js.run("await tools.f({id: 2n ** 53n + 1n})", { tools: { f: ({ id }) => `id ${id}` } })).result, "id 9007199254740993");

  class Money {
    #cents = 1;
    get cents() {
      return this.#cents;
    }
  }
  const circle = {};
  circle.self = circle;
  const coded = Object.assign(new Error("a"), { code: 1 });
  const opaque = [new Money(), new ArrayBuffer(1), new URLSearchParams("a=1"), new Set([1]), Promise.resolve(), coded];
  for (const value of [...opaque, circle, NaN, new Date("never"), Symbol(), () => 1]) {
    await rejects(through(value), /has no JSON form, at result\.rows\[0\]\.value/);
  }
  await rejects(async () => js.run("1", { files: new Map([["a", "b"]]) }), /plain object for files/);
  await rejects(async () => js.run("1", { files: { "a.txt": "\ud800" } }), /a\.txt has half of a surrogate pair/);
});

test("a thrown value keeps its causes, but not its other fields", async () => {
  for (const [thrown, message] of [
    [new Error("outer", { cause: new RangeError("inner") }), "Error: outer; caused by RangeError: inner"],
    [new AggregateError(["one"], "all"), "AggregateError: all; caused by one"],
    [{ status: 404, error: { message: "gone" }, key: "secret" }, "404; caused by Error: gone"],
  ]) {
    const { error } = await js.run("await tools.f()", { tools: { f: () => Promise.reject(thrown) }, check: false });
    ok(error.message.endsWith(message), error.message);
  }
});

test("a call is refused if the timeline is missing", async () => {
  const missing = () => Response.json({ code: "not_found", status: 404, detail: "no route matches" }, { status: 404 });
  const withoutTimeline = (url, init) => (url.pathname.endsWith("/timeline") ? Promise.resolve(missing()) : fetch(url, init));
  const { refunds, tools } = await shop();
  const session = await connect(env.NODE_URL, { key: env.KEY, fetch: withoutTimeline }).session(undefined, { tools });
  const tool = await session.codeTool({ approver });
  const { task_id, approvals } = await tool.execute({ code: "await tools.refund({order: 1})" });
  match((await tool.resume(task_id, { [approvals[0].approval_id]: true })).text, /its approval could not be read/);
  equal(refunds, []);
});

test("a negative reset undoes runs", async () => {
  const session = await js.session();
  for (const code of ["n = 1", "n = 2"]) await session.run(code);
  await rejects(session.reset(-3), InvalidRequestError);
  await session.reset(-1);
  equal((await session.run("n")).result, 1);
});

test("every form of needs_approval but false and undefined requires approval", async () => {
  const execute = () => "ran";
  class Pay {
    currency = "EUR";
    get needs_approval() {
      return true;
    }
    execute() {}
  }
  const flagged = (fields) => Object.assign(() => "ran", fields);
  const guarded = [
    ...[true, "no", 0, null, () => false].flatMap((value) => [{ execute, needs_approval: value }, flagged({ needsApproval: value })]),
    new Pay(),
    Object.create({ execute, needsApproval: true }),
    Object.defineProperty({ execute }, "needs_approval", { value: true }),
    new Proxy({ execute }, { get: (target, field) => field === "needs_approval" || target[field] }),
    { execute, needs_approval: false, needsApproval: true },
    { execute: flagged({ needs_approval: true }) },
    flagged({ requiresApproval: true }),
  ];
  const open = [execute, { execute, needsApproval: false }, flagged({ needs_approval: undefined })];
  const tools = Object.fromEntries([...guarded, ...open].map((tool, index) => [`f${index}`, tool]));
  const code = "await Promise.all(input.map(name => tools[name]().catch(error => error.cause.code)))";
  const { result } = await js.run(code, { tools, input: Object.keys(tools) });
  equal(result, [...guarded.map(() => "approval_required"), ...open.map(() => "ran")]);
  await rejects(js.run("1", { tools: { f: { execute, needs_aproval: true } } }), InvalidRequestError);
});

test("needs_approval as an option is refused rather than ignored", async () => {
  const session = await js.session();
  const tools = { pay: () => "ran" };
  for (const options of [{ needs_approval: ["pay"] }, { needsApproval: true }]) {
    for (const attempt of [
      () => session.codeTool({ tools, ...options }),
      () => session.run("await tools.pay()", { tools, ...options }),
      () => session.startTask("await tools.pay()", { tools, ...options }),
      () => js.session(session.name, { tools, ...options }),
      () => js.getSession(session.name, { tools, ...options }),
      () => js.task("task", { tools, ...options }),
      () => js.worker(tools, options),
    ]) {
      await rejects(async () => attempt(), /needs_?approval/i);
    }
  }
});

for (const durable of [false, true]) {
  test(`output, ids and aborts get through, in a ${durable ? "task" : "run"}`, async () => {
    const controller = new AbortController();
    const events = [];
    const tools = {
      plain: (...parameters) => parameters.length,
      ids: { with_context: true, execute: (_, context) => Boolean(context.call_id && context[durable ? "task_id" : "execution_id"]) },
      stop: { with_context: true, execute: (_, { signal }) => controller.abort() ?? events.push(signal.aborted) },
      pay: () => events.push("paid"),
    };
    const tool = await (await js.session()).codeTool({ durable, tools });
    match(tool.description, /tools\.plain\(args/);
    await tool.run("console.log(await tools.plain()); console.log(await tools.ids())", { on_output: (line) => events.push(line) });
    const code = "await tools.stop(); globalThis.late = 1; await tools.pay()";
    await rejects(tool.execute({ code }, { abortSignal: controller.signal }), { name: "AbortError" });
    equal([(await tool.run("typeof late")).text, events], ["Result:\nundefined", ["1", "true", true]]);
  });
}

test("a function's signal aborts when its code ends elsewhere", async () => {
  const signals = [];
  const execute = (_, { signal, task_id }) =>
    new Promise((resolve) => {
      signals.push(signal);
      signal.onabort = () => resolve();
      if (task_id) js.task(task_id).cancel({ force: true });
    });
  const tools = { slow: { with_context: true, execute }, started: () => signals.length > 0 };
  await js.run("tools.slow(); while (!await tools.started()); throw 1", { tools, check: false });
  equal((await (await js.startTask("await tools.slow()", { tools })).wait()).status, "cancelled");
  equal([signals[0].aborted, signals[1].aborted], [true, true]);
});
