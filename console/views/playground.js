// The playground: edit code, run it, and watch its output.

import { button, copyText, fileDrop, reportError, toast, withdrawable } from "../components/actions.js";
import { badge, errorNotice, metaItems, notice, pageHeader, showErrorIn } from "../components/basics.js";
import { editor } from "../components/code.js";
import { execute, keepProcessesOption, languagePicker, runButtonFor, saveDraft } from "../components/execution.js";
import { liveLog, outcomeView } from "../components/outcome.js";
import { address, updateAddress } from "../lib/address.js";
import { apiUrl, hasCode, post, randomId, request, storedToken } from "../lib/api.js";
import { fill, h, reveal, uniqueId } from "../lib/dom.js";
import { toBase64, upload } from "../lib/files.js";
import { formatDuration, plural } from "../lib/format.js";
import { EXAMPLES, pythonExamples } from "./examples.js";

const DRAFT_KEY = "mcp-v8.draft";
const SUGGESTIONS_MAX = 20;

/**
 * A shell command that sends the same request. It refers to the key by its variable, so that it is safe to share.
 * @param {string} url
 * @param {object} body
 */
function curlCommand(url, body) {
  const quote = (/** @type {string} */ text) => `'${text.replaceAll("'", "'\\''")}'`;
  const authorization = storedToken() ? ['-H "Authorization: Bearer $MCP_V8_TOKEN"'] : [];
  return [`curl ${quote(url)}`, ...authorization, "-H 'Content-Type: application/json'", `-d ${quote(JSON.stringify(body))}`].join(" \\\n  ");
}

/**
 * A text field that suggests the sessions whose names start with its value.
 * @param {string} name
 * @param {RequestOptions} options
 */
function sessionPicker(name, options) {
  const suggestions = h("datalist", { id: uniqueId() });
  const input = h("input", { type: "text", list: suggestions.id, value: name, placeholder: "None", autocomplete: "off", spellcheck: "false" });
  const suggest = async () => {
    const prefix = input.value;
    const query = { ...options.query, prefix, limit: SUGGESTIONS_MAX };
    /** Without suggestions, for example on a stateless node, the field still works. @type {{ sessions: Session[] }} */
    const page = await request("/api/sessions", { ...options, query }).catch(() => ({ sessions: [] }));
    if (prefix === input.value) fill(suggestions, page.sessions.map((session) => h("option", { value: session.name })));
  };
  input.addEventListener("focus", suggest);
  input.addEventListener("input", suggest);
  input.addEventListener("change", () => updateAddress({ session: input.value }));
  return { input, element: h("label", "inline-field grow", "Session", input, suggestions) };
}

/** @param {View} view */
export function playgroundView({ root, query, signal, me }) {
  const owner = query.get("owner") ?? undefined;
  const canRun = me.role !== "viewer";
  const session = sessionPicker(query.get("session") ?? "", { query: { owner: owner ?? me.owner }, signal });
  const language = languagePicker(Boolean(me.python), DRAFT_KEY);
  const keeps = keepProcessesOption(language);
  const code = editor({ onInput: (text) => saveDraft(DRAFT_KEY, text), language: () => language.value });
  language.addEventListener("change", code.refresh);
  code.input.value = sessionStorage.getItem(DRAFT_KEY) ?? "";
  code.input.placeholder = "Write code here, or pick an example.";
  code.refresh();

  /** Files that are sent with each run, until there is a session to hold them. @type {Map<string, { blob: Blob, base64: string }>} */
  const attachments = new Map();
  const moving = withdrawable("The upload");
  const attachmentList = h("div", "actions attachments");
  const status = h("div", { class: "meta grow", role: "status" });
  const output = h("div", "stack pane-body");
  const page = h("div", "playground drop-zone");
  const runButton = runButtonFor(page, run);
  const stopSlot = h("div", "actions");
  const examplesButton = button("Examples", showExamples, { kind: "quiet small" });

  function requestBody() {
    return {
      code: code.input.value,
      language: language.value === "auto" ? undefined : language.value,
      session: session.input.value || undefined,
      keep_processes: keeps.value(),
      files: attachments.size ? Object.fromEntries([...attachments].map(([name, { base64 }]) => [name, { base64 }])) : undefined,
    };
  }

  async function run() {
    const body = await prepareRequest();
    if (!body) return;
    const log = liveLog();
    const ending = h("div", "stack");
    fill(output, log.element, ending);
    fill(status, badge("running"));
    examplesButton.hidden = true;
    reveal(status);
    try {
      const execution = await execute(body, { owner, signal, log, stopSlot });
      if (code.input.value === body.code) code.markLine(execution.error?.line);
      showEnd(execution, ending);
    } catch (error) {
      fill(status, badge(hasCode(error, "execution_lost") ? "lost" : "failed"));
      showErrorIn(ending)(error);
    } finally {
      examplesButton.hidden = false;
    }
  }

  /**
   * @param {Execution} execution
   * @param {HTMLElement} container
   */
  function showEnd(execution, container) {
    const history = execution.session && h("a", { href: address("sessions", execution.session, { owner }) }, "Session history");
    fill(status, badge(execution.status), metaItems(execution.duration_ms !== undefined && formatDuration(execution.duration_ms), history));
    fill(container, outcomeView(execution));
    if (!container.hasChildNodes() && !execution.output) fill(container, h("p", "muted", "The code printed nothing and has no result."));
  }

  async function runAsTask() {
    const body = await prepareRequest();
    if (!body) return;
    if (body.files) {
      fill(output, errorNotice(new Error("A task cannot carry attached files. Enter the name of a session that should receive them.")));
      return;
    }
    const task = await post("/api/tasks", body, { query: { owner }, idempotencyKey: randomId(), signal });
    location.hash = address("tasks", task.task_id);
  }

  function showAttachments() {
    const remove = (/** @type {string} */ name) => () => {
      moving.withdraw();
      attachments.delete(name);
      showAttachments();
    };
    fill(attachmentList, [...attachments.keys()].map((name) => button(name, remove(name), { icon: "close", kind: "small", title: "Remove this file" })));
  }

  /**
   * @param {string} name
   * @param {[string, Blob][]} files
   * @param {AbortSignal} [uploadSignal]
   */
  async function uploadTo(name, files, uploadSignal) {
    if (language.value === "python") {
      // The upload would create the session without the interpreter.
      const creation = post("/api/sessions", { name, template: "python" }, { query: { owner }, signal });
      await creation.catch((error) => hasCode(error, "session_exists") || Promise.reject(error));
    }
    for (const [file, blob] of files) {
      await upload({ name, owner }, file, blob, { signal: uploadSignal });
      attachments.delete(file);
      showAttachments();
    }
    toast(`Uploaded ${plural(files.length, "file")} to ${name}, replacing any with the same name`);
  }

  /**
   * Returns the request as it was at the click, after moving the attachments to its session. A session keeps its files,
   * so sending them with every run would overwrite what the earlier runs wrote. Returns undefined if the person removes
   * an attachment or starts another run meanwhile.
   */
  async function prepareRequest() {
    const body = requestBody();
    const name = body.session;
    if (!name || !body.files) return body;
    /** @type {[string, Blob][]} */
    const files = [...attachments].map(([file, { blob }]) => [file, blob]);
    moving.withdraw();
    let isMoved = false;
    await moving.run(async (moveSignal) => {
      await uploadTo(name, files, AbortSignal.any([signal, moveSignal]));
      isMoved = true;
    });
    return isMoved ? { ...body, files: undefined } : undefined;
  }

  /** @param {File[]} files */
  async function receive(files) {
    if (session.input.value) return uploadTo(session.input.value, files.map((file) => [file.name, file]));
    for (const file of files) {
      // A `File` cannot be read again after it has changed on disk.
      const blob = new Blob([await file.arrayBuffer()]);
      attachments.set(file.name, { blob, base64: await toBase64(blob) });
    }
    showAttachments();
    toast(`Attached ${plural(files.length, "file")} to the next runs`);
  }

  /** @param {import("./examples.js").Example} example */
  function loadExample(example) {
    language.choose(example.language ?? "auto");
    code.replace(example.code);
    session.input.value = example.session ?? "";
    updateAddress({ session: example.session, example: undefined });
  }

  function showExamples() {
    const cards = [...EXAMPLES, ...pythonExamples(me)].map((example) => {
      const open = () => {
        loadExample(example);
        if (canRun && example.isTask) runAsTask().catch(reportError);
        else if (canRun) runButton.click();
      };
      return h("button", { type: "button", class: "example", onclick: open }, h("span", "strong", example.title), h("span", "muted", example.text));
    });
    fill(status, h("h2", "label", "Examples"));
    fill(output, h("div", "examples", cards));
    examplesButton.hidden = true;
  }

  const copy = button("Copy as curl", () => copyText(curlCommand(apiUrl("/api/exec", { owner }), requestBody())), { icon: "copy" });
  const runActions = h("div", "pane-bar footer", runButton, button("Run as task", runAsTask, { title: "Run durably, in the background" }));
  fill(
    page,
    pageHeader("Playground", { actions: [canRun && fileDrop(page, receive), copy] }),
    !canRun && notice("warn", "Your role can read, but cannot run code."),
    h(
      "div",
      "panes",
      h("section", { class: "card pane", "aria-label": "Editor" }, h("div", "pane-bar", session.element, keeps.element, language), code.element, attachmentList, canRun && runActions),
      h("section", { class: "card pane", "aria-label": "Result" }, h("div", "pane-bar", status, stopSlot, examplesButton), output),
    ),
  );
  showExamples();
  root.append(page);
  const linked = EXAMPLES[Number.parseInt(query.get("example") ?? "", 10)];
  if (linked) loadExample(linked);
}
