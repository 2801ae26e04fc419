// What is specific to LangChain's adapter.

import { deepStrictEqual as equal, match } from "node:assert";
import { createRequire } from "node:module";
import { after, test } from "node:test";
import { RunnableLambda } from "@langchain/core/runnables";
import { StructuredTool } from "@langchain/core/tools";
import { Command, entrypoint, interrupt, MemorySaver, MessagesAnnotation, StateGraph, task as graphTask } from "@langchain/langgraph";
import { ToolNode, toolsCondition } from "@langchain/langgraph/prebuilt";
import { createDeepAgent } from "deepagents";
import { createAgent, tool } from "langchain";
import { z } from "zod";
import { LangChainChat } from "./langchain-chat.mjs";
import { startModel } from "./model.mjs";
import { openNode, PAY_TWICE } from "./support.mjs";

await startModel();
const js = await openNode();
after(() => js.close());
const PAY = "await tools.pay({cents: 1})";
const schema = z.object({ cents: z.int() });

async function bank(create = createAgent, ...others) {
  const payments = [];
  const pay = tool(({ cents }) => payments.push(cents), { name: "pay", schema, metadata: { needs_approval: true } });
  return { payments, chat: Object.assign(new LangChainChat(await js.session(), [pay, ...others]), { create }) };
}

function createGraph({ model, tools, checkpointer }) {
  return new StateGraph(MessagesAnnotation)
    .addNode("model", async ({ messages }) => ({ messages: await model.bindTools(tools).invoke(messages) }))
    .addNode("tools", new ToolNode(tools))
    .addEdge("__start__", "model")
    .addConditionalEdges("model", toolsCondition)
    .addEdge("tools", "model")
    .compile({ checkpointer });
}

function createSubgraph({ checkpointer, ...fields }) {
  return new StateGraph(MessagesAnnotation).addNode("inner", createGraph(fields)).addEdge("__start__", "inner").compile({ checkpointer });
}

for (const create of [createAgent, createDeepAgent, createGraph, createSubgraph]) {
  test(`${create.name}: an answer that is repeated or invalid approves nothing`, async () => {
    const { payments, chat } = await bank(create);
    const first = await chat.send([["globalThis.runs = (globalThis.runs ?? 0) + 1", PAY_TWICE, "0"], "[runs, paid]"]);
    const second = await chat.decide(true);
    for (const answer of [{ decisions: { [first.asked.approval_id]: true } }, true, { decisions: [{ type: "approve" }] }]) {
      equal([(await chat.resume(answer)).asked.approval_id, payments], [second.asked.approval_id, [1]]);
    }
    match(chat.state.request.error, /^resume with/);
    await chat.resume({ decisions: { "a1-1": true } });
    match(chat.state.request.error, /has no approval "a1-1"/);
    equal([(await chat.decide(true)).text, payments], ["[1,[1,2]]", [1, 2]]);
  });

  test(`${create.name}: code whose task is gone does not start again`, async () => {
    const { chat } = await bank(create);
    const task = js.task((await chat.send(PAY)).asked.task_id);
    await task.cancel({ force: true });
    await task.delete();
    match((await chat.decide(true)).text, /no longer exists/);
  });
}

test("without a checkpointer, code that would wait is cancelled", async () => {
  const { payments, chat } = await bank((fields) => createAgent({ ...fields, checkpointer: undefined }));
  match((await chat.send(PAY)).text, /needs a graph with a checkpointer/);
  equal([(await chat.send("7")).text, payments], ["7", []]);
});

class Lookup extends StructuredTool {
  name = "lookup";
  description = "Has a private field.";
  schema = schema;
  #execute;

  constructor(execute) {
    super();
    this.#execute = execute;
  }

  _call(input) {
    return this.#execute(input);
  }
}

test("a tool's own interrupt does not get the answer to an approval", async () => {
  const ask = () => interrupt("Delete everything?");
  const { chat } = await bank(createAgent, tool(ask, { name: "wipe", schema }), new Lookup(ask));
  await chat.send(`${PAY}; await Promise.all([tools.wipe, tools.lookup].map(call => call({cents: 1}).catch(error => error.message)))`);
  equal((await chat.decide(true)).text.match(/can't use interrupt/g).length, 2);
});

test("tools behave as if the graph had called them", async () => {
  const required = createRequire(import.meta.url)("@langchain/core/tools");
  const tools = [
    new Lookup(({ cents }) => cents),
    tool((_, { context, state }) => `${context.user} ${state.messages.length}`, { name: "user", schema }),
    tool(() => ["shown", "hidden"], { name: "artifact", schema, responseFormat: "content_and_artifact" }),
    tool((input) => input, { name: "plain", schema: { type: "object", properties: { cents: { type: "integer" } } } }),
    required.tool((_, { toolCall }) => toolCall.name, { name: "commonjs", schema }),
    RunnableLambda.from(({ cents }) => -cents).asTool({ name: "runnable", schema }),
  ];
  const others = [
    tool((text) => text.toUpperCase(), { name: "text" }),
    tool(() => new Command({ update: {} }), { name: "command", schema }),
  ];
  const chat = new LangChainChat(await js.session(), [...tools, ...others]);
  const code = `[${tools.map(({ name }) => `await tools.${name}({cents: 3})`)}, await tools.text({input: "a"})]`;
  equal((await chat.send(code, { context: { user: "ann" } })).text, '[3,"ann 2","shown",{"cents":3},"commonjs",-3,"A"]');
  match((await chat.send("await tools.command({cents: 3})")).text, /can't apply the Command/);
});

test("a runnable's tool applies its schema, and keeps the flags of what it wraps", async () => {
  const echo = RunnableLambda.from((input) => input);
  const limited = z.object({ cents: z.int().max(100), currency: z.string().default("EUR") });
  const plain = [echo.asTool({ name: "pay", schema: limited }), echo.asTool({ name: "text", schema: z.string() })];
  const chat = new LangChainChat(await js.session(), plain);
  equal((await chat.send('[await tools.pay({cents: 3}), await tools.text({input: "a"})]')).text, '[{"cents":3,"currency":"EUR"},"a"]');
  for (const cents of [101, '"x"']) match((await chat.send(`await tools.pay({cents: ${cents}})`)).text, /ToolError.*cents/s);
  const flagged = tool(({ cents }) => cents, { name: "inner", schema, needsApproval: true });
  for (const runnable of [flagged, echo.pipe(flagged), RunnableLambda.from(Object.assign(() => 1, { needs_approval: true }))]) {
    const guarded = new LangChainChat(await js.session(), [runnable.asTool({ name: "pay", schema })]);
    equal((await guarded.send(PAY)).asked.tool, "client.pay");
  }
});

test("a task() in a tool runs for each call", async () => {
  const charge = graphTask("charge", (cents) => cents);
  const pay = tool(({ cents }) => charge(cents), { name: "pay", schema });
  const chat = new LangChainChat(await js.session(), [pay], { needs_approval: ["pay"] });
  await chat.send(PAY_TWICE);
  await chat.decide(true);
  equal((await chat.decide(true)).text, "[1,2]");
});

test("a subgraph with its own checkpointer gets neither an earlier result nor the answer to an approval", async () => {
  for (const [step, expected] of [
    [(cents) => cents, /^\[1,2\]$/],
    [() => interrupt("Sure?"), /(can't use interrupt.*){2}/],
  ]) {
    const subgraph = entrypoint({ name: "charge", checkpointer: new MemorySaver() }, step);
    const pay = tool(({ cents }) => subgraph.invoke(cents), { name: "pay", schema });
    const chat = new LangChainChat(await js.session(), [pay], { needs_approval: ["pay"] });
    await chat.send(PAY_TWICE);
    await js.decide((await chat.decide(true)).asked, { approve: true });
    match((await chat.decide(true)).text, expected);
  }
});

test("a static flag of a tool's class requires approval", async () => {
  class GuardedLookup extends Lookup {
    static needsApproval = true;
  }
  const { chat } = await bank(createAgent, new GuardedLookup(() => 1));
  equal((await chat.send("await tools.lookup({cents: 1})")).asked.tool, "client.lookup");
});
