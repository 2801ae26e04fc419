// A session's runs as the cells of a notebook, one page at a time.

import { address, path } from "../../lib/address.js";
import { coalesced, request } from "../../lib/api.js";
import { fill, h, liveList } from "../../lib/dom.js";
import { fetchBlob, saveFile } from "../../lib/files.js";
import { capitalize, formatBytes } from "../../lib/format.js";
import { button } from "../actions.js";
import { badge, disclosure, emptyState, loading, showErrorIn, timeAgo } from "../basics.js";
import { sourceBlock } from "../code.js";
import { icon } from "../icons.js";
import { outcomeView, outputBlock } from "../outcome.js";
import { valueTree } from "../value.js";
import { changeSummaries } from "./changes.js";
import { editForm } from "./composer.js";

const RUNS_PER_PAGE = 20;
/** `mcp-v8 repl` appends this to each input. */
const REPL_DIRECTIVE = /\n\/\/# mcp-v8:repl$/;
/** The runs of the Python templates, with which their sessions begin. */
const PYTHON_SETUP = ["await __import__('_mcp_v8').warm_up()", "__import__('_mcp_v8').preload()"];
/** @type {Record<string, string>} */
const FILE_VERBS = { write: "Uploaded", remove: "Deleted", "unpack into": "Unpacked an archive into" };

/**
 * The file API records each change as a run whose code is a string literal that describes it.
 * @param {Commit} commit
 */
function isFileChange({ language, code, result }) {
  return language === "javascript" && typeof result === "string" && code === JSON.stringify(result);
}

/** @param {Commit} commit */
function fileChangeRow({ result, committed_at }) {
  const [, verb, file] = /^(write|remove|unpack into) (?:\/workspace\/)?(.+)$/.exec(result) ?? [];
  const text = verb ? [FILE_VERBS[verb], " ", h("code", "", file)] : capitalize(result);
  return h("div", "file-change", icon(verb === "write" ? "upload" : "file"), h("span", "grow name", text), timeAgo(committed_at));
}

/**
 * The files that a run has returned.
 * @param {OpenSession} session
 * @param {Commit} commit
 */
function downloads({ name, owner, signal }, { heap, returned_files = {} }) {
  const buttons = Object.entries(returned_files).map(([file, bytes]) => {
    const read = () => fetchBlob(path`/api/sessions/${name}/runs/${heap}/files/${file}`, { query: { owner }, signal });
    return button(file, async () => saveFile(file.replace(/^.*\//, ""), await read()), { icon: "download", title: formatBytes(bytes) });
  });
  return buttons.length > 0 && h("div", "actions", buttons);
}

/**
 * @param {OpenSession} session
 * @param {Commit} commit
 * @param {HTMLElement} changes
 */
function codeCell(session, commit, changes) {
  const code = sourceBlock(commit.code.replace(REPL_DIRECTIVE, ""), commit.language, commit.error?.line);
  const source = h("div", "cell-source");
  const editButton = button(`Edit run ${commit.number}`, edit, { icon: "edit", kind: "quiet small icon-only", title: "Edit, and run in a fork" });

  function edit() {
    const form = editForm(session, commit, () => {
      fill(source, code, editButton);
      editButton.focus();
    });
    fill(source, form.element);
    form.focus();
    // The page then stays at this cell while other clients add runs.
    session.select(commit.number);
  }

  const input = commit.input !== undefined && disclosure("Input", () => valueTree(commit.input));
  const facts = [
    commit.step_of && h("a", { href: address("tasks", commit.step_of) }, "Step of a task"),
    commit.language === "python" && h("span", "", "Python"),
    commit.language === "bash" && h("span", "", "Bash"),
    commit.status !== "completed" && badge(commit.status),
    timeAgo(commit.committed_at),
  ];
  return h(
    "div",
    "card cell",
    fill(source, code, session.canWrite && !commit.step_of && editButton),
    h("div", "stack cell-body", input, outputBlock(commit.output), outcomeView(commit), downloads(session, commit)),
    h("footer", "", changes, h("div", "meta", facts)),
  );
}

/**
 * A scrolling region that stays at its end as it grows, until the reader scrolls up or opens something in it.
 * @param {HTMLElement} content
 * @param {AbortSignal} signal
 */
function followingScroller(content, signal) {
  const element = h("div", { class: "cell-scroller", tabindex: 0, role: "region", "aria-label": "Runs" }, content);
  let isFollowing = true;
  let lastTop = 0;
  /** @param {boolean} follows */
  function follow(follows) {
    isFollowing = follows;
    if (follows) element.scrollTop = element.scrollHeight;
  }
  element.addEventListener("click", () => follow(false));
  element.addEventListener("scroll", () => {
    const isAtEnd = element.scrollHeight - element.scrollTop - element.clientHeight < 2;
    if (isAtEnd || element.scrollTop < lastTop) isFollowing = isAtEnd;
    lastTop = element.scrollTop;
  });
  const observer = new ResizeObserver(() => follow(isFollowing));
  observer.observe(element);
  observer.observe(content);
  signal.addEventListener("abort", () => observer.disconnect());
  return { element, follow };
}

/** @param {OpenSession} session */
export function cellList(session) {
  const { name, owner, signal } = session;
  const changesOf = changeSummaries(session);

  /** @param {Commit} commit */
  function entry(commit) {
    const label = `Show the state after run ${commit.number}`;
    const number = h("button", { type: "button", class: "run-number", "aria-label": label, title: label, onclick: () => session.select(commit.number) }, commit.number);
    const setupRow = PYTHON_SETUP.includes(commit.code) && h("div", "file-change", icon("code"), h("span", "grow name", "Loaded Python and its packages"));
    return h("li", { "data-run": commit.number }, number, setupRow || (isFileChange(commit) ? fileChangeRow(commit) : codeCell(session, commit, changesOf(commit))));
  }

  const list = h("ol", "cells");
  const showEntries = liveList(list, entry, (commit) => commit.heap);
  const message = h("div", "stack", loading());
  /** The page on the screen: its range of runs, and the head that it was read under. */
  let shown = { first: 0, last: -1, head: session.latest.heap };
  /** @type {number | undefined} */
  let shownRun;
  const earlier = button("Earlier runs", () => session.select(shown.first - 1), { kind: "small", repeats: true });
  const later = button("Later runs", () => session.select(shown.last + 1), { kind: "small", repeats: true });
  earlier.hidden = later.hidden = true;
  const { element, follow } = followingScroller(h("div", "stack", earlier, message, list, later), signal);

  /** @param {number} run */
  async function loadPageWith(run) {
    const { heap, commits } = session.latest;
    /** @type {(last: number) => Promise<{ commits: Commit[], next_cursor?: string }>} */
    const read = (last) => request(path`/api/sessions/${name}/log`, { query: { from: last < commits ? last : heap, limit: RUNS_PER_PAGE, pictures: true, owner }, signal });
    let page = await read(run + RUNS_PER_PAGE / 2);
    // A page of large runs ends early.
    if (page.next_cursor && (page.commits.at(-1)?.number ?? 0) > run) page = await read(run);
    shown = { first: page.commits.at(-1)?.number ?? 0, last: page.commits[0]?.number ?? 0, head: heap };
    earlier.hidden = !page.next_cursor;
    later.hidden = shown.last >= commits;
    showEntries(page.commits.toReversed());
    fill(message, !page.commits.length && emptyState("code", "No runs yet", "Each run continues with the variables and files of the one before it."));
  }

  async function update() {
    const selected = session.run;
    const run = Math.max(1, selected ?? session.latest.commits);
    if (shown.head !== session.latest.heap || run < shown.first || run > shown.last) await loadPageWith(run);
    else fill(message);
    for (const item of list.children) item.setAttribute("aria-current", String(item.getAttribute("data-run") === String(selected)));
    if (selected === shownRun) return;
    shownRun = selected;
    follow(selected === undefined);
    const bounds = list.querySelector(`[data-run="${run}"]`)?.getBoundingClientRect();
    const frame = element.getBoundingClientRect();
    // `scrollIntoView` would also scroll the page, and move the slider away from the finger.
    if (bounds && (bounds.top < frame.top || bounds.bottom > frame.bottom)) element.scrollTop += bounds.top - frame.top;
  }

  return {
    element,
    update: coalesced(() => update().catch(showErrorIn(message))),
    scrollToEnd: () => follow(true),
  };
}
