// Line icons on a 16 by 16 grid.

import { svg } from "../lib/dom.js";

const PATHS = {
  inbox: "M2 9l1.8-5.5h8.4L14 9v3.5H2zM2 9h3.5l1 1.5h3l1-1.5H14",
  code: "M5.5 4.5 2 8l3.5 3.5M10.5 4.5 14 8l-3.5 3.5",
  layers: "M8 2 2 5.2l6 3.2 6-3.2zM2 8.2l6 3.2 6-3.2M2 11l6 3.2 6-3.2",
  clock: "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2zM8 5v3l2 1.5",
  chat: "M2.5 3h11v8H7.5L4.5 13.5V11h-2zM5.5 6h5M5.5 8.2h3",
  server: "M2.5 2.5h11v4.5h-11zM2.5 9h11v4.5h-11zM5 4.75h.01M5 11.25h.01",
  chart: "M3 13.5v-5M8 13.5v-11M13 13.5V6",
  play: "M4.5 3v10l8-5z",
  stop: "M4 4h8v8H4z",
  fork: "M4.5 2v12M11.5 2v2.5c0 3.5-7 2.5-7 6.5",
  undo: "M5.5 3 2.5 6l3 3M2.5 6H10a3.5 3.5 0 0 1 0 7H7",
  copy: "M5.5 5.5h8v8h-8zM10.5 3.5v-1h-8v8h1",
  upload: "M8 10.5v-8M5 5.5l3-3 3 3M2.5 11v2.5h11V11",
  download: "M8 2.5v8M5 7.5l3 3 3-3M2.5 11v2.5h11V11",
  file: "M3.5 2h6l3 3v9h-9zM9.5 2v3h3",
  folder: "M2 3.5h4.5L8 5.5h6V13H2z",
  check: "M3 8.5l3.5 3.5L13 4.5",
  close: "M4 4l8 8M12 4l-8 8",
  alert: "M8 2 1.5 13.5h13zM8 6.5v3M8 11.5h.01",
  edit: "M2.5 13.5 3 10.5l8-8L13.5 5l-8 8zM9.5 4 12 6.5",
  plus: "M8 3v10M3 8h10",
  home: "M2.5 7 8 2.2 13.5 7v6.5H10v-4H6v4H2.5z",
  plug: "M6 2v3M10 2v3M4 5h8v2.5a4 4 0 0 1-8 0zM8 11.5V14",
  tag: "M2.5 2.5H8l6 6L8.5 14l-6-6zM5.5 5.5h.01",
  key: "M5 8a3 3 0 1 0 0 6 3 3 0 0 0 0-6zM7.2 8.8l6.3-6.3M11.5 4.5l2 2",
  menu: "M2.5 4h11M2.5 8h11M2.5 12h11",
  exit: "M6.5 2.5h-4v11h4M10.5 5l3 3-3 3M13.5 8H6",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {IconName} name */
export function icon(name) {
  return svg("svg", { class: "icon", viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path", { d: PATHS[name] }));
}
