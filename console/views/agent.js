// One agent: its live conversation beside its changes.

import { button, form, submitButton } from "../components/actions.js";
import { openDeleteDialog, openForkDialog } from "../components/agent-actions.js";
import { badge, disclosure, loading, metaItems, notice, pageHeader, showErrorIn, tabs, withCode } from "../components/basics.js";
import { codeBlock } from "../components/code.js";
import { conversation } from "../components/conversation.js";
import { icon } from "../components/icons.js";
import { taskRequests } from "../components/requests.js";
import { address, ownerOf, path } from "../lib/address.js";
import { hasCode, post, randomId, request } from "../lib/api.js";
import { fill, h, liveRegion } from "../lib/dom.js";
import { toBase64 } from "../lib/files.js";
import { capitalize, plural } from "../lib/format.js";
import { follow } from "../lib/stream.js";
import { changesPane } from "./agent-changes.js";
import { compareView } from "./agent-compare.js";
import { agentStatus, costOf } from "./agents.js";

/** The number of events that the page shows at first, and adds for each "Earlier events". */
const EVENTS_PER_PAGE = 200;
const END_TOLERANCE_PX = 48;
const OUTPUT_CHARS_MAX = 20_000;

/**
 * @param {string} id
 * @param {string} text
 * @param {{ interrupt?: boolean, images?: { base64: string }[] }} [options]
 */
export function sendMessage(id, text, options) {
  return post(path`/api/agents/${id}/messages`, { text, ...options }, { idempotencyKey: randomId() });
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

/** A button that chooses images, and one for each chosen image that removes it. */
function imagePicker() {
  /** @type {File[]} */
  let chosen = [];
  const input = h("input", { type: "file", multiple: true, hidden: true, accept: "image/png,image/jpeg,image/gif,image/webp" });
  const attach = button("Attach images", () => input.click(), { icon: "upload", kind: "quiet small" });
  const list = h("div", "image-picker");
  /** @param {File[]} files */
  function show(files) {
    chosen = files;
    fill(list, files.map((file) => button(file.name, () => remove(file), { icon: "close", kind: "small", title: "Remove this image" })));
  }
  /** @param {File} file */
  function remove(file) {
    show(chosen.filter((other) => other !== file));
    attach.focus();
  }
  input.addEventListener("change", () => {
    show([...chosen, ...(input.files ?? [])]);
    input.value = "";
  });
  return { element: h("div", "image-picker", attach, list, input), files: () => chosen, clear: () => show([]) };
}

/** @param {string} id */
function composer(id) {
  const text = h("textarea", { required: true, rows: 2, "aria-label": "Next message", placeholder: "Send a message (Ctrl+Enter)" });
  const interrupt = h("input", { type: "checkbox" });
  const picker = imagePicker();
  const submit = async () => {
    const images = await Promise.all(picker.files().map(async (file) => ({ base64: await toBase64(file) })));
    await sendMessage(id, text.value, { interrupt: interrupt.checked, images });
    text.value = "";
    picker.clear();
    interrupt.checked = false;
  };
  const options = h("div", "row help", picker.element, h("label", "check", interrupt, "Interrupt the running command"));
  return h("div", "composer inline-form stack", form(submit, text, submitButton("Send")), options);
}

/** @param {Agent} agent */
function setupWarnings({ warnings = [] }) {
  const details = () => warnings.map(({ message, configuration }) => [h("p", "", withCode(capitalize(message))), configuration && codeBlock(configuration, "configuration")]);
  return h("div", "stack", warnings.length > 0 && notice("warn", disclosure(plural(warnings.length, "setup warning"), details)));
}

/**
 * Keeps `scroller` at its end while `content` changes size, unless the reader has scrolled up.
 * @param {HTMLElement} scroller
 * @param {HTMLElement} content
 * @param {AbortSignal} signal
 */
function followEnd(scroller, content, signal) {
  let isFollowing = true;
  let lastTop = 0;
  scroller.addEventListener("scroll", () => {
    if (scroller.scrollHeight - scroller.scrollTop - scroller.clientHeight < END_TOLERANCE_PX) isFollowing = true;
    else if (scroller.scrollTop < lastTop) isFollowing = false;
    lastTop = scroller.scrollTop;
  });
  // A tool call that the reader opens must stay in view.
  scroller.addEventListener("click", ({ target }) => {
    if (target instanceof Element && target.closest("summary, .clipped")) isFollowing = false;
  });
  const observer = new ResizeObserver(() => isFollowing && scroller.scrollTo(0, scroller.scrollHeight));
  observer.observe(content);
  signal.addEventListener("abort", () => observer.disconnect());
  return (/** @type {boolean} */ follows) => {
    isFollowing = follows;
  };
}

/** @param {View} view */
export async function agentView(view) {
  const { root, id, query, signal, me } = view;
  if (query.get("tab") === "compare") return compareView(view);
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
  const selected = query.get("row") ?? "";
  let needsScroll = selected !== "";

  const summary = h("div", "meta");
  const actions = h("div", "actions");
  const state = h("div", { class: "stack", role: "status" });
  const changes = changesPane(agent, view);
  const chat = conversation(canWrite ? (turn) => openForkDialog(id, turn) : undefined);
  const requests = pendingRequests(view);
  const earlier = button("Earlier events", loadEarlier, { kind: "small", repeats: true });
  const placeholder = loading();
  const transcript = h("div", "stack roomy", earlier, chat.element, placeholder, state, requests.elements);
  const scroller = h("div", { class: "scroller", tabindex: 0, role: "group", "aria-label": "Conversation" }, transcript);
  const setFollowing = followEnd(scroller, transcript, signal);

  const compare = h("a", { class: "button", href: address("agents", id, { tab: "compare" }), hidden: !agent.forked_from }, icon("fork"), "Compare forks");
  if (compare.hidden) {
    // If the search fails, the comparison's own page shows why.
    const hasForks = request(`${base}/forks`, { signal }).then(({ agents, complete }) => agents.length > 1 || !complete, () => true);
    hasForks.then((isShown) => compare.toggleAttribute("hidden", !isShown));
  }
  const showActions = liveRegion(actions, (/** @type {boolean} */ isActive) => [
    canWrite && (isActive ? button("Stop", () => post(`${base}/cancel`), { icon: "stop" }) : button("Delete", () => openDeleteDialog(id), { kind: "quiet" })),
    compare,
  ]);
  const showSummary = liveRegion(summary, (/** @type {Agent} */ it) => {
    const origin = it.forked_from && h("a", { href: address("agents", it.forked_from.agent_id) }, `forked at turn ${it.forked_from.turn}`);
    const workspace = h("a", { href: address("sessions", it.session, { owner: ownerOf(it, me), tab: "files" }) }, "Workspace");
    return [badge(agentStatus(it)), metaItems(it.project, it.model, plural(it.turns, "turn"), costOf(it), origin, workspace)];
  });
  const showState = liveRegion(state, (/** @type {Pick<Agent, "status" | "waiting" | "error">} */ { status, waiting, error }) => [
    status === "running" && h("p", "working", "Working…"),
    waiting && !waiting.task_id && notice("warn", withCode(capitalize(waiting.message))),
    error && notice("bad", withCode(capitalize(error))),
  ]);

  let isRenderPending = false;
  function render() {
    isRenderPending = false;
    showSummary(agent);
    showActions(agent.status === "running" || Boolean(agent.waiting?.task_id ?? agent.waiting?.until));
    showState({ status: agent.status, waiting: agent.waiting, error: agent.error });
    earlier.hidden = shownAfter === 0;
    chat.update(events);
    chat.showDraft(draft);
    chat.showOutput(output);
    if (needsScroll && events.some((event) => String(event.seq) === selected)) {
      needsScroll = false;
      setFollowing(false);
      chat.scrollTo(selected);
    }
  }

  async function loadEarlier() {
    const last = shownAfter;
    const after = Math.max(0, last - EVENTS_PER_PAGE);
    /** @type {AgentEvent[]} */
    const loaded = [];
    // A page can end early if its events are large.
    for (let next = after; next < last; ) {
      /** @type {{ events: AgentEvent[], next_cursor?: string }} */
      const page = await request(`${base}/log`, { query: { cursor: next, limit: last - next }, signal });
      loaded.push(...page.events.filter((event) => event.seq <= last));
      next = Number(page.next_cursor ?? last);
    }
    if (shownAfter !== last) return;
    shownAfter = after;
    eventsMax += EVENTS_PER_PAGE;
    events = [...loaded, ...events];
    render();
  }

  /** The agent's totals change with each turn, but the stream sends the agent only when its status changes. */
  async function refreshTotals() {
    /** @type {Agent} */
    const { turns, usage, cost_usd } = await request(base, { signal });
    if (turns >= agent.turns) agent = { ...agent, turns, usage, cost_usd };
    render();
  }

  const pane = h("div", "card agent-pane agent-chat", scroller, canWrite && composer(id));
  pane.addEventListener("submit", () => setFollowing(true));
  root.classList.add("agent-page", showsChanges ? "shows-changes" : "shows-chat");
  root.append(
    pageHeader(agent.title || "Agent", { parent: ["Agents", address("agents")], summary, actions }),
    setupWarnings(agent),
    tabs("Parts of the agent", [
      { label: "Conversation", href: address("agents", id), isCurrent: !showsChanges },
      { label: "Changes", href: address("agents", id, { tab: "changes" }), isCurrent: showsChanges },
    ]),
    h("div", "agent-panes", pane, changes.element),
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
      placeholder.remove();
      if (agent.status !== "running") draft = output = "";
      requests.follow(agent.waiting?.task_id);
    } else if (data.seq > (events.at(-1)?.seq ?? 0)) {
      if (events.push(data) > eventsMax) shownAfter = events.shift()?.seq ?? shownAfter;
      if (name === "turn") draft = "";
      if (name === "tool_result") output = "";
      if (name === "turn" && hasCaughtUp) refreshTotals().catch(showErrorIn(summary));
    }
    if (hasCaughtUp) changes.update(`${events.at(-1)?.heap} ${agent.status}`, agent.status === "running");
    if (!isRenderPending) requestAnimationFrame(render);
    isRenderPending = true;
  });
}
