// The tools of the node's MCP servers.

import { deferred, emptyState, notice, pageHeader, withCode } from "../components/basics.js";
import { codeBlock } from "../components/code.js";
import { searchField } from "../components/search.js";
import { request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { capitalize, plural } from "../lib/format.js";

const SIGNATURE_LINES = 12;

/**
 * @param {string} search
 * @param {AbortSignal} signal
 */
async function matchingTools(search, signal) {
  /** @type {{ tools: { name: string, signature: string }[], total: number, warnings: string[] }} */
  const { tools, total, warnings } = await request("/api/tools", { query: { search }, signal });
  const notices = warnings.map((warning) => notice("warn", withCode(capitalize(warning))));
  if (!total && search) return [notices, emptyState("plug", "No matching tools", "Try other words, or the name of a server.")];
  if (!total) return notices.length ? notices : emptyState("plug", "No tools", withCode("Start the node with `--mcp-servers FILE` to let code call the tools of other MCP servers."));
  return [
    notices,
    h("p", { class: "muted", role: "status" }, tools.length < total ? `${tools.length} of ${plural(total, "tool")}. Search to find the others.` : plural(total, "tool")),
    tools.map(({ name, signature }) => h("section", "card stack", h("h2", "", name), codeBlock(signature, "typescript", SIGNATURE_LINES))),
  ];
}

/** @param {View} view */
export function toolsView(view) {
  const { input, results } = searchField(view, "Search tools", (text, signal) => deferred(matchingTools(text, signal)));
  view.root.append(pageHeader("Tools", { summary: "The tools of other MCP servers that your code can call", actions: input }), results);
}
