// Splits code into tokens for highlighting. A mistake only affects a colour.

const KEYWORDS =
  "as async await break case catch class const continue default delete do else enum export extends finally for from " +
  "function if import in instanceof interface let new of return static switch throw try typeof var void while yield";

/** @param {string} words */
function keywordPattern(words) {
  return new RegExp(`(?<![\\w$][.])\\b(?:${words.replaceAll(" ", "|")})\\b`);
}

const PATTERNS = {
  comment: /\/\/.*|\/\*[\s\S]*?(?:\*\/|$)/,
  string: /"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?|`(?:\\[\s\S]|[^`\\])*`?/,
  regexp: /(?<=[=(,:!&|?] ?)\/(?:\\.|[^/\\\n]){1,200}\/[a-z]*/,
  number: /\b(?:\d[\w.]*|true|false|null|undefined|NaN|Infinity)\b/,
  keyword: keywordPattern(KEYWORDS),
  call: /[A-Za-z_$][\w$]*(?=\()/,
  plain: /[A-Za-z_$][\w$]*/,
};
const KINDS = Object.keys(PATTERNS);

/** @param {Partial<typeof PATTERNS>} overrides */
function tokenPattern(overrides) {
  return new RegExp(Object.values({ ...PATTERNS, ...overrides }).map((pattern) => `(${pattern.source})`).join("|"), "g");
}

const NEVER = /(?!)/;
const HASH_COMMENTS = { comment: /(?<!\S)#.*/, string: /"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'/, regexp: NEVER };

/** Similar languages share their patterns. @type {Record<string, RegExp>} */
const TOKENS = {
  javascript: tokenPattern({}),
  configuration: tokenPattern({ ...HASH_COMMENTS, keyword: NEVER }),
  script: tokenPattern({
    ...HASH_COMMENTS,
    keyword: keywordPattern(
      "and as assert async await break case class continue def do done elif else end esac except False fi finally for from if import in is " +
        "lambda None not or pass raise return then True try while with yield",
    ),
  }),
  python: tokenPattern({
    comment: /#.*/,
    string: /(?:\b[bfrtuBFRTU]{1,2})?(?:"""(?:\\[\s\S]|[^\\])*?(?:"""|\\?$)|'{3}(?:\\[\s\S]|[^\\])*?(?:'{3}|\\?$)|"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?)/,
    regexp: NEVER,
    number: /\b(?:\d[\w.]*|True|False|None)\b/,
    keyword: keywordPattern(
      "and as assert async await break class continue def del elif else except finally for from global if import in is lambda nonlocal not " +
        "or pass raise return try while with yield",
    ),
  }),
  compiled: tokenPattern({
    string: /"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])'/,
    regexp: NEVER,
    keyword: keywordPattern(`${KEYWORDS} defer final fn fun func impl loop match mod mut package private pub public range struct trait type use`),
  }),
};

const LANGUAGE_NAMES = {
  javascript: /^(?:[cm]?[jt]sx?|javascript|typescript|jsonc?)$/,
  configuration: /^(?:toml|ya?ml|ini)$/,
  python: /^(?:pyi?|python)$/,
  script: /^(?:rb|ruby|sh|bash|shell)$/,
  compiled: /^(?:rs|rust|go|java|kt|swift|cs|cc|[ch](?:pp)?)$/,
};

/** @param {string} [name] A file name, or the language of a Markdown code block. */
export function languageOf(name = "") {
  const extension = name.slice(name.lastIndexOf(".") + 1).toLowerCase();
  return Object.entries(LANGUAGE_NAMES).find(([, pattern]) => pattern.test(extension))?.[0] ?? "text";
}

/** Longer code is not highlighted, so that typing and scrolling stay fast. */
const HIGHLIGHT_CHARS_MAX = 30_000;

/**
 * Returns tokens whose texts add up to `code`.
 * @param {string} code
 * @param {string} [language] A result of `languageOf` other than "text".
 */
export function tokenize(code, language = "javascript") {
  const tokens = [];
  let end = 0;
  for (const match of code.length > HIGHLIGHT_CHARS_MAX ? [] : code.matchAll(TOKENS[language] ?? TOKENS.javascript)) {
    const kind = KINDS[match.slice(1).findIndex(Boolean)];
    if (kind === "plain") continue;
    tokens.push({ kind: "plain", text: code.slice(end, match.index) }, { kind, text: match[0] });
    end = match.index + match[0].length;
  }
  tokens.push({ kind: "plain", text: code.slice(end) });
  return tokens;
}
