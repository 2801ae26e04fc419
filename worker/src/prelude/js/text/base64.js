// atob and btoa.

const { RangeError, StringPrototypeIncludes, defineGlobal, requireArguments } = internal.primordials;
const { domException } = internal;
const { base64Decode, base64Encode } = host;

const ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const WHITESPACE = " \t\n\f\r";

const invalid = (message) => domException(message, "InvalidCharacterError");

/** Explains why a string is not valid base64. @param {string} text */
const describeInvalid = (text) => {
  let isPadded = false;
  for (let i = 0; i < text.length; i++) {
    if (StringPrototypeIncludes(WHITESPACE, text[i])) continue;
    if (text[i] === "=") isPadded = true;
    else if (isPadded || !StringPrototypeIncludes(ALPHABET, text[i])) return "the string contains an invalid base64 character";
  }
  return "the string length is invalid for base64";
};

const { atob, btoa } = {
  atob(data) {
    requireArguments(arguments.length, 1, "atob");
    const text = `${data}`;
    const decoded = base64Decode(text);
    if (decoded === undefined) throw invalid(`atob: ${describeInvalid(text)}`);
    return decoded;
  },
  btoa(data) {
    requireArguments(arguments.length, 1, "btoa");
    const encoded = base64Encode(`${data}`);
    if (encoded === undefined) throw invalid("btoa: the string holds a character above U+00FF");
    if (encoded === null) throw new RangeError("Invalid string length");
    return encoded;
  },
};

defineGlobal("atob", atob);
defineGlobal("btoa", btoa);
