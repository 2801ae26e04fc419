// One session: its history as a notebook, its forks as a tree, and its files. Nothing here runs code in the session.

import { button, openDialog, toast } from "../components/actions.js";
import { badge, deferred, disclosure, emptyState, field, loading, metaItems, pageHeader, showErrorIn, tabs, timeAgo } from "../components/basics.js";
import { codeBlock, patchBlock } from "../components/code.js";
import { fileBrowser } from "../components/file-browser.js";
import { icon } from "../components/icons.js";
import { outcomeView, outputBlock } from "../components/outcome.js";
import { table } from "../components/table.js";
import { valueTree } from "../components/value.js";
import { address, path } from "../lib/address.js";
import { coalesced, post, request } from "../lib/api.js";
import { fill, h, liveList, liveRegion } from "../lib/dom.js";
import { formatBytes, formatCount, plural, shortId } from "../lib/format.js";
import { followList } from "../lib/stream.js";

const RUNS_PER_PAGE = 20;
/** The number of one session's forks that are rendered at a time. */
const FORKS_PER_BATCH = 20;
const CHANGES_SHOWN_MAX = 200;

/** @param {SessionDiff} diff */
function changesView({ differences, files = [], files_omitted = 0, warnings = [] }) {
  /** @type {(variable: VariableChange, side: "before" | "after") => Child} */
  const valueAt = (variable, side) => {
    const value = variable[side];
    if (!value) return h("span", "muted", "not defined");
    return variable.excerpt ? `…${variable.excerpt[side]}…` : [value.text, value.bytes > value.text.length && "…"];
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
      return h("div", "file-diff", h("header", "row", h("span", "mono grow", file.path), size, badge(file.change)), file.patch && patchBlock(file.patch));
    }),
    omitted > 0 && h("p", "help", `${plural(omitted, "further change")} not shown.`),
    warnings.map((warning) => h("p", "help", warning)),
    !differences.length && !files.length && h("p", "muted", "No variable or file changed."),
  ];
}

/**
 * @param {ForkTree} tree
 * @param {SessionRef} session
 */
function forkTreeView({ sessions, complete }, { name, owner }) {
  const children = Map.groupBy(sessions, (fork) => fork.forked_from);
  const origins = new Map(sessions.map((fork) => [fork.name, fork.forked_from]));
  /** This session and its ancestors, which are always shown. @type {Set<string | undefined>} */
  const ancestry = new Set([name]);
  for (const member of ancestry) if (member !== undefined) ancestry.add(origins.get(member));
  /** @type {(forks: ForkTree["sessions"]) => HTMLElement[]} */
  const rows = (forks) => {
    const { shown = [], rest } = Object.groupBy(forks, (fork, index) => (index < FORKS_PER_BATCH || ancestry.has(fork.name) ? "shown" : "rest"));
    const items = shown.map((fork) => {
      const details = [fork.forked_at !== undefined && `from run ${fork.forked_at} · `, plural(fork.commits, "run")];
      const attributes = { href: address("sessions", fork.name, { owner }), "aria-current": fork.name === name && "true" };
      return h("li", "", h("a", attributes, h("span", "name", fork.name), h("span", "help", details)), branch(fork.name));
    });
    if (!rest) return items;
    /** @type {HTMLElement} */
    const more = h("li", "", button(`Show more (${formatCount(rest.length)} left)`, () => more.replaceWith(...rows(rest)), { kind: "quiet small" }));
    return [...items, more];
  };
  /** @type {(origin: string | undefined) => Child} */
  const branch = (origin) => children.has(origin) && h("ul", "", rows(children.get(origin) ?? []));
  return [
    h("div", "fork-tree", branch(undefined)),
    sessions.length === 1 && complete && h("p", "help", "Fork any run to try something without changing this session."),
    !complete && h("p", "help", "This owner has too many sessions or runs to search them all, so some forks may be missing."),
  ];
}

/**
 * @param {SessionRef} session
 * @param {Commit} [commit] The run to fork after. The default is the latest.
 */
function openForkDialog({ name, owner }, commit) {
  const input = h("input", { type: "text", required: true, value: `${name}-fork`, spellcheck: "false" });
  openDialog({
    title: commit ? `Fork from run ${commit.number}` : "Fork this session",
    content: field("Name of the new session", input, "The fork gets the variables and files of that moment. This session does not change."),
    confirm: "Fork",
    async action() {
      await post("/api/sessions", { name: input.value, from: name, commit: commit?.number }, { query: { owner } });
      location.hash = address("sessions", input.value, { owner });
    },
  });
  input.select();
}

/**
 * @param {SessionRef} session
 * @param {Commit} commit
 * @param {string | undefined} head The heap that the reader has seen. The reset fails if the session has moved on.
 */
function openResetDialog({ name, owner }, commit, head) {
  openDialog({
    title: `Reset to run ${commit.number}?`,
    content: h("p", "", "Variables and files return to their state after this run, and later runs leave the history. ", h("code", "", "mcp-v8 session reflog"), " lists the states that you can still return to."),
    confirm: "Reset",
    kind: "danger",
    async action() {
      await post(path`/api/sessions/${name}/reset`, { heap: commit.heap, if_heap: head }, { query: { owner } });
      toast(`Reset to run ${commit.number}`);
    },
  });
}

/**
 * @param {SessionRef} session
 * @param {View} view
 */
function notebook(session, { signal, me }) {
  const { name, owner } = session;
  const base = path`/api/sessions/${name}`;
  /** @type {string | undefined} */
  let head;
  /** The start of each page after the newest, up to the current one. @type {string[]} */
  const pageStarts = [];
  /** @type {string | undefined} */
  let nextFrom;

  /** @param {Commit} commit */
  function cell(commit) {
    const changes = () => deferred(request(`${base}/diff`, { query: { to: commit.heap, patch: true, owner }, signal }).then(changesView));
    const actions = me.role !== "viewer" && [
      button("Fork from here", () => openForkDialog(session, commit), { icon: "fork", kind: "quiet small" }),
      button("Reset to here", () => openResetDialog(session, commit, head), { icon: "undo", kind: "quiet small" }),
    ];
    const step = commit.step_of && h("a", { href: address("tasks", commit.step_of) }, "Step of a task");
    const summary = h("div", "meta grow", h("h2", "", `Run ${commit.number}`), commit.status !== "completed" && badge(commit.status), metaItems(timeAgo(commit.committed_at), step));
    // The file API records an upload as a run whose code is a string literal that describes it.
    const isDescription = commit.code === JSON.stringify(commit.result);
    return h(
      "article",
      "card cell",
      h("header", "row", summary, h("div", "actions", actions)),
      !isDescription && codeBlock(commit.code, commit.language),
      h(
        "div",
        "stack cell-body",
        commit.input !== undefined && disclosure("Input", () => valueTree(commit.input)),
        outputBlock(commit.output),
        outcomeView(commit),
        disclosure("Changed variables and files", changes),
      ),
    );
  }

  const cells = h("div", "stack roomy");
  const showCells = liveList(cells, cell, (commit) => commit.heap);
  const message = h("div", "stack", loading());
  const earlier = button("Earlier runs", () => nextFrom && pageStarts.push(nextFrom) && load());
  const later = button("Later runs", () => pageStarts.pop() && load());
  const forks = h("div", "stack", loading());
  earlier.hidden = later.hidden = true;

  const load = coalesced(async () => {
    const query = { from: pageStarts.at(-1), limit: RUNS_PER_PAGE, pictures: true, owner };
    /** @type {{ commits: Commit[], next_from?: string }} */
    const page = await request(`${base}/log`, { query, signal });
    nextFrom = page.next_from;
    earlier.hidden = !nextFrom;
    later.hidden = !pageStarts.length;
    showCells(page.commits.toReversed());
    fill(message, !page.commits.length && emptyState("code", "No runs yet", "Each run in this session appears here with its code, result and changes."));
  });

  const loadForks = () => request(`${base}/forks`, { query: { owner }, signal }).then((tree) => fill(forks, forkTreeView(tree, session)), showErrorIn(forks));
  const aside = h("aside", { class: "stack", "aria-label": "Forks" }, h("h2", "label", "Forks"), forks);
  return {
    element: h("div", "with-aside", h("div", "stack roomy", earlier, message, cells, later), aside),
    /** @param {Session} latest */
    update(latest) {
      const isFirst = head === undefined;
      head = latest.heap;
      load().catch(showErrorIn(message));
      // The search for forks is too expensive to repeat for every run.
      if (isFirst) loadForks();
    },
  };
}

/** @param {View} view */
export async function sessionView(view) {
  const { root, id: name, query, signal, me } = view;
  const owner = query.get("owner") ?? undefined;
  const session = { name, owner };
  const showsFiles = query.get("tab") === "files";
  /** @type {Session} */
  let latest = await request(path`/api/sessions/${name}`, { query: { owner }, signal });

  const remove = () =>
    openDialog({
      title: "Delete this session?",
      content: h("p", "", "Its name becomes available again. Its forks are not affected."),
      confirm: "Delete",
      kind: "danger",
      async action() {
        await request(path`/api/sessions/${name}`, { method: "DELETE", query: { owner } });
        location.hash = address("sessions");
      },
    });
  const summary = h("div", "meta");
  const showSummary = liveRegion(summary, (/** @type {Session} */ it) =>
    metaItems(plural(it.commits, "run"), it.heap && ["heap ", h("code", { title: it.heap }, shortId(it.heap))], owner && `owned by ${owner}`, ["created ", timeAgo(it.created_at)]),
  );
  const actions = me.role !== "viewer" && [
    button("Delete", remove, { kind: "quiet" }),
    button("Fork", () => openForkDialog(session), { icon: "fork" }),
    h("a", { class: "button primary", href: address("playground", undefined, { session: name, owner }) }, icon("play"), "Run code"),
  ];
  const history = showsFiles ? undefined : notebook(session, view);
  root.append(
    pageHeader(name, { parent: ["Sessions", address("sessions")], summary, actions }),
    tabs("Parts of the session", [
      { label: "History", href: address("sessions", name, { owner }), isCurrent: !showsFiles },
      { label: "Files", href: address("sessions", name, { owner, tab: "files" }), isCurrent: showsFiles },
    ]),
    history?.element ?? fileBrowser(session, view),
  );
  showSummary(latest);
  history?.update(latest);
  // A name sorts before all longer names that start with it, so this page holds exactly this session.
  await followList("/api/sessions", { query: { prefix: name, limit: 1, owner: owner ?? me.owner }, signal }, (page) => {
    /** @type {Session | undefined} */
    const current = page.sessions[0];
    if (current?.name !== name) return void fill(summary, badge("deleted"));
    if (current.heap !== latest.heap) history?.update(current);
    latest = current;
    showSummary(latest);
  });
}
