// The inbox: everything that waits for a person.

import { form, submitButton, toast } from "../components/actions.js";
import { emptyState, field, loading, pageHeader } from "../components/basics.js";
import { approvalCard, guardAgainstShifts, questionCard, requestCard } from "../components/requests.js";
import { address } from "../lib/address.js";
import { fill, h, liveList } from "../lib/dom.js";
import { watchInbox } from "../lib/inbox.js";
import { sendMessage } from "./agent.js";

/**
 * @param {Agent} agent
 * @param {Me} me
 */
function agentCard({ agent_id, title, waiting }, me) {
  const isQuestion = waiting?.reason === "question";
  const text = h("textarea", { required: true, rows: 2 }, !isQuestion && "Continue.");
  const submit = async () => {
    await sendMessage(agent_id, text.value);
    toast("Message sent");
  };
  const reply = me.role === "viewer" ? h("p", "muted", "Your role cannot answer.") : form(submit, field(isQuestion ? "Answer" : "Message", text), submitButton("Send"));
  return requestCard(isQuestion ? "Agent's question" : "Budget used up", waiting?.message, [h("a", { href: address("agents", agent_id) }, title)], reply);
}

/**
 * @param {View} view
 * @param {(inbox: Inbox) => void} onInbox
 */
export function inboxView({ root, signal, me }, onInbox) {
  const [approvals, questions, agents] = [h("div", "stack roomy"), h("div", "stack roomy"), h("div", "stack roomy")];
  const showApprovals = liveList(approvals, approvalCard);
  const showQuestions = liveList(questions, (/** @type {Question} */ question) => questionCard(question, me));
  const showAgents = liveList(agents, (/** @type {Agent} */ agent) => agentCard(agent, me));
  guardAgainstShifts([approvals, questions, agents]);
  const footer = h("div", "stack", loading());
  const empty = emptyState("inbox", "Nothing is waiting for you", "Approvals, questions from tasks and agents, and calls whose outcome is unknown appear here.");
  const partial = h("p", "help", "The inbox shows up to 100 items of each kind, and searches the latest 100,000 tasks for questions.");
  root.append(pageHeader("Inbox"), h("div", "stack roomy narrow", approvals, questions, agents), footer);
  return watchInbox("foreground", signal, (inbox) => {
    showApprovals(inbox.approvals);
    showQuestions(inbox.questions);
    showAgents(inbox.agents);
    fill(footer, !inbox.count && empty, inbox.isPartial && partial);
    onInbox(inbox);
  });
}
