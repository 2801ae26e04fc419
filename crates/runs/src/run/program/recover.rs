//! Recovers calls that may have been sent and whose responses were lost with a node or a client.
//!
//! The program does not run until each such call has a response. Otherwise one of its own timeouts could fail the
//! call, and a library that sees the failure would send the request again.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::proto::{LetterKind, TaskAsk, TaskProgram, TaskStep};
use common::config::OnUnknown;
use common::util::clock::now_ms;
use common::util::json_text;
use common::util::shorten;
use egress::{FailureCode, ReplyHead, Verdict};
use futures::future::join_all;
use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use sessions::Error;
use tokio::sync::mpsc;
use worker_protocol::Answer;

use super::inbox::TaskInbox;
use super::pending_calls::{PendingCalls, with_reason};
use super::step::{OpenCall, Stage, complete_answer, failed_answer};
use crate::client_tools::CallResult;

/// The name of the signal that asks a person for the outcome of a call.
pub const OUTCOME_SIGNAL: &str = "outcome";
const SCHEMA: &str = r#"{"anyOf":[{"enum":["again","failed"]},{"type":"object","required":["status"],"additionalProperties":false,"properties":{"status":{"type":"integer","minimum":200,"maximum":599},"headers":{"type":"object","additionalProperties":{"type":"string"}},"body":{}}}]}"#;
/// Minimum and maximum delay before retrying a host that cannot answer yet. The delay is a quarter of the request's
/// age.
const RETRY_DELAY_RANGE_MS: (u64, u64) = (500, 300_000);
/// A host may store a 5xx under an idempotency key without marking the replay. After this many equal ones in a row, a
/// person decides.
const EQUAL_ERRORS_MAX: usize = 3;

/// The context needed to recover the lost calls of one program.
pub(super) struct Recovery<'a> {
    pub pending_calls: &'a PendingCalls,
    pub inbox: &'a TaskInbox,
    pub program: &'a TaskProgram,
    pub reply_bytes_max: usize,
    /// The timeout of one repeated request.
    pub timeout: Duration,
    /// The time at which the claims of clients are judged, in milliseconds since the Unix epoch.
    pub time_ms: u64,
}

/// The result of trying to recover one call.
enum CallResolution {
    Answered(Answer),
    /// A person must decide. The text describes what is known about the call.
    Asked(String),
    /// An approver must decide, because the call needs approval.
    NeedsApprover,
    /// The call has been offered to clients again.
    Offered,
    /// The call is retried at this time, in milliseconds since the Unix epoch.
    Later(u64),
}

impl Recovery<'_> {
    /// Commits a response for each lost call that can be resolved now. Returns false if the program was suspended to
    /// wait for the others.
    pub async fn settle(&self) -> Result<bool, Error> {
        let program = self.program;
        let is_lost = |call: &&OpenCall| {
            let mut offered = program.client_calls.iter();
            program.under_way.iter().any(|sent| sent.call == call.id)
                || offered
                    .any(|offer| offer.call == call.id && program.is_in_doubt(offer, self.time_ms))
        };
        let lost: Vec<_> = self
            .pending_calls
            .table()
            .calls()
            .filter(is_lost)
            .cloned()
            .collect();
        let mut waits = self.pending_calls.table().to_task_step(program.news);
        waits.asks.clone_from(&program.asks);
        // Only an approver resolves a call that needs approval, so the signal `outcome` does not apply to it.
        let (gated, ungated): (Vec<_>, Vec<_>) =
            lost.iter().partition(|call| call.approval.is_some());
        waits
            .asks
            .retain(|ask| gated.iter().all(|call| call.id != ask.call));
        let mut supplied = BTreeMap::new();
        for message in program
            .letters
            .iter()
            .filter(|message| message.kind() == LetterKind::Signal)
        {
            if ungated.iter().any(|call| call.id == message.call) {
                let content = self.inbox.read_message(message).await?;
                let value: Value =
                    json_text::parse(&String::from_utf8_lossy(&content)).unwrap_or_default();
                supplied.insert(message.call, value);
            }
        }
        let (approved, others): (Vec<&OpenCall>, Vec<_>) = gated.into_iter().partition(|call| {
            call.decision(&program.approvals)
                .is_some_and(|decision| decision.approved)
        });
        if !supplied.is_empty() || !approved.is_empty() {
            // An "again" answer or an approval authorizes one request, so consume it before sending.
            let mut used = waits.clone();
            used.approvals
                .extend(others.into_iter().filter_map(OpenCall::to_task_approval));
            used.unread.retain(|call| !supplied.contains_key(call));
            for call in &lost {
                if supplied
                    .get(&call.id)
                    .is_some_and(|answer| *answer == "again")
                    || approved.iter().any(|approved| approved.id == call.id)
                {
                    self.offer_again(call.id, &mut used);
                }
            }
            self.inbox.update_waits(used).await?;
        }
        let resolutions = join_all(
            lost.iter()
                .map(|call| self.resolve_call(call, supplied.get(&call.id))),
        )
        .await;
        for (call, resolution) in lost.iter().zip(resolutions) {
            let wake_ms = match resolution {
                CallResolution::Answered(answer) => {
                    // Time 0 sorts the response before every timeout.
                    self.inbox.commit_reply(answer, 0, lost.len() == 1).await?;
                    continue;
                }
                CallResolution::Offered => continue,
                CallResolution::Later(time_ms) => time_ms,
                CallResolution::NeedsApprover => {
                    waits.approvals.extend(call.to_task_approval());
                    u64::MAX
                }
                CallResolution::Asked(known) => {
                    let question = format!(
                        "{} {known}. Answer \"again\" to send it again, \"failed\" to let it fail, or give its reply as \
                         {{\"status\": 200, \"body\": …}}",
                        call.what
                    );
                    waits.asks.push(TaskAsk {
                        call: call.id,
                        name: OUTCOME_SIGNAL.to_owned(),
                        question,
                        schema: SCHEMA.to_owned(),
                        ..TaskAsk::default()
                    });
                    u64::MAX
                }
            };
            waits.wake_ms = Some(wake_ms.min(waits.wake_ms.unwrap_or(u64::MAX)));
        }
        if waits.wake_ms.is_none() {
            return Ok(true);
        }
        self.inbox.update_waits(waits).await.map(|()| false)
    }

    /// Makes `step` offer a client call again, so that one command uses the decision and ends the expired claim.
    fn offer_again(&self, call: u32, step: &mut TaskStep) {
        if let Some(expired) = self
            .program
            .client_calls
            .iter()
            .find(|offer| offer.call == call)
            && let Some(listed) = step
                .client_calls
                .iter_mut()
                .find(|offer| offer.call == call)
            && !self.program.cancelling
        {
            listed.attempt = expired.attempt.saturating_add(1);
            self.pending_calls.table().timeline.offer_call(call, true);
        }
    }

    /// Converts an outcome that a person has supplied. The result of a client call is exactly its `body`.
    fn supplied_answer(&self, call: &OpenCall, outcome: &Value) -> Option<Answer> {
        let (reply, body) = if call.is_offered() && outcome["status"].as_u64()? < 400 {
            let value = outcome.get("body").and_then(|body| to_raw_value(body).ok());
            (
                json!({"has_body": true}),
                CallResult::of_value(value.as_deref()).0,
            )
        } else {
            let table = self.pending_calls.table();
            table
                .call_factory
                .host_call(call.operation)
                .supplied_reply(outcome)?
        };
        Some(complete_answer(call.id, &reply, body))
    }

    /// Resolves a client call whose claim has expired.
    fn resolve_client_call(&self, call: &OpenCall, supplied: Option<&Value>) -> CallResolution {
        /// The arguments tell a person which of several calls is meant.
        const ARGUMENTS_BYTES_MAX: usize = 200;
        let arguments = call.client_arguments().unwrap_or_default();
        let shown = shorten::ellipsize_bytes(&arguments, ARGUMENTS_BYTES_MAX);
        let known = format!("{shown} was claimed by a client that stopped responding");
        if let Some(answer) = supplied.and_then(|outcome| self.supplied_answer(call, outcome)) {
            return CallResolution::Answered(answer);
        }
        match supplied {
            _ if self.program.cancelling => self.pending_calls.table().abandon(call.what.clone()),
            None => return CallResolution::Asked(known),
            Some(answer) if *answer == "again" => return CallResolution::Offered,
            Some(_) => {}
        }
        let message = format!("{} {known}", call.what);
        CallResolution::Answered(failed_answer(call.id, FailureCode::OutcomeUnknown, message))
    }

    /// Resolves a call that needs approval. No rule and no idempotency key repeats such a call.
    async fn resolve_by_approver(&self, call: &OpenCall) -> CallResolution {
        let lost = format!("{} was sent and its response was lost", call.what);
        let fails = |message| {
            CallResolution::Answered(failed_answer(call.id, FailureCode::OutcomeUnknown, message))
        };
        if self.program.cancelling {
            self.pending_calls.table().abandon(call.what.clone());
            return fails(lost);
        }
        let Some(decision) = call.decision(&self.program.approvals) else {
            return CallResolution::NeedsApprover;
        };
        if decision.approved && call.is_offered() {
            return CallResolution::Offered;
        }
        if decision.approved {
            self.pending_calls.table().approve(call.id);
            let answer = self.repeat(call).await;
            return answer.map_or(CallResolution::NeedsApprover, CallResolution::Answered);
        }
        let outcome = json_text::parse::<Value>(&decision.outcome).ok();
        match outcome.and_then(|outcome| self.supplied_answer(call, &outcome)) {
            Some(answer) => CallResolution::Answered(answer),
            None => fails(with_reason(
                &format!("{lost}; an approver chose not to repeat it"),
                decision,
            )),
        }
    }

    async fn resolve_call(&self, call: &OpenCall, supplied: Option<&Value>) -> CallResolution {
        if call.approval.is_some() {
            return Box::pin(self.resolve_by_approver(call)).await;
        }
        if call.is_offered() {
            return self.resolve_client_call(call, supplied);
        }
        let Stage::Sent { at_ms, key } = &call.stage else {
            return CallResolution::Asked("may have been sent".to_owned());
        };
        let mut known = format!(
            "was sent at {} and its response was lost",
            cluster::schedule::time_text(*at_ms)
        );
        let fails = |known: &str| {
            CallResolution::Answered(failed_answer(
                call.id,
                FailureCode::OutcomeUnknown,
                format!("{} {known}; the request may have taken effect", call.what),
            ))
        };
        if let Some(supplied) = supplied.filter(|supplied| **supplied != "again") {
            return match self.supplied_answer(call, supplied) {
                Some(answer) => CallResolution::Answered(answer),
                None => fails(&known),
            };
        }
        if supplied.is_none() && self.program.asks.iter().any(|wait| wait.call == call.id) {
            return CallResolution::Asked(known);
        }
        // `None` if the current rules classify the call as safe.
        let effect = self
            .pending_calls
            .table()
            .call_factory
            .effect(call.operation, &call.request);
        let unknown = effect.as_ref().and_then(|effect| effect.rule.unknown);
        // If the current rules deny the call, a repeat would fail as though nothing had been sent.
        let is_allowed = effect.as_ref().is_none_or(|effect| effect.is_allowed);
        let is_free = is_allowed
            && effect
                .as_ref()
                .is_none_or(|effect| effect.on_unknown() == OnUnknown::Again);
        let has_key = is_allowed && key.as_ref().is_some_and(|key| now_ms() < key.until_ms);
        if supplied.is_some() || is_free || has_key {
            let may_retry = has_key && !self.program.cancelling;
            let (answer, verdict) = self.repeat_until_stable(call, *at_ms, may_retry).await;
            let status = answer
                .as_ref()
                .and_then(|answer| ReplyHead::of(answer).status);
            match (answer, verdict, status) {
                (_, Verdict::RetryLater, _) if may_retry => {
                    let pause_ms = (now_ms().saturating_sub(*at_ms) / 4)
                        .clamp(RETRY_DELAY_RANGE_MS.0, RETRY_DELAY_RANGE_MS.1);
                    return CallResolution::Later(now_ms() + pause_ms);
                }
                (Some(answer), Verdict::Outcome, _) => return CallResolution::Answered(answer),
                (Some(answer), ..) if supplied.is_some() || is_free => {
                    return CallResolution::Answered(answer);
                }
                (.., Some(status)) => known.push_str(&format!(
                    "; a retry with its idempotency key returned status {status}"
                )),
                (.., None) => known.push_str("; a retry got no response"),
            }
        }
        if self.program.cancelling {
            self.pending_calls.table().abandon(call.what.clone());
        }
        match self.program.cancelling || unknown == Some(OnUnknown::Reject) {
            true => fails(&known),
            false => CallResolution::Asked(known),
        }
    }

    /// Repeats a call. If it `may_retry`, a server error counts only when the host keeps returning the same status.
    async fn repeat_until_stable(
        &self,
        call: &OpenCall,
        sent_ms: u64,
        may_retry: bool,
    ) -> (Option<Answer>, Verdict) {
        let mut statuses = Vec::new();
        loop {
            let answer = self.repeat(call).await;
            let head = answer.as_ref().map(ReplyHead::of).unwrap_or_default();
            let age_ms = now_ms().saturating_sub(sent_ms);
            let verdict = answer.as_ref().map_or(Verdict::RetryLater, |answer| {
                let table = self.pending_calls.table();
                table
                    .call_factory
                    .host_call(call.operation)
                    .recover(answer, age_ms)
            });
            if verdict != Verdict::ServerError || !may_retry {
                return (answer, verdict);
            }
            statuses.push(head.status);
            if statuses[0] != head.status {
                return (answer, Verdict::RetryLater);
            }
            if statuses.len() == EQUAL_ERRORS_MAX {
                return (answer, verdict);
            }
            tokio::time::sleep(Duration::from_millis(
                RETRY_DELAY_RANGE_MS.0 * statuses.len() as u64,
            ))
            .await;
        }
    }

    async fn repeat(&self, call: &OpenCall) -> Option<Answer> {
        let mut single = self.pending_calls.table().prepare_call(call.id, false);
        let (_, mut no_frames) = mpsc::channel(1);
        let answer = single.answer(self.reply_bytes_max, &mut no_frames, drop);
        tokio::time::timeout(self.timeout, answer).await.ok()
    }
}
