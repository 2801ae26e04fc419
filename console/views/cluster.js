// The cluster's nodes, problems, load, engines and MCP servers. For admins.

import { badge, disclosure, loading, metaItems, notice, pageHeader, section, showErrorIn, withCode } from "../components/basics.js";
import { liveChart } from "../components/chart.js";
import { liveTable, table } from "../components/table.js";
import { request, sleep } from "../lib/api.js";
import { h, liveRegion } from "../lib/dom.js";
import { capitalize, formatBytes, formatCount, formatDuration, formatRounded, plural, shortId } from "../lib/format.js";
import { untilVisible } from "../lib/stream.js";

const POLL_MS = 2000;
/** The charts span two minutes. */
const SAMPLES_MAX = 60;
/** Engines are read separately and rarely, because the server counts their sessions one by one. */
const ENGINES_POLL_MS = 60_000;

/**
 * The runs that have finished between two polls, and their total time.
 * @param {Cluster} before
 * @param {Cluster} after
 */
function runsBetween(before, after) {
  const total = { count: 0, durationMs: 0 };
  for (const { name, status } of after.nodes) {
    const earlier = before.nodes.find((node) => node.name === name)?.status;
    // A node that has restarted counts from zero again.
    if (!status || !earlier || status.executions_finished < earlier.executions_finished) continue;
    total.count += status.executions_finished - earlier.executions_finished;
    total.durationMs += (status.executions_duration_us - earlier.executions_duration_us) / 1000;
  }
  return total;
}

/** @type {import("../components/table.js").Column<Member>[]} */
const NODE_COLUMNS = [
  { title: "Node", class: "primary", cell: (node) => [h("span", "strong", node.name), h("span", "muted optional", ` ${node.address}`)] },
  {
    title: "Role",
    cell: (node) => [
      badge(node.status?.role ?? "unreachable"),
      node.compute && badge("compute"),
      node.draining && badge("drained"),
    ],
  },
  { title: "Lag", class: "numeric", cell: ({ status }) => status && formatCount(status.lag_entries) },
  { title: "Running", class: "numeric optional", cell: ({ status }) => status && formatCount(status.executions_running) },
  { title: "Queued", class: "numeric optional", cell: ({ status }) => status && formatCount(status.executions_queued) },
  { title: "Log and state", class: "numeric optional", cell: ({ status }) => status && formatBytes(status.stored_bytes) },
  { title: "Free disk", class: "numeric", cell: ({ status }) => status && [["low", "full"].includes(status.disk) && badge(status.disk), ` ${formatBytes(status.disk_free_bytes)}`] },
  { title: "Version", class: "optional muted", cell: (node) => node.version },
];

/** @param {Engine[] | undefined} engines */
function engineTable(engines) {
  if (!engines) return h("p", "muted", "The engines could not be read. The cluster has no leader, or is too slow.");
  if (!engines.length) return h("p", "muted", "No session has used an engine yet.");
  return table(
    "Engines",
    [
      { title: "Engine", class: "primary", cell: (engine) => [h("code", { title: engine.id }, shortId(engine.id)), h("span", "muted optional", ` V8 ${engine.v8_version}`)] },
      { title: "State", cell: (engine) => badge(engine.state) },
      { title: "Sessions", class: "numeric", cell: (engine) => formatCount(engine.sessions) },
      { title: "Tasks", class: "numeric", cell: (engine) => formatCount(engine.tasks) },
      { title: "Built into", class: "optional muted", cell: (engine) => engine.nodes.join(", ") },
    ],
    engines,
  );
}

/** @type {import("../components/table.js").Column<McpServer & { node: string }>[]} */
const SERVER_COLUMNS = [
  { title: "Server", class: "primary", cell: (server) => [h("span", "strong", server.name), h("span", "muted", ` on ${server.node}`)] },
  { title: "State", cell: (server) => badge(server.state) },
  { title: "Transport", class: "optional muted", cell: (server) => server.transport },
  { title: "Tools", class: "numeric", cell: (server) => server.tools },
  { title: "Calls", class: "numeric optional", cell: (server) => formatCount(server.calls) },
  { title: "Failures", class: "numeric optional", cell: (server) => formatCount(server.failures) },
];

/** @param {{ node: string, name: string, last_error?: string, stderr: string[] }[]} servers */
function serverFailures(servers) {
  return servers.map(({ node, name, last_error, stderr }) =>
    notice("bad", h("p", "", `${name} on ${node}: `, withCode(last_error ?? "")), stderr.length > 0 && disclosure("Standard error", () => h("pre", "log", stderr.join("\n")))),
  );
}

/**
 * @param {HTMLElement} container
 * @param {AbortSignal} signal
 */
async function watchEngines(container, signal) {
  const show = liveRegion(container, engineTable);
  for (;;) {
    /** @type {Cluster} */
    const { engines, leader } = await request("/api/cluster", { query: { details: true }, signal });
    show(engines);
    await sleep(leader ? ENGINES_POLL_MS : POLL_MS, signal);
    await untilVisible(signal);
  }
}

/** @param {View} view */
export async function clusterView({ root, signal }) {
  /** @type {Cluster} */
  let cluster = await request("/api/cluster", { signal });
  const [summary, problems, engines, failures] = [h("div", "meta"), h("div", "stack"), h("div", "", loading()), h("div", "stack")];
  const rate = liveChart("Runs per second", formatRounded, SAMPLES_MAX);
  const latency = liveChart("Mean run time", formatDuration, SAMPLES_MAX);
  const nodes = liveTable("Nodes", NODE_COLUMNS);
  const servers = liveTable("MCP servers", SERVER_COLUMNS);
  const noServers = h("p", "muted", withCode("None is configured. `--mcp-servers FILE` lets code call the tools of other MCP servers."));
  const showFailures = liveRegion(failures, serverFailures);
  const showProblems = liveRegion(problems, (/** @type {string[]} */ texts) => texts.map((text) => notice("warn", withCode(/^(no|the|a) /.test(text) ? capitalize(text) : text))));
  const showSummary = liveRegion(summary, (/** @type {string[]} */ [health, ...rest]) => [badge(health), metaItems(...rest)]);
  root.append(
    pageHeader("Cluster", { summary }),
    problems,
    h("div", "charts", rate.element, latency.element),
    section("Nodes", nodes.element),
    section("MCP servers", servers.element, noServers, failures),
    section("Engines", engines),
  );
  watchEngines(engines, signal).catch(showErrorIn(engines));
  let polledMs = performance.now();
  for (;;) {
    const leader = cluster.leader ? `leader ${cluster.leader}` : "no leader";
    showSummary([cluster.problems.length ? "degraded" : "healthy", plural(cluster.nodes.length, "node"), leader, `seen from ${cluster.answered_by}`]);
    showProblems(cluster.problems);
    nodes.update(cluster.nodes);
    const allServers = cluster.nodes.flatMap((node) => (node.mcp_servers ?? []).map((server) => ({ ...server, node: node.name })));
    servers.update(allServers);
    servers.element.hidden = !allServers.length;
    noServers.hidden = allServers.length > 0;
    showFailures(allServers.filter((server) => server.state === "failed"));

    await sleep(POLL_MS, signal);
    await untilVisible(signal);
    const previous = cluster;
    cluster = await request("/api/cluster", { signal });
    const runs = runsBetween(previous, cluster);
    rate.add((runs.count * 1000) / (performance.now() - polledMs));
    latency.add(runs.count ? runs.durationMs / runs.count : undefined);
    polledMs = performance.now();
  }
}
