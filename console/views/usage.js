// The caller's quotas and, for admins, what each owner stores.

import { emptyState, pageHeader, section } from "../components/basics.js";
import { pagedList } from "../components/table.js";
import { address } from "../lib/address.js";
import { request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { formatBytes, formatCount, humanize } from "../lib/format.js";

/** @type {Record<string, string>} */
const QUOTA_TITLES = {
  runs: "Runs in progress",
  "cpu-secs": "CPU seconds, last hour",
  calls: "Calls, last hour",
  tasks: "Unfinished tasks",
  "stored-mb": "Stored, in MiB",
};

/** @param {Quota} quota */
function quotaCard({ quota, used, max }) {
  const title = QUOTA_TITLES[quota] ?? humanize(quota);
  return h(
    "div",
    "card stat",
    h("h2", "label", title),
    h("p", "figure", formatCount(used)),
    h("p", "help", max === undefined ? "No limit" : `of ${formatCount(max)}`),
    max !== undefined && h("progress", { value: used, max, "aria-label": title, class: used >= max * 0.9 && "nearly-full" }),
  );
}

/** @param {View} view */
export async function usageView({ root, query, signal, me }) {
  /** @type {Me} */
  const subject = await request("/api/me", { query: { owner: query.get("owner") }, signal });
  const isOwn = !query.has("owner");
  root.append(
    pageHeader(isOwn ? "Usage" : subject.owner, { parent: isOwn ? undefined : ["Usage", address("usage")], summary: `Quotas of the owner ${subject.owner}` }),
    h("div", "stats", subject.quotas.map(quotaCard)),
  );
  if (me.role !== "admin" || !isOwn) return;
  /** @type {(section: string, owner: string, text: string) => Child} */
  const link = (section, owner, text) => h("a", { href: address(section, undefined, { owner }) }, text);
  const owners = pagedList({
    label: "Owners",
    path: "/api/owners",
    read: (page) => /** @type {Holding[]} */ (page.owners),
    columns: [
      { title: "Owner", class: "primary", cell: (it) => link("usage", it.owner, it.owner) },
      { title: "Sessions", class: "numeric", cell: (it) => link("sessions", it.owner, formatCount(it.sessions)) },
      { title: "Open tasks", class: "numeric", cell: (it) => link("tasks", it.owner, formatCount(it.tasks)) },
      { title: "Stored", class: "numeric", cell: (it) => formatBytes(it.stored_bytes) },
    ],
    empty: emptyState("chart", "No other owners", "With authentication on, each user and team appears here. What the owner admin stores is not counted."),
    signal,
  });
  root.append(section("By owner", owners));
}
