//! `mcp-v8 admin engines move`: starts or stops the moves of an engine's sessions, which the nodes then make themselves.

use cluster::proto::{EngineMoveProgress, MoveEngineRequest};
use serde::Serialize;

use super::args::OutputFormat;
use super::connection::Connection;
use super::error::AdminError;
use super::print::print;
use crate::cli::Exit;

/// How an engine's sessions move.
#[derive(Serialize)]
pub struct Moving {
    carry_values: bool,
    sweep_percent: u32,
    /// The engine's sessions when the moves began.
    initial_sessions: u64,
}

#[derive(Serialize)]
struct PolicyChange {
    id: String,
    /// The sessions that are in the engine.
    sessions: u64,
    moving: Option<Moving>,
}

impl From<EngineMoveProgress> for Moving {
    fn from(progress: EngineMoveProgress) -> Self {
        Self {
            carry_values: progress.carry_values,
            sweep_percent: progress.sweep_percent,
            initial_sessions: progress.initial_sessions,
        }
    }
}

impl Moving {
    fn method(&self) -> String {
        let how = if self.carry_values {
            "by an exact replay, or else with copies of their values"
        } else {
            "only if they replay exactly"
        };
        match self.sweep_percent {
            0 => format!("move at their next run, {how}"),
            percent => format!(
                "move at their next run or in a sweep with {percent}% of each node's CPUs, {how}"
            ),
        }
    }

    /// The progress, given the number of sessions that are still in the engine.
    pub fn line(&self, remaining: u64) -> String {
        let total = self.initial_sessions.max(remaining);
        let left = total - remaining;
        match remaining {
            0 => format!("all sessions have left ({total} in total)"),
            _ => format!(
                "{left} of {total} sessions have left; the others {}",
                self.method()
            ),
        }
    }
}

/// Sets or removes the engine's move policy.
pub async fn set_policy(
    connection: &Connection,
    form: OutputFormat,
    request: MoveEngineRequest,
) -> Result<Exit, AdminError> {
    let reply = connection
        .call(request.clone(), async |mut client, request| {
            client.move_engine(request).await
        })
        .await?;
    let change = PolicyChange {
        id: reply.id,
        sessions: reply.sessions,
        moving: (!request.stop).then_some(Moving {
            carry_values: request.carry_values,
            sweep_percent: request.sweep_percent,
            initial_sessions: reply.sessions,
        }),
    };
    print(form, &change, |change| {
        let subject = format!(
            "the sessions of engine {:.16} ({} in total)",
            change.id, change.sessions
        );
        match &change.moving {
            Some(moving) => format!(
                "{subject} {}\n`mcp-v8 admin status` shows the progress",
                moving.method()
            ),
            None => format!("{subject} stay in it"),
        }
    })?;
    Ok(Exit::Completed)
}
