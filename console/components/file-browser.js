// Browses a session's workspace, and previews text, pictures and CSV.

import { address } from "../lib/address.js";
import { request } from "../lib/api.js";
import { parseCsv } from "../lib/csv.js";
import { fill, h } from "../lib/dom.js";
import { fetchBlob, filePath, saveFile, toBase64, upload } from "../lib/files.js";
import { formatBytes, formatCount, plural } from "../lib/format.js";
import { button, fileDrop, toast } from "./actions.js";
import { deferred, emptyState, metaItems, timeAgo } from "./basics.js";
import { codeBlock } from "./code.js";
import { icon } from "./icons.js";
import { dataTable, pictureView } from "./value.js";

const TEXT_BYTES_MAX = 256 << 10;
const PICTURE_BYTES_MAX = 16 << 20;
const CSV_ROWS_MAX = 200;
const CSV_COLUMNS_MAX = 50;
const ENTRIES_PER_BATCH = 200;
const PICTURE_TYPES = new Map([
  ["png", "image/png"],
  ["jpg", "image/jpeg"],
  ["jpeg", "image/jpeg"],
  ["gif", "image/gif"],
  ["webp", "image/webp"],
  ["svg", "image/svg+xml"],
]);

/**
 * @param {string} apiPath
 * @param {Entry} entry
 * @param {RequestOptions} options
 * @returns {Promise<Child>}
 */
async function previewOf(apiPath, { name, bytes = 0 }, options) {
  const extension = name.split(".").at(-1)?.toLowerCase() ?? "";
  const pictureType = PICTURE_TYPES.get(extension);
  if (pictureType && bytes <= PICTURE_BYTES_MAX) {
    return pictureView({ media_type: pictureType, base64: await toBase64(await fetchBlob(apiPath, options)) }, name);
  }
  const isCut = bytes > TEXT_BYTES_MAX;
  const headers = isCut ? { Range: `bytes=0-${TEXT_BYTES_MAX - 1}` } : undefined;
  const text = await (await fetchBlob(apiPath, { ...options, headers })).text();
  if (text === "") return h("p", "muted", "This file is empty.");
  if (text.includes("\0")) return h("p", "muted", "This binary file has no preview.");
  if (extension === "csv" || extension === "tsv") {
    const [titles = [], ...rows] = parseCsv(text, extension === "tsv" ? "\t" : ",", CSV_ROWS_MAX + 2);
    const isPartial = isCut || rows.length > CSV_ROWS_MAX || titles.length > CSV_COLUMNS_MAX;
    const grid = dataTable(name, titles.slice(0, CSV_COLUMNS_MAX), rows.slice(0, CSV_ROWS_MAX));
    return [grid, isPartial && h("p", "help", "The preview shows only the beginning of this file.")];
  }
  const language = /^([cm]?[jt]sx?|json)$/.test(extension) ? "javascript" : "text";
  return [codeBlock(text, language, 500), isCut && h("p", "help", `The preview shows the first ${formatBytes(TEXT_BYTES_MAX)}.`)];
}

/**
 * @param {SessionRef} session
 * @param {View} view The `dir` and `file` parameters select the directory and the file in it.
 */
export function fileBrowser(session, { query, signal, me }) {
  const directory = query.get("dir") ?? "";
  const options = { query: { owner: session.owner }, signal };
  const inside = (/** @type {string} */ name) => (directory ? `${directory}/${name}` : name);
  /** @type {(dir: string, file?: string) => string} */
  const href = (dir, file) => address("sessions", session.name, { owner: session.owner, tab: "files", dir, file });

  /**
   * @param {Entry[]} entries
   * @returns {HTMLElement[]}
   */
  function entryRows(entries) {
    const rows = entries.slice(0, ENTRIES_PER_BATCH).map(({ name, kind, bytes }) => {
      const isDirectory = kind === "directory";
      const attributes = { href: isDirectory ? href(inside(name)) : href(directory, name), "aria-current": name === query.get("file") && "true" };
      const size = bytes !== undefined && h("span", "muted", formatBytes(bytes));
      return h("li", "", h("a", attributes, icon(isDirectory ? "folder" : "file"), h("span", "name", name), size));
    });
    const rest = entries.slice(ENTRIES_PER_BATCH);
    if (!rest.length) return rows;
    /** @type {HTMLElement} */
    const more = h("li", "", button(`Show more (${formatCount(rest.length)} left)`, () => more.replaceWith(...entryRows(rest)), { kind: "quiet" }));
    return [...rows, more];
  }

  /** @param {Entry} entry */
  function fileView(entry) {
    const apiPath = filePath(session.name, inside(entry.name));
    const download = button("Download", async () => saveFile(entry.name, await fetchBlob(apiPath, options)), { icon: "download" });
    const details = h("div", "meta", metaItems(formatBytes(entry.bytes ?? 0), timeAgo(entry.modified_at)));
    const header = h("header", "row", h("div", "grow", h("h2", "", entry.name), details), download);
    return h("div", "card stack", header, deferred(previewOf(apiPath, entry, options)));
  }

  async function listing() {
    /** @type {{ entries: Entry[] }} */
    const { entries } = await request(filePath(session.name, directory), options);
    if (!entries.length) return emptyState("folder", "No files here", "Files that the code writes to /workspace appear here. Drop a file on this page to upload it.");
    entries.sort((a, b) => Number(b.kind === "directory") - Number(a.kind === "directory"));
    const selected = entries.find((entry) => entry.name === query.get("file"));
    const preview = selected ? fileView(selected) : emptyState("file", "Select a file", "Text, pictures and CSV files have a preview.");
    const list = h("ul", { class: "card file-list", "aria-label": "Files" }, entryRows(entries));
    // Selecting a file renders the view again, which would lose the reader's place in the list.
    requestAnimationFrame(() => {
      const link = list.querySelector("[aria-current]");
      if (link instanceof HTMLElement && document.activeElement?.contains(list)) link.focus();
    });
    return h("div", "split", list, preview);
  }

  const content = h("div", "", deferred(listing()));
  const element = h("div", "stack drop-zone");
  const receive = async (/** @type {File[]} */ files) => {
    for (const file of files) await upload(session, inside(file.name), file);
    toast(`Uploaded ${plural(files.length, "file")}`);
    fill(content, deferred(listing()));
  };
  const parts = directory.split("/").filter(Boolean);
  const crumbs = ["workspace", ...parts].map((name, depth) => h("a", { href: href(parts.slice(0, depth).join("/")) }, name));
  const location = h("nav", { class: "crumbs grow mono", "aria-label": "Directory" }, crumbs);
  return fill(element, h("div", "row", location, me.role !== "viewer" && fileDrop(element, receive)), content);
}
