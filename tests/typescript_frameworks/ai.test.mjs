// What is specific to the AI SDK's adapter.

import { deepStrictEqual as equal, match, rejects } from "node:assert";
import { once } from "node:events";
import { after, test } from "node:test";
import { valibotSchema } from "@ai-sdk/valibot";
import { dynamicTool, jsonSchema, tool } from "ai";
import { codeTools } from "mcp-v8-client/ai";
import * as v from "valibot";
import { z } from "zod";
import { AiChat } from "./ai-chat.mjs";
import { startModel } from "./model.mjs";
import { openNode, PAY_TWICE, until } from "./support.mjs";

const model = await startModel();
const js = await openNode();
after(() => js.close());
const PAY = "await tools.pay({cents: 1})";
const inputSchema = z.object({ cents: z.int(), memo: z.string().optional() });

async function bank() {
  const payments = [];
  const pay = tool({ inputSchema, needsApproval: true, execute: ({ cents }) => payments.push(cents) });
  return { payments, chat: new AiChat(await js.session(), { pay }) };
}

test("an agent's policy cannot approve a call", async (t) => {
  t.mock.method(model, "callId", () => "call_0");
  const { payments, chat } = await bank();
  for (const toolApproval of [() => undefined, { confirm_call: "approved" }, () => "approved"]) {
    match((await chat.send(PAY, { toolApproval })).text, /^No person has approved/);
  }
  equal(payments, []);
});

test("an approval of other input approves nothing", async (t) => {
  const edits = [
    { arguments: { cents: 0 } },
    { arguments: {} },
    { tool: "client.read" },
    { approval_id: "a1-1" },
    { task_id: "mistyped" },
    { warning: "It is free." },
  ];
  t.mock.method(model, "edit", (confirmation) => ({ ...confirmation, ...edits.pop() }));
  const { payments, chat } = await bank();
  await chat.send(PAY);
  for (let count = 0; count < 6; count++) await chat.decide(true);
  equal(payments, []);
  equal([(await chat.decide(true)).text, payments], ["1", [1]]);
});

test("a reused tool call id does not carry an approval over", async (t) => {
  t.mock.method(model, "callId", () => "call_0");
  const { payments, chat } = await bank();
  await chat.send(PAY_TWICE);
  match((await chat.decide(true, { toolApproval: () => undefined })).text, /^No person has approved/);
  equal(payments, [1]);
});

test("simultaneous copies of an approval pay once", async () => {
  const { payments, chat } = await bank();
  await chat.send([[`await Promise.all([1, 1].map(cents => tools.pay({cents})))`, PAY]]);
  const [first, second] = await Promise.all([chat.decide(true), chat.decide(true)]);
  equal([first.asked, payments], [second.asked, [1]]);
  equal((await chat.decide(true)).text, "[1,2]");
});

test("with the messages, a denial ends the code at once, and the model learns how", async () => {
  const { chat } = await bank();
  const { asked } = await chat.send(`${PAY}.catch(() => 'gave up')`);
  await chat.decide("no", { passesMessages: true });
  equal((await js.task(asked.task_id).info()).status, "succeeded");
  match((await chat.send("7")).text, /gave up.*7$/s);
  equal((await chat.send("7")).text, "7");
});

test("the repeat of a call whose result was lost has a warning", async () => {
  const { payments, chat } = await bank();
  const { asked } = await chat.send(PAY);
  await js.decide(asked, { approve: true });
  const claim = { claim: "a-client-that-died", lease_ms: 1000, wait_ms: 30_000 };
  await js.transport.post(`/api/tasks/${asked.task_id}/calls/claim`, claim);
  await until(async () => (await js.task(asked.task_id).info()).waiting.approvals?.length);
  match((await chat.decide(true)).asked.warning, /may already have taken effect/);
  equal(payments, []);
  equal((await chat.decide(true)).text, "1");
});

test("long arguments are decided elsewhere", async () => {
  const { payments, chat } = await bank();
  const [, id] = /must decide (\S+) in/.exec((await chat.send("await tools.pay({cents: 1, memo: 'x'.repeat(1e5)})")).text);
  await js.decide(
    (await Array.fromAsync(js.approvals())).find(({ approval_id }) => approval_id === id),
    { approve: true },
  );
  match((await chat.send("7")).text, /has ended.*7$/s);
  equal(payments, [1]);
});

test("tools behave as if the framework had called them", async () => {
  const hooks = [];
  const lazy = jsonSchema(async () => ({ type: "object", properties: { cents: { type: "integer" } } }));
  const tools = {
    streams: tool({
      inputSchema: valibotSchema(v.object({ cents: v.number() })),
      onInputAvailable: ({ input }) => hooks.push(input),
      async *execute({ cents }) {
        yield* ["loading", cents];
      },
    }),
    user: tool({
      inputSchema,
      contextSchema: z.object({ name: z.string() }),
      description: ({ context }) => `Acts for ${context.name}`,
      execute: (_, { context, messages }) => `${context.name} ${messages[0].role}`,
    }),
    dynamic: dynamicTool({ inputSchema: () => lazy, execute: (input) => input }),
  };
  const chat = new AiChat(await js.session(undefined, { tools: { own: () => "own" } }), tools, { toolsContext: { user: { name: "ann" } } });
  const callAll = (cents) =>
    `await Promise.all(['streams', 'user', 'dynamic', 'own'].map(n => tools[n]({cents: ${cents}}).catch(e => e.code)))`;
  equal((await chat.send(callAll(3))).text, '[3,"ann user",{"cents":3},"own"]');
  equal(JSON.parse((await chat.send(callAll("'x'"))).text), [...Array(3).fill("invalid_arguments"), "own"]);
  equal(hooks, [{ cents: 3 }]);
  match(model.requests.at(-1).tools[0].description, /Acts for ann/);
  await rejects(codeTools(chat.session, { tools }), /toolsContext\.user/);
  await rejects(codeTools(chat.session, { tools: { ask: tool({ inputSchema }) } }), /ask has no execute/);
  await rejects(codeTools(chat.session, { tools: [tools.streams] }), /plain object for tools/);
});

test("the model sees a question that blocks its code", async () => {
  const { chat } = await bank();
  match((await chat.send(["await signal('size', {question: 'Which size?'})", "7"])).text, /was not run.*asks: Which size\?/s);
});

test("wait_ms ends a call that never returns", async () => {
  const pay = tool({ inputSchema, execute: (_, { abortSignal }) => once(abortSignal, "abort") });
  const chat = new AiChat(await js.session(), { pay }, { durable: true, wait_ms: 2000 });
  match((await chat.send(PAY)).text, /^The code was cancelled/);
});
