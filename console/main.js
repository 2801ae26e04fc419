// The shell: authentication, navigation, the connection banner, and the choice of view.

import { button, toasts } from "./components/actions.js";
import { emptyState, errorNotice, isAbort, pageHeader, refreshTimes } from "./components/basics.js";
import { icon } from "./components/icons.js";
import { address, currentAddress } from "./lib/address.js";
import { connection, hasCode, outageReason, request, storeToken } from "./lib/api.js";
import { fill, h } from "./lib/dom.js";
import { capitalize } from "./lib/format.js";
import { readInbox, watchInbox } from "./lib/inbox.js";
import { agentView } from "./views/agent.js";
import { agentsView } from "./views/agents.js";
import { clusterView } from "./views/cluster.js";
import { inboxView } from "./views/inbox.js";
import { playgroundView } from "./views/playground.js";
import { sessionView } from "./views/session.js";
import { sessionsView } from "./views/sessions.js";
import { signIn } from "./views/sign-in.js";
import { taskView } from "./views/task.js";
import { tasksView } from "./views/tasks.js";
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
 * @type {{ name: string, icon: import("./components/icons.js").IconName, list: Renderer, item?: Renderer, isForAdmins?: boolean }[]}
 */
const SECTIONS = [
  { name: "inbox", icon: "inbox", list: (view) => inboxView(view, showInboxCount) },
  { name: "playground", icon: "code", list: playgroundView },
  { name: "sessions", icon: "layers", list: sessionsView, item: sessionView },
  { name: "tasks", icon: "clock", list: tasksView, item: taskView },
  { name: "agents", icon: "chat", list: agentsView, item: agentView },
  { name: "cluster", icon: "server", list: clusterView, isForAdmins: true },
  { name: "usage", icon: "chart", list: usageView },
];

/** @param {View} view */
function notFoundView({ root }) {
  root.append(pageHeader("Not found"), emptyState("alert", "No such page", "Check the address, or choose a section from the navigation."));
}

function connectionBanner() {
  const banner = h("div", { class: "banner", role: "status" });
  let shown = "";
  connection.addEventListener("change", () => {
    const reason = outageReason() ?? "";
    if (reason !== shown) fill(banner, reason && [icon("alert"), h("span", "", h("strong", "", "Reconnecting… "), capitalize(reason))]);
    shown = reason;
  });
  return banner;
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
  const sections = SECTIONS.filter((section) => me.role === "admin" || !section.isForAdmins);
  const links = sections.map(({ name, icon: iconName }) => h("a", { href: address(name) }, icon(iconName), h("span", "", capitalize(name)), name === "inbox" && inboxCount));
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
    fill(main, root);
    if (movesFocus) main.focus({ preventScroll: true });
    scrollTo(0, 0);
    try {
      if (!currentAddress().section) history.replaceState(null, "", address((await readInbox(signal)).count ? "inbox" : "playground"));
      const { section: name, id, query } = currentAddress();
      document.title = `${id ? `${id} · ` : ""}${capitalize(name)} · mcp-v8`;
      links.forEach((link, index) => {
        link.setAttribute("aria-current", sections[index].name === name ? "page" : "false");
      });
      // The count is only a hint, so a failure to read it is left to the inbox itself to report.
      if (name !== "inbox") watchInbox("background", signal, showInboxCount).catch(() => {});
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
  const banner = connectionBanner();
  fill(document.body, banner);
  // A file that is dropped beside a drop zone would otherwise replace the page.
  for (const type of ["dragover", "drop"]) {
    addEventListener(type, (event) => event instanceof DragEvent && event.dataTransfer?.types.includes("Files") && event.preventDefault());
  }
  try {
    const me = await request("/api/me").catch((error) => (hasCode(error, "unauthorized", "forbidden") ? signIn() : Promise.reject(error)));
    startShell(me, banner);
  } catch (error) {
    fill(document.body, h("main", "sign-in", errorNotice(error)));
  }
}

start();
