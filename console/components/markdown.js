// Renders the small part of Markdown that models use most: paragraphs, headings, lists, code and bold text.
//
// Links and images stay text. A model can be talked into putting data in a URL, and nothing here should request one.

import { h } from "../lib/dom.js";
import { withCode } from "./basics.js";
import { codeBlock } from "./code.js";

const LIST_MARKER = /^\s*(?:[-*]|\d+\.) +/;

/** @param {string} text */
function inline(text) {
  const bold = (/** @type {string} */ part) => part.split(/\*\*([^*\n]+)\*\*/).map((it, index) => (index % 2 ? h("strong", "", it) : it));
  return withCode(text).map((part) => (typeof part === "string" ? bold(part) : part));
}

/** @param {string} text */
function block(text) {
  const lines = text.split("\n");
  if (lines.every((line) => LIST_MARKER.test(line))) {
    const start = /^\s*(\d+)/.exec(text)?.[1];
    return h(start ? "ol" : "ul", { start }, lines.map((line) => h("li", "", inline(line.replace(LIST_MARKER, "")))));
  }
  const heading = /^#{1,6} +(.*)$/.exec(text);
  return heading ? h("p", "strong", inline(heading[1])) : h("p", "", inline(text));
}

/** @param {string} text */
export function markdown(text) {
  const parts = text.split(/^```(.*)\n([\s\S]*?)(?:^``` *$|(?![\s\S]))/m);
  const nodes = parts.map((part, index) => {
    if (index % 3 === 0) return part.split(/\n{2,}/).map((it) => it.trim() && block(it.trim()));
    return index % 3 === 2 && codeBlock(part, /^(?:[jt]sx?|javascript|typescript|json)$/.test(parts[index - 1]) ? "javascript" : "text");
  });
  return h("div", "prose", nodes);
}
