// Browses a session's workspace at any point in its history, and previews its files.

import { address } from "../lib/address.js";
import { coalesced, hasCode, request } from "../lib/api.js";
import { readTable, SEPARATORS } from "../lib/csv.js";
import { fill, h } from "../lib/dom.js";
import { fetchBlob, fetchText, filePath, saveFile, toBase64 } from "../lib/files.js";
import { formatBytes, formatCount, plural } from "../lib/format.js";
import { languageOf } from "../lib/highlight.js";
import { button } from "./actions.js";
import { deferred, disclosure, emptyState, errorNotice, loading, metaItems, showErrorIn, timeAgo } from "./basics.js";
import { codeBlock } from "./code.js";
import { icon } from "./icons.js";
import { markdown } from "./markdown.js";
import { dataTable, pictureView } from "./value.js";

const SQLITE_HEADER = "SQLite format 3\0";
const PDF_HEADER = "%PDF-";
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
 * @param {RequestOptions} options
 * @param {{ table?: string }} choice The reader's table, which stays selected while the slider moves.
 */
async function databasePreview(apiPath, options, choice) {
  /** @type {(table?: string) => Promise<DatabasePreview>} */
  const read = (table) => request(apiPath, { ...options, query: { ...options.query, table } });
  /** @param {DatabasePreview} preview */
  const rowsView = ({ table = "", columns, rows, truncated }) => [
    dataTable(table, columns, rows),
    h("p", "help", truncated ? `The preview shows the first ${plural(rows.length, "row")} and ${plural(columns.length, "column")}.` : plural(rows.length, "row")),
  ];
  // The chosen table may not exist at this point.
  const first = await read(choice.table).catch((error) => (choice.table ? read() : Promise.reject(error)));
  if (first.table === undefined) return h("p", "muted", "This database has no tables.");
  const picker = h("select", "", first.tables.map((table) => h("option", { value: table, selected: table === first.table }, table)));
  const rows = h("div", "stack", rowsView(first));
  picker.addEventListener("change", () => {
    choice.table = picker.value;
    fill(rows, deferred(read(picker.value).then(rowsView)));
  });
  return [h("label", "inline-field", "Table", picker), rows];
}

/**
 * @param {string} name
 * @param {string} text
 * @param {boolean} isCut
 */
function csvPreview(name, text, isCut) {
  /** @param {ReturnType<typeof readTable>} table */
  const tableView = ({ preamble, titles, rows, isPartial }) => [
    preamble.length > 0 && h("pre", "text", preamble.join("\n")),
    dataTable(name, titles.slice(0, CSV_COLUMNS_MAX), rows),
    (isPartial || titles.length > CSV_COLUMNS_MAX) && h("p", "help", "The preview shows only the beginning of this file."),
  ];
  const options = { rowsMax: CSV_ROWS_MAX, isCut };
  const first = readTable(text, options);
  const choices = new Map([[first.separator, first.separator], ...SEPARATORS, ["", "None"]]);
  const picker = h("select", "", [...choices].map(([value, label]) => h("option", { value, selected: value === first.separator }, label)));
  const content = h("div", "stack", tableView(first));
  picker.addEventListener("change", () => fill(content, tableView(readTable(text, { ...options, separator: picker.value }))));
  return [h("label", "inline-field", "Separator", picker), content];
}

/**
 * @param {string} apiPath
 * @param {Entry} entry
 * @param {RequestOptions} options
 * @param {() => Promise<Child>} asDatabase
 * @returns {Promise<Child>}
 */
async function previewOf(apiPath, { name, bytes = 0 }, options, asDatabase) {
  const extension = name.split(".").at(-1)?.toLowerCase() ?? "";
  const pictureType = PICTURE_TYPES.get(extension);
  if (pictureType && bytes <= PICTURE_BYTES_MAX) {
    return pictureView({ media_type: pictureType, base64: await toBase64(await fetchBlob(apiPath, options)) }, name);
  }
  const isCut = bytes > TEXT_BYTES_MAX;
  const headers = isCut ? { Range: `bytes=0-${TEXT_BYTES_MAX - 1}` } : undefined;
  const { text, guessedEncoding } = await fetchText(apiPath, { ...options, headers });
  if (text === "") return h("p", "muted", "This file is empty.");
  if (text.startsWith(SQLITE_HEADER)) return asDatabase();
  // A frame for the browser's viewer would give an untrusted document the console's origin.
  if (text.startsWith(PDF_HEADER)) return emptyState("file", "PDF document", "Download the file to read it.");
  if (text.includes("\0")) return h("p", "muted", "This binary file has no preview.");
  const guess = guessedEncoding && h("p", "help", `The file is not UTF-8. It was read as ${guessedEncoding}, which is a guess.`);
  if (extension === "csv" || extension === "tsv") return [guess, csvPreview(name, text, isCut)];
  const source = () => codeBlock(text, languageOf(name), 500);
  const content = ["md", "markdown"].includes(extension) ? [markdown(text, options.signal), disclosure("Source", source)] : source();
  return [guess, content, isCut && h("p", "help", `The preview shows the first ${formatBytes(TEXT_BYTES_MAX)}.`)];
}

/**
 * The `at` parameter of the selected point. The head is named by its heap, so that consecutive reads agree.
 * @param {OpenSession} session
 */
export function selectedPoint({ run, latest }) {
  return run ?? latest.heap ?? 0;
}

/**
 * @param {OpenSession} session
 * @param {string} dir
 * @param {string} [file]
 */
function browserAddress({ name, owner, run }, dir, file) {
  return address("sessions", name, { owner, at: run, tab: "files", dir, file });
}

/**
 * Links to the entries of a directory, with subdirectories first.
 * @param {OpenSession} session
 * @param {string} directory
 * @param {Entry[]} entries
 * @param {string | null} [selected]
 */
export function entryList(session, directory, entries, selected) {
  /** @type {(remaining: Entry[]) => HTMLElement[]} */
  function entryRows(remaining) {
    const rows = remaining.slice(0, ENTRIES_PER_BATCH).map(({ name, kind, bytes }) => {
      const isDirectory = kind === "directory";
      const href = isDirectory ? browserAddress(session, directory ? `${directory}/${name}` : name) : browserAddress(session, directory, name);
      const size = bytes !== undefined && h("span", "muted", formatBytes(bytes));
      return h("li", "", h("a", { href, "aria-current": name === selected && "true" }, icon(isDirectory ? "folder" : "file"), h("span", "name", name), size));
    });
    const rest = remaining.slice(ENTRIES_PER_BATCH);
    if (!rest.length) return rows;
    /** @type {HTMLElement} */
    const more = h("li", "", button(`Show more (${formatCount(rest.length)} left)`, () => more.replaceWith(...entryRows(rest)), { kind: "quiet" }));
    return [...rows, more];
  }
  return h("ul", "file-list", entryRows(entries.toSorted((a, b) => Number(b.kind === "directory") - Number(a.kind === "directory"))));
}

/**
 * @param {OpenSession} session
 * @param {HTMLElement} slider
 * @param {URLSearchParams} query The `dir` and `file` parameters select the directory and the file in it.
 */
export function fileBrowser(session, slider, query) {
  const directory = query.get("dir") ?? "";
  const fileName = query.get("file");
  const tableChoice = {};
  const crumbs = h("nav", { class: "crumbs mono", "aria-label": "Directory" });
  const listing = h("div", "stack", loading());
  const preview = h("div", "stack");

  /**
   * @param {Entry} entry
   * @param {RequestOptions} options
   */
  async function fileView(entry, options) {
    const file = `${directory}/${entry.name}`;
    const apiPath = filePath(session.name, file);
    const download = button("Download", async () => saveFile(entry.name, await fetchBlob(apiPath, options)), { icon: "download" });
    const details = h("div", "meta", metaItems(formatBytes(entry.bytes ?? 0), timeAgo(entry.modified_at)));
    const header = h("header", "row", h("div", "grow", h("h2", "", entry.name), details), download);
    const asDatabase = () => databasePreview(filePath(session.name, file, "tables"), options, tableChoice);
    if (!preview.hasChildNodes()) fill(preview, h("div", "card stack", header, loading()));
    return h("div", "card stack", header, await previewOf(apiPath, entry, options, asDatabase).catch(errorNotice));
  }

  /** @param {Entry[]} entries */
  function placeholder(entries) {
    if (fileName) return emptyState("file", "No such file at this point", `Move the slider to a run after which “${fileName}” exists.`);
    if (entries.length) return emptyState("file", "Select a file", "Text, Markdown, pictures, CSV files and SQLite databases have a preview.");
    return emptyState("folder", "No files here", ["Files that the code writes to /workspace appear here.", session.canWrite && " Drop a file on this page to upload it."]);
  }

  async function load() {
    const options = { query: { owner: session.owner, at: selectedPoint(session) }, signal: session.signal };
    const parts = directory.split("/").filter(Boolean);
    fill(crumbs, ["workspace", ...parts].map((name, depth) => h("a", { href: browserAddress(session, parts.slice(0, depth).join("/")) }, name)));
    /** @type {{ entries?: Entry[] }} */
    const { entries = [] } = await request(filePath(session.name, directory), options).catch((error) => (hasCode(error, "file_not_found") ? {} : Promise.reject(error)));
    fill(listing, entries.length > 0 && entryList(session, directory, entries, fileName));
    // Selecting a file renders the view again, which would lose the reader's place in the list.
    const link = listing.querySelector("[aria-current]");
    if (link instanceof HTMLElement && document.activeElement?.contains(listing)) link.focus();
    const selected = entries.find((entry) => entry.name === fileName);
    fill(preview, selected ? await fileView(selected, options) : placeholder(entries));
  }

  /** @param {unknown} error */
  function showError(error) {
    fill(listing);
    showErrorIn(preview)(error);
  }

  return {
    element: h("div", "split", h("div", "card inspector", slider, h("section", { "aria-label": "Files" }, crumbs, listing)), preview),
    update: coalesced(() => load().catch(showError)),
  };
}
