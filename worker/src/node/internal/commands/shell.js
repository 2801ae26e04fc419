// Runs the script of a `bash` run. The working directory and the exported variables are kept here, in the session's
// memory, so they are committed, forked and rewound with everything else.

const { Buffer } = require("node:buffer");
const { runCommandSync } = require("internal:commands/command");
const { ROOT } = require("internal:cwd");
const { StringDecoder } = require("node:string_decoder");

const { print } = host;
const LOG_LEVEL = 0;
const REPORT_BYTES_MAX = 2 ** 20;
/** The shell maintains these variables itself, and `__mcpv8_` belongs to the wrapper. */
const UNSAVED_NAME = /^(_|PWD|SHLVL|SHELLOPTS|BASHOPTS|__mcpv8_.*)$/;
const NAME = /^[A-Za-z_]\w*$/;

/** Expands to the names of all variables. Unlike `$(compgen -e)`, it needs no process. */
const ALL_NAMES = [..."ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_"].map((first) => `"\${!${first}@}"`).join(" ");

// The wrapper merges the script's standard error into its standard output, which keeps the two in order and frees the
// original standard error for reports. A report is a list of NUL-terminated fields: an empty one, the directory, the
// exported variables, and "=". The first report precedes the restored state, and the last follows the script.
// The wrapper is one line, so that bash reports the script's own line numbers.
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
  for (const [name, value] of variables) lines.push(value === null ? `unset ${name}` : `export ${name}=${quote(value)}`);
  return `${lines.join("\n")}\n`;
};

/** @param {string[]} fields the fields after the text that preceded the first report */
const parseReports = (fields) => {
  const reports = [];
  for (let start = 0; fields.includes("=", start); start = fields.indexOf("=", start) + 2) {
    const end = fields.indexOf("=", start);
    /** @type {Map<string, string>} */
    const exported = new Map();
    for (const field of fields.slice(start + 1, end)) {
      const name = field.slice(0, field.indexOf("="));
      if (NAME.test(name) && !UNSAVED_NAME.test(name)) exported.set(name, field.slice(name.length + 1));
    }
    reports.push({ directory: fields[start], exported });
  }
  return reports;
};

/** @param {ReturnType<typeof parseReports>} reports */
const saveState = (reports) => {
  // After `exec` or a fatal signal there is no final report, and the earlier state stays.
  if (reports.length < 2) return;
  const [first, last] = [reports[0], reports[reports.length - 1]];
  directory = last.directory.startsWith("/") ? last.directory : ROOT;
  variables = new Map();
  for (const name of first.exported.keys()) if (!last.exported.has(name)) variables.set(name, null);
  for (const [name, value] of last.exported) if (first.exported.get(name) !== value) variables.set(name, value);
};

/**
 * Runs a script and prints its output.
 * @param {string} script
 * @returns {import("./remote").CommandEnd}
 */
exports.runScript = (script) => {
  const decoder = new StringDecoder("utf8");
  let reported = "";
  const input = Buffer.concat([Buffer.from(`${restoreScript()}\0`, "latin1"), Buffer.from(script)]);
  /** @param {number} fd @param {Uint8Array} bytes */
  const onOutput = (fd, bytes) => {
    if (fd === 1) print(LOG_LEVEL, decoder.write(bytes), true);
    else if (reported.length <= REPORT_BYTES_MAX) reported += Buffer.from(bytes).toString("latin1");
  };
  const { code, signal, error } = runCommandSync({ file: "bash", args: ["-c", WRAPPER], cwd: ROOT, input }, onOutput);
  print(LOG_LEVEL, decoder.end(), true);
  // Text before the first report comes from the sandbox or from the start of bash, and text after the last from the proxy.
  const [before, ...fields] = reported.split("\0");
  const messages = before + (fields.at(-2) === "=" ? fields.at(-1) : "");
  if (messages !== "") print(LOG_LEVEL, Buffer.from(messages, "latin1").toString().trimEnd());
  if (reported.length > REPORT_BYTES_MAX) print(LOG_LEVEL, "bash: the exported variables are too large and were not saved");
  else if (error === undefined) saveState(parseReports(fields));
  return { code, signal, error };
};
