// Reports an outage: marks the page as stale, and offers the other nodes.

import { connection, outageReason } from "../lib/api.js";
import { h, liveRegion } from "../lib/dom.js";
import { capitalize, formatClock } from "../lib/format.js";
import { alternativeNodes, readNodes } from "../lib/nodes.js";
import { poll } from "../lib/stream.js";
import { icon } from "./icons.js";

const NODES_POLL_MS = 30_000;

/** @param {{ reason?: string, since: string, nodes: NodeAddress[], hash: string }} outage */
function outageText({ reason, since, nodes, hash }) {
  if (!reason) return null;
  const links = nodes.map(({ name, url }) => h("a", { class: "button small", href: `${url}/ui/${hash}` }, name));
  return [
    h("span", "", icon("alert"), h("strong", "", " Reconnecting… "), `${capitalize(reason)}. This page has been stale since ${formatClock(since)}.`),
    links.length > 0 && h("span", "row", "Open it on", links),
  ];
}

export function connectionBanner() {
  const element = h("div", { class: "banner", role: "status" });
  const show = liveRegion(element, outageText);
  /** @type {NodeAddress[]} */
  let nodes = [];
  let since = "";

  function update() {
    const reason = outageReason();
    since = reason ? since || new Date().toISOString() : "";
    document.body.classList.toggle("stale", Boolean(reason));
    show({ reason, since, nodes, hash: location.hash });
  }

  connection.addEventListener("change", update);
  addEventListener("hashchange", update);
  return {
    element,
    /** Keeps the addresses of the nodes current, because they cannot be read during an outage. */
    watchNodes() {
      const { signal } = new AbortController();
      poll(NODES_POLL_MS, signal, async () => {
        nodes = await readNodes(signal).then((all) => alternativeNodes(all, location.href), () => nodes);
        update();
      });
    },
  };
}
