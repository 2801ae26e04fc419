// Source code with line numbers, in which some lines are marked.

import { fill, h } from "../lib/dom.js";
import { formatCount } from "../lib/format.js";
import { tokenize } from "../lib/highlight.js";
import { button } from "./actions.js";

/** Of longer code, only this many lines around the mark are rendered until the reader asks for all. */
const LINES_MAX = 1000;

/** @typedef {{ line: number, tone: string, label: string }} LineMark */

/**
 * @param {string} code
 * @param {string} [language]
 */
function tokensByLine(code, language) {
  /** @type {{ kind: string, text: string }[][]} */
  const lines = [[]];
  for (const { kind, text } of tokenize(code.trimEnd(), language)) {
    text.split(/\r\n|[\n\r\u2028\u2029]/).forEach((part, index) => {
      if (index > 0) lines.push([]);
      lines.at(-1)?.push({ kind, text: part });
    });
  }
  return lines;
}

/**
 * @param {string} code
 * @param {string} [language]
 */
export function sourceView(code, language) {
  const lines = tokensByLine(code, language);
  const scroller = h("div", { class: "source mono", tabindex: 0, role: "group", "aria-label": "Source" });
  const showAll = button(`Show all ${formatCount(lines.length)} lines`, () => render(lines.length), { kind: "quiet small" });
  /** @type {LineMark[]} */
  let marks = [];
  let shownMax = LINES_MAX;

  /** @param {number} linesMax */
  function render(linesMax) {
    shownMax = linesMax;
    showAll.hidden = lines.length <= linesMax;
    const focus = (marks[0]?.line ?? 1) - 1;
    const first = Math.max(0, Math.min(focus - LINES_MAX / 2, lines.length - linesMax));
    const rows = lines.slice(first, first + linesMax).map((tokens, index) => {
      const line = first + index + 1;
      const mark = marks.findLast((candidate) => candidate.line === line);
      const text = h("span", "grow", tokens.map(({ kind, text }) => (kind === "plain" ? text : h("span", `token-${kind}`, text))));
      return h("div", { class: mark && `marked ${mark.tone}`, "data-line": line }, text, mark && h("span", "line-label", mark.label));
    });
    fill(scroller, rows);
    // `scrollIntoView` would also move the page.
    const target = marks.length > 0 && rows[focus - first];
    if (target) scroller.scrollTop = target.offsetTop - scroller.clientHeight / 2;
  }

  render(LINES_MAX);
  return {
    element: h("div", "stack", scroller, showAll),
    /** Replaces the marks, and scrolls to the first. Of two marks on one line, the later is shown. @param {LineMark[]} next */
    mark(next) {
      if (JSON.stringify(next) === JSON.stringify(marks)) return;
      marks = next;
      render(shownMax);
    },
  };
}
