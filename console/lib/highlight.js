// Splits JavaScript and TypeScript into tokens for highlighting. A mistake only affects a colour.

const KEYWORDS =
  "as async await break case catch class const continue default delete do else enum export extends finally for from " +
  "function if import in instanceof interface let new of return static switch throw try typeof var void while yield";

const PATTERNS = {
  comment: /\/\/.*|\/\*[\s\S]*?(?:\*\/|$)/,
  string: /"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?|`(?:\\[\s\S]|[^`\\])*`?/,
  regexp: /(?<=[=(,:!&|?] ?)\/(?:\\.|[^/\\\n]){1,200}\/[a-z]*/,
  number: /\b(?:\d[\w.]*|true|false|null|undefined|NaN|Infinity)\b/,
  keyword: new RegExp(`(?<![\\w$][.])\\b(?:${KEYWORDS.replaceAll(" ", "|")})\\b`),
  call: /[A-Za-z_$][\w$]*(?=\()/,
  plain: /[A-Za-z_$][\w$]*/,
};
const KINDS = Object.keys(PATTERNS);
const TOKEN = new RegExp(Object.values(PATTERNS).map((pattern) => `(${pattern.source})`).join("|"), "g");

/** Longer code is not highlighted, so that typing and scrolling stay fast. */
const HIGHLIGHT_CHARS_MAX = 30_000;

/**
 * Returns tokens whose texts add up to `code`.
 * @param {string} code
 */
export function tokenize(code) {
  const tokens = [];
  let end = 0;
  for (const match of code.length > HIGHLIGHT_CHARS_MAX ? [] : code.matchAll(TOKEN)) {
    const kind = KINDS[match.slice(1).findIndex(Boolean)];
    if (kind === "plain") continue;
    tokens.push({ kind: "plain", text: code.slice(end, match.index) }, { kind, text: match[0] });
    end = match.index + match[0].length;
  }
  tokens.push({ kind: "plain", text: code.slice(end) });
  return tokens;
}
