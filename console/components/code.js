// Highlighted code, the editor, and unified diffs.

import { patchLines } from "../lib/diff.js";
import { fill, h } from "../lib/dom.js";
import { formatCount } from "../lib/format.js";
import { languageOf, tokenize } from "../lib/highlight.js";
import { button } from "./actions.js";

/** Longer text is cut until the reader asks for the rest. */
const PREVIEW_LINES = 40;
const PREVIEW_CHARS = 8000;
const PATCH_PREVIEW_LINES = 200;
const PATCH_HIGHLIGHTED_LINES_MAX = 2000;

/**
 * @param {string} code
 * @param {string} [language]
 */
function highlight(code, language) {
  if (language === "bash" || language === "text") return code;
  return tokenize(code, language).map(({ kind, text }) => (kind === "plain" ? text : h("span", `token-${kind}`, text)));
}

/**
 * Preformatted text that shows only its beginning at first.
 * @param {string} text
 * @param {string} className
 * @param {(text: string) => Child} render
 * @param {number} [lines]
 */
export function clipped(text, className, render, lines = PREVIEW_LINES) {
  const whole = text.replace(/\n$/, "");
  const start = whole.slice(0, lines * (PREVIEW_CHARS / PREVIEW_LINES)).split("\n", lines).join("\n");
  const block = h("pre", className, render(start));
  if (start.length === whole.length) return block;
  const label = `Show ${formatCount(whole.length - start.length)} more characters`;
  const more = button(label, () => fill(container, fill(block, render(whole))), { kind: "quiet small" });
  const container = h("div", "clipped", block, more);
  return container;
}

/**
 * @param {string} code
 * @param {string} [language]
 * @param {number} [lines]
 */
export function codeBlock(code, language, lines) {
  return clipped(code, "code", (text) => highlight(text, language), lines);
}

/**
 * The numbers are attributes, so that copied text does not include them.
 * @param {import("../lib/diff.js").PatchLine} line
 * @param {string} language
 */
function patchLine({ kind, text, oldNumber, newNumber }, language) {
  const code = text.slice(1);
  // A hunk can begin inside a block comment, so each line is highlighted by itself.
  const isComment = ["javascript", "compiled"].includes(language) && /^\s+\*(?: |\/|$)/.test(code);
  const content = kind === "hunk" ? text : [h("span", "sign", text[0]), isComment ? h("span", "token-comment", code) : highlight(code, language)];
  return h("span", { class: `line ${kind}`, "data-old": oldNumber, "data-new": newNumber }, h("span", "", content));
}

/**
 * The hunks of one file's unified diff.
 * @param {string} patch
 * @param {string} [fileName] Selects the syntax colours.
 */
export function patchBlock(patch, fileName) {
  const hunks = patch.slice(Math.max(0, patch.search(/(?<=^|\n)@@/)));
  const language = languageOf(fileName);
  const render = (/** @type {string} */ text) => patchLines(text).map((line, index) => patchLine(line, index < PATCH_HIGHLIGHTED_LINES_MAX ? language : "text"));
  return clipped(hunks, hunks.startsWith("@@") ? "patch numbered" : "patch", render, PATCH_PREVIEW_LINES);
}

/**
 * One element for each line of code.
 * @param {string} code
 * @param {string} language
 */
export function highlightedLines(code, language) {
  const lines = [h("div")];
  const tokens = language === "bash" ? [{ kind: "plain", text: code }] : tokenize(code, language);
  for (const { kind, text } of tokens) {
    text.split("\n").forEach((part, index) => {
      if (index > 0) lines.push(h("div"));
      lines.at(-1)?.append(kind === "plain" ? part : h("span", `token-${kind}`, part));
    });
  }
  return lines;
}

/**
 * The code of a run, with a mark on the line that failed.
 * @param {string} code
 * @param {string} language
 * @param {number} [failedLine]
 */
export function sourceBlock(code, language, failedLine) {
  if (!failedLine) return codeBlock(code, language);
  return clipped(code, "code", (text) => {
    const lines = highlightedLines(text, language);
    lines[failedLine - 1]?.classList.add("failed-line");
    return lines;
  });
}

/**
 * A code editor: a transparent text area on top of a highlighted copy of its text. The text area provides editing,
 * undo and accessibility. Tab moves the focus as usual, so that the editor is not a keyboard trap.
 * @param {{ onInput: (code: string) => void, language: () => string }} options
 */
export function editor({ onInput, language }) {
  const input = h("textarea", { "aria-label": "Code", spellcheck: "false", autocapitalize: "off", autocomplete: "off" });
  const mirror = h("div", { class: "mirror", "aria-hidden": "true" });

  function refresh() {
    fill(mirror, highlightedLines(input.value, language()));
    input.removeAttribute("aria-description");
  }

  /** @param {string} text */
  function insert(text) {
    // Unlike `setRangeText`, this command can be undone.
    if (document.execCommand("insertText", false, text)) return;
    input.setRangeText(text, input.selectionStart, input.selectionEnd, "end");
    input.dispatchEvent(new Event("input"));
  }

  input.addEventListener("input", () => {
    refresh();
    onInput(input.value);
  });
  input.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.ctrlKey || event.metaKey || event.isComposing) return;
    event.preventDefault();
    const before = input.value.slice(0, input.selectionStart);
    const line = before.slice(before.lastIndexOf("\n") + 1);
    const [opening, indent] = language() === "python" ? [/^[^#]*[{[(:]$/, "    "] : [/[{[(]$/, "  "];
    insert(`\n${/^\s*/.exec(line)?.[0]}${opening.test(line) ? indent : ""}`);
  });
  return {
    element: h("div", "editor", h("div", "editor-layers", mirror, input)),
    input,
    refresh,
    /** Marks the line that failed, until the code changes. @param {number | undefined} number */
    markLine(number) {
      refresh();
      const line = number && mirror.children[number - 1];
      if (!line) return;
      line.classList.add("failed-line");
      input.setAttribute("aria-description", `Line ${number} failed`);
      if (document.activeElement === input) line.scrollIntoView({ block: "nearest" });
    },
    /** Replaces the code in a way that can be undone. @param {string} code */
    replace(code) {
      input.focus();
      input.select();
      insert(code);
    },
  };
}
