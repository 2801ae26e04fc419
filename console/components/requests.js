// Cards for the things that wait for a person: approvals, questions, and calls whose outcome is unknown.

import { address, ownerOf, path } from "../lib/address.js";
import { post, randomId, request } from "../lib/api.js";
import { fill, h, liveList } from "../lib/dom.js";
import { shortId } from "../lib/format.js";
import { questionsOf } from "../lib/inbox.js";
import { parseJson } from "../lib/json.js";
import { button, form, openDialog, submitButton, toast, withdrawable } from "./actions.js";
import { field, metaItems, showErrorIn, timeAgo } from "./basics.js";
import { choicesOf, schemaControl } from "./schema-form.js";
import { isRecord, preview, showInvisible, valueTree } from "./value.js";

/** The signal name under which a task asks for the outcome of a call. */
const OUTCOME_SIGNAL = "outcome";
/** A question with at most this many possible answers gets one button for each. */
const ANSWER_BUTTONS_MAX = 4;
const APPROVAL_PAGES_MAX = 10;
const SUMMARY_ARGUMENTS_MAX = 8;
const SHIFT_GUARD_MS = 500;
const RESPONSE_SCHEMA = {
  type: "object",
  required: ["status"],
  properties: { status: { type: "integer", minimum: 200, maximum: 599, default: 200 }, headers: { type: "object" }, body: {} },
};

/**
 * @param {string} kind
 * @param {Child} title
 * @param {Child[]} context
 * @param {Child[]} content
 */
export function requestCard(kind, title, context, ...content) {
  const heading = h("header", "", h("div", "meta", h("span", "badge warn", kind), metaItems(...context)), h("h2", "", title));
  return h("article", "card request", heading, content);
}

/**
 * Ignores the pointer for a moment whenever a card in one of the lists appears or disappears. The other cards move at
 * that time, so a tap that was meant for one call could approve another.
 * @param {HTMLElement[]} lists
 */
export function guardAgainstShifts(lists) {
  const observer = new MutationObserver(() => {
    for (const list of lists) list.animate({ pointerEvents: ["none", "none"] }, SHIFT_GUARD_MS);
  });
  for (const list of lists) observer.observe(list, { childList: true });
}

/** @param {string} id @param {string} [name] */
function taskLink(id, name) {
  return h("a", { href: address("tasks", id) }, name ?? `Task ${shortId(id)}`);
}

/**
 * When a question was asked. Only the task's timeline has that time, so it is read once the card is on the screen.
 * @param {string} taskId
 * @param {Ask} ask
 */
function askedAgo(taskId, ask) {
  const element = h("span");
  const observer = new IntersectionObserver(async (entries) => {
    if (!entries.some((entry) => entry.isIntersecting)) return;
    observer.disconnect();
    // The question can be answered without its age.
    /** @type {{ events: TimelineEvent[] }} */
    const { events } = await request(path`/api/tasks/${taskId}/timeline`, { query: { limit: 1 } }).catch(() => ({ events: [] }));
    const asked = events.find((event) => event.id === `call-${ask.id.split("-")[1]}`);
    fill(element, asked && timeAgo(asked.started_at));
  });
  observer.observe(element);
  return element;
}

/**
 * The choices for a call that may or may not have taken effect.
 * @param {{ again: (signal: AbortSignal) => Promise<void>, fail: (signal: AbortSignal) => Promise<void>, supply: (response: Json, signal: AbortSignal) => Promise<void> }} resolve
 */
function outcomeForm({ again, fail, supply }) {
  const sending = withdrawable("Your choice");
  const enterResponse = () => {
    sending.withdraw();
    const control = schemaControl(RESPONSE_SCHEMA, "The response that the program receives", true);
    openDialog({ title: "Enter the response", content: control.element, confirm: "Continue the task", action: (signal) => supply(control.read(), signal) });
  };
  return form(
    (choice) => sending.run(choice === "again" ? again : fail),
    h("p", "", "The response was lost, so this call may or may not have taken effect. Check the other system before you choose."),
    [submitButton("Send again", "", "again"), submitButton("Treat as failed", "", "failed"), button("Enter the response…", enterResponse)],
  );
}

/**
 * The method, host and path of a request, or the name of any other tool.
 * @param {Approval} approval
 */
export function callTitle({ tool, arguments: call }) {
  if (tool !== "fetch" || !URL.canParse(call?.url)) return tool;
  const { host, pathname } = new URL(call.url);
  return `${call.method} ${host}${pathname}`;
}

/**
 * A call's arguments, with a JSON body as its fields. The body stays text if parsing would hide anything that is sent,
 * such as a repeated key or the digits of a number.
 * @param {Approval} approval
 */
function readableArguments({ tool, arguments: call }) {
  if (tool !== "fetch" || !/^[[{]/.test(call?.body)) return call;
  try {
    const body = parseJson(call.body);
    return JSON.stringify(body) === call.body ? { ...call, body } : call;
  } catch {
    return call;
  }
}

/**
 * The start of a call's arguments, on one line.
 * @param {Approval} approval
 */
export function argumentSummary(approval) {
  const all = readableArguments(approval);
  const shown = approval.tool === "fetch" ? all?.body : all;
  const text = isRecord(shown) ? Object.entries(shown).slice(0, SUMMARY_ARGUMENTS_MAX).map(([name, value]) => `${name}: ${preview(value)}`).join(", ") : shown && preview(shown);
  return showInvisible(text || "");
}

/** @param {Approval} approval */
export function approvalCard(approval) {
  /**
   * @param {{ approve: boolean, reason?: string, outcome?: Json }} decision
   * @param {AbortSignal} signal
   */
  async function decide(decision, signal) {
    await post(path`/api/tasks/${approval.task_id}/approvals/${approval.approval_id}`, decision, { signal });
    toast(approval.kind === "outcome" ? "Resolved" : decision.approve ? "Approved" : "Denied");
  }
  const approving = withdrawable("The approval");
  const deny = () => {
    // During an outage, an approval that is still being retried could otherwise overtake the denial.
    approving.withdraw();
    const reason = h("input", { type: "text" });
    const content = field("Reason (optional)", reason, "The program receives the reason in a NotAllowedError.");
    const action = (/** @type {AbortSignal} */ signal) => decide({ approve: false, reason: reason.value || undefined }, signal);
    openDialog({ title: "Deny this call", content, confirm: "Deny", kind: "danger", action });
  };
  const controls =
    approval.kind === "outcome"
      ? outcomeForm({
          again: (signal) => decide({ approve: true }, signal),
          fail: (signal) => decide({ approve: false }, signal),
          supply: (outcome, signal) => decide({ approve: false, outcome }, signal),
        })
      : form(() => approving.run((signal) => decide({ approve: true }, signal)), null, [submitButton("Approve"), button("Deny…", deny)]);
  return requestCard(
    approval.kind === "outcome" ? "Call in doubt" : "Approval",
    h("span", "mono", callTitle(approval)),
    [taskLink(approval.task_id, approval.task_name), approval.requested_by && `from ${approval.requested_by}`, timeAgo(approval.requested_at)],
    approval.warning && h("p", "", `Warning: ${approval.warning}.`),
    approval.arguments !== undefined && h("div", "well", valueTree(readableArguments(approval), Number.POSITIVE_INFINITY)),
    approval.can_decide ? controls : h("p", "muted", "An approver other than the code's author must decide this."),
  );
}

/**
 * @param {Question} question
 * @param {Me} me
 */
export function questionCard({ task_id, name, belongs_to, ask }, me) {
  /**
   * @param {Json} value
   * @param {AbortSignal} [signal]
   */
  async function answer(value, signal) {
    const query = { question: ask.id, owner: ownerOf({ belongs_to }, me) };
    await post(path`/api/tasks/${task_id}/signals/${ask.name}`, value ?? null, { query, idempotencyKey: randomId(), signal });
    toast("Answer sent");
  }
  const context = [taskLink(task_id, name), askedAgo(task_id, ask), ask.until && ["expires ", timeAgo(ask.until)]];
  const readOnly = me.role === "viewer" && h("p", "muted", "Your role cannot answer.");
  if (ask.name === OUTCOME_SIGNAL && ask.schema?.anyOf?.[0]?.enum?.[0] === "again") {
    const controls = outcomeForm({ again: (signal) => answer("again", signal), fail: (signal) => answer("failed", signal), supply: answer });
    return requestCard("Call in doubt", ask.question?.replace(/ Answer "again" to send it again.*$/s, ""), context, readOnly || controls);
  }
  const title = ask.question ?? ["Waiting for the signal ", h("code", "", ask.name)];
  return requestCard(ask.question ? "Question" : "Signal", title, context, readOnly || answerForm(ask.schema, answer));
}

/**
 * @param {Json} schema
 * @param {(value: Json) => Promise<void>} answer
 */
function answerForm(schema, answer) {
  const choices = choicesOf(schema);
  if (choices && choices.length <= ANSWER_BUTTONS_MAX) {
    const buttons = choices.map((choice, index) => submitButton(choice.label, "", String(index)));
    return form((index) => answer(choices[Number(index)].value), null, buttons);
  }
  const control = schemaControl(schema, "Answer", schema !== undefined);
  return form(() => answer(control.read()), control.element, submitButton("Send answer"));
}

/**
 * Completes a task's approvals from the list of all approvals. Only that list has long arguments, and says whether the
 * caller may decide.
 * @param {Approval[]} approvals
 * @param {AbortSignal} signal
 */
async function completeApprovals(approvals, signal) {
  /** @type {Map<string, Approval>} */
  const found = new Map();
  for (let pages = 0, cursor; found.size < approvals.length && pages < APPROVAL_PAGES_MAX && (cursor || !pages); pages++) {
    /** @type {{ approvals: Approval[], next_cursor?: string }} */
    const page = await request("/api/approvals", { query: { cursor, limit: 1000 }, signal });
    for (const it of page.approvals) if (it.task_id === approvals[0].task_id) found.set(it.approval_id, it);
    cursor = page.next_cursor;
  }
  return approvals.map((approval) => found.get(approval.approval_id) ?? approval);
}

/**
 * The cards for one task's approvals and signals.
 * @param {View} view
 */
export function taskRequests({ signal, me }) {
  const [errors, approvals, questions] = [h("div", "stack"), h("div", "stack"), h("div", "stack")];
  const showApprovals = liveList(approvals, approvalCard);
  const showQuestions = liveList(questions, (/** @type {Question} */ question) => questionCard(question, me));
  guardAgainstShifts([approvals, questions]);
  let shownIds = "";
  return {
    elements: [errors, approvals, questions],
    errors,
    /** @param {Task | undefined} task */
    update(task) {
      showQuestions(task ? questionsOf(task) : []);
      const open = task?.waiting?.approvals ?? [];
      const ids = open.map((it) => `${it.task_id}/${it.approval_id}/${it.kind}`).join();
      if (ids === shownIds) return;
      shownIds = ids;
      fill(errors);
      completeApprovals(open, signal).then((complete) => ids === shownIds && showApprovals(complete), showErrorIn(errors));
    },
  };
}
