// An agent's conversation: messages, model turns, and tool calls with their results.

import { fill, h, liveList } from "../lib/dom.js";
import { formatDateTime, plural } from "../lib/format.js";
import { languageOf } from "../lib/highlight.js";
import { stripEscapes } from "../lib/terminal-text.js";
import { button } from "./actions.js";
import { badge, disclosure, timeAgo } from "./basics.js";
import { clipped, codeBlock, patchBlock } from "./code.js";
import { markdown, streamedMarkdown } from "./markdown.js";
import { isRecord, preview, valueTree } from "./value.js";

/** The argument that best describes a call, in order of preference. */
const MAIN_ARGUMENTS = ["command", "pattern", "file_path", "path", "question", "code"];

/** @param {ToolCall} call */
function describeCall({ input }) {
  const main = isRecord(input) && MAIN_ARGUMENTS.map((name) => input[name]).find((value) => typeof value === "string");
  return main ? main.trim().split("\n")[0].slice(0, 200) : preview(input);
}

/** @param {ToolCall} call */
function callInput({ name, input }) {
  if (typeof input?.code === "string") return codeBlock(input.code, name === "run_python" ? "python" : "javascript");
  if (typeof input?.command === "string") return codeBlock(input.command, "bash");
  if (name === "write" && typeof input?.content === "string") return codeBlock(input.content, languageOf(String(input.file_path)));
  if (name === "edit" && typeof input?.old_string === "string" && typeof input.new_string === "string") {
    return patchBlock(`${input.old_string.replace(/^/gm, "-")}\n${input.new_string.replace(/^/gm, "+")}`, String(input.file_path));
  }
  return valueTree(input);
}

/**
 * @param {ToolCall} call
 * @param {HTMLElement} status
 * @param {HTMLElement} result
 */
function callView(call, status, result) {
  const summary = [h("span", "strong", call.name), h("span", "call-detail", describeCall(call)), status];
  return disclosure(summary, () => [callInput(call), result], { class: "tool-call" });
}

/** @param {(turn: number) => void} [fork] */
export function conversation(fork) {
  /** Where each call's result goes, by turn and call id. @type {WeakMap<Element, Map<string, HTMLElement[]>>} */
  const resultSlots = new WeakMap();
  const list = h("div", "conversation");

  /** @param {AgentEvent} event */
  function eventView(event) {
    const attributes = { class: `event ${event.type}`, "data-seq": event.seq, tabindex: -1 };
    if (event.type === "message") {
      const label = event.sender ? `Message from ${event.sender}` : "Message";
      const images = event.image_types && h("p", "help", `With ${plural(event.image_types.length, "image")}`);
      return h("div", attributes, h("p", "label", label, " · ", timeAgo(event.time)), clipped(event.text, "plain", (text) => text), images);
    }
    if (event.type !== "turn") {
      const title = event.type === "compaction" ? "Earlier turns were summarized" : "Note to the model";
      return h("div", attributes, disclosure(title, () => markdown(event.text)));
    }
    /** @type {Map<string, HTMLElement[]>} */
    const slots = new Map();
    const calls = (event.tool_calls ?? []).map((call) => {
      const [status, result] = [h("span", "call-status muted", "…"), h("div")];
      slots.set(`${event.turn}/${call.id}`, [status, result]);
      return callView(call, status, result);
    });
    const forkButton = fork && button("Fork", () => fork(event.turn ?? 0), { icon: "fork", kind: "quiet small", title: `Start another agent after turn ${event.turn}` });
    const header = h("div", "row", h("p", { class: "label grow", title: formatDateTime(event.time) }, `Turn ${event.turn}`), forkButton);
    const element = h("div", attributes, header, event.text && markdown(event.text), calls);
    resultSlots.set(element, slots);
    return element;
  }

  const showEvents = liveList(list, eventView, (event) => String(event.seq));
  const draftText = streamedMarkdown();
  const draft = h("div", { class: "event draft", hidden: true }, draftText.element);
  const output = h("pre", { class: "log", role: "group", "aria-label": "Output of the running call", hidden: true });
  return {
    element: h("div", "conversation", list, draft, output),
    /** @param {AgentEvent[]} events */
    update(events) {
      showEvents(events.filter((event) => event.type !== "tool_result"));
      const slots = new Map([...list.children].flatMap((element) => [...(resultSlots.get(element) ?? [])]));
      for (const event of events) {
        const [status, result] = (event.type === "tool_result" && slots.get(`${event.turn}/${event.call_id}`)) || [];
        if (!status || result.hasChildNodes()) continue;
        fill(status, event.is_error && badge("failed"));
        fill(result, clipped(stripEscapes(event.text) || "(no output)", "log", (text) => text));
      }
    },
    /** Shows the part of a response that has streamed so far. @param {string} text */
    showDraft(text) {
      draft.hidden = !text;
      draftText.update(text);
    },
    /** Shows what the running call has printed. @param {string} text */
    showOutput(text) {
      output.hidden = !text;
      const plain = stripEscapes(text);
      if (output.textContent !== plain) output.textContent = plain;
    },
    /** @param {string} seq */
    scrollTo(seq) {
      const element = [...list.children].find((child) => child.getAttribute("data-seq") === seq);
      element?.scrollIntoView({ block: "start" });
      if (element instanceof HTMLElement) element.focus({ preventScroll: true });
    },
  };
}
