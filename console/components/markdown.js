// Renders the small part of Markdown that models use most: paragraphs, headings, lists, code and bold text.
//
// Links and images stay text. A model can be talked into putting data in a URL, and nothing here should request one.

import { h } from "../lib/dom.js";
import { withCode } from "./basics.js";
import { codeBlock } from "./code.js";

const HEADING = /^#{1,6} +(.*)$/;
const LIST_MARKER = /^\s*(?:[-*]|\d+\.) +/;

/** @param {string} text */
function inline(text) {
  const bold = (/** @type {string} */ part) => part.split(/\*\*([^*\n]+)\*\*/).map((it, index) => (index % 2 ? h("strong", "", it) : it));
  return withCode(text).map((part) => (typeof part === "string" ? bold(part) : part));
}

/**
 * Splits text at blank lines, around headings and around lists. Models often put no blank line before a list.
 * @param {string} text
 */
function blocksOf(text) {
  /** @type {string[][]} */
  const blocks = [];
  let previousKind = "";
  for (const line of text.split("\n")) {
    const kind = line.trim() && (HEADING.test(line) ? "heading" : LIST_MARKER.test(line) ? "list" : "paragraph");
    if (kind && (kind !== previousKind || kind === "heading")) blocks.push([]);
    if (kind) blocks.at(-1)?.push(line);
    previousKind = kind;
  }
  return blocks.map((lines) => lines.join("\n"));
}

/** @param {string} text */
function block(text) {
  const lines = text.split("\n");
  if (lines.every((line) => LIST_MARKER.test(line))) {
    const start = /^\s*(\d+)/.exec(text)?.[1];
    return h(start ? "ol" : "ul", { start }, lines.map((line) => h("li", "", inline(line.replace(LIST_MARKER, "")))));
  }
  const heading = HEADING.exec(text);
  return heading ? h("p", "strong", inline(heading[1])) : h("p", "", inline(text));
}

/** @param {string} text */
export function markdown(text) {
  const parts = text.split(/^```(.*)\n([\s\S]*?)(?:^``` *$|(?![\s\S]))/m);
  const nodes = parts.map((part, index) => {
    if (index % 3 === 0) return blocksOf(part).map(block);
    return index % 3 === 2 && codeBlock(part, /^(?:[jt]sx?|javascript|typescript|json)$/.test(parts[index - 1]) ? "javascript" : "text");
  });
  return h("div", "prose", nodes);
}
