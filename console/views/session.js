// One session: a notebook beside its variables, files and forks, or a browser for its files.

import { button, fileDrop, openDialog, toast } from "../components/actions.js";
import { badge, deferred, metaItems, pageHeader, tabs, timeAgo } from "../components/basics.js";
import { fileBrowser } from "../components/file-browser.js";
import { cellList } from "../components/notebook/cells.js";
import { composer } from "../components/notebook/composer.js";
import { forkTreeView } from "../components/notebook/forks.js";
import { inspector } from "../components/notebook/inspector.js";
import { processList } from "../components/notebook/processes.js";
import { historySlider } from "../components/notebook/slider.js";
import { address, path, updateAddress } from "../lib/address.js";
import { coalesced, hasCode, request, sleep } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { upload } from "../lib/files.js";
import { plural } from "../lib/format.js";
import { followList } from "../lib/stream.js";
import { labelBadges } from "./sessions.js";

/** Browsers limit how often a page may rewrite its address. */
const ADDRESS_INTERVAL_MS = 300;

/** @param {OpenSession} session */
function openDeleteDialog({ name, owner, latest }) {
  openDialog({
    title: "Delete this session?",
    content: h("p", "", "Its name becomes available again. Its forks are not affected."),
    confirm: "Delete",
    kind: "danger",
    async action(signal) {
      await request(path`/api/sessions/${name}`, { method: "DELETE", query: { owner, session_id: latest.session_id }, signal });
      location.hash = address("sessions");
    },
  });
}

/**
 * @param {OpenSession} session
 * @param {HTMLElement} slider
 * @param {() => Promise<void>} showLatest
 */
function notebook(session, slider, showLatest) {
  const { name, owner, signal } = session;
  const cells = cellList(session);
  const state = inspector(session);
  const processes = processList(session);
  const update = () => Promise.all([cells.update(), state.update(), processes.update()]);
  // The search for forks is expensive, so it runs once, after the rest has loaded.
  const findForks = () => request(path`/api/sessions/${name}/forks`, { query: { owner }, signal });
  const forks = deferred(update().then(findForks).then((tree) => forkTreeView(tree, session)));
  const next = session.canWrite && composer(session, () => showLatest().then(cells.update).then(cells.scrollToEnd));
  const sections = h("div", "inspector-sections", processes.element, state.element, h("section", { "aria-label": "Forks" }, h("h2", "label", "Forks"), forks));
  return {
    element: h("div", "notebook", h("div", "stack", cells.element, next), h("aside", { class: "card inspector", "aria-label": "State" }, slider, sections)),
    update,
  };
}

/** @param {View} view */
export async function sessionView({ root, id: name, query, signal, me }) {
  const owner = query.get("owner") ?? undefined;
  const showsFiles = query.get("tab") === "files";
  const read = () => request(path`/api/sessions/${name}`, { query: { owner }, signal });
  /** @type {OpenSession} */
  const session = { name, owner, signal, canWrite: me.role !== "viewer", hasPython: Boolean(me.python), latest: await read(), select };
  const sessionId = session.latest.session_id;
  const summary = h("div", "meta");
  const navigation = tabs("Parts of the session", [
    { label: "Notebook", href: "", isCurrent: !showsFiles },
    { label: "Files", href: "", isCurrent: showsFiles },
  ]);
  const slider = historySlider(session);
  const content = showsFiles ? fileBrowser(session, slider.element, query) : notebook(session, slider.element, showLatest);

  const saveAddress = coalesced(async () => {
    if (!signal.aborted) updateAddress({ at: session.run });
    await sleep(ADDRESS_INTERVAL_MS);
  });

  /** @param {number | undefined} run */
  function select(run) {
    if (signal.aborted) return;
    const { commits, last_used_at } = session.latest;
    const at = run !== undefined && run >= 0 && run < commits ? run : undefined;
    session.run = at;
    fill(summary, metaItems(plural(commits, "run"), last_used_at && ["used ", timeAgo(last_used_at)], owner && `owned by ${owner}`), labelBadges(session.latest));
    navigation.firstElementChild?.setAttribute("href", address("sessions", name, { owner, at }));
    navigation.lastElementChild?.setAttribute("href", address("sessions", name, { owner, at, tab: "files" }));
    slider.update();
    content.update();
    saveAddress();
  }

  // All updates go through one reader, so that an older head never replaces a newer one.
  const refresh = coalesced(async () => {
    const previous = session.latest;
    /** @type {Session | undefined} */
    const current = await read().catch((error) => (hasCode(error, "session_not_found") ? undefined : Promise.reject(error)));
    if (current?.session_id !== sessionId) return void fill(summary, badge("deleted"));
    session.latest = current;
    if (current.heap !== previous.heap) select(session.run);
  });

  async function showLatest() {
    await refresh();
    if (session.run !== undefined) select(undefined);
  }

  /** @param {File[]} files */
  async function receive(files) {
    for (const file of files) await upload(session, `${query.get("dir") ?? ""}/${file.name}`, file, { sessionId });
    toast(`Uploaded ${plural(files.length, "file")}`);
    await showLatest();
  }

  const page = h("div", `stack roomy drop-zone ${showsFiles ? "" : "notebook-page"}`);
  const actions = session.canWrite && [button("Delete", () => openDeleteDialog(session), { kind: "quiet" }), fileDrop(page, receive)];
  root.append(fill(page, pageHeader(name, { parent: ["Sessions", address("sessions")], summary, actions }), navigation, content.element));
  select(Number.parseInt(query.get("at") ?? "", 10));
  await new Promise((resolve, reject) => {
    // A name sorts before all longer names that start with it, so this page holds exactly this session.
    const options = { query: { prefix: name, limit: 1, owner: owner ?? me.owner }, signal };
    followList("/api/sessions", options, () => refresh().catch(reject)).then(resolve, reject);
  });
}
