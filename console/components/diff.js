// The files of a diff, with their line counts.

import { h, liveList } from "../lib/dom.js";
import { formatCount, plural } from "../lib/format.js";
import { button } from "./actions.js";
import { badge, disclosure } from "./basics.js";
import { patchBlock } from "./code.js";

/** @typedef {import("../lib/diff.js").FileDiff} FileDiff */

const FILES_PER_PAGE = 100;
/** Further files are rendered when they are opened. */
const OPEN_FILES_MAX = 10;

/** @param {FileDiff[]} files */
function lineCounts(files) {
  const total = (/** @type {"added" | "removed"} */ kind) => formatCount(files.reduce((sum, file) => sum + file[kind], 0));
  return h("span", "line-counts", h("span", "good", `+${total("added")}`), " ", h("span", "bad", `−${total("removed")}`));
}

/** @param {FileDiff[]} files */
export function diffTotals(files) {
  return files.length > 0 && [h("span", "", plural(files.length, "file")), " ", lineCounts(files)];
}

/**
 * @param {FileDiff} file
 * @param {boolean} open
 */
export function fileDiff(file, open) {
  const summary = [h("span", "mono grow", file.name), file.change !== "changed" && badge(file.change), file.hunks && lineCounts([file])];
  return disclosure(summary, () => [file.note && h("p", "help", file.note), file.hunks && patchBlock(file.hunks, file.name)], { class: "file-diff", open });
}

/**
 * A list of changed files that grows a page at a time. An update leaves unchanged files open or closed.
 * @template {{ identity: string }} T
 * @param {(item: T, open: boolean) => Element} render
 */
export function fileList(render) {
  /** @type {T[]} */
  let items = [];
  let shownMax = FILES_PER_PAGE;
  const list = h("div", "stack");
  const show = liveList(list, (/** @type {T} */ item) => render(item, items.indexOf(item) < OPEN_FILES_MAX), (item) => item.identity);
  const more = button("Show more files", () => {
    shownMax += FILES_PER_PAGE;
    update(items);
  });

  /** @param {T[]} latest */
  function update(latest) {
    items = latest;
    show(items.slice(0, shownMax));
    more.hidden = items.length <= shownMax;
  }

  update([]);
  return { elements: [list, more], update };
}
