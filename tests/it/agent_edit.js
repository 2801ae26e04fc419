// Checks that the `edit` tool changes only the text that a call names. `agent_clients.rs` runs this in a worker.

/**
 * @param {(workspace: any, input: any) => string} edit
 * @param {number} seed
 * @returns {Promise<number>} The number of random edits that were checked.
 */
export default async function check(edit, seed) {
  const ROUNDS = 2000;
  const FILE = `/tmp/edit-${seed}.txt`;
  const fs = await import("node:fs");
  const { isDeepStrictEqual } = await import("node:util");
  class Refusal extends Error {}
  const fail = (/** @type {string} */ message) => {
    throw new Refusal(message);
  };
  const workspace = { fs, resolve: String, display: String, readBytes: fs.readFileSync, fail };

  /**
   * @param {string | Uint8Array} content @param {string} old_string @param {string} new_string
   * @param {string | null} expected The file afterwards, or null if the edit must be refused.
   */
  function expect(content, old_string, new_string, expected, replace_all = false) {
    fs.writeFileSync(FILE, content);
    let isRefused = false;
    try {
      edit(workspace, { file_path: FILE, old_string, new_string, replace_all });
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      isRefused = true;
    }
    const actual = fs.readFileSync(FILE);
    if (isRefused === (expected === null) && isDeepStrictEqual(actual, Buffer.from(expected ?? content))) return;
    throw new Error(JSON.stringify({ seed, content, old_string, new_string, replace_all, expected, actual: `${actual}` }));
  }

  for (const all of [false, true]) {
    expect("let d = a - b; i--;", "—", ",", null, all);
    expect("a - b", "a —", "a +", null, all);
    expect("a b\n\n", "\u00a0", "", null, all);
    expect("a\nb", " \n", "", null, all);
    expect("-\n", "—", "", null, all);
    expect("it's", "’", "", null, all);
    expect(Buffer.from([0x61, 0xe9]), "a", "b", null, all);
    expect("\uFEFFa\rb\r\n", "a", "$&$'$`$$", "\uFEFF$&$'$`$$\rb\r\n", all);
    expect("a\r\nb\r\n", "\nb", "", "a\r\n", all);
  }
  expect("a - b\n", "a — b", "c", null, true);
  expect("aaa", "aa", "b", null);
  expect("a\nb a\r\nb", "a\nb", "c", null);
  expect("a\nb a\r\nb", "a\nb", "c\nd", "c\nd c\r\nd", true);
  expect("a\r\nb\n", "\r\n", "\n", "a\nb\n", true);
  expect("a\r\nb\n", "\n", "\r\n", "a\r\nb\r\n", true);
  expect("“a”  \r\nz", '"a"', '"a"\nb', "“a”  \r\nb\r\nz");
  expect("“a” ", '"a"', '"a"\nb', "“a” \nb");
  expect("“a”", '"a"', '"a"\n', "“a”\n");
  expect("x \n“a”\ny \n", 'x\n"a"\ny\n', "x\ny\n", "x \ny \n");

  let state = seed;
  const below = (/** @type {number} */ bound) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * bound);
  };
  const pick = (/** @type {string[]} */ choices) => choices[below(choices.length)];
  const punctuation = () => pick([" ", "“", "”", '"', "’", "—", "-", "\u00a0", "😀", "$&", "\\", "\t"]);
  /** The text as a careless model copies it. @param {string} line */
  const retype = (line) => line.replace(/[“”]/g, '"').replaceAll("’", "'").replaceAll("—", "-").replaceAll("\u00a0", " ").trimEnd();
  for (let round = 0; round < ROUNDS; round++) {
    const lines = Array.from({ length: 1 + below(8) }, (_, row) => `a${row}${punctuation()}b${row}${punctuation()}c${row}${pick(["", "", "  ", "\t"])}`);
    const endings = lines.map((_, row) => pick(row < lines.length - 1 ? ["\n", "\r\n"] : ["\n", "\r\n", ""]));
    const content = pick(["", "\uFEFF"]) + lines.map((line, row) => line + endings[row]).join("");
    const first = below(lines.length);
    const quoted = lines.slice(first, first + 1 + below(5));
    const isExact = below(2) === 0;
    const before = (isExact ? quoted : quoted.map(retype)).join("\n");
    const word = () => `${pick(["a", "b", "c"])}${first + below(quoted.length)}`;
    const words = [word(), word()];
    const rename = (/** @type {string} */ text) => text.replace(words[0], "x").replace(words[1], "renamed");
    expect(content, before, rename(before), rename(content), isExact && below(2) === 0);
  }
  fs.rmSync(FILE);
  return ROUNDS;
}
