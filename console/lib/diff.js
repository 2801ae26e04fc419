// Parses unified diffs.

/**
 * @typedef {{ kind: string, text: string, oldNumber?: number, newNumber?: number }} PatchLine
 * @typedef {{ name: string, change: string, hunks: string, note: string, added: number, removed: number, identity: string }} FileDiff
 *   Two diffs have the same `identity` if they make the same change to the same file.
 */

/** @type {Record<string, string>} */
const LINE_KINDS = { "+": "added", "-": "removed", "@": "hunk", "\\": "hunk" };

/**
 * Classifies and numbers the lines of hunks. Lines before the first hunk header have no numbers.
 * @param {string} hunks
 * @returns {PatchLine[]}
 */
export function patchLines(hunks) {
  /** @type {{ old: number, new: number } | undefined} */
  let next;
  return hunks.split("\n").map((text) => {
    const kind = LINE_KINDS[text[0]] ?? "context";
    const header = /^@@ -(\d+)\S* \+(\d+)/.exec(text);
    if (header) next = { old: Number(header[1]), new: Number(header[2]) };
    if (!next || kind === "hunk") return { kind, text };
    return { kind, text, oldNumber: kind === "added" ? undefined : next.old++, newNumber: kind === "removed" ? undefined : next.new++ };
  });
}

/** @param {string} line A `diff --git` line. The server reports no renames, so both paths are equal. */
function fileName(line) {
  const paths = line.slice("diff --git ".length);
  const path = paths.slice(0, (paths.length - 1) / 2);
  if (!path.startsWith('"')) return path.slice("a/".length);
  return path.slice('"a/'.length, -1).replace(/(?:\\[0-7]{3})+/g, (escapes) => {
    return new TextDecoder().decode(Uint8Array.from(escapes.split("\\").slice(1), (octal) => Number.parseInt(octal, 8)));
  });
}

/**
 * @param {string} section
 * @returns {FileDiff}
 */
function parseFile(section) {
  const [header] = section.split(/\n(?:@@|GIT binary patch)/, 1);
  const body = section.slice(header.length + 1);
  const hunks = body.startsWith("@@") ? body : "";
  const modes = /\nold mode (\d+)\nnew mode (\d+)/.exec(header);
  const notes = [modes && `Mode ${modes[1]} → ${modes[2]}`, /\n.* 120000\n/.test(header) && "Symbolic link", body && !hunks && "Binary file", !body && !modes && "Empty file"];
  return {
    name: fileName(header.split("\n", 1)[0]),
    change: header.includes("\nnew file") ? "added" : header.includes("\ndeleted file") ? "removed" : "changed",
    hunks,
    note: notes.filter(Boolean).join(". "),
    added: hunks.match(/\n\+/g)?.length ?? 0,
    removed: hunks.match(/\n-/g)?.length ?? 0,
    identity: header,
  };
}

/**
 * Splits a diff in Git's format into files. The patterns avoid the `m` flag, which would also start a line after a
 * carriage return or U+2028 in a file's contents.
 * @param {string} diff
 */
export function parseDiff(diff) {
  return diff ? diff.split(/(?<=\n)(?=diff --git )/).map(parseFile) : [];
}
