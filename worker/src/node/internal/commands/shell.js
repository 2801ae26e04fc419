// Runs the script of a `bash` run. The working directory and the exported variables are kept here, in the session's
// memory, so they are committed, forked and rewound with everything else.

const { Buffer } = require("node:buffer");
const { runCommandSync } = require("internal:commands/command");
const { scriptOptions } = require("internal:commands/remote");
const { secretChecks } = require("internal:commands/secrets");
const { ALL_NAMES, PROCESS, REASON, hooksFor } = require("internal:commands/shell_hooks");
const { ROOT } = require("internal:cwd");
const otherDirectories = require("internal:workspace/other_directories");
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
const NAMED_PROCESSES_MAX = 5;
/** So much of a failed script's output is searched for missing files. */
const LAST_OUTPUT_BYTES = 2048;

/**
 * `ScriptOptions` in `crates/runs/src/run/commands/options.rs`.
 * @typedef {{ env: Record<string, string>, cwd: string | null, separate_output: boolean, keep_processes: boolean | undefined }} ScriptOptions
 */

// The wrapper merges the script's standard error into its standard output, which keeps the two in order and frees the
// original standard error for reports. A report is a list of NUL-terminated fields: an empty one, the directory, the
// exported variables, and "=". The first report precedes the restored state, and the last follows the script.
// The wrapper is one line, so that bash reports the script's own line numbers. Its text must never change, because a
// replay finds a command in the call journal by a hash of its arguments. `shell_hooks.js` extends it through the input.
//
// With options, the script ends at a NUL, and the node appends its standard input. With `separate_output`, the node
// provides descriptor 3 for the reports.
/** @param {ScriptOptions | undefined} options */
const wrapperFor = (options) => [
  options?.separate_output ? "exec 199>&3 3>&-" : "exec 199>&2 2>&1",
  "__mcpv8_report() { local - __mcpv8_name; set +eu",
  `builtin printf '\\0%s\\0' "\${PWD-}"`,
  `for __mcpv8_name in ${ALL_NAMES}`,
  `do if [[ \${!__mcpv8_name@a} == *x* ]]; then builtin printf '%s=%s\\0' "$__mcpv8_name" "\${!__mcpv8_name-}"; fi; done`,
  "builtin printf '=\\0'; } >&199",
  "IFS= read -r -d '' __mcpv8_restore",
  options === undefined ? "IFS= read -r -N 2147483647 __mcpv8_script; exec </dev/null" : "IFS= read -r -d '' __mcpv8_script",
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

/** @param {string} text */
const toLatin1 = (text) => Buffer.from(text).toString("latin1");

/** @param {string} text */
const fromLatin1 = (text) => Buffer.from(text, "latin1").toString();

/** @param {string | null} cwd @param {[string, string][]} env */
const restoreScript = (cwd, env) => {
  const lines = [];
  if (cwd !== null) {
    lines.push(`cd -- ${quote(toLatin1(cwd.startsWith("/") ? cwd : `${ROOT}/${cwd}`))} || __mcpv8_script='exit 1'`);
  } else if (directory !== ROOT) {
    const warning = quote(`bash: ${directory} is no longer accessible; the working directory is ${ROOT}`);
    lines.push(`cd -- ${quote(directory)} 2>/dev/null || echo ${warning} >&2`);
  }
  const restored = new Map(variables);
  for (const [name, value] of env) if (NAME.test(name)) restored.set(name, toLatin1(value));
  for (const [name, value] of restored) {
    // A read-only variable such as UID can be exported, but not assigned.
    lines.push(value === null ? `unset ${name}` : `command export ${name}=${quote(value)} 2>/dev/null || export ${name}`);
  }
  return `${lines.join("\n")}\n`;
};

/** @typedef {{ directory: string, exported: Map<string, string>, reason: string, processes: string[] }} Report */

/** @param {string[]} fields @returns {Report} */
const parseReport = ([directory, ...assignments]) => {
  /** @type {Report} */
  const report = { directory, exported: new Map(), reason: "", processes: [] };
  for (const assignment of assignments) {
    const name = assignment.slice(0, assignment.indexOf("="));
    const value = assignment.slice(name.length + 1);
    if (name === REASON) report.reason = value;
    else if (name === PROCESS) report.processes.push(fromLatin1(value));
    else if (NAME.test(name) && !UNSAVED_NAME.test(name)) report.exported.set(name, value);
  }
  return report;
};

/** Reads the wrapper's reports, and keeps the first and the latest one after that. */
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
    return fromLatin1(this.#before + this.#rest.split("\0", 1)[0]).trimEnd();
  }
}

/**
 * Saves the reported state, and returns a warning if it is not the script's final state.
 * @param {ReportReader} reports
 * @param {number} exitCode
 * @param {string[]} temporary the variables that keep their saved values; `PWD` stands for the directory
 * @returns {string | undefined}
 */
const saveState = ({ first, last }, exitCode, temporary) => {
  const cause = "the shell ended without reporting its state, for example because it was killed or closed all its descriptors";
  if (first === undefined || last === undefined) return `${cause}; the working directory and exported variables were not saved`;
  if (!temporary.includes("PWD")) directory = last.directory.startsWith("/") ? last.directory : ROOT;
  otherDirectories.setShellDirectory(fromLatin1(directory));
  const saved = variables;
  variables = new Map();
  for (const name of first.exported.keys()) if (!last.exported.has(name)) variables.set(name, null);
  for (const [name, value] of last.exported) if (first.exported.get(name) !== value) variables.set(name, value);
  for (const name of temporary) {
    const value = saved.get(name);
    if (value === undefined) variables.delete(name);
    else variables.set(name, value);
  }
  if (last.reason === "" || (last.reason === "exec" && exitCode !== KILLED_EXIT_CODE)) return undefined;
  return `${cause}; the working directory and exported variables were saved as they were at the last \`${last.reason}\``;
};

/** @param {string[]} names @param {boolean} isInSession */
const backgroundWarning = (names, isInSession) => {
  const subject = names.length === 1 ? "1 background process was" : `${names.length} background processes were`;
  const list = [...new Set(names)].slice(0, NAMED_PROCESSES_MAX).join(", ");
  const remedy =
    isInSession && internal.features().keeps_processes
      ? "Pass `keep_processes` to keep them running, or use `wait`"
      : "Start a server and its client in one command, or use `wait`";
  return `${subject} ended with the command (${list}). ${remedy}`;
};

/**
 * Runs a script and prints its output.
 * @param {string} script
 * @returns {import("./remote").CommandEnd & { warning: string | undefined, notes: string[] }}
 */
exports.runScript = (script) => {
  const options = scriptOptions();
  const cwd = options?.cwd ?? null;
  const env = Object.entries(options?.env ?? {});
  // One for each descriptor from 1 that carries the script's output. The next descriptor carries the reports.
  const decoders = [new StringDecoder("utf8")];
  if (options?.separate_output) decoders.push(new StringDecoder("utf8"));
  const reports = new ReportReader();
  const isStateKept = host.shared[internal.PACKING] === PACKING_AT_THE_END;
  const setup = restoreScript(cwd, env) + secretChecks(script) + hooksFor(script, isStateKept);
  const text = options === undefined ? script : `${script.replaceAll("\0", "")}\0`;
  const command = {
    purpose: /** @type {const} */ ("script"),
    file: "bash",
    args: ["-c", wrapperFor(options)],
    cwd: ROOT,
    // Bash passes such variables on to programs, but cannot set them.
    env: Object.fromEntries(env.filter(([name]) => !NAME.test(name))),
    input: Buffer.concat([Buffer.from(`${setup}\0`, "latin1"), Buffer.from(text)]),
  };
  let lastOutput = Buffer.alloc(0);
  /** @param {number} fd @param {Uint8Array} bytes */
  const onOutput = (fd, bytes) => {
    if (fd <= decoders.length) lastOutput = Buffer.concat([lastOutput, bytes.subarray(-LAST_OUTPUT_BYTES)]).subarray(-LAST_OUTPUT_BYTES);
    if (fd <= decoders.length) print(LOG_LEVEL, decoders[fd - 1].write(bytes), true);
    else reports.write(bytes);
  };
  const { code, signal, error, isKept } = runCommandSync(command, onOutput);
  for (const decoder of decoders) print(LOG_LEVEL, decoder.end(), true);
  /** @type {string[]} */
  const notes = [];
  /** @param {string} message */
  const addMessage = (message) => (options?.separate_output ? notes.push(message) : print(LOG_LEVEL, message));
  const messages = reports.messages();
  if (messages !== "") addMessage(messages);
  const temporary = env.map(([name]) => name).concat(cwd === null ? [] : ["PWD", "OLDPWD"]);
  let warning;
  if (reports.isTooLarge) addMessage("bash: the exported variables are too large and were not saved");
  else if (error === undefined && code !== null) warning = saveState(reports, code, temporary);
  const directoryHint = code !== 0 && cwd === null && otherDirectories.hintForOutput(lastOutput.toString());
  if (directoryHint) notes.push(directoryHint);
  const endsProcesses = !isKept && !options?.keep_processes;
  if (endsProcesses && reports.last?.processes.length) notes.push(backgroundWarning(reports.last.processes, isStateKept));
  return { code, signal, error, warning: isStateKept ? warning : undefined, notes };
};
