// Cleans output that a program wrote for a terminal.

const ESCAPE = "\x1b";
const BELL = "\x07";
/** Colours and cursor movements; links and titles; then short sequences. Live output can end inside a sequence. */
const SEQUENCE = new RegExp(String.raw`${ESCAPE}(?:\[[0-?]*[ -/]*(?:[@-~]|$)|\][^${BELL}${ESCAPE}\n]*(?:${BELL}|${ESCAPE}\\)|[ -/]*(?:[0-~]|$))`, "g");

/** The states of a progress bar that a later one has replaced. A level's prefix stays. */
const OVERWRITTEN = /(?<=^|\n)(\[(?:INFO|WARN|ERROR)\] )?[^\n]*\r(?=[^\r\n])/g;

/**
 * Keeps only the last state of each line that carriage returns have redrawn.
 * @param {string} text
 */
export function lastStates(text) {
  return text.includes("\r") ? text.replace(OVERWRITTEN, "$1") : text;
}

/**
 * Removes whole escape sequences, and no other text.
 * @param {string} text
 */
export function stripEscapes(text) {
  return text.replace(SEQUENCE, "");
}
