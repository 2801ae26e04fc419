// Moves files between the browser and the API.

import { path } from "./address.js";
import { exchange, randomId, request } from "./api.js";
import { h } from "./dom.js";

/**
 * The API path of a file or directory in a session.
 * @param {string} session
 * @param {string} file
 * @param {"files" | "tables"} [route]
 */
export function filePath(session, file, route = "files") {
  const segments = file.split("/").filter(Boolean);
  return [path`/api/sessions/${session}/${route}`, ...segments.map(encodeURIComponent)].join("/");
}

/**
 * @param {SessionRef} session
 * @param {string} file
 * @param {Blob} contents
 * @param {{ sessionId?: string, signal?: AbortSignal }} options `sessionId` makes the upload fail if the session was deleted.
 */
export function upload({ name, owner }, file, contents, { sessionId, signal }) {
  return request(filePath(name, file), { method: "PUT", query: { owner, session_id: sessionId }, body: contents, idempotencyKey: randomId(), signal });
}

/**
 * @param {string} apiPath
 * @param {RequestOptions} options
 */
export function fetchBlob(apiPath, options) {
  return exchange(apiPath, options, (response) => response.blob());
}

/**
 * Reads a file, or its start, in the encoding that the server has found.
 * @param {string} apiPath
 * @param {RequestOptions} options
 * @returns {Promise<{ text: string, guessedEncoding?: string }>}
 */
export function fetchText(apiPath, options) {
  return exchange(apiPath, options, async (response) => {
    const [encoding, guessed] = (response.headers.get("X-MCP-Encoding") ?? "utf-8").split("; ");
    // A range may end inside a character.
    const text = new TextDecoder(encoding).decode(await response.arrayBuffer(), { stream: response.status === 206 });
    return { text, guessedEncoding: guessed && encoding };
  });
}

/**
 * @param {Blob} blob
 * @returns {Promise<string>}
 */
export function toBase64(blob) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result).replace(/^.*,/, ""));
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(blob);
  });
}

/**
 * Saves data as a file.
 * @param {string} name
 * @param {BlobPart} data
 */
export function saveFile(name, data) {
  // A blob URL has the console's origin, so it must never have a type that a browser would render.
  const url = URL.createObjectURL(new Blob([data], { type: "application/octet-stream" }));
  h("a", { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
