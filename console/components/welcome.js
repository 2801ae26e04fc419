// First steps: a client configuration to copy, and examples.

import { address } from "../lib/address.js";
import { apiUrl } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { button, copyText } from "./actions.js";
import { section } from "./basics.js";
import { codeBlock } from "./code.js";

/**
 * @param {string} help
 * @param {string} name
 * @param {string} text
 * @param {string} language
 */
function snippet(help, name, text, language) {
  const copy = button(`Copy ${name}`, () => copyText(text), { icon: "copy", kind: "small" });
  return h("div", "card stack", h("div", "row", h("p", "muted grow", help), copy), codeBlock(text, language));
}

/**
 * @param {Me} me
 * @param {{ title: string, text: string }[]} examples
 */
export function welcome(me, examples) {
  const needsKey = me.proof !== "anonymous";
  const server = { type: "http", url: apiUrl("/mcp"), headers: needsKey ? { Authorization: "Bearer YOUR_KEY" } : undefined };
  const configuration = JSON.stringify({ mcpServers: { js: server } }, null, 2);
  const command = [`curl '${apiUrl("/api/exec")}'`, needsKey && '-H "Authorization: Bearer $MCP_V8_TOKEN"', "-H 'Content-Type: application/json'", `-d '{"code": "6 * 7"}'`];
  const links = examples.map(({ title, text }, example) => h("a", { class: "card", href: address("playground", undefined, { example }) }, h("span", "strong", title), h("span", "muted", text)));
  return h(
    "div",
    "columns",
    section(
      "Connect a client",
      snippet("Add this to your MCP client.", "configuration", configuration, "json"),
      snippet("Or use the HTTP API.", "command", command.filter(Boolean).join(" \\\n  "), "text"),
    ),
    me.role !== "viewer" && section("Run an example", links),
  );
}
