// A conversation on LangChain, with the same methods as in ai-chat.mjs.

import { ChatAnthropic } from "@langchain/anthropic";
import { Command, MemorySaver } from "@langchain/langgraph";
import { ChatOpenAI } from "@langchain/openai";
import { createAgent, tool } from "langchain";
import { codeTools, workerTools } from "mcp-v8-client/langchain";
import { script } from "./support.mjs";

export class LangChainChat {
  /** What an application would store. */
  state = { checkpoints: { storage: {}, writes: {} }, request: undefined };
  create = createAgent;

  constructor(session, tools = {}, options = {}) {
    Object.assign(this, { session, tools, options });
  }

  static tool(name, schema, execute, fields) {
    return tool((input, { signal, toolCall }) => execute(input, signal, toolCall.id), { name, schema, ...fields });
  }

  workerTools() {
    return workerTools({ tools: Object.values(this.tools), ...this.options });
  }

  send(steps, controls) {
    return this.#respond({ messages: [{ role: "user", content: script(steps) }] }, controls);
  }

  decide(decision, controls) {
    return this.resume({ decisions: { [this.state.request.approvals[0].approval_id]: decision } }, controls);
  }

  resume(resume, controls) {
    return this.#respond(new Command({ resume }), controls);
  }

  async #respond(input, { provider, onOutput, ...settings } = {}) {
    const anthropic = new ChatAnthropic({ model: "claude-sonnet-4-5", streaming: Boolean(onOutput) });
    const model = provider === "openai" ? new ChatOpenAI({ model: "gpt-5", useResponsesApi: true }) : anthropic;
    const checkpoints = structuredClone(this.state.checkpoints);
    const tools = await codeTools(this.session, { tools: Object.values(this.tools), ...this.options });
    const agent = this.create({ model, tools, checkpointer: Object.assign(new MemorySaver(), checkpoints) });
    const values = {};
    for await (const [mode, chunk] of await agent.stream(input, {
      configurable: { thread_id: "1" },
      streamMode: ["values", "custom"],
      ...settings,
    })) {
      if (mode === "custom") onOutput?.(chunk.text);
      else Object.assign(values, chunk);
    }
    const { messages = [], __interrupt__: interrupts } = values;
    this.state = { checkpoints, request: interrupts?.[0].value };
    const { artifact, status } = messages.at(-2) ?? {};
    return { text: messages.at(-1)?.text, files: artifact?.files, isError: status === "error", asked: this.state.request?.approvals[0] };
  }
}
