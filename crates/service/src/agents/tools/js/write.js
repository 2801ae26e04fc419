/**
 * Creates or replaces a file. An existing file keeps its mode.
 * @param {import("./harness.js").Workspace} workspace
 * @param {{file_path: string, content: string}} input
 * @returns {string}
 */
export default function write({ fs, path, resolve, display }, { file_path, content }) {
  const file = resolve(file_path);
  const verb = fs.existsSync(file) ? "Replaced" : "Created";
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, content);
  return `${verb} ${display(file)} (${fs.statSync(file).size} bytes).`;
}
