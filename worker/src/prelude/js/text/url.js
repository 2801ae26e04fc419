// URL. The host parses and serializes. The getters slice the serialization, in which every delimiter is unambiguous.

const {
  ReflectGetOwnPropertyDescriptor, StringPrototypeIndexOf, StringPrototypeSlice, StringPrototypeStartsWith, TypeError,
  define, defineGlobal, list, requireArguments, toUSVString, uncurryThis, webidlInterface, withCode,
} = internal.primordials;
const { createSearchParams, inspectHooks, platformObjects, serializeSearchParams, setSearchParams, shownAs } = internal;
const { urlHref, urlParse, urlSet } = host;

// The order in which the host gives the parts.
const HREF = 0;
const ORIGIN = 1;
const PROTOCOL = 2;
const USERNAME = 3;
const PASSWORD = 4;
const HOST = 5;
const HOSTNAME = 6;
const PORT = 7;
const PATHNAME = 8;
const SEARCH = 9;
const HASH = 10;
const names = [
  "href", "origin", "protocol", "username", "password", "host", "hostname", "port", "pathname",
  "search", "hash",
];

const withoutMark = (search) => (search === "" ? "" : StringPrototypeSlice(search, 1));

const invalidUrl = (address) => {
  const error = withCode(new TypeError("Invalid URL"), "ERR_INVALID_URL");
  define(error, "input", address, true);
  return error;
};

/** Returns the first index of `mark` from `start` on, but at most `end`. */
const indexWithin = (text, mark, start, end) => {
  const index = StringPrototypeIndexOf(text, mark, start);
  return index === -1 || index > end ? end : index;
};

/** Locates the components. Without a host, the authority is empty. The query and fragment start at their delimiters. */
const layoutOf = (href) => {
  const protocolEnd = StringPrototypeIndexOf(href, ":") + 1;
  const hashStart = indexWithin(href, "#", protocolEnd, href.length);
  const searchStart = indexWithin(href, "?", protocolEnd, hashStart);
  const hasHost = StringPrototypeStartsWith(href, "//", protocolEnd);
  // Without a host, a path that starts with two slashes is prefixed with "/.".
  const authorityStart = hasHost || StringPrototypeStartsWith(href, "/.//", protocolEnd) ? protocolEnd + 2 : protocolEnd;
  const pathStart = hasHost ? indexWithin(href, "/", authorityStart, searchStart) : authorityStart;
  return { protocolEnd, authorityStart, pathStart, searchStart, hashStart };
};

/** Returns the index of the colon before the port, or else the length. An IPv6 address ends with a bracket. */
const hostnameEnd = (address) => indexWithin(address, ":", StringPrototypeIndexOf(address, "]") + 1, address.length);

const hrefOf = (address, base) => urlHref(address, base === undefined ? undefined : `${base}`);

let isURL;
let partsOf;

class URL {
  #href;
  #layout = undefined;
  #searchParams = undefined;
  // Whether `#searchParams` has changes that `#href` lacks.
  #isStale = false;

  constructor(url, base = undefined) {
    requireArguments(arguments.length, 1, "URL");
    const address = `${url}`;
    const href = hrefOf(address, base);
    if (href === undefined) throw invalidUrl(toUSVString(address));
    this.#href = href;
  }
  static canParse(url, base = undefined) {
    requireArguments(arguments.length, 1, "URL.canParse");
    return hrefOf(`${url}`, base) !== undefined;
  }
  static parse(url, base = undefined) {
    requireArguments(arguments.length, 1, "URL.parse");
    const address = `${url}`;
    const baseAddress = base === undefined ? undefined : `${base}`;
    return urlHref(address, baseAddress) === undefined ? null : new URL(address, baseAddress);
  }
  static {
    isURL = (value) => #href in value;
    partsOf = (url) => (#href in url ? urlParse(url.#currentHref(), undefined) : undefined);
  }

  #replace(href) {
    this.#href = href;
    this.#layout = undefined;
    this.#isStale = false;
  }
  #currentHref() {
    if (this.#isStale) {
      const { searchStart, hashStart } = this.#layout ?? layoutOf(this.#href);
      const query = serializeSearchParams(this.#searchParams);
      const start = StringPrototypeSlice(this.#href, 0, searchStart);
      this.#replace(`${start}${query === "" ? "" : "?"}${query}${StringPrototypeSlice(this.#href, hashStart)}`);
    }
    return this.#href;
  }
  #currentLayout() {
    const href = this.#currentHref();
    return (this.#layout ??= layoutOf(href));
  }
  #protocol() {
    const { protocolEnd } = this.#currentLayout();
    return StringPrototypeSlice(this.#href, 0, protocolEnd);
  }
  #authority() {
    const { authorityStart, pathStart } = this.#currentLayout();
    return StringPrototypeSlice(this.#href, authorityStart, pathStart);
  }
  #credential(part) {
    return StringPrototypeIndexOf(this.#authority(), "@") === -1 ? "" : partsOf(this)[part];
  }
  #host() {
    const authority = this.#authority();
    return StringPrototypeSlice(authority, StringPrototypeIndexOf(authority, "@") + 1);
  }
  #search() {
    const { searchStart, hashStart } = this.#currentLayout();
    return hashStart - searchStart > 1 ? StringPrototypeSlice(this.#href, searchStart, hashStart) : "";
  }
  #set(part, value) {
    const text = `${value}`;
    const parts = urlSet(this.#currentHref(), names[part], text);
    if (parts !== undefined) this.#replace(parts[HREF]);
  }
  #refreshSearchParams() {
    if (this.#searchParams !== undefined) setSearchParams(this.#searchParams, withoutMark(this.#search()));
  }

  get href() {
    return this.#currentHref();
  }
  set href(value) {
    this.#href;
    const address = toUSVString(value);
    const href = urlHref(address, undefined);
    if (href === undefined) throw invalidUrl(address);
    this.#replace(href);
    this.#refreshSearchParams();
  }
  get origin() {
    const protocol = this.#protocol();
    return protocol === "https:" || protocol === "http:" ? `${protocol}//${this.#host()}` : partsOf(this)[ORIGIN];
  }
  get protocol() {
    return this.#protocol();
  }
  set protocol(value) {
    this.#set(PROTOCOL, value);
  }
  get username() {
    return this.#credential(USERNAME);
  }
  set username(value) {
    this.#set(USERNAME, value);
  }
  get password() {
    return this.#credential(PASSWORD);
  }
  set password(value) {
    this.#set(PASSWORD, value);
  }
  get host() {
    return this.#host();
  }
  set host(value) {
    this.#set(HOST, value);
  }
  get hostname() {
    const address = this.#host();
    return StringPrototypeSlice(address, 0, hostnameEnd(address));
  }
  set hostname(value) {
    this.#set(HOSTNAME, value);
  }
  get port() {
    const address = this.#host();
    return StringPrototypeSlice(address, hostnameEnd(address) + 1);
  }
  set port(value) {
    this.#set(PORT, value);
  }
  get pathname() {
    const { pathStart, searchStart } = this.#currentLayout();
    return StringPrototypeSlice(this.#href, pathStart, searchStart);
  }
  set pathname(value) {
    this.#set(PATHNAME, value);
  }
  get search() {
    return this.#search();
  }
  set search(value) {
    this.#set(SEARCH, value);
    this.#refreshSearchParams();
  }
  get searchParams() {
    this.#searchParams ??= createSearchParams(withoutMark(this.#search()), () => {
      this.#isStale = true;
    });
    return this.#searchParams;
  }
  get hash() {
    const { hashStart } = this.#currentLayout();
    return this.#href.length - hashStart > 1 ? StringPrototypeSlice(this.#href, hashStart) : "";
  }
  set hash(value) {
    this.#set(HASH, value);
  }
  toString() {
    return this.#currentHref();
  }
  toJSON() {
    return this.#currentHref();
  }
}

const getSearchParams = uncurryThis(
  ReflectGetOwnPropertyDescriptor(URL.prototype, "searchParams").get,
);

webidlInterface(URL);
defineGlobal("URL", URL);
platformObjects[platformObjects.length] = isURL;

const fieldsShown = [
  HREF, ORIGIN, PROTOCOL, USERNAME, PASSWORD, HOST, HOSTNAME, PORT, PATHNAME, SEARCH,
];

inspectHooks[inspectHooks.length] = (value) => {
  const parts = partsOf(value);
  if (parts === undefined) return undefined;
  const pairs = list();
  for (let i = 0; i < fieldsShown.length; i++) {
    pairs[2 * i] = names[fieldsShown[i]];
    pairs[2 * i + 1] = parts[fieldsShown[i]];
  }
  pairs[pairs.length] = "searchParams";
  pairs[pairs.length] = getSearchParams(value);
  pairs[pairs.length] = "hash";
  pairs[pairs.length] = parts[HASH];
  return shownAs(pairs, false, true);
};
