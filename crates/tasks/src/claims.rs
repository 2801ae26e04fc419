//! Lets clients claim and answer the calls of a task to their tools, through any node.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{
    AnswerClientCall, ClaimClientCalls, LetterKind, Reason, TaskClientCall, TaskLetter, TaskRecord,
};
use common::caller::Caller;
use common::util::clock::now_ms;
use runs::client_tools::{CallResult, ClientCall, ClientTools};
use runs::run;
use runs::run::program::{client_answer, inbox_message, load_step};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use stored_data::internal_error::{BrokenInvariant, RecordKey};
use stored_data::proposal::Proposal;
use utoipa::ToSchema;

use super::{Error, TaskId, Tasks, record, steps};

const LEASE_MS: RangeInclusive<u64> = 1000..=3_600_000;
const CLAIMED_CALLS: RangeInclusive<u32> = 1..=100;
/// The delay after another client has won the calls. It bounds the writes of a node whose clock is ahead.
const RETRY_DELAY: Duration = Duration::from_millis(10);
/// The end of a hold does not change the task's record, so a claim checks for it at this interval.
const HOLD_POLL_PERIOD: Duration = Duration::from_secs(1);

/// A client's request for calls.
#[derive(Clone, Debug)]
pub struct ClaimRequest {
    /// The token that identifies the claim. A retry with the same token returns the same calls.
    pub token: String,
    /// Maximum number of calls.
    pub limit: u32,
    /// How long the claim lasts unless it is renewed.
    pub lease_ms: u64,
    /// The tools that the client can run. `None` means all.
    pub tools: Option<Vec<String>>,
    /// How long to wait for a call.
    pub wait: Duration,
}

/// The response to a [`ClaimRequest`].
#[derive(Clone, Debug)]
pub struct ClaimedCalls {
    /// The calls that the claim holds.
    pub calls: Vec<ClientCall>,
    /// Whether the task has finished.
    pub is_finished: bool,
    /// Whether the task has an open question or approval.
    pub needs_input: bool,
}

/// A call that waits for a client.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct WaitingClientCall {
    /// The call's id.
    pub call_id: String,
    /// The tool's name.
    pub tool: String,
    /// Whether a client has the call.
    pub state: ClaimState,
    /// The attempt, from 1.
    pub attempt: u32,
}

/// Whether a client has a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ClaimState {
    /// No client has it.
    Open,
    /// A client is running it.
    Claimed,
    /// Its claim has expired.
    InDoubt,
}

impl WaitingClientCall {
    pub(super) fn all_of(task: &TaskRecord) -> Vec<Self> {
        let Some(program) = &task.program else {
            return Vec::new();
        };
        let time_ms = now_ms();
        let describe = |call: &TaskClientCall| Self {
            call_id: call_id(call),
            tool: call.tool.clone(),
            state: if program.is_in_doubt(call, time_ms) {
                ClaimState::InDoubt
            } else if call.until_ms > time_ms {
                ClaimState::Claimed
            } else {
                ClaimState::Open
            },
            attempt: call.attempt,
        };
        program.client_calls.iter().map(describe).collect()
    }
}

/// The log index makes the id unique even if the task is restarted.
fn call_id(call: &TaskClientCall) -> String {
    format!("c{}-{}", call.index, call.call)
}

fn calls_of(task: &TaskRecord) -> &[TaskClientCall] {
    match &task.program {
        Some(program) => &program.client_calls,
        None => &[],
    }
}

fn held_calls(task: &TaskRecord, token: &str) -> Vec<TaskClientCall> {
    let Some(program) = &task.program else {
        return Vec::new();
    };
    let calls = program.client_calls.iter();
    calls
        .filter(|call| call.claim == token && !program.has_decision_about(call.call))
        .cloned()
        .collect()
}

/// The log index of the task's newest open question or approval.
fn newest_question(task: &TaskRecord) -> Option<u64> {
    let program = task.program.as_ref()?;
    let questions = program.asks.iter().filter(|ask| !ask.question.is_empty());
    let approvals = program
        .approvals
        .iter()
        .filter(|approval| approval.decision.is_none());
    questions
        .map(|ask| ask.index)
        .chain(approvals.map(|approval| approval.index))
        .max()
}

fn require_field(is_valid: bool, field: &'static str, rule: &str) -> Result<(), Error> {
    if is_valid {
        return Ok(());
    }
    Err(Error::Field {
        field,
        reason: format!("`{field}` must be {rule}"),
    })
}

fn validate_token(token: &str) -> Result<(), Error> {
    require_field(
        base::names::is_name(token),
        "claim",
        "1 to 256 bytes without control characters, such as a UUID",
    )
}

fn validate_lease(lease_ms: u64) -> Result<(), Error> {
    require_field(LEASE_MS.contains(&lease_ms), "lease_ms", "1000 to 3600000")
}

impl ClaimRequest {
    /// The command that claims calls, if the task has any for this request.
    fn command(&self, task: &TaskRecord, time_ms: u64) -> Option<Kind> {
        let mut tools = Vec::new();
        for call in calls_of(task) {
            let is_wanted = self
                .tools
                .as_ref()
                .is_none_or(|wanted| wanted.contains(&call.tool));
            let is_available =
                call.claim == self.token || (is_wanted && call.is_claimable(time_ms));
            if is_available && !tools.contains(&call.tool) {
                tools.push(call.tool.clone());
            }
        }
        (!tools.is_empty()).then(|| {
            Kind::ClaimClientCalls(ClaimClientCalls {
                id: task.id.clone(),
                claim: self.token.clone(),
                limit: self.limit,
                lease_ms: self.lease_ms,
                tools,
            })
        })
    }
}

/// The time until a safe call becomes claimable again, which happens without a change of the record.
fn until_next_expiry(task: &TaskRecord, time_ms: u64) -> Duration {
    let claimed = calls_of(task)
        .iter()
        .filter(|call| call.safe && call.until_ms > time_ms);
    claimed
        .map(|call| call.until_ms - time_ms)
        .min()
        .map_or(Duration::MAX, Duration::from_millis)
}

impl Tasks {
    /// Claims calls. Waits until there are any, the task finishes or asks a new question, or the wait elapses.
    ///
    /// # Errors
    /// Fails if the request is invalid, the task is not the caller's, or the cluster cannot commit. The claim may hold
    /// calls even then, so the client should retry with the same token.
    #[boxed]
    pub async fn claim_calls(
        &self,
        caller: &Caller,
        id: &TaskId,
        request: ClaimRequest,
    ) -> Result<ClaimedCalls, Error> {
        validate_token(&request.token)?;
        validate_lease(request.lease_ms)?;
        require_field(CLAIMED_CALLS.contains(&request.limit), "limit", "1 to 100")?;
        // A node without sessions could claim calls, but could not read their arguments.
        self.inner.executions.sessions()?;
        let deadline = Instant::now() + request.wait;
        let mut changes = self.inner.cluster.state().watch_task(id.as_str());
        self.inner.cluster.linearizable(caller.deadline()).await?;
        let mut task = self.own_record(caller, id).await?;
        require_field(
            task.cron.is_empty(),
            "id",
            "a task that the schedule has created, not the schedule",
        )?;
        let known_question = newest_question(&task);
        loop {
            let is_finished = record::status(&task)?.is_final();
            let time_ms = now_ms();
            let mut calls = Vec::new();
            let mut holds_calls = false;
            // A client may have run the calls of a restored task before the restore.
            let is_held = self.inner.is_held(&task).await?;
            if !is_finished
                && !is_held
                && let Some(command) = request.command(&task, time_ms)
            {
                if self.commit_if_open(caller, id, command).await? {
                    task = self.own_record(caller, id).await?;
                    holds_calls = calls_of(&task)
                        .iter()
                        .any(|call| call.claim == request.token);
                    calls = self
                        .load_calls(&task, &request.token)
                        .await
                        .map_err(Error::after_commit)?;
                }
                if !holds_calls {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
            let question = newest_question(&task).filter(|_| !is_finished);
            let remaining = deadline.saturating_duration_since(Instant::now());
            if holds_calls || is_finished || question > known_question || remaining.is_zero() {
                return Ok(ClaimedCalls {
                    calls,
                    is_finished,
                    needs_input: question.is_some(),
                });
            }
            let wait = remaining.min(match is_held {
                true => HOLD_POLL_PERIOD,
                false => until_next_expiry(&task, time_ms),
            });
            // The record is read again after a change and after a timeout alike.
            let _ = tokio::time::timeout(wait, changes.changed()).await;
            task = self.own_record(caller, id).await?;
        }
    }

    /// Extends a claim, and returns the ids of the calls that it still holds.
    ///
    /// # Errors
    /// Fails if the request is invalid, the task is not the caller's, or the cluster cannot commit.
    #[boxed]
    pub async fn renew_claim(
        &self,
        caller: &Caller,
        id: &TaskId,
        token: &str,
        lease_ms: u64,
    ) -> Result<Vec<String>, Error> {
        validate_token(token)?;
        validate_lease(lease_ms)?;
        self.inner.cluster.linearizable(caller.deadline()).await?;
        let task = self.own_record(caller, id).await?;
        let command = Kind::ClaimClientCalls(ClaimClientCalls {
            id: id.to_string(),
            claim: token.to_owned(),
            lease_ms,
            ..ClaimClientCalls::default()
        });
        if held_calls(&task, token).is_empty() || !self.commit_if_open(caller, id, command).await? {
            return Ok(Vec::new());
        }
        let task = self.own_record(caller, id).await?;
        Ok(held_calls(&task, token).iter().map(call_id).collect())
    }

    /// Commits the result of a call. Returns false if the claim does not hold the call.
    ///
    /// # Errors
    /// Fails if the request is invalid, the task is not the caller's, or the cluster cannot commit.
    #[boxed]
    pub async fn answer_call(
        &self,
        caller: &Caller,
        id: &TaskId,
        call: &str,
        token: &str,
        result: CallResult,
    ) -> Result<bool, Error> {
        validate_token(token)?;
        self.inner.cluster.linearizable(caller.deadline()).await?;
        let task = self.own_record(caller, id).await?;
        let held = calls_of(&task)
            .iter()
            .find(|held| held.claim == token && call_id(held) == call);
        let Some(held) = held else {
            return Ok(false);
        };
        let _references = self.inner.blobs.reference_guard();
        let letter = inbox_message(
            &self.inner.blobs,
            &caller.owner,
            client_answer(held.call, &held.tool, result),
        )
        .await?;
        let command = Kind::AnswerClientCall(AnswerClientCall {
            id: id.to_string(),
            claim: token.to_owned(),
            index: held.index,
            letter: Some(TaskLetter {
                call: held.call,
                kind: LetterKind::Reply.into(),
                time_ms: now_ms(),
                ..letter
            }),
        });
        self.commit_if_open(caller, id, command).await
    }

    /// The tools that a task has declared, if it still exists and the caller may see it.
    #[boxed]
    pub(super) async fn client_tools_of(
        &self,
        caller: &Caller,
        id: &TaskId,
    ) -> Result<Option<Arc<ClientTools>>, Error> {
        match self.visible_record(caller, id).await? {
            Some(task) if !task.request_blob.is_empty() => {
                Ok(self.inner.long_request(&task).await?.client_tools)
            }
            _ => Ok(None),
        }
    }

    /// Reads a task of the caller's owner from this node's state. An admin sees other tasks, but does not serve them.
    async fn own_record(&self, caller: &Caller, id: &TaskId) -> Result<TaskRecord, Error> {
        let task = self.visible_record(caller, id).await?;
        let task = task.ok_or_else(|| Error::NotFound { id: id.clone() })?;
        if task.owner != caller.owner.record() {
            return Err(run::Error::NotClient.into());
        }
        Ok(task)
    }

    /// Commits a command. Returns false if the task has finished or the call has closed.
    #[boxed]
    async fn commit_if_open(
        &self,
        caller: &Caller,
        id: &TaskId,
        command: Kind,
    ) -> Result<bool, Error> {
        let proposal = Proposal::by(&self.inner.cluster, command, caller).applied_locally();
        match proposal.send().await?.result {
            Ok(_) => Ok(true),
            Err(refused) if matches!(refused.reason(), Reason::WrongState | Reason::Conflict) => {
                Ok(false)
            }
            Err(refused) => Err(self.refused(&refused, id)),
        }
    }

    /// Reads the calls that a claim holds, with their arguments from the task's last step.
    #[boxed]
    async fn load_calls(&self, task: &TaskRecord, token: &str) -> Result<Vec<ClientCall>, Error> {
        let held = held_calls(task, token);
        let mut calls = Vec::new();
        if held.is_empty() {
            return Ok(calls);
        }
        let heap =
            steps::last_step(task).ok_or(BrokenInvariant("a task has client calls but no step"))?;
        let sessions = self.inner.executions.sessions()?;
        let step = load_step(sessions, heap)
            .await?
            .reply
            .step
            .ok_or_else(|| RecordKey::Commit(&heap.0).missing("step"))?;
        for call in held {
            let arguments = step.client_arguments(call.call).ok_or(BrokenInvariant(
                "a claimed call is not in its task's last step",
            ))?;
            calls.push(ClientCall {
                id: call_id(&call),
                tool: call.tool,
                arguments: RawValue::from_string(arguments)
                    .map_err(|cause| RecordKey::Commit(&heap.0).invalid("arguments", cause))?,
                attempt: call.attempt,
            });
        }
        Ok(calls)
    }
}
