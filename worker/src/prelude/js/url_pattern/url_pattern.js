// URLPattern, by the URL Pattern standard.
//
// The crate `urlpattern` would add `regex` to the worker's build, and its bindings for JavaScript check groups with that
// engine, which has no lookaround. It also compiles groups with the flag `u`, where the standard has `v`.
//
// Groups may be regular expressions of the user's, so matching runs one; `RegExp.$1` and its kin tell of it then. Only
// `test`, `exec` and the constructor do, which the user calls: nothing else in the prelude matches a pattern. What code
// has made of `RegExp.prototype` is of no interest here: V8's own `exec` reads nothing of an expression but its slots.

const {
  RegExp, RegExpPrototypeExec, StringPrototypeStartsWith, TypeError, define,
  defineGlobal, list, requireDictionary, toUSVString, webidlInterface,
} = internal.primordials;
const {
  expressionOfParts, inspectHooks, patternOfAddress, patternParts, platformObjects, shownAs, textOfParts,
} = internal;
const { bare, encode, isSpecial, names, places, resolve, specialPorts, toInit } = internal.patternComponents;
const { quote } = internal.text;
const { urlParse } = host;

const PLAIN = { delimiter: "", prefix: "" };
const HOST = { delimiter: ".", prefix: "" };
const PATH = { delimiter: "/", prefix: "/" };

/**
 * One component's pattern.
 * @typedef {{ text: string, expression: RegExp, groups: string[], hasExpressions: boolean }} Component
 */

/** @returns {Component} */
const compile = (input, encoder, options, ignoresCase) => {
  const parts = patternParts(input, options, encoder);
  const groups = list();
  let hasExpressions = false;
  for (let i = 0; i < parts.length; i++) {
    if (parts[i].type === "fixed") continue;
    groups[groups.length] = parts[i].name;
    hasExpressions ||= parts[i].type === "regexp";
  }
  let expression;
  try {
    expression = new RegExp(expressionOfParts(parts, options), ignoresCase ? "vi" : "v");
  } catch {
    throw new TypeError(`URLPattern: ${quote(input)} contains an invalid regular expression`);
  }
  return { text: textOfParts(parts, options), expression, groups, hasExpressions };
};

const matchesSpecial = ({ expression }) => {
  for (const name in specialPorts) if (RegExpPrototypeExec(expression, name) !== null) return true;
  return false;
};
const isSpecialPattern = (protocol) => matchesSpecial(compile(protocol, encode.protocol, PLAIN, false));

const isAddressPattern = (hostname) => {
  return StringPrototypeStartsWith(hostname, "[") || StringPrototypeStartsWith(hostname, "{[") ||
    StringPrototypeStartsWith(hostname, "\\[");
};

const isObject = (value) => value !== null && (typeof value === "object" || typeof value === "function");
const toInput = (value) => {
  if (value === undefined || value === null) return toInit({ __proto__: null });
  return isObject(value) ? toInit(value) : toUSVString(value);
};

/** @returns {{ [name: string]: Component }} */
const compileAll = (input, baseURL, ignoresCase) => {
  let init = input;
  if (typeof input === "string") {
    init = patternOfAddress(input, isSpecialPattern);
    if (baseURL === undefined && init.protocol === undefined) {
      throw new TypeError(`URLPattern: ${quote(input)} is relative and requires a base URL`);
    }
    init.baseURL = baseURL;
  } else if (baseURL !== undefined) {
    throw new TypeError("URLPattern: with an object pattern, pass the base URL as its `baseURL`");
  }
  const given = resolve(init, true);
  for (let i = 0; i < names.length; i++) given[names[i]] ??= "*";
  if (isSpecial(given.protocol) && specialPorts[given.protocol] === given.port) given.port = "";
  const protocol = compile(given.protocol, encode.protocol, PLAIN, false);
  const hostEncoder = isAddressPattern(given.hostname) ? encode.address : encode.hostname;
  const hasSegments = matchesSpecial(protocol);
  return {
    __proto__: null,
    protocol,
    username: compile(given.username, encode.username, PLAIN, false),
    password: compile(given.password, encode.password, PLAIN, false),
    hostname: compile(given.hostname, hostEncoder, HOST, false),
    port: compile(given.port, encode.port, PLAIN, false),
    pathname: hasSegments
      ? compile(given.pathname, encode.pathname, PATH, ignoresCase)
      : compile(given.pathname, encode.opaquePathname, PLAIN, ignoresCase),
    search: compile(given.search, encode.search, PLAIN, ignoresCase),
    hash: compile(given.hash, encode.hash, PLAIN, ignoresCase),
  };
};

/** What is matched; undefined when it is no URL. */
const componentsOf = (input, baseURL) => {
  if (typeof input !== "string") {
    if (baseURL !== undefined) throw new TypeError("URLPattern: with an object pattern, pass the base URL as its `baseURL`");
    try {
      return resolve(input, false);
    } catch {
      return undefined;
    }
  }
  const parts = urlParse(input, baseURL);
  if (parts === undefined) return undefined;
  const components = { __proto__: null };
  for (let i = 0; i < names.length; i++) components[names[i]] = bare(names[i], parts[places[i]]);
  return components;
};

const put = (object, key, value) => define(object, key, value, true);

/** @param {Component} component */
const resultOf = ({ groups }, input, match) => {
  const found = {};
  for (let i = 0; i < groups.length; i++) put(found, groups[i], match[i + 1]);
  return { input, groups: found };
};

/** @returns {object | null} */
const match = (components, input, baseURL) => {
  const texts = componentsOf(input, baseURL);
  if (texts === undefined) return null;
  const inputs = [];
  put(inputs, 0, typeof input === "string" ? input : shownInit(input));
  if (baseURL !== undefined) put(inputs, 1, baseURL);
  const result = { inputs };
  for (let i = 0; i < names.length; i++) {
    const name = names[i];
    const text = texts[name] ?? "";
    const found = RegExpPrototypeExec(components[name].expression, text);
    if (found === null) return null;
    put(result, name, resultOf(components[name], text, found));
  }
  return result;
};

// The dictionary as code gets it back: with what was given.
const shownInit = (init) => {
  const shown = {};
  for (const name in init) if (init[name] !== undefined) put(shown, name, init[name]);
  return shown;
};

let componentsOfPattern;

class URLPattern {
  #components;
  constructor(input = undefined, baseURL = undefined, options = undefined) {
    const isBase = arguments.length > 1 && baseURL !== undefined && baseURL !== null && !isObject(baseURL);
    const pattern = toInput(input);
    const base = isBase ? toUSVString(baseURL) : undefined;
    const dictionary = requireDictionary(isBase ? options : baseURL, "URLPattern");
    this.#components = compileAll(pattern, base, dictionary !== null && !!dictionary.ignoreCase);
  }
  static {
    componentsOfPattern = (value) => (#components in value ? value.#components : undefined);
  }
  get protocol() {
    return this.#components.protocol.text;
  }
  get username() {
    return this.#components.username.text;
  }
  get password() {
    return this.#components.password.text;
  }
  get hostname() {
    return this.#components.hostname.text;
  }
  get port() {
    return this.#components.port.text;
  }
  get pathname() {
    return this.#components.pathname.text;
  }
  get search() {
    return this.#components.search.text;
  }
  get hash() {
    return this.#components.hash.text;
  }
  get hasRegExpGroups() {
    const components = this.#components;
    for (let i = 0; i < names.length; i++) if (components[names[i]].hasExpressions) return true;
    return false;
  }
  test(input = undefined, baseURL = undefined) {
    const components = this.#components;
    const text = toInput(input);
    return match(components, text, baseURL === undefined ? undefined : toUSVString(baseURL)) !== null;
  }
  exec(input = undefined, baseURL = undefined) {
    const components = this.#components;
    const text = toInput(input);
    return match(components, text, baseURL === undefined ? undefined : toUSVString(baseURL));
  }
}
webidlInterface(URLPattern);
defineGlobal("URLPattern", URLPattern);

platformObjects[platformObjects.length] = (value) => componentsOfPattern(value) !== undefined;
inspectHooks[inspectHooks.length] = (value) => {
  const components = componentsOfPattern(value);
  if (components === undefined) return undefined;
  const pairs = list();
  for (let i = 0; i < names.length; i++) {
    pairs[2 * i] = names[i];
    pairs[2 * i + 1] = components[names[i]].text;
  }
  return shownAs(pairs);
};
