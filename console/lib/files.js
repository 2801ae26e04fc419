// Moves files between the browser and the API.

import { path } from "./address.js";
import { exchange, randomId, request } from "./api.js";
import { h } from "./dom.js";

/**
 * The API path of a file or directory in a session.
 * @param {string} session
 * @param {string} file
 */
export function filePath(session, file) {
  const segments = file.split("/").filter(Boolean);
  return [path`/api/sessions/${session}/files`, ...segments.map(encodeURIComponent)].join("/");
}

/**
 * @param {SessionRef} session
 * @param {string} file
 * @param {Blob} contents
 */
export function upload({ name, owner }, file, contents) {
  return request(filePath(name, file), { method: "PUT", query: { owner }, body: contents, idempotencyKey: randomId() });
}

/**
 * @param {string} apiPath
 * @param {RequestOptions} options
 */
export function fetchBlob(apiPath, options) {
  return exchange(apiPath, options, (response) => response.blob());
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
