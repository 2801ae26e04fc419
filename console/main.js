// The shell: authentication, navigation and the choice of view.

import { button, ignoreRepeatedPresses, toasts } from "./components/actions.js";
import { emptyState, errorNotice, isAbort, pageHeader, refreshTimes } from "./components/basics.js";
import { connectionBanner } from "./components/connection.js";
import { icon } from "./components/icons.js";
import { address, currentAddress } from "./lib/address.js";
import { connection, hasCode, request, storeToken } from "./lib/api.js";
import { fill, h } from "./lib/dom.js";
import { capitalize } from "./lib/format.js";
import { watchInbox } from "./lib/inbox.js";
import { agentView } from "./views/agent.js";
import { agentsView } from "./views/agents.js";
import { clusterView } from "./views/cluster.js";
import { homeView } from "./views/home.js";
import { inboxView } from "./views/inbox.js";
import { keysView } from "./views/keys.js";
import { playgroundView } from "./views/playground.js";
import { runView } from "./views/run.js";
import { sessionView } from "./views/session.js";
import { sessionsView } from "./views/sessions.js";
import { acceptSignInLinks, signIn } from "./views/sign-in.js";
import { tagsView } from "./views/tags.js";
import { taskView } from "./views/task.js";
import { tasksView } from "./views/tasks.js";
import { templatesView } from "./views/templates.js";
import { toolsView } from "./views/tools.js";
import { usageView } from "./views/usage.js";

const TIME_REFRESH_MS = 20_000;

const inboxCount = h("span", { class: "count", hidden: true });

/** @param {Inbox} inbox */
function showInboxCount({ count }) {
  inboxCount.hidden = !count;
  inboxCount.textContent = count > 99 ? "99+" : String(count);
}

/**
 * @typedef {(view: View) => unknown} Renderer
 * @typedef {{ name: string, icon: import("./components/icons.js").IconName, list?: Renderer, item?: Renderer, isForAdmins?: boolean,
 *   menu?: "secondary" | "phone-only" | "none" }} Section
 */

/** @type {Section[]} */
const SECTIONS = [
  { name: "home", icon: "home", list: (view) => homeView(view, showInboxCount) },
  { name: "inbox", icon: "inbox", list: (view) => inboxView(view, showInboxCount) },
  { name: "playground", icon: "code", list: playgroundView },
  { name: "sessions", icon: "layers", list: sessionsView, item: sessionView },
  { name: "tasks", icon: "clock", list: tasksView, item: taskView },
  { name: "agents", icon: "chat", list: agentsView, item: agentView },
  { name: "templates", icon: "copy", list: templatesView, menu: "secondary" },
  { name: "tools", icon: "plug", list: toolsView, menu: "secondary" },
  { name: "tags", icon: "tag", list: tagsView, menu: "secondary" },
  { name: "keys", icon: "key", list: keysView, menu: "secondary", isForAdmins: true },
  { name: "cluster", icon: "server", list: clusterView, menu: "secondary", isForAdmins: true },
  { name: "usage", icon: "chart", list: usageView, menu: "secondary" },
  { name: "more", icon: "menu", list: moreView, menu: "phone-only" },
  { name: "runs", icon: "code", item: runView, menu: "none" },
];

/** @param {View} view */
function notFoundView({ root }) {
  root.append(pageHeader("Not found"), emptyState("alert", "No such page", "Check the address, or choose a section from the navigation."));
}

/** The outline of a page, which shows for as long as the view before it is empty. */
function skeleton() {
  return h("div", { class: "skeleton", role: "status" }, h("div"), h("div"), h("div", "loading", "Loading…"));
}

/** @param {Section} section */
function sectionLink({ name, icon: iconName, menu }) {
  return h("a", { href: address(name), class: menu }, icon(iconName), h("span", "", capitalize(name)), name === "inbox" && inboxCount);
}

/** @param {Me} me */
function menuSections(me) {
  return SECTIONS.filter((section) => section.menu !== "none" && (me.role === "admin" || !section.isForAdmins));
}

/**
 * The sections that do not fit into a phone's navigation bar.
 * @param {View} view
 */
function moreView({ root, me }) {
  const sections = menuSections(me).filter(({ menu }) => menu === "secondary");
  root.append(pageHeader("More"), h("ul", "card link-list", sections.map((section) => h("li", "", sectionLink(section)))));
}

/** Forgets the credential. Reloading also drops all data that it gave access to. */
function signOut() {
  sessionStorage.clear();
  location.reload();
}

/**
 * @param {Me} me
 * @param {HTMLElement[]} links
 */
function sidebar(me, links) {
  const isAnonymous = me.proof === "anonymous";
  const identity = h("div", "identity", h("span", "name", isAnonymous ? "No authentication" : me.principal), h("span", "help", capitalize(me.role)));
  return h(
    "header",
    "sidebar",
    h("a", { class: "brand", href: "#/" }, h("img", { src: "icon.svg", alt: "", width: 24, height: 24 }), "mcp-v8"),
    h("nav", { "aria-label": "Sections" }, links),
    h("div", "account", identity, !isAnonymous && button("Sign out", signOut, { icon: "exit", kind: "quiet icon-only" })),
  );
}

/**
 * @param {Me} me
 * @param {HTMLElement} banner
 */
function startShell(me, banner) {
  const sections = menuSections(me);
  const links = sections.map(sectionLink);
  const main = h("main", { tabindex: -1 });
  const skip = button("Skip to content", () => main.focus(), { kind: "skip" });
  fill(document.body, skip, sidebar(me, links), h("div", "content", banner, main), toasts);
  let viewLifetime = new AbortController();

  /** @param {boolean} movesFocus */
  async function showView(movesFocus) {
    viewLifetime.abort();
    viewLifetime = new AbortController();
    const { signal } = viewLifetime;
    for (const dialog of document.querySelectorAll("dialog")) dialog.close();
    const root = h("div", "view");
    fill(main, root, skeleton());
    if (movesFocus) main.focus({ preventScroll: true });
    scrollTo(0, 0);
    try {
      if (!currentAddress().section) history.replaceState(null, "", address("home"));
      const { section: name, id, query } = currentAddress();
      document.title = `${id ? `${id} · ` : ""}${capitalize(name)} · mcp-v8`;
      links.forEach((link, index) => {
        link.setAttribute("aria-current", sections[index].name === name ? "page" : "false");
      });
      // The count is only a hint, so a failure to read it is left to the inbox itself to report.
      if (name !== "inbox" && name !== "home") watchInbox("background", signal, showInboxCount).catch(() => {});
      const section = SECTIONS.find((it) => it.name === name);
      await ((id ? section?.item : section?.list) ?? notFoundView)({ root, id, query, signal, me });
    } catch (error) {
      if (isAbort(error)) return;
      if (!root.hasChildNodes()) root.append(pageHeader("This page cannot be shown"));
      const again = button("Try again", () => showView(true));
      root.firstElementChild?.after(errorNotice(error), h("div", "actions", again));
    }
  }

  addEventListener("hashchange", () => showView(true));
  connection.addEventListener("unauthorized", () => {
    storeToken(null);
    location.reload();
  });
  setInterval(refreshTimes, TIME_REFRESH_MS);
  showView(false);
}

async function start() {
  acceptSignInLinks();
  ignoreRepeatedPresses();
  const banner = connectionBanner();
  fill(document.body, banner.element, skeleton());
  // A file that is dropped beside a drop zone would otherwise replace the page.
  for (const type of ["dragover", "drop"]) {
    addEventListener(type, (event) => event instanceof DragEvent && event.dataTransfer?.types.includes("Files") && event.preventDefault());
  }
  try {
    const me = await request("/api/me").catch((error) => (hasCode(error, "unauthorized", "forbidden") ? signIn() : Promise.reject(error)));
    startShell(me, banner.element);
    banner.watchNodes();
  } catch (error) {
    fill(document.body, h("main", "sign-in", errorNotice(error)));
  }
}

start();
