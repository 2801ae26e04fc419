//! Decides whether a program may resume although it has written to a connection since its last step, or has lost one
//! that owed it an answer.
//!
//! The node cannot repeat such a write, or learn its outcome. It can only let the code run again from the step.

use cluster::proto::{LetterKind, TaskAsk};
use cluster::state::CONNECTIONS_CALL;
use common::config::OnUnknown;
use common::util::json_text;
use common::warnings::Warnings;
use egress::policy::Policy;
use serde_json::Value;
use sessions::Error;
use stored_data::internal_error::RecordKey;
use worker_protocol::Operation;

use super::inbox::TaskInbox;
use super::pending_calls::{PendingCallTable, PendingCalls};
use super::recover::OUTCOME_SIGNAL;
use super::step::Stage;

const SCHEMA: &str = r#"{"enum":["again","failed"]}"#;

/// What follows from the connections in doubt.
pub(super) enum ConnectionVerdict {
    Resume,
    /// A person has been asked, and the program is suspended.
    Wait,
    /// The task ends with this message, and runs no more code.
    End(String),
}

/// Applies the rules of the connections in doubt, or a person's answer. With `is_intact`, the program has the TCP
/// connections with which it parked, so none of them is in doubt.
pub(super) async fn settle(
    pending_calls: &PendingCalls,
    inbox: &TaskInbox,
    policy: &Policy,
    is_intact: bool,
    warnings: &Warnings,
) -> Result<ConnectionVerdict, Error> {
    let doubts = doubts(&pending_calls.table(), policy, is_intact);
    if doubts.is_empty() {
        return Ok(ConnectionVerdict::Resume);
    }
    let task = inbox.record().await?;
    let program = task
        .program
        .ok_or_else(|| RecordKey::Task(&task.id).missing("program"))?;
    let mut letters = program.letters.iter();
    let answer = match letters
        .find(|letter| letter.call == CONNECTIONS_CALL && letter.kind() == LetterKind::Signal)
    {
        Some(letter) => {
            json_text::parse(&String::from_utf8_lossy(&inbox.read_message(letter).await?)).ok()
        }
        None => None,
    };
    let is_answered = answer.is_some();
    let has_rule = |wanted| doubts.iter().any(|(_, rule)| *rule == wanted);
    let decision = match answer {
        Some(Value::String(answer)) if answer == "again" && !program.cancelling => OnUnknown::Again,
        Some(_) => OnUnknown::Reject,
        None if has_rule(OnUnknown::Reject) => OnUnknown::Reject,
        None if !has_rule(OnUnknown::Ask) => OnUnknown::Again,
        None if program.cancelling => OnUnknown::Reject,
        None => OnUnknown::Ask,
    };
    let names: Vec<_> = doubts.into_iter().map(|(name, _)| name).collect();
    let known = format!(
        "was interrupted while it used {}, so what it last sent there may have taken effect",
        names.join(" and ")
    );
    let mut waits = {
        let mut table = pending_calls.table();
        match decision {
            OnUnknown::Reject => return Ok(ConnectionVerdict::End(format!("the task {known}"))),
            OnUnknown::Ask => table.connections_in_doubt.extend(names),
            OnUnknown::Again => {
                // The warning is stored only with the next step, so until then the record must keep its cause.
                if is_answered {
                    table.connections_in_doubt.clear();
                }
                warnings.add_critical(format!(
                    "the task {known}, and twice, because it resumed from that step; `unknown` in the host's [net] rule \
                     decides about that"
                ));
            }
        }
        table.to_task_step(program.news)
    };
    waits.asks = program.asks;
    waits.asks.retain(|ask| ask.call != CONNECTIONS_CALL);
    if decision == OnUnknown::Again {
        // An answer authorizes one repeat, so it is used up before any code runs.
        inbox.update_waits(waits).await?;
        return Ok(ConnectionVerdict::Resume);
    }
    waits.asks.push(TaskAsk {
        call: CONNECTIONS_CALL,
        name: OUTCOME_SIGNAL.to_owned(),
        question: format!(
            "The task {known}. Answer \"again\" to resume from that step, which may repeat it, or \"failed\" to end the task"
        ),
        schema: SCHEMA.to_owned(),
        ..TaskAsk::default()
    });
    waits.wake_ms = Some(u64::MAX);
    inbox.update_waits(waits).await?;
    Ok(ConnectionVerdict::Wait)
}

/// The connections in doubt that no rule calls safe, each with its rule.
///
/// The node does not record a WebSocket's messages, so one that was open at the step is in doubt.
fn doubts(table: &PendingCallTable, policy: &Policy, is_intact: bool) -> Vec<(String, OnUnknown)> {
    let connections = table
        .connections_in_doubt
        .iter()
        .filter(|_| !is_intact)
        .filter_map(|name| {
            let rule = policy.tcp_effects(&tcp::destination_of(name)?)?;
            Some((name.clone(), rule.unknown.unwrap_or(OnUnknown::Ask)))
        });
    let web_sockets = table
        .calls()
        .filter(|call| {
            call.operation == Operation::WebSocket as i32
                && matches!(call.stage, Stage::Live { .. })
        })
        .filter_map(|call| table.call_factory.effect(call.operation, &call.request))
        .filter(|effect| !effect.rule.safe)
        .map(|effect| (effect.what, effect.rule.unknown.unwrap_or(OnUnknown::Ask)));
    let mut doubts = Vec::new();
    for doubt in connections.chain(web_sockets) {
        if !doubts.contains(&doubt) {
            doubts.push(doubt);
        }
    }
    doubts
}
