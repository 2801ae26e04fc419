// The editors of a notebook: the cell for the next run, and the form that reruns an earlier cell in a fork.

import { address, path } from "../../lib/address.js";
import { hasCode, post, randomId, request } from "../../lib/api.js";
import { fill, h } from "../../lib/dom.js";
import { button, form, submitButton, withdrawable } from "../actions.js";
import { badge, showErrorIn } from "../basics.js";
import { editor } from "../code.js";
import { execute, keepProcessesOption, languagePicker, runButtonFor, saveDraft, sessionDraftKey } from "../execution.js";
import { liveLog, outcomeView } from "../outcome.js";

const RECENT_RUNS = 5;

/**
 * Edited runs that start when their fork's notebook opens, by session id. They are not part of the address, so that
 * neither a link nor a reload can run code.
 * @type {Map<string, { code: string, language: string, input?: Json }>}
 */
const editedRuns = new Map();

/**
 * @param {OpenSession} session
 * @param {Commit} commit
 * @param {() => void} close
 */
export function editForm({ name, owner, signal }, commit, close) {
  const code = editor({ onInput: () => {}, language: () => commit.language });
  code.input.setAttribute("aria-label", `Code of run ${commit.number}`);
  code.input.value = commit.code;
  code.refresh();
  code.markLine(commit.error?.line);
  const suggestion = `${name.replace(/-edit-[\da-f]{4}$/, "")}-edit-${randomId().slice(0, 4)}`;
  const forkName = h("input", { type: "text", required: true, value: suggestion, spellcheck: "false" });

  const sending = withdrawable("The request for a fork");
  const cancel = () => {
    sending.withdraw();
    close();
  };

  /** @param {AbortSignal} formSignal */
  async function runInFork(formSignal) {
    const start = commit.parent ? { heap: commit.parent } : { commit: 0 };
    /** @type {Session} */
    const fork = await post("/api/sessions", { name: forkName.value, from: name, ...start }, { query: { owner }, signal: AbortSignal.any([signal, formSignal]) });
    editedRuns.set(fork.session_id, { ...commit.limits, code: code.input.value, language: commit.language, input: commit.input });
    location.hash = address("sessions", fork.name, { owner });
  }

  const help = h("p", "help", `The fork starts before run ${commit.number}. This session does not change.`, commit.called_out && " This run made external calls, which the edited code can repeat.");
  const element = form(() => sending.run(runInFork), [code.element, help], [submitButton("Run in a fork"), button("Cancel", cancel), h("label", "inline-field grow", "Fork name", forkName)]);
  return { element, focus: () => code.input.focus() };
}

/**
 * @param {OpenSession} session
 * @param {() => Promise<void>} showLatest Resolves once the notebook shows the session's latest run.
 */
export function composer(session, showLatest) {
  const { name, owner, signal } = session;
  const sessionId = session.latest.session_id;
  const draftKey = sessionDraftKey(sessionId);
  const language = languagePicker(session.hasPython, draftKey);
  const keeps = keepProcessesOption(language);
  const code = editor({ onInput: (text) => saveDraft(draftKey, text), language: () => language.value });
  const status = h("div", { class: "meta grow", role: "status" });
  const stopSlot = h("div", "actions");
  const output = h("div", { class: "stack cell-body", tabindex: 0 });
  const element = h("section", { class: "card next-cell", "aria-label": "Next run" });
  const runButton = runButtonFor(element, run);
  let edited = editedRuns.get(sessionId);
  editedRuns.delete(sessionId);

  /** @param {string} text */
  function setCode(text) {
    code.input.value = text;
    code.refresh();
    saveDraft(draftKey, text);
  }

  async function run() {
    const sent = code.input.value;
    if (!sent.trim()) return;
    // With the id, the run fails if the session was deleted, instead of creating an empty one.
    const body = { language: language.value, keep_processes: keeps.value(), ...edited, code: sent, session: name, session_id: sessionId };
    edited = undefined;
    const wasEmpty = !session.latest.heap;
    const log = liveLog();
    const ending = h("div", "stack");
    fill(output, log.element, ending);
    fill(status, badge("running"));
    try {
      const execution = await execute(body, { owner, signal, log, stopSlot });
      // Text that was typed during the run stays as it is.
      if (code.input.value === sent) {
        if (execution.error || execution.exit_code) code.markLine(execution.error?.line);
        else setCode("");
      }
      const isCommitted = Boolean(execution.parent ?? (wasEmpty && execution.heap));
      if (isCommitted) await showLatest();
      fill(status, badge(execution.status), !isCommitted && "The session is unchanged.");
      // The history does not store warnings and returned files.
      if (isCommitted) fill(output, outcomeView({ status: execution.status, output: "", warnings: execution.warnings, files: execution.files }));
      else fill(ending, outcomeView(execution));
    } catch (error) {
      const isLost = hasCode(error, "execution_lost", "no_response", "outcome_unknown");
      fill(status, badge(isLost ? "lost" : "failed"), isLost && "If the run was committed, it appears above.");
      showErrorIn(ending)(error);
    }
  }

  /** Selects Python if the session has used it recently, unless the reader has begun to type or choose. */
  async function suggestLanguage() {
    /** @type {{ commits: Commit[] }} */
    const { commits } = await request(path`/api/sessions/${name}/log`, { query: { limit: RECENT_RUNS, owner }, signal });
    if (!language.isChosen() && !code.input.value && commits.some((commit) => commit.language === "python")) language.choose("python");
  }

  language.addEventListener("change", code.refresh);
  if (edited) language.choose(edited.language);
  // The list of cells reports a history that cannot be read.
  else if (session.hasPython && !language.isChosen()) suggestLanguage().catch(() => {});
  code.input.placeholder = "Code for the next run…";
  setCode(edited?.code ?? sessionStorage.getItem(draftKey) ?? "");
  if (edited) runButton.click();
  return fill(element, code.element, output, h("div", "pane-bar footer", runButton, stopSlot, status, keeps.element, language));
}
