// Builds elements from the syntax trees of `POST /api/markdown`.
//
// A model can be talked into putting data in a URL. So an image becomes a link, and every link shows its host.

import { coalesced, post, sleep } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { languageOf } from "../lib/highlight.js";
import { codeBlock } from "./code.js";

/** The limits of one request. */
const TEXTS_MAX = 100;
const TOTAL_BYTES_MAX = 256 * 1024;
/** Deeper nodes contribute only their text. */
const DEPTH_MAX = 32;
const DRAFT_PAUSE_MS = 200;

/**
 * @typedef {{ kind: string, depth: number, text?: string, number?: number, language?: string, url?: string, columns?: string[] }} SyntaxNode
 * @typedef {SyntaxNode & { children: Tree[] }} Tree
 */

/** @type {Record<string, keyof HTMLElementTagNameMap>} */
const TAGS = { paragraph: "p", quote: "blockquote", item: "li", emphasis: "em", strong: "strong", strikethrough: "del", code: "code", rule: "hr" };

/** @param {SyntaxNode[]} nodes */
function buildTrees(nodes) {
  /** The latest list of siblings at each depth. @type {Tree[][]} */
  const levels = [[]];
  for (const node of nodes) {
    /** @type {Tree[]} */
    const children = [];
    if (node.depth < DEPTH_MAX) levels[node.depth + 1] = children;
    else if (node.text === undefined) continue;
    levels[Math.min(node.depth, DEPTH_MAX)].push({ ...node, children });
  }
  return levels[0];
}

/**
 * @param {Tree} node
 * @returns {string}
 */
function textOf(node) {
  return node.text ?? node.children.map(textOf).join("");
}

/** @param {Tree} node */
function renderLink(node) {
  const label = node.kind === "image" ? `Image: ${textOf(node) || "no description"}` : node.children.map((child) => render({ ...child, url: undefined }));
  if (!node.url) return label;
  const link = h("a", { href: node.url, title: node.url, target: "_blank", rel: "noopener noreferrer" }, label);
  const destination = link.host || link.pathname;
  return [link, ![node.url, destination].includes(link.text) && h("span", "help", ` (${destination})`)];
}

/** @param {Tree} node */
function renderTable({ children: [head, ...rows], columns = [] }) {
  /** @type {(row: Tree, tag: "th" | "td") => Child} */
  const renderRow = (row, tag) => h("tr", "", row.children.map((cell, index) => h(tag, { class: `align-${columns[index]}`, scope: tag === "th" && "col" }, render(cell))));
  const table = h("table", "", h("thead", "", head && renderRow(head, "th")), h("tbody", "", rows.map((row) => renderRow(row, "td"))));
  return h("div", { class: "table", tabindex: 0, role: "group", "aria-label": "Table" }, table);
}

/**
 * @param {Tree} node
 * @returns {Child}
 */
function render(node) {
  const { kind, number } = node;
  if (kind === "link" || kind === "image") return renderLink(node);
  if (kind === "table") return renderTable(node);
  if (kind === "code_block") return codeBlock(textOf(node), languageOf(node.language));
  if (kind === "checked" || kind === "unchecked") return h("input", { type: "checkbox", disabled: true, checked: kind === "checked", "aria-label": "Done" });
  const content = node.text ?? node.children.map(render);
  if (kind === "list") return h(number === undefined ? "ul" : "ol", { start: number }, content);
  // The page's own headings use the first two levels.
  if (kind === "heading") return h(number === 1 ? "h3" : number === 2 ? "h4" : "h5", "", content);
  return TAGS[kind] ? h(TAGS[kind], "", content) : content;
}

/** @type {{ text: string, bytes: number, resolve: (nodes?: SyntaxNode[]) => void }[]} */
const queue = [];

const sendQueue = coalesced(async () => {
  while (queue.length) {
    let count = 0;
    for (let bytes = 0; count < Math.min(queue.length, TEXTS_MAX) && bytes + queue[count].bytes <= TOTAL_BYTES_MAX; count++) bytes += queue[count].bytes;
    const batch = queue.splice(0, count);
    // The source is readable too, so a failure is not reported.
    const reply = await post("/api/markdown", { texts: batch.map(({ text }) => text.toWellFormed()) }, { isRead: true }).catch(() => undefined);
    for (const [index, { resolve }] of batch.entries()) resolve(reply?.documents[index].nodes);
  }
});

/**
 * The elements for a text, or its source if the node cannot parse it. Concurrent calls share a request.
 * @param {string} text
 */
async function renderText(text) {
  const bytes = new TextEncoder().encode(text).length;
  if (!bytes || bytes > TOTAL_BYTES_MAX) return text;
  /** @type {SyntaxNode[] | undefined} */
  const nodes = await new Promise((resolve) => {
    queue.push({ text, bytes, resolve });
    sendQueue();
  });
  return nodes ? buildTrees(nodes).map(render) : text;
}

/**
 * Shows the source until the node has parsed it.
 * @param {string} text
 * @param {AbortSignal} [signal]
 */
export function markdown(text, signal) {
  const element = h("div", "prose", text);
  renderText(text).then((content) => signal?.aborted || fill(element, content));
  return element;
}

/** Markdown that grows while a model writes it. */
export function streamedMarkdown() {
  const element = h("div", "prose");
  let latest = "";
  const refresh = coalesced(async () => {
    const text = latest;
    const content = await renderText(text);
    if (latest.startsWith(text)) fill(element, content);
    await sleep(DRAFT_PAUSE_MS);
  });
  return {
    element,
    /** @param {string} text */
    update(text) {
      if (text === latest) return;
      if (!text.startsWith(latest)) fill(element);
      latest = text;
      refresh();
    },
  };
}
