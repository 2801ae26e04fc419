// The list of agents, and the dialog that starts one.

import { button, openDialog } from "../components/actions.js";
import { badge, emptyState, field, pageHeader, tabs, timeAgo } from "../components/basics.js";
import { pagedList } from "../components/table.js";
import { address } from "../lib/address.js";
import { post, request } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { formatCount, humanize, shortId } from "../lib/format.js";

const FILTERS = ["", "running", "waiting", "idle", "failed", "cancelled"];

/**
 * The cost in money if the model has prices, and otherwise in tokens.
 * @param {Agent} agent
 */
export function costOf({ usage, cost_usd }) {
  const tokens = `${formatCount(usage.input_tokens + usage.output_tokens + (usage.cache_read_tokens ?? 0) + (usage.cache_write_tokens ?? 0))} tokens`;
  return cost_usd === undefined ? tokens : `$${cost_usd.toFixed(cost_usd < 1 ? 3 : 2)} · ${tokens}`;
}

/**
 * The status in a reader's terms.
 * @param {Pick<Agent, "status" | "waiting">} agent
 */
export function agentStatus({ status, waiting }) {
  if (waiting && (waiting.task_id || ["question", "budget"].includes(waiting.reason))) return "needs_input";
  return status === "idle" ? "finished" : status;
}

/** @param {Agent} agent */
function agentLink({ agent_id, title, forked_from }) {
  return h("a", { href: address("agents", agent_id) }, forked_from && h("span", "muted", `Fork ${shortId(agent_id)} · `), title || agent_id);
}

/** @param {AbortSignal} signal */
async function openStartDialog(signal) {
  /** @type {{ projects: { name: string }[] }} */
  const { projects } = await request("/api/projects", { signal });
  const prompt = h("textarea", { required: true, rows: 5, placeholder: "Make the failing test pass" });
  const project = h("select", "", h("option", { value: "" }, "None: start with no files"), projects.map(({ name }) => h("option", { value: name }, name)));
  const model = h("input", { type: "text", placeholder: "The server's default", spellcheck: "false" });
  openDialog({
    title: "Start an agent",
    content: [field("Task", prompt), field("Project", project, "The agent works on a copy. The project changes only when you apply the result."), field("Model", model)],
    confirm: "Start",
    async action(dialogSignal, idempotencyKey) {
      const body = { prompt: prompt.value, project: project.value || undefined, model: model.value || undefined };
      const agent = await post("/api/agents", body, { idempotencyKey, signal: dialogSignal });
      location.hash = address("agents", agent.agent_id);
    },
  });
}

/** @param {View} view */
export function agentsView({ root, query, signal, me }) {
  const status = query.get("status") ?? "";
  const filters = FILTERS.map((it) => ({ label: humanize(agentStatus({ status: it }) || "all"), href: address("agents", undefined, { status: it }), isCurrent: it === status }));
  const explanation = ["An agent changes a copy of your project, survives restarts, and can be rewound to any turn. The server needs a model key, such as ", h("code", "", "ANTHROPIC_API_KEY"), "."];
  const list = pagedList({
    label: "Agents",
    path: "/api/agents",
    query: { status },
    read: (page) => /** @type {Agent[]} */ (page.agents),
    columns: [
      { title: "Agent", class: "primary", cell: agentLink },
      { title: "Status", cell: (agent) => badge(agentStatus(agent)) },
      { title: "Project", class: "optional muted", cell: (agent) => agent.project },
      { title: "Turns", class: "numeric optional", cell: (agent) => formatCount(agent.turns) },
      { title: "Cost", class: "numeric optional muted", cell: costOf },
      { title: "Updated", class: "numeric optional muted", cell: (agent) => timeAgo(agent.updated_at) },
    ],
    empty: status ? emptyState("chat", `No ${agentStatus({ status })} agents`, "Agents appear here as soon as they have this status.") : emptyState("chat", "No agents yet", explanation),
    signal,
  });
  const actions = me.role !== "viewer" && button("New agent", () => openStartDialog(signal), { icon: "plus", kind: "primary" });
  root.append(pageHeader("Agents", { actions }), tabs("Status", filters), list);
}
