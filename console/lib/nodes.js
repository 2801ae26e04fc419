// The nodes of the cluster.

import { request } from "./api.js";

const ALTERNATIVES_MAX = 5;

/**
 * The live nodes, starting with the one that answered.
 * @param {AbortSignal} signal
 */
export async function readNodes(signal) {
  /** @type {{ nodes: NodeAddress[], answered_by?: string }} */
  const { nodes, answered_by } = await request("/api/nodes", { signal });
  return [...nodes.filter(({ name }) => name === answered_by), ...nodes.filter(({ name, alive }) => alive && name !== answered_by)];
}

/** @param {URL} url */
function isLocal({ hostname }) {
  return /^(?:localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])$/.test(hostname);
}

/**
 * The nodes that a page can offer in place of its own. A page on HTTPS offers none, because signing in there would send
 * the key unencrypted.
 * @param {NodeAddress[]} nodes As `readNodes` returns them.
 * @param {string} pageUrl
 */
export function alternativeNodes(nodes, pageUrl) {
  const page = new URL(pageUrl);
  if (page.protocol !== "http:") return [];
  const reachable = nodes.slice(1).filter(({ url }) => url && (isLocal(page) || !isLocal(new URL(url))));
  return reachable.slice(0, ALTERNATIVES_MAX);
}
