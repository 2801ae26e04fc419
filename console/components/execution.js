// Runs code and shows its output as it arrives. The playground and the notebook share this.

import { path } from "../lib/address.js";
import { post } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { follow } from "../lib/stream.js";
import { button } from "./actions.js";

export const sessionDraftKey = (/** @type {string} */ sessionId) => `mcp-v8.draft.${sessionId}`;
export const languageKey = (/** @type {string} */ draftKey) => `${draftKey}.language`;

/**
 * The choice of language, which is stored with the draft.
 * @param {boolean} hasPython
 * @param {string} draftKey
 */
export function languagePicker(hasPython, draftKey) {
  const key = languageKey(draftKey);
  const labels = { auto: "JS / TS", ...(hasPython && { python: "Python" }), bash: "Bash" };
  const element = h("select", { "aria-label": "Language" }, Object.entries(labels).map(([value, label]) => h("option", { value }, label)));
  const stored = sessionStorage.getItem(key);
  if (stored && stored in labels) element.value = stored;
  element.addEventListener("change", () => saveDraft(key, element.value));
  return Object.assign(element, {
    isChosen: () => sessionStorage.getItem(key) !== null,
    /** @param {string} language */
    choose(language) {
      element.value = language in labels ? language : "auto";
      element.dispatchEvent(new Event("change"));
    },
  });
}

/**
 * The option `keep_processes`, which is offered for Bash.
 * @param {HTMLSelectElement} language
 */
export function keepProcessesOption(language) {
  const input = h("input", { type: "checkbox" });
  const element = h("label", { class: "check", title: "keep_processes: background processes continue after a run in a session" }, input, "Keep processes");
  const update = () => {
    element.hidden = language.value !== "bash";
  };
  language.addEventListener("change", update);
  update();
  return { element, value: () => (input.checked && !element.hidden) || undefined };
}

/**
 * Keeps unsent code for as long as the tab is open.
 * @param {string} key
 * @param {string} code
 */
export function saveDraft(key, code) {
  try {
    sessionStorage.setItem(key, code);
  } catch {
    // The code exceeds the storage quota. An outdated draft would be worse than none.
    sessionStorage.removeItem(key);
  }
}

/**
 * A button that Ctrl+Enter inside `scope` also presses.
 * @param {HTMLElement} scope
 * @param {() => Promise<void>} run
 */
export function runButtonFor(scope, run) {
  const element = button("Run", run, { icon: "play", kind: "primary", title: "Ctrl+Enter" });
  element.append(h("kbd", { "aria-hidden": "true" }, "Ctrl ↵"));
  scope.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey) || !element.isConnected) return;
    event.preventDefault();
    element.click();
  });
  return element;
}

/**
 * Sends a run, and resolves with the finished execution.
 * @param {{ code: string, session_id?: string }} body
 * @param {object} options
 * @param {string} [options.owner]
 * @param {AbortSignal} options.signal
 * @param {{ receive: (name: string, data: any) => void }} options.log
 * @param {Element} options.stopSlot Holds a Stop button during the run.
 * @returns {Promise<Execution>}
 */
export async function execute(body, { owner, signal, log, stopSlot }) {
  const options = { query: { owner }, headers: { Prefer: "respond-async" }, signal };
  let execution = await post("/api/exec", body, options);
  const base = path`/api/executions/${execution.execution_id}`;
  fill(stopSlot, button("Stop", () => post(`${base}/cancel`, undefined, { query: { owner } }), { icon: "stop", kind: "small" }));
  try {
    await follow(`${base}/events`, { query: { owner }, signal }, (name, data) => {
      log.receive(name, data);
      if (name === "end") execution = data;
    });
  } finally {
    fill(stopSlot);
  }
  return execution;
}
