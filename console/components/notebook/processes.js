// The processes that a session's commands have left running, and the commands that forward their ports.

import { path } from "../../lib/address.js";
import { apiUrl, coalesced, hasCode, send } from "../../lib/api.js";
import { fill, h, liveList } from "../../lib/dom.js";
import { poll } from "../../lib/stream.js";
import { button, copyText } from "../actions.js";
import { isAbort, showErrorIn } from "../basics.js";

const POLL_PAUSE_MS = 3000;

/** @param {string} text */
function shellWord(text) {
  return /^[\w.:/-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/**
 * @param {SessionRef} session
 * @param {number} port
 */
function forwardCommand({ name, owner }, port) {
  const url = `--url ${shellWord(String(apiUrl("/")).replace(/\/$/, ""))}`;
  const target = `${shellWord(name)} ${port}`;
  const command = `mcp-v8 session forward ${name.startsWith("-") ? `${url} -- ${target}` : `${target} ${url}`}`;
  return owner ? `MCP_V8_OWNER=${shellWord(owner)} ${command}` : command;
}

/**
 * @param {OpenSession} session
 * @param {number} port
 */
function portRow(session, port) {
  const command = forwardCommand(session, port);
  const copy = button(`Copy the command for port ${port}`, () => copyText(command), { icon: "copy", kind: "quiet icon-only" });
  return h("div", "forward-command", h("code", "", command), copy);
}

/**
 * @param {OpenSession} session
 * @param {KeptProcess} process
 */
function processRow(session, { pid, name, ports }) {
  const details = [`pid ${pid}`, ...ports.map((port) => `port ${port}`)].join(" · ");
  const title = h("div", "", h("strong", "process-name", name), " ", h("span", "muted", details));
  return h("li", "", title, session.canWrite && ports.map((port) => portRow(session, port)));
}

/**
 * A section that is hidden while the session has no processes.
 * @param {OpenSession} session
 */
export function processList(session) {
  const { name, owner, signal } = session;
  const list = h("ul", "processes");
  const note = h("div");
  const element = h("section", { "aria-label": "Processes", hidden: true }, h("h2", "label", "Running processes"), list, note);
  const show = liveList(list, (/** @type {KeptProcess} */ process) => processRow(session, process));
  let isStale = false;

  const update = coalesced(async () => {
    try {
      // Without retries: a session's node that does not respond is not an outage of the whole console.
      const response = await send(path`/api/sessions/${name}/processes`, { query: { owner, session_id: session.latest.session_id }, signal });
      /** @type {{ processes: KeptProcess[] }} */
      const { processes } = await response.json();
      show(processes);
      fill(note);
      element.hidden = !processes.length;
      isStale = false;
    } catch (error) {
      isStale = !hasCode(error, "session_not_found");
      if (isStale) showErrorIn(note)(error);
      else element.hidden = true;
    }
  });

  // Only a run adds the first process, but processes open ports and exit at any time.
  poll(POLL_PAUSE_MS, signal, async () => (isStale || !element.hidden) && update()).catch((error) => isAbort(error) || showErrorIn(note)(error));
  return { element, update };
}
