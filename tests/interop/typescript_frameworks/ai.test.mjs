// What is specific to the AI SDK's adapter.

import { deepStrictEqual as equal, match, rejects } from "node:assert";
import { once } from "node:events";
import { after, test } from "node:test";
import { valibotSchema } from "@ai-sdk/valibot";
import { convertToModelMessages, dynamicTool, jsonSchema, tool } from "ai";
import { connect } from "mcp-v8-client";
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
  match((await chat.decide("no", { passesMessages: true })).text, /^no\n.*gave up/s);
  equal((await js.task(asked.task_id).info()).status, "succeeded");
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

test("a denial's outcome asks for the code's next call", async () => {
  const { payments, chat } = await bank();
  await chat.send(PAY_TWICE);
  equal((await chat.decide("no", { passesMessages: true })).asked.arguments, { cents: 2 });
  match((await chat.decide(true, { passesMessages: true })).text, /^\[".*: no",1\]$/);
  equal([(await chat.send("7")).text, payments], ["7", [2]]);
});

test("UI messages get the same outcome in each request", async () => {
  const { chat } = await bank();
  const { asked } = await chat.send(`${PAY}.catch(() => 'gave up')`);
  const texts = new Set();
  for (const state of ["approval-responded", "output-denied"]) {
    const part = { type: "tool-confirm_call", toolCallId: "call", state, input: asked, approval: { id: "request", approved: false } };
    const messages = [{ id: "1", role: "assistant", parts: [part] }];
    for (const _ of [1, 2]) {
      const tools = await codeTools(chat.session, { tools: chat.tools, messages });
      const { output } = (await convertToModelMessages(messages, { tools })).at(-1).content.at(-1);
      texts.add(output.reason ?? output.value);
    }
  }
  equal(texts.size, 1);
  match([...texts][0], /^The person denied.*gave up/s);
});

for (const passesMessages of [true, false]) {
  test(`a denial after an approval elsewhere stops the call, or says that it ran (messages: ${passesMessages})`, async () => {
    for (const hasRun of [false, true]) {
      const { payments, chat } = await bank();
      const { asked } = await chat.send(passesMessages ? PAY : [PAY, "0"]);
      await js.decide(asked, { approve: true });
      if (hasRun) await js.task(asked.task_id, { tools: await chat.workerTools() }).result();
      match((await chat.decide("no", { passesMessages })).text, hasRun ? /ran despite the denial/ : /not run, because a person denied/);
      equal([(await chat.send("7", { passesMessages })).text, payments], ["7", hasRun ? [1] : []]);
    }
  });
}

test("the model learns once how code ended elsewhere", async () => {
  const endings = [
    [/Result:\n1/, (task, approval) => js.decide(approval, { approve: true }).then(() => task.result())],
    [/too long/, (task, approval) => js.decide(approval, { approve: false, reason: "too long" }).then(() => rejects(task.result()))],
    [/cancelled/, (task) => task.cancel({ force: true })],
    [/no longer exists/, (task) => task.cancel({ force: true }).then(() => task.delete())],
  ];
  const { chat } = await bank();
  for (const [expected, end] of endings) {
    const [, id] = /Task (\w+) waits/.exec((await chat.send("await tools.pay({cents: 1, memo: 'x'.repeat(4e4)})")).text);
    const task = js.task(id, { tools: await chat.workerTools() });
    await end(task, (await task.info()).waiting.approvals[0]);
    match((await chat.send("7")).text, expected);
    equal((await chat.send("7")).text, "7");
  }
});

test("the person can stop code whose question blocks the chat", async () => {
  const { chat } = await bank();
  const { asked } = await chat.send(["await signal('size', {question: 'Which size?'})", "7"]);
  equal([asked.tool, asked.arguments], ["cancel_code", { unanswered_question: "Which size?" }]);
  equal((await chat.decide("no", { passesMessages: true })).asked, asked);
  match(JSON.stringify(model.requests.at(-1).messages.at(-1)), /was not run.*asks: Which size\?/);
  match((await chat.decide(true)).text, /^The person stopped/);
  equal((await chat.send("7")).text, "7");
});

test("stopping code does not repeat a call whose result was lost", async () => {
  const { payments, chat } = await bank();
  chat.tools.mail = tool({ inputSchema, execute: () => payments.push("mailed") });
  const { asked } = await chat.send(`${PAY}.catch(String); await tools.mail({cents: 5}).catch(() => tools.mail({cents: 5}))`);
  await js.decide(asked, { approve: false });
  await js.transport.post(`/api/tasks/${asked.task_id}/calls/claim`, { claim: "a-client-that-died", lease_ms: 1000, wait_ms: 30_000 });
  match((await chat.decide(true)).asked.arguments.unanswered_question, /mail \{"cents":5\}/);
  match((await chat.decide(true)).text, /may or may not have taken effect: tool mail/);
  equal([(await chat.send("7")).text, payments], ["7", []]);
});

test("a missing or unauthorized approver is reported, and blocks no later request", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const author = connect(js.transport.url, { key: js.transport.localNode.token("admin") });
  const { payments, chat } = await bank();
  chat.session = await author.session();
  await codeTools(chat.session, { tools: chat.tools });
  match(warn.mock.calls[0].arguments[0], /give the code tool an `approver`/);
  match((await chat.send(PAY)).text, /cannot approve client.pay.*console/);
  equal(warn.mock.callCount(), 1);

  chat.options = { approver: author };
  await chat.send("7");
  match((await chat.decide(true)).text, /cannot approve client.pay.*console/);
  await chat.send("7");
  match((await chat.decide("no", { passesMessages: true })).text, /The code was cancelled/);
  equal([(await chat.send("7", { passesMessages: true })).text, payments], ["7", []]);
});

test("wait_ms ends a call that never returns", async () => {
  const pay = tool({ inputSchema, execute: (_, { abortSignal }) => once(abortSignal, "abort") });
  const chat = new AiChat(await js.session(), { pay }, { durable: true, wait_ms: 2000 });
  match((await chat.send(PAY)).text, /^The code was cancelled/);
});
