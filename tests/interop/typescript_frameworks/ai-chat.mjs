// A conversation on the AI SDK, with the same methods as in langchain-chat.mjs.

import { createAnthropic } from "@ai-sdk/anthropic";
import { createOpenAI } from "@ai-sdk/openai";
import { generateText, isStepCount, streamText, tool } from "ai";
import { codeTools, workerTools } from "mcp-v8-client/ai";
import { script } from "./support.mjs";

export class AiChat {
  /** What an application would store. */
  state = { messages: [], requests: [] };

  constructor(session, tools = {}, options = {}) {
    Object.assign(this, { session, tools, options });
  }

  static tool(_name, inputSchema, execute, fields) {
    return tool({ inputSchema, execute: (input, { abortSignal, toolCallId }) => execute(input, abortSignal, toolCallId), ...fields });
  }

  workerTools() {
    return workerTools({ tools: this.tools, ...this.options });
  }

  send(steps, controls) {
    return this.#respond({ role: "user", content: script(steps) }, controls);
  }

  decide(decision, controls) {
    const answer = decision === true ? { approved: true } : { approved: false, reason: decision };
    const content = this.state.requests.map((approvalId) => ({ type: "tool-approval-response", approvalId, ...answer }));
    return this.#respond({ role: "tool", content }, controls);
  }

  async #respond(message, { provider, signal, onOutput, passesMessages, ...settings } = {}) {
    const messages = [...this.state.messages, message];
    const anthropic = createAnthropic({ baseURL: `${process.env.ANTHROPIC_BASE_URL}/v1` });
    const model = provider === "openai" ? createOpenAI()("gpt-5") : anthropic("claude-sonnet-4-5");
    const tools = await codeTools(this.session, { tools: this.tools, ...this.options, ...(passesMessages && { messages }) });
    const result = await (onOutput ? streamText : generateText)({
      model,
      messages,
      tools,
      stopWhen: isStepCount(9),
      abortSignal: signal,
      ...settings,
    });
    for await (const part of onOutput ? result.stream : []) {
      if (part.type === "error") throw part.error;
      if (part.preliminary && part.output.status === "running") onOutput(part.output.text);
    }
    const requests = (await result.content).filter((part) => part.type === "tool-approval-request" && !part.isAutomatic);
    const stored = { messages: [...messages, ...(await result.responseMessages)], requests: requests.map((request) => request.approvalId) };
    this.state = JSON.parse(JSON.stringify(stored));
    const files = (await result.toolResults).at(-1)?.output.files;
    const isError = stored.messages.at(-2).content[0].output?.type === "error-text";
    return { text: await result.text, files, isError, asked: requests[0]?.toolCall.input };
  }
}
