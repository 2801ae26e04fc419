// The parts of a run's outcome: console output, result, error, calls and returned files.

import { parsePrinted, parsePrintedTable, restoreLostValues } from "../lib/console-text.js";
import { fill, h } from "../lib/dom.js";
import { saveFile } from "../lib/files.js";
import { capitalize, formatBytes, formatCount, formatDuration, plural } from "../lib/format.js";
import { lastStates, stripEscapes } from "../lib/terminal-text.js";
import { button } from "./actions.js";
import { disclosure, notice, withCode } from "./basics.js";
import { clipped } from "./code.js";
import { table } from "./table.js";
import { dataTable, pictureView, valueTree, valueView } from "./value.js";

/** A live log shows at most this many lines, so that a script that prints without end cannot freeze the page. */
const LIVE_LINES_MAX = 2000;
/** A live log shows only this much of the end of an unfinished line. */
const UNFINISHED_CHARS_MAX = 1 << 20;
/** Output with a table is cut later, because only a whole table can be parsed. */
const TABLE_PREVIEW_LINES = 1100;
/** The text of a result that only stands for its picture. */
const IMAGE_TEXT = /^(?:<Buffer |Uint8|ArrayBuffer |DataView |(?:Blob|File) \{|b['"]|bytearray\(|\[?<(?:Figure|Axes|matplotlib|PIL)\b)/;

/**
 * @param {string} text
 * @param {string} level
 */
function logLine(text, level) {
  const [titles, ...rows] = parsePrintedTable(text) ?? [];
  if (titles) return dataTable("Printed table", titles, rows);
  return h("span", `line level-${level}`, `${text}\n`);
}

/** @param {string} output */
function logLines(output) {
  // The lines of a `console.table` stay together.
  return output.split(/(?<![┐│┤])\n|\n(?![│├└])/).map((line) => {
    const [prefix = "", level = "log"] = /^\[(INFO|WARN|ERROR)\] /.exec(line) ?? [];
    return logLine(line.slice(prefix.length), level.toLowerCase());
  });
}

/** @param {string} output */
export function outputBlock(output) {
  return output && clipped(lastStates(stripEscapes(output)), "log", logLines, output.includes("┌─") ? TABLE_PREVIEW_LINES : undefined);
}

/** Console output that grows, and stays scrolled to its end unless the reader has scrolled up. */
export function liveLog() {
  const lines = h("pre", { class: "log live", role: "log", "aria-label": "Output", tabindex: 0 });
  const omission = h("p", { class: "help", hidden: true });
  /** @type {HTMLElement[]} */
  let pending = [];
  let omitted = 0;
  /** The unfinished line: the text of its `line` events, and that of later `partial` events. */
  let [begun, partial] = ["", ""];
  const unfinished = h("span", "line");
  let isScheduled = false;

  /** @param {string} text @param {string} level */
  const plainLine = (text, level) => logLine(lastStates(stripEscapes(text)), level);

  function flush() {
    isScheduled = false;
    const isAtEnd = lines.scrollHeight - lines.scrollTop - lines.clientHeight < 24;
    omitted += Math.max(0, pending.length - LIVE_LINES_MAX);
    unfinished.remove();
    lines.append(...pending.slice(-LIVE_LINES_MAX));
    pending = [];
    for (let excess = lines.childElementCount - LIVE_LINES_MAX; excess > 0; excess--, omitted++) lines.firstElementChild?.remove();
    unfinished.textContent = lastStates(stripEscapes(begun + partial));
    if (unfinished.textContent) lines.append(unfinished);
    omission.hidden = !omitted;
    omission.textContent = `${formatCount(omitted)} earlier lines are not shown.`;
    if (isAtEnd) lines.scrollTop = lines.scrollHeight;
  }

  return {
    element: h("div", "live-log", omission, lines),
    /** Shows an event of an execution's stream. @type {(name: string, data: any) => void} */
    receive(name, data) {
      if (name === "gap") {
        pending.push(plainLine(`… ${plural(data.dropped, "line")} dropped`, "debug"));
        begun = partial = "";
      } else if (name === "partial" && data.text !== "\n") {
        partial = (partial + data.text).slice(-UNFINISHED_CHARS_MAX);
      } else if (name === "line" && data.rest?.endsWith("\n") === false) {
        [begun, partial] = [lastStates(begun + data.text).slice(-UNFINISHED_CHARS_MAX), ""];
      } else if (name === "line" || name === "partial") {
        pending.push(plainLine(name === "line" ? begun + data.text : begun, data.level));
        begun = partial = "";
      }
      if (!isScheduled) requestAnimationFrame(flush);
      isScheduled = true;
    },
    /** @param {string} output */
    replace(output) {
      begun = partial = "";
      const all = output ? lastStates(stripEscapes(output)).replace(/\n$/, "").split("\n") : [];
      const isAtEnd = lines.scrollHeight - lines.scrollTop - lines.clientHeight < 24;
      fill(lines, all.length > 0 && logLines(all.slice(-LIVE_LINES_MAX).join("\n")));
      omitted = Math.max(0, all.length - LIVE_LINES_MAX);
      if (isAtEnd) lines.scrollTop = lines.scrollHeight;
      flush();
    },
  };
}

/** @param {RunError} error */
function runError({ name, message, stack, line, hint }) {
  const isTraceback = /^[ |]+File "/m.test(stack ?? "");
  return notice(
    "bad",
    h("p", "strong mono", stripEscapes(`${name}: ${message}`), line !== undefined && ` (line\u00a0${line})`),
    hint && h("p", "", withCode(capitalize(hint))),
    stack?.includes("\n") && disclosure(isTraceback ? "Traceback" : "Stack trace", () => h("pre", "text", stripEscapes(stack)), { open: isTraceback }),
  );
}

/** @param {Call[]} calls */
export function callTable(calls) {
  return table(
    "Calls",
    [
      { title: "Call", class: "primary mono", cell: (call) => `${call.method} ${call.host}` },
      { title: "Status", cell: (call) => call.error ?? call.status ?? "ok" },
      { title: "Time", class: "numeric", cell: (call) => formatDuration(call.duration_ms) },
      { title: "Received", class: "numeric optional", cell: (call) => formatBytes(call.bytes_received) },
    ],
    calls,
  );
}

/** @param {Record<string, FileContents>} files */
function returnedFiles(files) {
  const buttons = Object.entries(files).map(([name, contents]) => {
    const data = () => (typeof contents === "string" ? contents : Uint8Array.from(atob(contents.base64), (char) => char.charCodeAt(0)));
    return button(name, () => saveFile(name, data()), { icon: "download" });
  });
  return h("div", "actions", buttons);
}

/**
 * Whether a result's text says more than its JSON form, in which a Map, a Set or an Error is an empty object.
 * @param {Json} result
 * @param {string} [text]
 */
function isLossy(result, text) {
  if (text === undefined || typeof result !== "object") return false;
  const json = JSON.stringify(result);
  return ["{}", "null"].includes(json) || (json.includes("{}") && /\b(?:Map|Set)\(\d+\) \{|Error: /.test(text));
}

/**
 * @param {Partial<Outcome>} outcome
 * @returns {Child}
 */
function resultView({ picture, pictures, result, result_text, result_file }) {
  if (picture) {
    // Python can draw a figure and also return data.
    const hasData = !IMAGE_TEXT.test(result_text ?? "");
    return [hasData && resultView({ result, result_text }), (pictures ?? [picture]).map((image) => pictureView(image, "The result, an image"))];
  }
  // Its download stands for it.
  if (result_file) return undefined;
  const printed = typeof result === "string" ? undefined : parsePrinted(result_text ?? "");
  if (result !== undefined && (printed || !isLossy(result, result_text))) return valueView(restoreLostValues(result, printed));
  if (printed?.entries) return valueTree(printed);
  return result_text !== undefined && !["undefined", "None"].includes(result_text) && clipped(result_text, "text", (text) => text);
}

/**
 * Everything about a finished run except its console output.
 * @param {Outcome} outcome
 * @returns {Child}
 */
export function outcomeView(outcome) {
  const { error, warnings = [], calls = [], files, exit_code } = outcome;
  return [
    resultView(outcome),
    error ? runError(error) : Boolean(exit_code) && notice("bad", `Exit code ${exit_code}`),
    warnings.map((warning) => notice("warn", withCode(capitalize(warning)))),
    files && returnedFiles(files),
    calls.length > 0 && disclosure(plural(calls.length, "call"), () => callTable(calls)),
  ];
}
