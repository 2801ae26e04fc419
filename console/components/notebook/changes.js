// What a run changed: the names at a glance, and the values and diffs on request.

import { path } from "../../lib/address.js";
import { request } from "../../lib/api.js";
import { oneLine } from "../../lib/console-text.js";
import { fill, h } from "../../lib/dom.js";
import { formatBytes, formatCount, plural } from "../../lib/format.js";
import { badge, deferred, disclosure, toneOf } from "../basics.js";
import { patchBlock } from "../code.js";
import { icon } from "../icons.js";
import { table } from "../table.js";

const CHANGES_SHOWN_MAX = 200;
const NAMES_SHOWN_MAX = 6;
/** A comparison restores two heaps, so a larger session is compared only on request. */
const AUTOMATIC_BYTES_MAX = 8 << 20;
/** @type {Record<string, string>} */
const SIGNS = { added: "+", changed: "~", removed: "−" };

/** @param {SessionDiff} diff */
function changesView({ differences, files = [], files_omitted = 0, tool_directories = {}, warnings = [] }) {
  /** @type {(variable: VariableChange, side: "before" | "after") => Child} */
  const valueAt = (variable, side) => {
    const value = variable[side];
    if (!value) return h("span", "muted", "not defined");
    if (variable.hidden && side === "after") return h("span", "muted", "changed in a part that is not printed");
    return variable.excerpt ? `…${variable.excerpt[side]}…` : [oneLine(value.text), value.bytes > value.text.length && "…"];
  };
  const omitted = files_omitted + Math.max(0, files.length - CHANGES_SHOWN_MAX) + Math.max(0, differences.length - CHANGES_SHOWN_MAX);
  return [
    differences.length > 0 &&
      table(
        "Changed variables",
        [
          { title: "Variable", class: "mono strong", cell: (variable) => variable.name },
          { title: "Before", class: "mono wrap muted", cell: (variable) => valueAt(variable, "before") },
          { title: "After", class: "mono wrap", cell: (variable) => valueAt(variable, "after") },
        ],
        differences.slice(0, CHANGES_SHOWN_MAX),
      ),
    files.slice(0, CHANGES_SHOWN_MAX).map((file) => {
      const size = h("span", "muted", formatBytes(file.after_bytes ?? file.before_bytes ?? 0));
      const modes = file.after_mode && h("span", "muted", `mode ${file.before_mode} to ${file.after_mode}`);
      // The header says what git's own lines do, and a binary patch has no hunks.
      const hunks = file.patch?.match(/^--- .*/ms)?.[0];
      return h("div", "file-diff", h("header", "row", h("span", "mono grow", file.path), modes, size, badge(file.change)), hunks && patchBlock(hunks, file.path));
    }),
    omitted > 0 && h("p", "help", `${plural(omitted, "further change")} not shown.`),
    Object.entries(tool_directories).map(([directory, count]) => h("p", "help", `${plural(count, "file")} changed in ${directory}/.`)),
    warnings.map((warning) => h("p", "help", warning)),
    !differences.length && !files.length && !omitted && !warnings.length && h("p", "muted", "No variable or file changed."),
  ];
}

/** @param {SessionDiff} diff */
function changedNames({ differences, files = [], files_omitted = 0, warnings = [] }) {
  const changes = [
    ...differences.map(({ name, before, after }) => ({ name, isFile: false, change: before ? (after ? "changed" : "removed") : "added" })),
    ...files.map((file) => ({ name: file.path, isFile: true, change: file.change })),
  ];
  const names = changes
    .slice(0, NAMES_SHOWN_MAX)
    .map(({ name, isFile, change }) => h("span", { class: `change ${toneOf(change)}`, title: `${name}: ${change}` }, SIGNS[change], isFile && icon("file"), h("span", "name", name)));
  const omitted = changes.length + files_omitted - names.length;
  const caveat = warnings.length > 0 && h("span", { class: "muted", title: warnings.join("\n") }, "Compared only in part");
  if (!names.length) return omitted > 0 ? [plural(omitted, "changed file"), caveat] : caveat || "No changes";
  return [names, omitted > 0 && `and ${formatCount(omitted)} more`, caveat];
}

/**
 * Returns a function that renders a run's changes. The names load one run at a time, and only for runs on the screen.
 * @param {OpenSession} session
 */
export function changeSummaries(session) {
  const { name, owner, signal } = session;
  /** @type {(heap: string | undefined, patch: boolean) => Promise<SessionDiff>} */
  const compare = (heap, patch) => request(path`/api/sessions/${name}/diff`, { query: { to: heap, patch, owner }, signal });
  /** @type {WeakMap<Element, string>} */
  const heaps = new WeakMap();
  /** @type {Set<Element>} */
  const visible = new Set();
  let isLoading = false;

  const observer = new IntersectionObserver(async (entries) => {
    for (const { target, isIntersecting } of entries) {
      if (isIntersecting) visible.add(target);
      else visible.delete(target);
    }
    if (isLoading) return;
    isLoading = true;
    for (const summary of visible) {
      visible.delete(summary);
      observer.unobserve(summary);
      // After a failure the summary keeps its general title, and opening it shows the error.
      const diff = await compare(heaps.get(summary), false).catch(() => undefined);
      if (diff) fill(summary, changedNames(diff));
    }
    isLoading = false;
  });
  signal.addEventListener("abort", () => observer.disconnect());

  return (/** @type {Commit} */ commit) => {
    const summary = h("span", "change-names", "Changes");
    heaps.set(summary, commit.heap);
    if (Math.max(session.latest.restore_bytes ?? 0, commit.delta_bytes) <= AUTOMATIC_BYTES_MAX) observer.observe(summary);
    return disclosure(summary, () => deferred(compare(commit.heap, true).then(changesView)), { class: "run-changes" });
  };
}
