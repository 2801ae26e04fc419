// The tree of a session's forks, and the dialogs that fork and reset a session.

import { address, path } from "../../lib/address.js";
import { post } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { formatCount, plural } from "../../lib/format.js";
import { button, openDialog, toast } from "../actions.js";
import { field } from "../basics.js";

/** The number of one session's forks that are rendered at a time. */
const FORKS_PER_BATCH = 20;

/**
 * @param {ForkTree} tree
 * @param {SessionRef} session
 */
export function forkTreeView({ sessions, complete }, { name, owner }) {
  const children = Map.groupBy(sessions, (fork) => fork.forked_from);
  const origins = new Map(sessions.map((fork) => [fork.name, fork.forked_from]));
  /** This session and its ancestors, which are always shown. @type {Set<string | undefined>} */
  const ancestry = new Set([name]);
  for (const member of ancestry) if (member !== undefined) ancestry.add(origins.get(member));
  /** @type {(forks: ForkTree["sessions"]) => HTMLElement[]} */
  const rows = (forks) => {
    const { shown = [], rest } = Object.groupBy(forks, (fork, index) => (index < FORKS_PER_BATCH || ancestry.has(fork.name) ? "shown" : "rest"));
    const items = shown.map((fork) => {
      // The tree is read once, so the count of the open session would become outdated.
      const details = [fork.forked_at !== undefined && `from run ${fork.forked_at} · `, fork.name === name ? "this session" : plural(fork.commits, "run")];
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
    sessions.length === 1 && complete && h("p", "help", "Edit any run to try something in a fork."),
    !complete && h("p", "help", "This owner has too many sessions or runs to search them all, so some forks may be missing."),
  ];
}

/**
 * @param {SessionRef} session
 * @param {number} [run] The run to fork after. The default is the latest.
 */
export function openForkDialog({ name, owner }, run) {
  const input = h("input", { type: "text", required: true, value: `${name}-fork`, spellcheck: "false" });
  openDialog({
    title: run !== undefined ? `Fork from run ${run}` : "Fork this session",
    content: field("Name of the new session", input, "The fork gets the variables and files of that moment. This session does not change."),
    confirm: "Fork",
    async action(signal) {
      const fork = await post("/api/sessions", { name: input.value, from: name, commit: run }, { query: { owner }, signal });
      for (const warning of fork.warnings ?? []) toast(warning);
      location.hash = address("sessions", input.value, { owner });
    },
  });
  input.select();
}

/**
 * @param {SessionRef} session
 * @param {number} run
 * @param {string | undefined} head The heap that the reader has seen. The reset fails if the session has moved on.
 */
export function openResetDialog({ name, owner }, run, head) {
  openDialog({
    title: `Reset to run ${run}?`,
    content: h("p", "", "Variables and files return to their state after this run, and later runs leave the history. ", h("code", "", "mcp-v8 session reflog"), " lists the states that you can still return to."),
    confirm: "Reset",
    kind: "danger",
    async action(signal) {
      await post(path`/api/sessions/${name}/reset`, { commit: run, if_heap: head }, { query: { owner }, signal });
      toast(`Reset to run ${run}`);
    },
  });
}
