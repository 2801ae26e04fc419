// One agent: a timeline of its turns, its live conversation, and its changes.

import { button, form, openDialog, submitButton, toast } from "../components/actions.js";
import { badge, emptyState, field, loading, metaItems, notice, pageHeader, showErrorIn, tabs, withCode } from "../components/basics.js";
import { patchBlock } from "../components/code.js";
import { conversation, describeCall } from "../components/conversation.js";
import { taskRequests } from "../components/requests.js";
import { foldWaits, markSelected, timelineList, timelineRow } from "../components/timeline.js";
import { address, ownerOf, path, updateAddress } from "../lib/address.js";
import { exchange, hasCode, post, randomId, request } from "../lib/api.js";
import { h, liveList, liveRegion } from "../lib/dom.js";
import { toBase64 } from "../lib/files.js";
import { capitalize, plural } from "../lib/format.js";
import { follow } from "../lib/stream.js";
import { costOf } from "./agents.js";

const OMITTED_SHOWN_MAX = 5;
/** The number of events that the page shows at first, and adds for each "Earlier events". */
const EVENTS_PER_PAGE = 200;
const FILES_SHOWN_MAX = 200;
const OUTPUT_CHARS_MAX = 20_000;

/**
 * @param {string} id
 * @param {string} text
 * @param {{ interrupt?: boolean, images?: { base64: string }[] }} [options]
 */
export function sendMessage(id, text, options) {
  return post(path`/api/agents/${id}/messages`, { text, ...options }, { idempotencyKey: randomId() });
}

/** @param {string} diff A diff in Git's format. */
function diffView(diff) {
  const files = diff.split(/^(?=diff --git )/m).filter((part) => part.trim());
  if (!files.length) return emptyState("file", "No changes", "Files that the agent adds, changes or removes appear here.");
  const views = files.slice(0, FILES_SHOWN_MAX).map((file) => {
    const header = file.split(/^@@|^GIT binary patch/m, 1)[0];
    const name = /^(?:\+\+\+ "?b|--- "?a)\/(.*?)"?\t?$/m.exec(header)?.[1] ?? /^diff --git "?a\/(.*?)"? "?b\//.exec(header)?.[1];
    const change = /^new file/m.test(header) ? "added" : /^deleted file/m.test(header) ? "removed" : "changed";
    return h("div", "file-diff", h("header", "row", h("span", "mono grow", name), badge(change)), /^@@/m.test(file) && patchBlock(file));
  });
  return [views, files.length > FILES_SHOWN_MAX && h("p", "help", `${plural(files.length - FILES_SHOWN_MAX, "further file")} not shown.`)];
}

/** @param {AgentEvent[]} events */
function rowsOf(events) {
  const rows = events.flatMap(({ seq, type, time, text, turn, tool_calls = [] }) => {
    const detail = tool_calls.length ? tool_calls.map((call) => `${call.name} ${describeCall(call)}`).join(", ") : text.replace(/^#+ |\*\*|`/gm, "");
    const row = { key: String(seq), time, detail: detail.slice(0, 200) };
    if (type === "message") return [{ ...row, title: "Message", tone: "busy" }];
    return type === "turn" ? [{ ...row, title: `Turn ${turn}`, tone: "neutral", resumeAt: turn }] : [];
  });
  return foldWaits(rows);
}

/**
 * The approvals and questions of the tool call that the agent waits for.
 * @param {View} view
 */
function pendingRequests(view) {
  const requests = taskRequests(view);
  let follower = new AbortController();
  /** @type {string | undefined} */
  let followedId;
  return {
    elements: requests.elements,
    /** @param {string | undefined} taskId */
    follow(taskId) {
      if (taskId === followedId) return;
      followedId = taskId;
      follower.abort();
      follower = new AbortController();
      requests.update(undefined);
      if (!taskId) return;
      const signal = AbortSignal.any([view.signal, follower.signal]);
      follow(path`/api/tasks/${taskId}/events`, { signal }, (name, task) => name === "output" || requests.update(task)).catch((error) => {
        // The agent deletes the task of a tool call once it has the result.
        if (!hasCode(error, "task_not_found")) showErrorIn(requests.errors)(error);
      });
    },
  };
}

/** @param {string} id */
function composer(id) {
  const text = h("textarea", { required: true, rows: 2, "aria-label": "Next message", placeholder: "Send a message (Ctrl+Enter)" });
  const interrupt = h("input", { type: "checkbox" });
  const files = h("input", { type: "file", multiple: true, accept: "image/png,image/jpeg,image/gif,image/webp" });
  const submit = async () => {
    const images = await Promise.all([...(files.files ?? [])].map(async (file) => ({ base64: await toBase64(file) })));
    // A 0.3.0 node behind the same address rejects these fields.
    await sendMessage(id, text.value, { interrupt: interrupt.checked || undefined, images: images.length ? images : undefined });
    text.value = "";
    files.value = "";
    interrupt.checked = false;
  };
  const options = h("div", "row", h("label", "check", interrupt, "Interrupt the running command"), h("label", "inline-field", "Images", files));
  return h("div", "composer inline-form stack", form(submit, text, submitButton("Send")), options);
}

/**
 * @param {Agent} agent
 * @param {number} turn
 */
function openForkDialog({ agent_id }, turn) {
  const text = h("textarea", { rows: 3, placeholder: "Try it another way" });
  openDialog({
    title: `Continue from turn ${turn}`,
    content: field("Message (optional)", text, "A new agent starts with the conversation, files and variables of that turn. This agent does not change."),
    confirm: "Fork the agent",
    async action() {
      const fork = await post(path`/api/agents/${agent_id}/fork`, { turn, text: text.value || undefined }, { idempotencyKey: randomId() });
      location.hash = address("agents", fork.agent_id);
    },
  });
}

/**
 * @param {string} id
 * @param {{ isActive: boolean, project?: string }} state
 */
function agentActions(id, { isActive, project }) {
  const base = path`/api/agents/${id}`;
  const remove = () =>
    openDialog({
      title: "Delete this agent?",
      content: h("p", "", "Its conversation and workspace are deleted. Changes that you have not applied are lost."),
      confirm: "Delete",
      kind: "danger",
      async action() {
        await request(base, { method: "DELETE" });
        location.hash = address("agents");
      },
    });
  const apply = () =>
    openDialog({
      title: `Apply the changes to ${project}?`,
      content: h("p", "", "The agent's changes are merged into the project's files. Nothing is written if they overlap with changes made there."),
      confirm: "Apply",
      async action() {
        const { files_changed: changed, files_omitted: omitted = [], files_omitted_count: count } = await post(`${base}/apply`);
        const names = `${omitted.slice(0, OMITTED_SHOWN_MAX).join(", ")}${count > OMITTED_SHOWN_MAX ? ", …" : ""}`;
        toast(`Applied ${plural(changed.length, "file")}${count ? `. Left out ${plural(count, "ignored file")}: ${names}` : ""}`);
      },
    });
  const undo = () =>
    openDialog({
      title: `Undo the last apply to ${project}?`,
      content: h("p", "", "Its changes are taken out of the project's files. Later edits and the agent's workspace stay as they are."),
      confirm: "Undo",
      action: async () => toast(`Restored ${plural((await post(`${base}/undo`)).files_changed.length, "file")}`),
    });
  return [
    isActive ? button("Stop", () => post(`${base}/cancel`), { icon: "stop" }) : button("Delete", remove, { kind: "quiet" }),
    project && button("Undo", undo, { kind: "quiet" }),
    project && button("Apply", apply, { icon: "check", kind: "primary" }),
  ];
}

/** @param {View} view */
export async function agentView(view) {
  const { root, id, query, signal, me } = view;
  const base = path`/api/agents/${id}`;
  const canWrite = me.role !== "viewer";
  const showsChanges = query.get("tab") === "changes";
  /** @type {Agent} */
  let agent = await request(base, { signal });
  /** @type {AgentEvent[]} */
  let events = [];
  let eventsMax = EVENTS_PER_PAGE;
  /** The page has every event after this number. The numbers have gaps, because some events are internal. */
  let shownAfter = Math.max(0, agent.events - EVENTS_PER_PAGE);
  let draft = "";
  let output = "";
  let selected = query.get("row") ?? "";
  let needsScroll = selected !== "";

  const summary = h("div", "meta");
  const actions = h("div", "actions");
  const state = h("div", { class: "stack", role: "status" });
  const timeline = timelineList();
  const changes = h("div", "stack", loading());
  const chat = conversation();
  const requests = pendingRequests(view);
  const scroller = h("div", { class: "stack roomy scroller", tabindex: 0, role: "group", "aria-label": "Conversation" }, chat.element, state, requests.elements);
  const earlier = button("Earlier events", loadEarlier, { kind: "small" });

  /** @param {string} key */
  function select(key) {
    if (showsChanges) return location.assign(address("agents", id, { row: key }));
    selected = key;
    updateAddress({ row: key });
    markSelected(timeline, key);
    chat.scrollTo(key);
  }

  const resume = canWrite ? (/** @type {number} */ turn) => openForkDialog(agent, turn) : undefined;
  const showRows = liveList(timeline, (/** @type {import("../components/timeline.js").TimelineRow} */ row) => timelineRow(row, { select, resume }));
  const showActions = liveRegion(actions, (/** @type {{ isActive: boolean, project?: string }} */ it) => canWrite && agentActions(id, it));
  const showSummary = liveRegion(summary, (/** @type {Agent} */ it) => {
    const origin = it.forked_from && h("a", { href: address("agents", it.forked_from.agent_id) }, `forked at turn ${it.forked_from.turn}`);
    const workspace = h("a", { href: address("sessions", it.session, { owner: ownerOf({ belongs_to: it.owner }, me), tab: "files" }) }, "Workspace");
    return [badge(it.status), metaItems(it.project, it.model, plural(it.turns, "turn"), costOf(it), origin, workspace)];
  });
  const showState = liveRegion(state, (/** @type {Pick<Agent, "status" | "waiting" | "error" | "warnings">} */ { status, waiting, error, warnings }) => [
    warnings && h("details", "", h("summary", "", `Setup warnings (${warnings.length})`), ...warnings.map((warning) =>
      h("div", "", h("p", "", withCode(capitalize(warning.message))), warning.configuration && h("pre", "", warning.configuration)))),
    status === "running" && h("p", "working", "Working…"),
    waiting && !waiting.task_id && notice("warn", withCode(capitalize(waiting.message))),
    error && notice("bad", withCode(capitalize(error))),
  ]);

  let isRenderPending = false;
  function render() {
    isRenderPending = false;
    const isAtEnd = scroller.scrollHeight - scroller.scrollTop - scroller.clientHeight < 48;
    showSummary(agent);
    showActions({ isActive: agent.status === "running" || Boolean(agent.waiting?.task_id ?? agent.waiting?.until), project: agent.project });
    showState({ status: agent.status, waiting: agent.waiting, error: agent.error, warnings: agent.warnings });
    showRows(rowsOf(events));
    markSelected(timeline, selected);
    earlier.hidden = shownAfter === 0;
    chat.update(events);
    chat.showDraft(draft);
    chat.showOutput(output);
    if (needsScroll && events.some((event) => String(event.seq) === selected)) {
      needsScroll = false;
      chat.scrollTo(selected);
    } else if (isAtEnd) {
      scroller.scrollTop = scroller.scrollHeight;
    }
  }

  async function loadEarlier() {
    const last = shownAfter;
    const after = Math.max(0, last - EVENTS_PER_PAGE);
    /** @type {AgentEvent[]} */
    const loaded = [];
    // A page can end early if its events are large.
    for (let next = after; next < last; ) {
      /** @type {{ events: AgentEvent[], next_after?: number }} */
      const page = await request(`${base}/log`, { query: { after: next, limit: last - next }, signal });
      loaded.push(...page.events.filter((event) => event.seq <= last));
      next = page.next_after ?? last;
    }
    if (shownAfter !== last) return;
    shownAfter = after;
    eventsMax += EVENTS_PER_PAGE;
    events = [...loaded, ...events];
    render();
  }

  let diffVersion = "";
  const showDiff = liveRegion(changes, diffView);
  async function loadDiff() {
    const version = String(events.at(-1)?.heap);
    if (version === diffVersion) return;
    diffVersion = version;
    const diff = await exchange(`${base}/diff`, { signal }, (response) => response.text());
    if (version === diffVersion) showDiff(diff);
  }

  /** The agent's totals change with each turn, but the stream sends the agent only when its status changes. */
  async function refreshTotals() {
    /** @type {Agent} */
    const { turns, usage, cost_usd } = await request(base, { signal });
    if (turns >= agent.turns) agent = { ...agent, turns, usage, cost_usd };
    render();
  }

  const pane = showsChanges ? changes : h("div", "card chat", scroller, canWrite && composer(id));
  root.append(
    pageHeader(agent.title || "Agent", { parent: ["Agents", address("agents")], summary, actions }),
    tabs("Parts of the agent", [
      { label: "Conversation", href: address("agents", id), isCurrent: !showsChanges },
      { label: "Changes", href: address("agents", id, { tab: "changes" }), isCurrent: showsChanges },
    ]),
    h("div", "split agent", h("div", "stack", earlier, timeline), pane),
  );
  render();
  let hasCaughtUp = false;
  const onConnect = () => {
    draft = "";
    output = "";
  };
  await follow(`${base}/events`, { query: { after: shownAfter }, signal, onConnect }, (name, data) => {
    if (name === "delta") {
      draft = data.kind === "retry" ? "" : draft + (data.kind === "text" ? data.text : "");
    } else if (name === "output") {
      output = (output + data.text).slice(-OUTPUT_CHARS_MAX);
    } else if (name === "status") {
      agent = data;
      hasCaughtUp = true;
      if (agent.status !== "running") draft = output = "";
      requests.follow(agent.waiting?.task_id);
    } else if (data.seq > (events.at(-1)?.seq ?? 0)) {
      if (events.push(data) > eventsMax) shownAfter = events.shift()?.seq ?? shownAfter;
      if (name === "turn") draft = "";
      if (name === "tool_result") output = "";
      if (name === "turn" && hasCaughtUp) refreshTotals().catch(showErrorIn(summary));
    }
    if (showsChanges && hasCaughtUp) loadDiff().catch(showErrorIn(changes));
    if (!isRenderPending) requestAnimationFrame(render);
    isRenderPending = true;
  });
}
