// One run, for as long as its node retains it.

import { button } from "../components/actions.js";
import { badge, metaItems, pageHeader, timeAgo } from "../components/basics.js";
import { liveLog, outcomeView } from "../components/outcome.js";
import { address, ownerOf, path } from "../lib/address.js";
import { post, request } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { formatDuration } from "../lib/format.js";
import { follow } from "../lib/stream.js";

/** @param {View} view */
export async function runView({ root, id, signal, me }) {
  const base = path`/api/executions/${id}`;
  const summary = h("div", "meta");
  const actions = h("div", "actions");
  const outcome = h("div", "stack");
  const log = liveLog();

  /** @param {Execution & { created_at: string, belongs_to?: string }} run */
  function show(run) {
    const isActive = run.status === "queued" || run.status === "running";
    const session = run.session && h("a", { href: address("sessions", run.session, { owner: ownerOf(run, me) }) }, run.session);
    fill(summary, badge(run.status), metaItems(session, timeAgo(run.created_at), run.duration_ms !== undefined && formatDuration(run.duration_ms), h("code", "", id)));
    fill(actions, isActive && me.role !== "viewer" && button("Stop", () => post(`${base}/cancel`), { icon: "stop" }));
    fill(outcome, isActive ? h("p", "working", "Running…") : outcomeView(run));
    if (!outcome.hasChildNodes()) fill(outcome, h("p", "muted", "The run returned no value."));
  }

  show(await request(base, { signal }));
  root.append(pageHeader("Run", { parent: ["Home", address("home")], summary, actions }), h("div", "card stack", log.element, outcome));
  await follow(`${base}/events`, { signal }, (name, data) => {
    log.receive(name, data);
    if (name === "end") show(data);
  });
}
