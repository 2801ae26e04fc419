/**
 * Lists the lines that match a regular expression. Links are followed only if `path` names them.
 * @param {import("./harness.js").Workspace} workspace
 * @param {{pattern: string, path: string | null}} input
 * @returns {string}
 */
export default function grep({ fs, path, resolve, display, readBytes, fail }, input) {
  const MATCHES_MAX = 500;
  const LINE_CHARS_MAX = 300;
  const SKIPPED = ["node_modules", ".git", ".venv"];
  const Expression = /** @type {RegExpConstructor} */ (/./.constructor);
  const ignoresCase = input.pattern.startsWith("(?i)");
  const expression = new Expression(input.pattern.slice(ignoresCase ? 4 : 0), ignoresCase ? "i" : "");
  const root = resolve(input.path);
  const stats = fs.statSync(root, { throwIfNoEntry: false }) ?? fail(`${display(root)} does not exist.`);
  const rows = [];
  let unsearched = 0;
  for (const file of stats.isDirectory() ? walk(root) : [root]) {
    let text = "";
    try {
      text = readBytes(file).toString();
    } catch (error) {
      if (file === root) throw error;
      unsearched++;
    }
    const lines = text.replace(/^\uFEFF/, "").split(/\r?\n/);
    if (lines.at(-1) === "") lines.pop();
    for (const [index, line] of lines.entries()) {
      const column = line.search(expression);
      if (column < 0) continue;
      if (rows.length === MATCHES_MAX) return `${rows.join("\n")}\n[more matches; narrow the pattern or the path]`;
      rows.push(`${display(file)}:${index + 1}:${excerpt(line, column)}`);
    }
  }
  if (rows.length === 0) rows.push("No matches.");
  if (unsearched > 0) rows.push(`[binary, very large or unreadable files that were not searched: ${unsearched}]`);
  return rows.join("\n");

  /** @param {string} directory @returns {Generator<string>} */
  function* walk(directory) {
    /** @type {{name: string, isFile(): boolean, isDirectory(): boolean}[]} */
    const entries = fs.readdirSync(directory, { withFileTypes: true });
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      if (entry.isFile()) yield path.join(directory, entry.name);
      else if (entry.isDirectory() && !SKIPPED.includes(entry.name)) yield* walk(path.join(directory, entry.name));
    }
  }

  /** @param {string} line @param {number} column */
  function excerpt(line, column) {
    if (line.length <= LINE_CHARS_MAX) return line;
    const start = column > LINE_CHARS_MAX / 2 ? column - LINE_CHARS_MAX / 2 : 0;
    const end = start + LINE_CHARS_MAX;
    return `${start > 0 ? "…" : ""}${line.slice(start, end)}${end < line.length ? "…" : ""}`;
  }
}
