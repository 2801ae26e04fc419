// What the arguments of `new WebSocket` ask the node for; and addresses with a name and password in them.

const {
  StringPrototypeIndexOf, StringPrototypeSlice, StringPrototypeToUpperCase, SymbolIterator, TypeError,
  globalThis, iterate, list, toUSVString,
} = internal.primordials;
const { domException, isBadPort } = internal;
const { isToken, toBinary } = internal.bytes;
const { quote } = internal.text;
const { from: headersFrom } = internal.headers;
const { urlParse, urlSet, utf8Encode } = host;
const { btoa, decodeURIComponent } = globalThis;

// The order in which the host gives the parts of an address.
const HREF = 0;
const ORIGIN = 1;
const PROTOCOL = 2;
const USERNAME = 3;
const PASSWORD = 4;
const PORT = 7;

const invalid = (message) => domException(`WebSocket: ${message}`, "SyntaxError");

const partsOf = (address) => {
  const parts = urlParse(address, undefined);
  if (parts === undefined) throw invalid(`${quote(address)} is not an absolute URL`);
  if (StringPrototypeIndexOf(parts[HREF], "#") !== -1) {
    throw invalid("the URL must not contain a fragment");
  }
  switch (parts[PROTOCOL]) {
    case "ws:": case "wss:": return parts;
    case "http:": return urlParse(`ws${StringPrototypeSlice(parts[HREF], 4)}`, undefined);
    case "https:": return urlParse(`wss${StringPrototypeSlice(parts[HREF], 5)}`, undefined);
    default: throw invalid("the URL must begin with ws:, wss:, http: or https:");
  }
};

const toProtocols = (value) => {
  const protocols = list();
  const isListed = { __proto__: null };
  const add = (protocol) => {
    const text = `${protocol}`;
    if (!isToken(text)) throw invalid(`${quote(text)} is not a valid subprotocol name`);
    const key = StringPrototypeToUpperCase(text);
    if (isListed[key]) throw invalid(`the subprotocol ${quote(text)} is listed twice`);
    isListed[key] = true;
    protocols[protocols.length] = text;
  };
  const isObject = value !== null && (typeof value === "object" || typeof value === "function");
  const method = isObject ? value[SymbolIterator] : undefined;
  if (method === undefined || method === null) {
    add(value);
    return protocols;
  }
  if (typeof method !== "function") throw new TypeError("WebSocket: the protocols are not iterable");
  iterate(value, method, add);
  return protocols;
};

const decoded = (text) => {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
};

/**
 * Takes the name and password out of an address.
 * @param {string[]} parts
 * @returns {{ address: string, authorization: string | undefined }} the header that says them
 */
const takeLogin = (parts) => {
  if (parts[USERNAME] === "" && parts[PASSWORD] === "") return { address: parts[HREF], authorization: undefined };
  const login = utf8Encode(`${decoded(parts[USERNAME])}:${decoded(parts[PASSWORD])}`);
  const address = urlSet(urlSet(parts[HREF], "username", "")[HREF], "password", "")[HREF];
  return { address, authorization: `Basic ${btoa(toBinary(login))}` };
};
internal.takeLogin = takeLogin;

/**
 * @param {unknown} url
 * @param {unknown} options protocols; or, as in other runtimes, an object with `protocols` and `headers`
 * @returns {{ url: string, origin: string, isBlocked: boolean, request: object }} the address that code is shown, its
 *   origin, whether its port is none for the web, and what the node is asked for
 */
internal.socketRequest = (url, options) => {
  const address = toUSVString(url);
  let protocols = options;
  let given;
  if (options !== null && typeof options === "object" && options[SymbolIterator] === undefined) {
    ({ headers: given, protocols } = options);
  }
  const parts = partsOf(address);
  const { address: plain, authorization } = takeLogin(parts);
  const request = {
    __proto__: null,
    url: plain,
    protocols: protocols === undefined ? list() : toProtocols(protocols),
    headers: list(),
  };
  const add = (name, value) => {
    const pair = list();
    pair[0] = name;
    pair[1] = value;
    request.headers[request.headers.length] = pair;
  };
  if (given !== undefined) {
    const headers = headersFrom(given, "WebSocket");
    for (let i = 0; i < headers.length; i += 2) add(headers[i], headers[i + 1]);
  }
  if (authorization !== undefined) add("authorization", authorization);
  return { url: parts[HREF], origin: parts[ORIGIN], isBlocked: isBadPort(parts[PORT]), request };
};
