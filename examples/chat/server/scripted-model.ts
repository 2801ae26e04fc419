// A model that needs no API key. It chooses a script by keyword, and asks for the approvals that the code needs.

import { generateId, simulateStreamingMiddleware, wrapLanguageModel } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { byKeyword, chart } from "./scripts.ts";

type ModelPrompt = Parameters<MockLanguageModelV4["doGenerate"]>[0]["prompt"];

const HELP = "I am a scripted model. Attach a CSV for a chart, then ask me to pay, export or count.";

const say = (text: string) => ({ type: "text" as const, text });
const call = (toolName: string, input: string) => ({ type: "tool-call" as const, toolCallId: generateId(), toolName, input });

function reply(prompt: ModelPrompt) {
  const last = prompt.at(-1);
  if (last?.role === "user") {
    const [text, upload] = last.content.filter((part) => part.type === "text").map((part) => part.text);
    const script = Object.entries(byKeyword).find(([keyword]) => text.toLowerCase().includes(keyword))?.[1];
    const code = upload ? chart(upload.replace("Uploaded: ", "")) : script;
    return code ? call("run_js", JSON.stringify({ code })) : say(HELP);
  }
  const output = last?.role === "tool" ? last.content.findLast((part) => part.type === "tool-result")?.output : undefined;
  if (output?.type === "error-text" && output.value.startsWith("The person denied")) {
    const isLate = output.value.includes("had already approved");
    return say(isLate ? "An approver was faster than you, so check the payment." : "You denied the call, so nothing was paid.");
  }
  if (output?.type === "error-text") return say(`The code failed. ${HELP}`);
  if (output?.type === "content") return say("These are the largest totals by supplier.");
  const waitingCall = output?.type === "text" && output.value.match(/\{"task_id".*$/);
  return waitingCall ? call("confirm_call", waitingCall[0]) : say("Done. What would you like next?");
}

export const scriptedModel = wrapLanguageModel({
  middleware: simulateStreamingMiddleware(),
  model: new MockLanguageModelV4({
    modelId: "scripted",
    doGenerate: async ({ prompt }) => {
      const part = reply(prompt);
      return {
        content: [part],
        finishReason: { unified: part.type === "text" ? "stop" : "tool-calls", raw: undefined },
        usage: { inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 }, outputTokens: { total: 0, text: 0, reasoning: 0 } },
        warnings: [],
      };
    },
  }),
});
