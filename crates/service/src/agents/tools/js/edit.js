/** @typedef {{start: number, end: number}} Span */

/**
 * Replaces text in a file, and returns the diff.
 *
 * An exact match wins. Without one, the search ignores trailing blanks, line endings and the style of quotes and dashes.
 * Everything outside the match stays as it is, byte for byte.
 * @param {import("./harness.js").Workspace} workspace
 * @param {{file_path: string, old_string: string, new_string: string, replace_all: boolean | null}} input
 * @returns {string}
 */
export default function edit({ fs, resolve, display, readBytes, fail }, { file_path, old_string, new_string, replace_all }) {
  const HUNKS_MAX = 20;
  const file = resolve(file_path);
  const name = display(file);
  if (old_string === "") fail("old_string must not be empty. Use write to create a file.");
  if (old_string === new_string) fail("old_string and new_string are the same.");
  const bytes = readBytes(file);
  /** @type {string} */
  const text = bytes.toString();
  if (!bytes.equals(bytes.constructor.from(text))) fail(`${name} is not UTF-8, so an edit would damage it. Use run_js.`);

  const exact = find(text, old_string);
  const spans = exact.length > 0 ? exact : findLoosely();
  if (spans.length === 0) fail(`old_string was not found in ${name}. Read the file, and copy the text without the line numbers.`);
  if (spans.length > 1 && !replace_all) {
    const lines = spans.slice(0, 10).map(({ start }) => lineNumber(start));
    fail(`old_string occurs ${spans.length} times in ${name} (lines ${lines.join(", ")}). Add context, or set replace_all.`);
  }
  fs.writeFileSync(file, replace(0, text.length, spans));
  const count = spans.length === 1 ? "1 occurrence" : `${spans.length} occurrences`;
  const note = exact.length > 0 ? "" : ", ignoring differences in line ends, quotes and dashes";
  return `Replaced ${count} in ${name}${note}.\n${diff()}`;

  /** @param {string} haystack @param {string} needle @returns {Span[]} */
  function find(haystack, needle) {
    // Overlapping matches make a single replacement ambiguous.
    const step = replace_all ? needle.length : 1;
    const found = [];
    for (let start = haystack.indexOf(needle); start >= 0; start = haystack.indexOf(needle, start + step)) {
      found.push({ start, end: start + needle.length });
    }
    return found;
  }

  /** Each normalized line is a prefix of its original, apart from single characters. @param {string} source */
  function normalizedLines(source) {
    const lines = source
      .replace(/[\u2018-\u201B]/g, "'")
      .replace(/[\u201C-\u201F]/g, '"')
      .replace(/[\u2010-\u2015\u2212]/g, "-")
      .replace(/[\u00A0\u202F]/g, " ")
      .split("\n");
    return lines.map((line, index) => (index < lines.length - 1 ? line.trimEnd() : line));
  }

  /** @returns {Span[]} */
  function findLoosely() {
    const lines = normalizedLines(text);
    let [line, normalizedStart, originalStart] = [0, 0, 0];
    /** Offsets must be converted in ascending order. @param {number} offset */
    const original = (offset) => {
      while (offset > normalizedStart + lines[line].length) {
        normalizedStart += lines[line++].length + 1;
        originalStart = text.indexOf("\n", originalStart) + 1;
      }
      return originalStart + offset - normalizedStart;
    };
    const found = find(lines.join("\n"), normalizedLines(old_string).join("\n"));
    // Several matches without `replace_all` may overlap, but then only their starts are reported.
    const needsEnds = replace_all || found.length === 1;
    return found.map(({ start, end }) => ({ start: original(start), end: needsEnds ? original(end) : end }));
  }

  /** The text between two offsets after replacing the given spans. @param {number} from @param {number} to @param {Span[]} within */
  function replace(from, to, within) {
    let [result, position] = ["", from];
    for (const { start, end } of within) {
      const next = text.indexOf("\n", start);
      const isCrlf = text[(next >= 0 ? next : text.lastIndexOf("\n")) - 1] === "\r";
      // A match that starts at a line feed replaces the whole line ending.
      result += text.slice(position, isCrlf && next === start ? start - 1 : start);
      result += isCrlf ? new_string.replace(/\r?\n/g, "\r\n") : new_string;
      position = end;
    }
    return result + text.slice(position, to);
  }

  /** @param {number} offset */
  function lineNumber(offset) {
    return text.slice(0, offset).split("\n").length;
  }

  /** One hunk for each run of changed lines. */
  function diff() {
    /** @type {(Span & {spans: Span[]})[]} */
    const regions = [];
    for (const span of spans) {
      const last = regions.at(-1);
      if (last && span.start <= last.end) {
        last.spans.push(span);
        if (span.end > last.end) last.end = lineEnd(span.end);
      } else if (regions.length < HUNKS_MAX) {
        const start = span.start > 0 ? text.lastIndexOf("\n", span.start - 1) + 1 : 0;
        regions.push({ start, end: lineEnd(span.end), spans: [span] });
      } else {
        return `${hunks(regions)}\n[more changes are not shown]`;
      }
    }
    return hunks(regions);
  }

  /** @param {number} offset */
  function lineEnd(offset) {
    const end = text.indexOf("\n", offset);
    return end >= 0 ? end : text.length;
  }

  /** @param {(Span & {spans: Span[]})[]} regions */
  function hunks(regions) {
    let added = 0;
    const rows = regions.flatMap((region) => {
      const [before, after] = [text.slice(region.start, region.end), replace(region.start, region.end, region.spans)].map((it) =>
        it.split("\n").map((line) => line.replace(/\r$/, "")),
      );
      const first = lineNumber(region.start);
      const header = `@@ -${first},${before.length} +${first + added},${after.length} @@`;
      added += after.length - before.length;
      let [head, tail] = [0, 0];
      const canGrow = () => head + tail < before.length && head + tail < after.length;
      while (canGrow() && before[head] === after[head]) head++;
      while (canGrow() && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
      return [
        header,
        ...before.slice(0, head).map((line) => ` ${line}`),
        ...before.slice(head, before.length - tail).map((line) => `-${line}`),
        ...after.slice(head, after.length - tail).map((line) => `+${line}`),
        ...before.slice(before.length - tail).map((line) => ` ${line}`),
      ];
    });
    return rows.join("\n");
  }
}
