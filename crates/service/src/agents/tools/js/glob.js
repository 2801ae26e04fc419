/**
 * Lists the paths that match a pattern.
 * @param {import("./harness.js").Workspace} workspace
 * @param {{pattern: string, path: string | null}} input
 * @returns {string}
 */
export default function glob({ fs, path, resolve, display, fail }, input) {
  const PATHS_MAX = 1000;
  const cwd = resolve(input.path);
  if (!fs.statSync(cwd, { throwIfNoEntry: false })?.isDirectory()) fail(`${display(cwd)} is not a directory.`);
  const exclude = ["node_modules", ".git", ".venv"].filter((name) => !input.pattern.includes(name));
  /** @param {string} match */
  const isExcluded = (match) => match.split("/").some((name) => exclude.includes(name));
  /** @type {string[]} */
  const matches = fs.globSync(input.pattern, { cwd, exclude: isExcluded });
  const files = matches.filter((match) => match !== "." && !isExcluded(match)).sort();
  if (files.length === 0) return "No files match. Start the pattern with **/ to search subdirectories.";
  const rows = files.slice(0, PATHS_MAX).map((match) => {
    const file = path.resolve(cwd, match);
    return display(file) + (fs.lstatSync(file).isDirectory() ? "/" : "");
  });
  if (files.length > PATHS_MAX) rows.push(`[${files.length - PATHS_MAX} more paths; narrow the pattern]`);
  return rows.join("\n");
}
