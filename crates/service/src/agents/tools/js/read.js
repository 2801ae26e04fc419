/**
 * Returns numbered lines. A page is small enough that it is never cut.
 * @param {import("./harness.js").Workspace} workspace
 * @param {{file_path: string, view_range: [number, number] | null}} input
 * @returns {string}
 */
export default function read({ resolve, readBytes, fail }, { file_path, view_range }) {
  const PAGE_CHARS_MAX = 28_000;
  const LINE_CHARS_MAX = 2000;
  const text = readBytes(resolve(file_path)).toString();
  if (text === "") return "(the file is empty)";
  const lines = text.replace(/^\uFEFF/, "").split(/\r?\n/);
  if (text.endsWith("\n")) lines.pop();
  const [first, end] = view_range ?? [1, 0];
  if (first < 1 || first > lines.length) fail(`view_range must start between 1 and ${lines.length}, the number of lines.`);
  if (end > 0 && end < first) fail("view_range must not end before it starts.");
  const last = end > 0 && end < lines.length ? end : lines.length;
  let page = "";
  for (let number = first; number <= last; number++) {
    const line = lines[number - 1];
    const omitted = line.length - LINE_CHARS_MAX;
    const row = `${number}\t${omitted > 0 ? `${line.slice(0, LINE_CHARS_MAX)} [${omitted} more characters]` : line}\n`;
    if (page.length + row.length > PAGE_CHARS_MAX) {
      return `${page}[The file has ${lines.length} lines. Continue with view_range [${number}, ${last}].]`;
    }
    page += row;
  }
  return page;
}
