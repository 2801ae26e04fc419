// The list of sessions.

import { emptyState, pageHeader, timeAgo } from "../components/basics.js";
import { pagedList } from "../components/table.js";
import { address, ownerOf, updateAddress } from "../lib/address.js";
import { fill, h } from "../lib/dom.js";
import { formatCount, shortId } from "../lib/format.js";

const SEARCH_DELAY_MS = 150;

/** @param {View} view */
export function sessionsView({ root, query, signal, me }) {
  const search = h("input", { type: "search", "aria-label": "Name prefix", placeholder: "Names that start with…", value: query.get("prefix") });
  const results = h("div");
  let searcher = new AbortController();

  /** @type {import("../components/table.js").Column<Session>[]} */
  const columns = [
    { title: "Name", class: "primary", cell: (it) => h("a", { href: address("sessions", it.name, { owner: ownerOf(it, me) }) }, it.name) },
    { title: "Runs", class: "numeric", cell: (it) => formatCount(it.commits) },
    { title: "Heap", class: "optional mono muted", cell: (it) => it.heap && shortId(it.heap) },
    { title: "Owner", class: "optional muted", cell: (it) => it.belongs_to ?? "admin" },
    { title: "Created", class: "numeric muted", cell: (it) => timeAgo(it.created_at) },
  ];

  function showResults() {
    searcher.abort();
    searcher = new AbortController();
    const prefix = search.value;
    const start = h("a", { class: "button primary", href: address("playground", undefined, { session: "demo" }) }, "Start one in the playground");
    const empty = prefix
      ? emptyState("layers", "No matching sessions", `No session's name starts with “${prefix}”.`)
      : emptyState("layers", "No sessions yet", "A session keeps variables and files between runs. You can fork it or reset it to any earlier run.", start);
    const list = pagedList({
      label: "Sessions",
      path: "/api/sessions",
      query: { prefix, owner: query.get("owner") },
      cursor: "after",
      read: (page) => [page.sessions, page.next_after],
      columns,
      empty,
      signal: AbortSignal.any([signal, searcher.signal]),
    });
    fill(results, list);
  }

  let timer = 0;
  search.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      if (signal.aborted) return;
      updateAddress({ prefix: search.value });
      showResults();
    }, SEARCH_DELAY_MS);
  });
  showResults();
  root.append(pageHeader("Sessions", { summary: query.has("owner") && `Owned by ${query.get("owner")}`, actions: search }), results);
}
