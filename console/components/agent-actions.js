// The buttons and dialogs that change an agent or its project.

import { address, path } from "../lib/address.js";
import { coalesced, exchange, post, REFUSAL_CODES, request, retry, send } from "../lib/api.js";
import { parseDiff } from "../lib/diff.js";
import { fill, h } from "../lib/dom.js";
import { capitalize, plural } from "../lib/format.js";
import { button, openDialog } from "./actions.js";
import { badge, field, notice, withCode } from "./basics.js";
import { diffTotals, fileDiff, fileList } from "./diff.js";

const NAMES_SHOWN_MAX = 10;

/**
 * @param {string[]} names
 * @param {number} [count]
 */
function nameList(names, count = names.length) {
  return `${names.slice(0, NAMES_SHOWN_MAX).join(", ")}${count > NAMES_SHOWN_MAX ? ", …" : ""}`;
}

/**
 * @param {string} id
 * @param {number} turn
 */
export function openForkDialog(id, turn) {
  const text = h("textarea", { rows: 3, placeholder: "Try it another way" });
  openDialog({
    title: `Fork after turn ${turn}`,
    content: field("Message (optional)", text, "A new agent starts with the conversation, files and variables of that turn. This agent does not change."),
    confirm: "Fork the agent",
    async action(signal, idempotencyKey) {
      const fork = await post(path`/api/agents/${id}/fork`, { turn, text: text.value || undefined }, { idempotencyKey, signal });
      location.hash = address("agents", fork.agent_id);
    },
  });
}

/** @param {string} id */
export function openDeleteDialog(id) {
  openDialog({
    title: "Delete this agent?",
    content: h("p", "", "Its conversation and workspace are deleted. Changes that you have not applied are lost."),
    confirm: "Delete",
    kind: "danger",
    async action(signal) {
      await request(path`/api/agents/${id}`, { method: "DELETE", signal });
      location.hash = address("agents");
    },
  });
}

/**
 * The files that an apply writes or deletes.
 * @param {string} firstDiff
 */
function applyPreview(firstDiff) {
  const totals = h("div", "meta");
  const files = fileList((/** @type {import("../lib/diff.js").FileDiff} */ file) => fileDiff(file, false));
  /** @type {string | undefined} */
  let shown;
  /** Returns whether the diff differs from the one before. @param {string} diff */
  function show(diff) {
    if (diff === shown) return false;
    shown = diff;
    const parsed = parseDiff(diff);
    fill(totals, diffTotals(parsed) || "The project already has all changes.");
    files.update(parsed);
    return true;
  }
  show(firstDiff);
  return { elements: [totals, files.elements], show };
}

/**
 * The buttons that move changes between an agent and its project. `outcome` shows the result of the last one, and
 * `status` whether the project has the changes.
 * @param {Agent} agent
 * @param {AbortSignal} signal
 * @param {(diff: string) => void} [onPending] Receives the changes that an apply would write, or "" if they are unknown.
 */
export function projectActions({ agent_id, project }, signal, onPending) {
  const base = path`/api/agents/${agent_id}`;
  const outcome = h("div", { class: "stack", role: "status" });
  /** @type {(summary: string, warnings?: string[]) => void} */
  const report = (summary, warnings = []) => {
    fill(outcome, notice(warnings.length ? "warn" : "good", h("p", "", summary), warnings.map((warning) => h("p", "", withCode(capitalize(warning))))));
    load();
  };
  /** @param {AbortSignal} readSignal */
  const readPending = (readSignal) => exchange(`${base}/diff`, { query: { since: "apply" }, signal: readSignal }, (response) => response.text());
  const apply = async () => {
    const preview = applyPreview(await readPending(signal));
    openDialog({
      title: `Apply the changes to ${project}?`,
      content: [
        h("p", "", "These changes are merged into the project's files. Nothing is written if they overlap with changes made there. To replace another fork's changes, undo those first."),
        preview.elements,
      ],
      confirm: "Apply",
      async action(dialogSignal) {
        // Another person can give the agent more work, or undo an apply, while the dialog is open or waits for a leader.
        const attempt = async () => {
          if (preview.show(await readPending(dialogSignal))) throw new Error("Nothing was applied, because the changes differ from those that you saw. Review them, and apply again.");
          return (await send(`${base}/apply`, { method: "POST", signal: dialogSignal })).json();
        };
        const { files_changed, files_omitted, files_omitted_count: count } = await retry(attempt, dialogSignal, REFUSAL_CODES);
        report(`Applied ${plural(files_changed.length, "file")} to ${project}.`, count ? [`Left out ${plural(count, "ignored file")}: ${nameList(files_omitted, count)}`] : []);
      },
    });
  };
  const undo = () =>
    openDialog({
      title: `Undo the last apply to ${project}?`,
      content: h("p", "", "Its changes are taken out of the project's files. Later edits and the agent's workspace stay as they are."),
      confirm: "Undo",
      async action(dialogSignal) {
        const { files_changed } = await post(`${base}/undo`, undefined, { signal: dialogSignal });
        report(`Restored ${plural(files_changed.length, "file")} in ${project}.`);
      },
    });
  const refresh = () => {
    const marks = h("input", { type: "checkbox" });
    openDialog({
      title: `Refresh the workspace from ${project}?`,
      content: [
        h("p", "", "The project's later edits and commits are merged into the agent's workspace. The project does not change."),
        h("label", "check", marks, "Write conflict markers if edits overlap"),
      ],
      confirm: "Refresh",
      async action(dialogSignal) {
        const query = { conflicts: marks.checked ? "mark" : "refuse" };
        const { files_changed, files_conflicted, history_changed, warnings } = await post(`${base}/refresh`, undefined, { query, signal: dialogSignal });
        const received = [files_changed.length && plural(files_changed.length, "file"), history_changed && "new Git history"].filter(Boolean).join(" and ");
        const conflicts = files_conflicted.length ? [`Ask the agent to resolve the conflict markers in ${nameList(files_conflicted)}.`] : [];
        report(received ? `The workspace received ${received}.` : "The workspace is up to date.", [...conflicts, ...warnings]);
      },
    });
  };
  const status = h("span", "apply-status");
  const buttons = {
    refresh: button("Refresh", refresh, { kind: "quiet", title: "Merge the project's later edits into the workspace" }),
    undo: button("Undo", undo, { kind: "quiet", title: "Take the last apply back" }),
    apply: button("Apply", apply, { icon: "check", kind: "primary" }),
  };
  buttons.undo.disabled = true;
  let isWorking = false;

  async function readState() {
    const [{ can_undo, files_changed }, pending] = await Promise.all([request(`${base}/report`, { signal }), readPending(signal)]);
    const label = pending ? can_undo && "changed_since_apply" : files_changed.length > 0 && "applied";
    return { canApply: pending !== "", canUndo: can_undo, label, pending };
  }

  const load = coalesced(async () => {
    // If the state is unknown, the buttons work, and the server explains a refusal.
    const fallback = { canApply: !isWorking, canUndo: !isWorking, label: "", pending: "" };
    const { canApply, canUndo, label, pending } = isWorking ? fallback : await readState().catch(() => fallback);
    const focused = [buttons.apply, buttons.undo].find((element) => element === document.activeElement);
    buttons.apply.disabled = !canApply;
    buttons.undo.disabled = !canUndo;
    if (focused?.disabled) (canApply ? buttons.apply : buttons.undo).focus();
    fill(status, label && badge(label));
    onPending?.(pending);
  });
  // An apply from a terminal causes no event.
  if (project) window.addEventListener("focus", load, { signal });
  return {
    ...buttons,
    outcome,
    status,
    /** Reads the state again. @param {boolean} isRunning */
    update(isRunning) {
      isWorking = isRunning;
      if (project) load();
    },
  };
}
