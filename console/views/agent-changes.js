// The pane that shows an agent's diff.

import { button } from "../components/actions.js";
import { projectActions } from "../components/agent-actions.js";
import { emptyState, errorNotice, isAbort, loading } from "../components/basics.js";
import { diffTotals, fileDiff, fileList } from "../components/diff.js";
import { path } from "../lib/address.js";
import { coalesced, exchange, sleep } from "../lib/api.js";
import { parseDiff } from "../lib/diff.js";
import { fill, h } from "../lib/dom.js";
import { saveFile } from "../lib/files.js";
import { shortId } from "../lib/format.js";

/** After reading a diff, wait this many times as long as that took, so that watching does not slow the agent. */
const PAUSE_FACTOR = 3;
const PAUSE_MS_MAX = 5000;

/**
 * @param {string} id
 * @param {AbortSignal} signal
 */
export function readDiff(id, signal) {
  return exchange(path`/api/agents/${id}/diff`, { signal }, (response) => response.text());
}

/**
 * @param {Agent} agent
 * @param {View} view
 */
export function changesPane(agent, { signal, me }) {
  const totals = h("div", "meta grow");
  const state = h("div", "stack", loading());
  const files = fileList(fileDiff);
  const empty = emptyState("file", "No changes", "Files that the agent adds, changes or removes appear here.");
  const startHeading = h("h3", "label", "Since the start");
  const pendingFiles = fileList(fileDiff);
  const pendingPart = h("div", { class: "stack pending-changes", hidden: true }, h("h3", "label", "Since the last apply"), pendingFiles.elements, startHeading);
  const diffs = { all: "", pending: "" };
  /** An apply writes the changes since the last one, which can include the removal of a file that the whole diff lacks. */
  const showPending = () => {
    pendingPart.hidden = diffs.pending === "" || diffs.pending === diffs.all;
    startHeading.hidden = diffs.all === "";
    empty.hidden = !pendingPart.hidden;
    pendingFiles.update(pendingPart.hidden ? [] : parseDiff(diffs.pending));
  };
  const actions = projectActions(agent, signal, (pending) => {
    diffs.pending = pending;
    showPending();
  });
  const save = async () => saveFile(`${shortId(agent.agent_id)}.patch`, new Blob([await readDiff(agent.agent_id, signal)]));
  const download = button("Download the patch", save, { icon: "download", kind: "quiet icon-only" });
  const buttons = h("div", "actions", download, agent.project && me.role !== "viewer" && [actions.refresh, actions.undo, actions.apply]);
  const body = h("div", { class: "stack scroller", tabindex: 0, role: "group", "aria-label": "Changed files" }, pendingPart, state, files.elements);
  /** @type {string | undefined} */
  let shownVersion;

  /** @type {() => Promise<void>} */
  const load = coalesced(async () => {
    const startMs = performance.now();
    try {
      diffs.all = await readDiff(agent.agent_id, signal);
      const diff = parseDiff(diffs.all);
      showPending();
      files.update(diff);
      download.hidden = !diff.length;
      fill(totals, diffTotals(diff));
      fill(state, !diff.length && empty);
    } catch (error) {
      if (isAbort(error)) return;
      // An outdated diff beside the Apply button would mislead.
      files.update([]);
      fill(totals);
      fill(state, errorNotice(error), h("div", "actions", button("Try again", load)));
    }
    await sleep(Math.min((performance.now() - startMs) * PAUSE_FACTOR, PAUSE_MS_MAX));
  });
  return {
    element: h("section", "card agent-pane agent-changes", h("header", "row", h("h2", "", "Changes"), actions.status, totals, buttons), actions.outcome, body),
    /** Reads the diff again if the workspace has another version. @type {(version: string, isRunning: boolean) => void} */
    update(version, isRunning) {
      if (version === shownVersion) return;
      shownVersion = version;
      load();
      actions.update(isRunning);
    },
  };
}
