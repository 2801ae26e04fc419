// Converts a tool's `CallToolResult` into the value that the code receives.

const { toolError } = require("internal:tools/call");
const json = require("internal:tools/json");
const { JSONStringify, define } = internal.primordials;
const { File } = globalThis;

const MESSAGE_CHARS_MAX = 4000;
const NOT_JSON = Symbol("not JSON");

/**
 * @typedef {object} Content
 * @property {string} type
 * @property {string} [text]
 * @property {string} [data] base64
 * @property {string} [mimeType]
 * @property {{ uri: string, mimeType?: string, text?: string, blob?: string }} [resource]
 */

/** @typedef {{ content?: Content[], structuredContent?: unknown, isError?: boolean }} CallToolResult */

/** @param {string} text @returns {unknown} */
const parse = (text) => {
  try {
    const value = json.parse(text);
    // Text such as the commit hash 12e4567 is an identifier, which a number would corrupt.
    return typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER ? NOT_JSON : value;
  } catch {
    return NOT_JSON;
  }
};

/** @param {string} base64 @returns {Uint8Array<ArrayBuffer>} */
const decode = (base64) => require("node:buffer").Buffer.from(base64, "base64");

/** @param {Content} item @returns {boolean} */
const isText = ({ type, text }) => type === "text" && typeof text === "string";

/** @param {Content} item @param {number} index @returns {unknown} */
const convert = (item, index) => {
  const { type, text = "", data, mimeType = "", resource } = item;
  if (isText(item)) {
    const value = parse(text);
    return value === NOT_JSON ? text : value;
  }
  if ((type === "image" || type === "audio") && typeof data === "string" && typeof mimeType === "string") {
    const extension = mimeType.split("/")[1]?.split(/[+;]/)[0] || "bin";
    return new File([decode(data)], `${type}-${index + 1}.${extension}`, { type: mimeType });
  }
  if (type === "resource" && typeof resource?.uri === "string" && typeof (resource.blob ?? resource.text) === "string") {
    const name = resource.uri.split(/[?#]/)[0].split("/").findLast((part) => part !== "") ?? "resource";
    const contents = resource.blob === undefined ? (resource.text ?? "") : decode(resource.blob);
    return new File([contents], name, { type: resource.mimeType ?? "" });
  }
  // A link to a resource, or an item that is malformed or of an unknown type.
  return item;
};

/** @param {Content[]} content @returns {string} */
const joinText = (content) => content.filter(isText).map(({ text }) => text).join("\n");

/**
 * Returns the structured content, else parsed JSON text, else the text. Throws if the tool reported an error.
 * @param {string} name
 * @param {string} reply the `CallToolResult`, as JSON
 * @param {boolean} isRaw return the text without parsing it
 * @returns {unknown}
 */
exports.unwrap = (name, reply, isRaw) => {
  /** @type {CallToolResult} */
  const result = json.parse(reply);
  const { content = [], structuredContent, isError } = result;
  if (isError === true) {
    const reason = joinText(content) || JSONStringify(structuredContent) || "the tool gave no reason";
    const error = toolError({ code: "tool_error", message: `${name}: ${reason.slice(0, MESSAGE_CHARS_MAX)}` }, name);
    define(error, "result", result);
    throw error;
  }
  if (isRaw) return content.some(isText) ? joinText(content) : (JSONStringify(json.parseVerbatim(reply).structuredContent) ?? "");
  if (structuredContent !== undefined && structuredContent !== null) return structuredContent;
  if (content.length === 0) return undefined;
  if (content.length === 1) return convert(content[0], 0);
  const isProse = content.every(isText) && content.some(({ text = "" }) => parse(text) === NOT_JSON);
  return isProse ? joinText(content) : content.map(convert);
};
