/** @typedef {{start: number, end: number}} Span */
/** @typedef {Span & {replacement: string}} Change */

/**
 * Replaces text in a file, and returns the diff.
 *
 * `read` hides line endings, so a line feed in `old_string` also matches CRLF. Without such a match, a single edit may
 * match whole lines that differ in trailing blanks and in the style of quotes and dashes. In both cases, the text that
 * `old_string` and `new_string` have in common keeps the file's bytes.
 * @param {import("./harness.js").Workspace} workspace
 * @param {{file_path: string, old_string: string, new_string: string, replace_all: boolean | null}} input
 * @returns {string}
 */
export default function edit({ fs, resolve, display, readBytes, fail }, { file_path, old_string, new_string, replace_all }) {
  const HUNKS_MAX = 20;
  const COMPARISONS_MAX = 1_000_000;
  const file = resolve(file_path);
  const name = display(file);
  if (old_string === "") fail("old_string must not be empty. Use write to create a file.");
  if (old_string === new_string) fail("old_string and new_string are the same.");
  const bytes = readBytes(file);
  /** @type {string} */
  const text = bytes.toString();
  if (!bytes.equals(bytes.constructor.from(text))) fail(`${name} is not UTF-8, so an edit would damage it. Use run_js.`);

  const exact = findExactly();
  const isLoose = exact.length === 0 && !replace_all;
  const matches = isLoose ? findLines() : exact;
  if (matches.length === 0) fail(`old_string was not found in ${name}. Read the file, and copy the text without the line numbers.`);
  if (matches.length > 1 && !replace_all) {
    const lines = matches.slice(0, 10).map(({ start }) => lineNumber(start));
    const remedy = isLoose ? "Add context." : "Add context, or set replace_all.";
    fail(`old_string occurs ${matches.length} times in ${name} (lines ${lines.join(", ")}). ${remedy}`);
  }
  const spans = matches.map((span) => ({ ...span, replacement: replacementOf(span) }));
  const edited = replace(0, text.length, spans);
  if (edited === text) fail(`${name} already has new_string there, so nothing changed.`);
  fs.writeFileSync(file, edited);
  if (fs.readFileSync(file, "utf8") !== edited) fail(`${name} was not written correctly. Undo any changes that run_js made to node:fs.`);
  const count = spans.length === 1 ? "1 occurrence" : `${spans.length} occurrences`;
  const note = isLoose ? ", ignoring differences in line ends, quotes and dashes" : "";
  return `Replaced ${count} in ${name}${note}.\n${diff()}`;

  /** @param {string} source */
  function withLineFeeds(source) {
    return source.replaceAll("\r\n", "\n");
  }

  /** Each line includes its ending. @param {string} source @returns {string[]} */
  function linesOf(source) {
    return source.match(/[^\n]*\n|[^\n]+/g) ?? [];
  }

  /** @returns {Span[]} */
  function findExactly() {
    const haystack = old_string.includes("\r") ? text : withLineFeeds(text);
    /** Returns a function that converts ascending offsets in `haystack` to offsets in `text`. */
    const converter = () => {
      let removed = 0;
      let next = haystack.length < text.length ? text.indexOf("\r\n") : -1;
      return (/** @type {number} */ offset) => {
        for (; next >= 0 && next < offset + removed; removed++) next = text.indexOf("\r\n", next + 2);
        return offset + removed;
      };
    };
    const toStart = converter();
    const toEnd = converter();
    // Overlapping matches make a single replacement ambiguous.
    const step = replace_all ? old_string.length : 1;
    const found = [];
    for (let start = haystack.indexOf(old_string); start >= 0; start = haystack.indexOf(old_string, start + step)) {
      found.push({ start: toStart(start), end: toEnd(start + old_string.length) });
    }
    return found;
  }

  /** @param {string} line */
  function normalize(line) {
    return line
      .replace(/[\u2018-\u201B]/g, "'")
      .replace(/[\u201C-\u201F]/g, '"')
      .replace(/[\u2010-\u2015\u2212]/g, "-")
      .replace(/[\u00A0\u202F]/g, " ")
      .trimEnd();
  }

  /** Finds whole lines loosely. A span includes the ending of its last line. @returns {Span[]} */
  function findLines() {
    const wanted = linesOf(old_string).map(normalize);
    // In text that has nothing else, the style of a quote, dash or blank is what the model means.
    if (!wanted.some((line) => /[^\s'"-]/.test(line))) return [];
    const startsWithEnding = /^\r?\n/.test(old_string);
    const starts = [text.startsWith("\uFEFF") ? 1 : 0];
    const lines = linesOf(text.slice(starts[0]));
    for (const [index, line] of lines.entries()) starts.push(starts[index] + line.length);
    const normalized = lines.map(normalize);
    return lines.flatMap((line, first) => {
      if (!wanted.every((part, index) => part === normalized[first + index] || (index === 0 && startsWithEnding))) return [];
      return [{ start: starts[first] + (startsWithEnding ? line.search(/\r?\n/) : 0), end: starts[first + wanted.length] }];
    });
  }

  /** Gives new text the line ending that the file has at `offset`. @param {string} source @param {number} offset */
  function withLocalEndings(source, offset) {
    if (!source.includes("\n")) return source;
    const next = text.indexOf("\n", offset);
    const isCrlf = text[(next >= 0 ? next : text.lastIndexOf("\n")) - 1] === "\r";
    return isCrlf ? source.replace(/\r?\n/g, "\r\n") : source;
  }

  /** @param {Span} span */
  function replacementOf({ start, end }) {
    const matched = text.slice(start, end);
    // A model that writes a carriage return chooses the line endings itself.
    if (!isLoose && (old_string.includes("\r") || new_string.includes("\r"))) return new_string;
    if (!isLoose && !old_string.includes("\n")) return withLocalEndings(new_string, start);
    const hasOneEnding = withLocalEndings("\n", start) === withLocalEndings("\n", end - 1);
    if (hasOneEnding && matched === withLocalEndings(old_string, start)) return withLocalEndings(new_string, start);
    const ending = isLoose && !old_string.endsWith("\n") ? "\n" : "";
    const before = withLineFeeds(old_string) + ending;
    const merged = merge(before, withLineFeeds(new_string) + ending, offsetsOf(before, matched, start));
    return isLoose && !matched.endsWith("\n") ? merged.replace(/\r?\n$/, "") : merged;
  }

  /**
   * The offset in the file of each character of `before`, and of its end. Extra trailing blanks count as part of the
   * line's ending.
   * @param {string} before @param {string} matched @param {number} start
   */
  function offsetsOf(before, matched, start) {
    const originals = linesOf(matched);
    const offsets = [];
    let lineStart = start;
    for (const [index, line] of linesOf(before).entries()) {
      const width = originals[index].replace(/\r?\n$/, "").length;
      for (let column = 0; column < line.length; column++) offsets.push(lineStart + (column < width ? column : width));
      lineStart += originals[index].length;
    }
    return [...offsets, lineStart];
  }

  /**
   * Returns `after`, with the file's text for the lines and words that it shares with `before`.
   * @param {string} before @param {string} after @param {number[]} offsets
   */
  function merge(before, after, offsets) {
    const wordsOf = (/** @type {string} */ source) => source.match(/\w+|./gsu) ?? [];
    const pairs = align(linesOf(before), linesOf(after)).flatMap(([from, to]) => (from === to ? [[from, to]] : align(wordsOf(from), wordsOf(to))));
    let position = 0;
    const parts = pairs.map(([from, to]) => {
      const start = offsets[position];
      position += from.length;
      if (from !== to) return withLocalEndings(to, start);
      const original = text.slice(start, offsets[position]);
      // The file's last line may have no ending.
      return to.endsWith("\n") && !original.endsWith("\n") ? original + withLocalEndings("\n", start) : original;
    });
    return parts.join("");
  }

  /**
   * Divides two texts into pairs of equal and of differing parts, along the longest common subsequence of their tokens.
   * @param {string[]} left @param {string[]} right
   * @returns {string[][]}
   */
  function align(left, right) {
    if (left.length * right.length > COMPARISONS_MAX) {
      fail(`old_string differs from ${name} in line ends, quotes or dashes, and is too long to preserve them. Make smaller edits.`);
    }
    const lengths = [...left, ""].map(() => [...right, ""].map(() => 0));
    for (let row = left.length - 1; row >= 0; row--) {
      for (let column = right.length - 1; column >= 0; column--) {
        const below = lengths[row + 1][column];
        const beside = lengths[row][column + 1];
        if (left[row] === right[column]) lengths[row][column] = lengths[row + 1][column + 1] + 1;
        else lengths[row][column] = below > beside ? below : beside;
      }
    }
    const pairs = [["", ""]];
    for (let row = 0, column = 0; row < left.length || column < right.length; ) {
      const differing = pairs[pairs.length - 1];
      if (left[row] === right[column]) pairs.push([left[row++], right[column++]], ["", ""]);
      else if (row < left.length && lengths[row + 1][column] === lengths[row][column]) differing[0] += left[row++];
      else differing[1] += right[column++];
    }
    return pairs;
  }

  /** The text between two offsets after the given changes. @param {number} from @param {number} to @param {Change[]} within */
  function replace(from, to, within) {
    let result = "";
    let position = from;
    for (const { start, end, replacement } of within) {
      result += text.slice(position, start) + replacement;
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
    /** @type {(Span & {spans: Change[]})[]} */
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

  /** @param {(Span & {spans: Change[]})[]} regions */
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
