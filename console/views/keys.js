// The cluster's API keys. For admins.

import { badge, emptyState, notice, pageHeader, section, timeAgo, withCode } from "../components/basics.js";
import { codeBlock } from "../components/code.js";
import { searchField } from "../components/search.js";
import { table } from "../components/table.js";
import { address } from "../lib/address.js";
import { request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { capitalize, plural } from "../lib/format.js";

const ROWS_MAX = 100;
const COMMANDS = "mcp-v8 key create NAME --role user --expires 90d --directory-path DIRECTORY\nmcp-v8 key revoke NAME --directory-path DIRECTORY";

/** @typedef {{ name: string, owner: string, role: string, created_at: string, expires_at?: string }} ApiKey */

/** @param {ApiKey} key */
function expiry({ expires_at }) {
  if (!expires_at) return "Never";
  return Date.parse(expires_at) <= Date.now() ? badge("expired") : timeAgo(expires_at);
}

/** @type {import("../components/table.js").Column<ApiKey>[]} */
const COLUMNS = [
  { title: "Name", class: "primary strong", cell: (key) => key.name },
  { title: "Role", cell: (key) => capitalize(key.role) },
  { title: "Owner", cell: ({ owner }) => h("a", { href: address("usage", undefined, { owner }) }, owner) },
  { title: "Created", class: "numeric optional muted", cell: (key) => timeAgo(key.created_at) },
  { title: "Expires", class: "numeric muted", cell: expiry },
];

/** @param {View} view */
export async function keysView(view) {
  /** @type {{ keys: ApiKey[] }} */
  const { keys } = await request("/api/keys", { signal: view.signal });
  const { input, results } = searchField(view, "Name or owner", (text) => {
    const matches = keys.filter(({ name, owner }) => `${name}\n${owner}`.toLowerCase().includes(text.toLowerCase()));
    if (!matches.length) return emptyState("key", text ? "No matching keys" : "No keys yet", "A key identifies a person or a program, and has a role.");
    const rest = matches.length > ROWS_MAX && h("p", "help", `${ROWS_MAX} of ${plural(matches.length, "key")}. Search to find the others.`);
    return h("div", "stack", table("Keys", COLUMNS, matches.slice(0, ROWS_MAX)), rest);
  });
  const warning = view.me.proof === "anonymous" && notice("warn", withCode("Authentication is off, so local clients are admins without a key. Start the node with `--auth keys` to require one."));
  view.root.append(
    pageHeader("Keys", { actions: input }),
    h("div", "stack", warning, results),
    section("Create or revoke a key", h("p", "muted", "These commands need a node's data directory or the cluster secret. An admin's key is not enough."), codeBlock(COMMANDS, "text")),
    section("Audit log", h("p", "muted", withCode("With `--audit-log FILE`, each node records every request and its caller in a local file. The API does not serve that file."))),
  );
}
