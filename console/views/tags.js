// The list of tags.

import { emptyState, pageHeader, timeAgo, withCode } from "../components/basics.js";
import { searchField } from "../components/search.js";
import { pagedList } from "../components/table.js";
import { valueTree } from "../components/value.js";
import { h } from "../lib/dom.js";
import { shortId } from "../lib/format.js";

/** @type {import("../components/table.js").Column<{ name: string, belongs_to?: string, value: Json, heap?: string, changed_at: string }>[]} */
const COLUMNS = [
  { title: "Name", class: "wrap strong", cell: (tag) => tag.name },
  { title: "Value", class: "wrap", cell: ({ heap, value }) => [(value !== null || !heap) && valueTree(value, 0), heap && h("span", { class: "muted", title: heap }, `Heap ${shortId(heap)}`)] },
  { title: "Owner", class: "optional muted", cell: (tag) => tag.belongs_to ?? "admin" },
  { title: "Changed", class: "numeric optional muted", cell: (tag) => timeAgo(tag.changed_at) },
];

/** @param {View} view */
export function tagsView(view) {
  const { input, results } = searchField(view, "Name prefix", (prefix, signal) => {
    const empty = prefix
      ? emptyState("tag", "No matching tags", `No tag's name starts with “${prefix}”.`)
      : emptyState("tag", "No tags yet", withCode("Create one with `PUT /api/tags/NAME`."));
    return pagedList({ label: "Tags", path: "/api/tags", query: { prefix }, read: (page) => page.tags, columns: COLUMNS, empty, signal });
  });
  view.root.append(pageHeader("Tags", { summary: "Small JSON values and named heaps that all nodes share", actions: input }), results);
}
