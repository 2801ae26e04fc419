// A scripted model with the Anthropic and OpenAI protocols. Unlike tests/harness/model_server/standin.py, it reacts to tool results,
// and also responds without a stream.
//
// The prompt is the script: a JSON array of steps, each an array of parallel programs. The model confirms what a result
// asks it to confirm, and finally repeats its last results. Any other prompt makes it refund order 17.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

const USAGE = { input_tokens: 1, output_tokens: 1 };
const partsOf = (content) => (typeof content === "string" ? [{ type: "text", text: content }] : content);
const textOf = (content) => partsOf(content).reduce((text, part) => text + (part.text ?? ""), "");

const PROTOCOLS = {
  "/v1/messages": {
    entries: ({ messages }) =>
      messages.flatMap(({ role, content }) =>
        partsOf(content).map((part) => {
          if (part.type === "tool_result") return { result: textOf(part.content) };
          return role === "user" ? { prompt: part.text } : { call: part.name };
        }),
      ),
    response({ text, calls }) {
      const content = calls?.map((call) => ({ type: "tool_use", ...call })) ?? [{ type: "text", text }];
      return { type: "message", role: "assistant", content, stop_reason: calls ? "tool_use" : "end_turn", usage: USAGE };
    },
    *events({ content, stop_reason, ...message }) {
      yield { type: "message_start", message: { ...message, content: [] } };
      for (const [index, { text, input, ...block }] of content.entries()) {
        yield { type: "content_block_start", index, content_block: { ...block, ...(input ? { input: {} } : { text: "" }) } };
        const delta = input ? { type: "input_json_delta", partial_json: JSON.stringify(input) } : { type: "text_delta", text };
        yield { type: "content_block_delta", index, delta };
        yield { type: "content_block_stop", index };
      }
      yield { type: "message_delta", delta: { stop_reason }, usage: USAGE };
      yield { type: "message_stop" };
    },
  },
  "/v1/responses": {
    entries: ({ input }) =>
      input.map((item) => {
        if (item.type === "function_call_output") return { result: textOf(item.output) };
        return item.role === "user" ? { prompt: textOf(item.content) } : { call: item.name };
      }),
    response({ text, calls }) {
      const items = calls?.map(({ id, name, input }) => ({ type: "function_call", call_id: id, name, arguments: JSON.stringify(input) }));
      const message = { type: "message", role: "assistant", content: [{ type: "output_text", text, annotations: [] }] };
      const output = (items ?? [message]).map((item) => ({ ...item, id: randomUUID(), status: "completed" }));
      return { object: "response", created_at: 0, status: "completed", output, usage: USAGE };
    },
  },
};

function nextTurn(entries, toolNames, model) {
  const [{ prompt }, ...history] = entries.slice(entries.findLastIndex((entry) => entry.prompt));
  const results = history.slice(history.findLastIndex((entry) => entry.call) + 1).map((entry) => entry.result);
  const line = results[0]?.split("\n").at(-1);
  if (line?.startsWith('{"task_id"')) return { calls: [{ id: model.callId(), name: "confirm_call", input: model.edit(JSON.parse(line)) }] };
  const name = toolNames.find((tool) => tool.startsWith("run_"));
  let sent = history.filter((entry) => entry.call === name).length;
  for (const programs of prompt.startsWith("[") ? JSON.parse(prompt) : [["await tools.refund({ order: 17 })"]]) {
    if (sent === 0) return { calls: programs.map((code) => ({ id: model.callId(), name, input: { code } })) };
    sent -= programs.length;
  }
  return { text: results.map((result) => result.replace(/^Result:\n/, "")).join("|") };
}

/** Starts the server, and points the providers of this process and its children at it. A test may mock `callId` and `edit`. */
export async function startModel() {
  const model = { requests: [], callId: () => `call_${randomUUID()}`, edit: (confirmation) => confirmation };
  const server = createServer(async (request, response) => {
    const protocol = PROTOCOLS[new URL(request.url, "http://model").pathname];
    const body = await json(request);
    model.requests.push(body);
    const toolNames = body.tools.map((tool) => tool.name);
    const reply = { id: randomUUID(), model: body.model, ...protocol.response(nextTurn(protocol.entries(body), toolNames, model)) };
    response.writeHead(200, { "content-type": body.stream ? "text/event-stream" : "application/json", connection: "close" });
    if (!body.stream) return response.end(JSON.stringify(reply));
    for (const event of protocol.events(reply)) response.write(`event: ${event.type}\ndata: ${JSON.stringify(event)}\n\n`);
    response.end();
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const url = `http://127.0.0.1:${server.address().port}`;
  Object.assign(process.env, {
    OPENAI_BASE_URL: `${url}/v1`,
    OPENAI_API_KEY: "made-up",
    ANTHROPIC_BASE_URL: url,
    ANTHROPIC_API_KEY: "made-up",
  });
  return model;
}
