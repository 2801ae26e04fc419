// Runs the script of a `bash` run. The working directory and the exported variables are kept here, in the session's
// memory, so they are committed, forked and rewound with everything else.

const { Buffer } = require("node:buffer");
const { runCommandSync } = require("internal:commands/command");
const { ALL_NAMES, REASON, hooksFor } = require("internal:commands/shell_hooks");
const { ROOT } = require("internal:cwd");
const { StringDecoder } = require("node:string_decoder");

const { print } = host;
const LOG_LEVEL = 0;
const REPORT_BYTES_MAX = 2 ** 20;
/** `Packing` of `worker-protocol`, for a run whose state is kept. */
const PACKING_AT_THE_END = 2;
const KILLED_EXIT_CODE = 137;
/** The shell maintains these variables itself, and `__mcpv8_` belongs to the wrapper. */
const UNSAVED_NAME = /^(_|PWD|SHLVL|SHELLOPTS|BASHOPTS|__mcpv8_.*)$/;
const NAME = /^[A-Za-z_]\w*$/;

// The wrapper merges the script's standard error into its standard output, which keeps the two in order and frees the
// original standard error for reports. A report is a list of NUL-terminated fields: an empty one, the directory, the
// exported variables, and "=". The first report precedes the restored state, and the last follows the script.
// The wrapper is one line, so that bash reports the script's own line numbers. Its text must never change, because a
// replay finds a command in the call journal by a hash of its arguments. `shell_hooks.js` extends it through the input.
const WRAPPER = [
  "exec 199>&2 2>&1",
  "__mcpv8_report() { local - __mcpv8_name; set +eu",
  `builtin printf '\\0%s\\0' "\${PWD-}"`,
  `for __mcpv8_name in ${ALL_NAMES}`,
  `do if [[ \${!__mcpv8_name@a} == *x* ]]; then builtin printf '%s=%s\\0' "$__mcpv8_name" "\${!__mcpv8_name-}"; fi; done`,
  "builtin printf '=\\0'; } >&199",
  "IFS= read -r -d '' __mcpv8_restore",
  "IFS= read -r -N 2147483647 __mcpv8_script",
  "exec </dev/null",
  "__mcpv8_report",
  'eval "$__mcpv8_restore"',
  "trap '{ __mcpv8_report; } 2>/dev/null' EXIT",
  'eval "$__mcpv8_script"',
  // The script may have replaced the trap.
  "{ __mcpv8_status=$?; set +x; __mcpv8_report; } 2>/dev/null",
  'exit "$__mcpv8_status"',
].join("; ");

// Paths and values are arbitrary bytes, so they are stored as Latin-1 strings.
let directory = ROOT;
/**
 * The variables that differ from the operator's environment, which may change between runs. `null` means unset.
 * @type {Map<string, string | null>}
 */
let variables = new Map();

/** @param {string} text */
const quote = (text) => `'${text.replaceAll("'", "'\\''")}'`;

const restoreScript = () => {
  const lines = [];
  if (directory !== ROOT) {
    const warning = quote(`bash: ${directory} is no longer accessible; the working directory is ${ROOT}`);
    lines.push(`cd -- ${quote(directory)} 2>/dev/null || echo ${warning}`);
  }
  for (const [name, value] of variables) {
    // A read-only variable such as UID can be exported, but not assigned.
    lines.push(value === null ? `unset ${name}` : `command export ${name}=${quote(value)} 2>/dev/null || export ${name}`);
  }
  return `${lines.join("\n")}\n`;
};

/** @typedef {{ directory: string, exported: Map<string, string>, reason: string }} Report */

/** @param {string[]} fields @returns {Report} */
const parseReport = ([directory, ...assignments]) => {
  const report = { directory, exported: new Map(), reason: "" };
  for (const assignment of assignments) {
    const name = assignment.slice(0, assignment.indexOf("="));
    const value = assignment.slice(name.length + 1);
    if (name === REASON) report.reason = value;
    else if (NAME.test(name) && !UNSAVED_NAME.test(name)) report.exported.set(name, value);
  }
  return report;
};

/** Reads the wrapper's standard error, and keeps its first report and the latest one after that. */
class ReportReader {
  /** @type {Report | undefined} */
  first;
  /** @type {Report | undefined} */
  last;
  isTooLarge = false;
  #before = "";
  #rest = "";

  /** @param {Uint8Array} bytes */
  write(bytes) {
    if (this.isTooLarge) return;
    const texts = (this.#rest + Buffer.from(bytes).toString("latin1")).split("\0=\0");
    this.isTooLarge = texts.some((text) => text.length > REPORT_BYTES_MAX);
    this.#rest = texts.pop() ?? "";
    for (const text of texts) {
      const [before, ...fields] = text.split("\0");
      if (fields.length === 0) continue;
      if (this.first === undefined) {
        this.#before = before;
        this.first = parseReport(fields);
      } else {
        this.last = parseReport(fields);
      }
    }
  }

  /** The text around the reports, which comes from the sandbox, the start of bash and the proxy. */
  messages() {
    return Buffer.from(this.#before + this.#rest.split("\0", 1)[0], "latin1").toString().trimEnd();
  }
}

/**
 * Saves the reported state, and returns a warning if it is not the script's final state.
 * @param {ReportReader} reports
 * @param {number} exitCode
 * @returns {string | undefined}
 */
const saveState = ({ first, last }, exitCode) => {
  const cause = "the shell ended without reporting its state, for example because it was killed or closed all its descriptors";
  if (first === undefined || last === undefined) return `${cause}; the working directory and exported variables were not saved`;
  directory = last.directory.startsWith("/") ? last.directory : ROOT;
  variables = new Map();
  for (const name of first.exported.keys()) if (!last.exported.has(name)) variables.set(name, null);
  for (const [name, value] of last.exported) if (first.exported.get(name) !== value) variables.set(name, value);
  if (last.reason === "" || (last.reason === "exec" && exitCode !== KILLED_EXIT_CODE)) return undefined;
  return `${cause}; the working directory and exported variables were saved as they were at the last \`${last.reason}\``;
};

/**
 * Runs a script and prints its output.
 * @param {string} script
 * @returns {import("./remote").CommandEnd & { warning: string | undefined }}
 */
exports.runScript = (script) => {
  const decoder = new StringDecoder("utf8");
  const reports = new ReportReader();
  const isStateKept = host.shared[internal.PACKING] === PACKING_AT_THE_END;
  const setup = restoreScript() + hooksFor(script, isStateKept);
  const input = Buffer.concat([Buffer.from(`${setup}\0`, "latin1"), Buffer.from(script)]);
  /** @param {number} fd @param {Uint8Array} bytes */
  const onOutput = (fd, bytes) => {
    if (fd === 1) print(LOG_LEVEL, decoder.write(bytes), true);
    else reports.write(bytes);
  };
  const { code, signal, error } = runCommandSync({ file: "bash", args: ["-c", WRAPPER], cwd: ROOT, input }, onOutput);
  print(LOG_LEVEL, decoder.end(), true);
  const messages = reports.messages();
  if (messages !== "") print(LOG_LEVEL, messages);
  let warning;
  if (reports.isTooLarge) print(LOG_LEVEL, "bash: the exported variables are too large and were not saved");
  else if (error === undefined && code !== null) warning = saveState(reports, code);
  return { code, signal, error, warning: isStateKept ? warning : undefined };
};
