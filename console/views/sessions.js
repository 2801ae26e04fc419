// The list of sessions.

import { button, openDialog } from "../components/actions.js";
import { emptyState, field, pageHeader, timeAgo } from "../components/basics.js";
import { languageKey, saveDraft, sessionDraftKey } from "../components/execution.js";
import { searchField } from "../components/search.js";
import { pagedList } from "../components/table.js";
import { address, agentOfSession, ownerOf, path, updateAddress } from "../lib/address.js";
import { post, request } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { formatBytes, formatCount, shortId } from "../lib/format.js";

/** @param {Session} session */
export function labelBadges({ labels = {} }) {
  return Object.entries(labels).map(([key, value]) => h("span", "badge neutral session-label name", value ? `${key}=${value}` : key));
}

/**
 * @param {string | undefined} owner
 * @param {Me} me
 */
function openCreateDialog(owner, me) {
  const language = h("select", {}, h("option", { value: "auto" }, "JS / TS"), h("option", { value: "python" }, "Python"));
  const name = h("input", { type: "text", spellcheck: "false" });
  openDialog({
    title: "New session",
    content: [field("Name", name, "Leave it empty for a generated name."), me.python && field("Language", language)],
    confirm: "Create",
    async action(signal) {
      const template = language.value === "python" ? "python" : undefined;
      /** @type {Session} */
      const session = await post("/api/sessions", { name: name.value || undefined, template }, { query: { owner }, signal });
      if (template) saveDraft(languageKey(sessionDraftKey(session.session_id)), "python");
      location.hash = address("sessions", session.name, { owner });
    },
  });
}

/**
 * Returns a function that renders a session's name. An agent's workspace gets the agent's title once that has loaded.
 * @param {AbortSignal} signal
 */
function sessionNames(signal) {
  /** @type {Map<string, Promise<Agent | undefined>>} */
  const agents = new Map();
  return (/** @type {Session} */ { name }) => {
    const id = agentOfSession(name);
    if (!id) return name;
    const element = h("span", { title: name }, name);
    // The name is enough if the agent is gone, or is not the caller's.
    if (!agents.has(id)) agents.set(id, request(path`/api/agents/${id}`, { signal }).catch(() => undefined));
    agents.get(id)?.then((agent) => agent && fill(element, agent.title, h("span", "badge neutral session-label", `agent-${shortId(id)}`)));
    return element;
  };
}

/** @param {View} view */
export function sessionsView(view) {
  const { root, query, me } = view;
  const owner = query.get("owner") ?? undefined;
  const nameOf = sessionNames(view.signal);
  const order = h("select", { "aria-label": "Order" }, h("option", { value: "recent" }, "Last used"), h("option", { value: "name", selected: query.get("order") === "name" }, "Name"));

  /** @type {import("../components/table.js").Column<Session>[]} */
  const columns = [
    { title: "Name", class: "primary", cell: (session) => h("a", { href: address("sessions", session.name, { owner: ownerOf(session, me) }) }, nameOf(session), labelBadges(session)) },
    { title: "Runs", class: "numeric", cell: (session) => formatCount(session.commits) },
    { title: "Size", class: "numeric optional", cell: (session) => formatBytes(session.history_bytes ?? 0) },
    { title: "Last used", class: "numeric muted", cell: (session) => timeAgo(session.last_used_at ?? session.created_at) },
  ];
  if (me.role === "admin" && me.proof !== "anonymous") columns.splice(1, 0, { title: "Owner", class: "optional muted", cell: (session) => session.belongs_to ?? "admin" });

  const { input, results, search } = searchField(view, "Search names and labels", (text, signal) => {
    const empty = text
      ? emptyState("layers", "No matching sessions", `No name or label contains “${text}”.`)
      : emptyState("layers", "No sessions yet", "A session keeps variables and files between runs. You can fork it or reset it to any earlier run.");
    return pagedList({
      label: "Sessions",
      path: "/api/sessions",
      query: { search: text, order: order.value, sizes: true, owner },
      read: (page) => page.sessions,
      columns,
      empty,
      signal,
    });
  });
  order.addEventListener("change", () => {
    updateAddress({ order: order.value });
    search();
  });
  const create = me.role !== "viewer" && button("New session", () => openCreateDialog(owner, me), { icon: "plus", kind: "primary" });
  root.append(pageHeader("Sessions", { summary: owner && `Owned by ${owner}`, actions: create }), h("div", "row session-filters", input, order), results);
}
