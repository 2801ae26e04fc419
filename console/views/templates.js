// The list of templates.

import { button, openDialog, toast } from "../components/actions.js";
import { badge, emptyState, field, loading, metaItems, pageHeader, timeAgo, withCode } from "../components/basics.js";
import { address, ownerOf, path } from "../lib/address.js";
import { coalesced, post, request } from "../lib/api.js";
import { fill, h, liveList } from "../lib/dom.js";
import { formatBytes } from "../lib/format.js";
import { poll } from "../lib/stream.js";

const POLL_MS = 10_000;

/**
 * @typedef {{ name: string, belongs_to?: string, shared: boolean, description: string, engine_current: boolean,
 *   memory_bytes: number, version: number, changed_at: string, isShadowed: boolean }} Template
 *   The caller's own template shadows a shared one with the same name.
 */

/** @param {() => Promise<void>} reload */
function openCreateDialog(reload) {
  const name = h("input", { type: "text", required: true, spellcheck: "false" });
  const description = h("input", { type: "text" });
  const code = h("textarea", { required: true, rows: 6, class: "mono", spellcheck: "false", placeholder: "const rates = { eur: 1.1 };" });
  openDialog({
    title: "New template",
    content: [field("Name", name), field("Description", description, "MCP clients show this line to the model."), field("Setup code", code, "It runs once. Its variables and files become the template.")],
    confirm: "Create",
    async action(signal) {
      await request(path`/api/templates/${name.value}`, { method: "PUT", json: { code: code.value, description: description.value, if_version: 0 }, signal });
      await reload();
    },
  });
}

/**
 * @param {Template} template
 * @param {Me} me
 * @param {() => Promise<void>} reload
 */
function templateActions(template, me, reload) {
  const base = path`/api/templates/${template.name}`;
  const query = { owner: ownerOf(template, me) };
  const rebuild = async () => {
    await post(`${base}/rebuild`, undefined, { query });
    toast(`Rebuilt ${template.name}`);
    await reload();
  };
  const remove = () =>
    openDialog({
      title: `Delete ${template.name}?`,
      content: h("p", "", "Sessions that started from it keep working. Requests that name it will fail."),
      confirm: "Delete",
      kind: "danger",
      action: (signal) => request(base, { method: "DELETE", query, signal }).then(reload),
    });
  const start = () => {
    const name = h("input", { type: "text", required: true, spellcheck: "false" });
    // An admin lists the private templates of other owners, which only those owners' sessions can use.
    const scope = template.shared ? {} : query;
    openDialog({
      title: `Start a session from ${template.name}`,
      content: field("Name of the new session", name),
      confirm: "Start",
      async action(signal) {
        await post("/api/sessions", { name: name.value, template: template.name }, { query: scope, signal });
        location.hash = address("sessions", name.value, scope);
      },
    });
  };
  const canChange = me.role === "admin" || !query.owner;
  return h("div", "actions", canChange && [button("Delete", remove, { kind: "quiet" }), !template.engine_current && button("Rebuild", rebuild)], !template.isShadowed && button("Start a session", start));
}

/** @param {View} view */
export function templatesView({ root, signal, me }) {
  const canWrite = me.role !== "viewer";
  const list = h("div", "stack");
  const footer = h("div", "stack", loading());

  /** @param {Template} template */
  function card(template) {
    const title = h("div", "row", h("h2", "", template.name), template.shared && badge("shared"), !template.engine_current && badge("other_engine"));
    const details = metaItems(`Owned by ${template.belongs_to ?? "admin"}`, formatBytes(template.memory_bytes), ["Changed ", timeAgo(template.changed_at)]);
    return h("section", "card row template", h("div", "page-title", title, h("p", "", withCode(template.description)), h("p", "meta help", details)), canWrite && templateActions(template, me, reload));
  }

  const show = liveList(list, card, (template) => JSON.stringify([template.belongs_to, template.name, template.version, template.isShadowed]));
  const reload = coalesced(async () => {
    /** @type {{ templates: Template[] }} */
    const { templates } = await request("/api/templates", { signal });
    const ownNames = new Set(templates.filter((template) => !ownerOf(template, me)).map(({ name }) => name));
    show(templates.map((template) => ({ ...template, isShadowed: template.shared && Boolean(ownerOf(template, me)) && ownNames.has(template.name) })));
    fill(footer, !templates.length && emptyState("copy", "No templates yet", "Load libraries and data once, and start any number of runs from the result."));
  });
  const actions = canWrite && button("New template", () => openCreateDialog(reload), { icon: "plus", kind: "primary" });
  root.append(pageHeader("Templates", { summary: "Prepared variables and files for runs, sessions, tasks and agents", actions }), list, footer);
  return poll(POLL_MS, signal, reload);
}
