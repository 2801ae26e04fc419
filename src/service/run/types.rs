use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::{Execution, ExecutionId};
use crate::caller::{Owner, Principal};
pub use crate::config::LimitOverrides;
use crate::raw_json;
use crate::service::sessions::{HeapId, Target, TaskFence};
use crate::service::workspace::Order;
pub use worker_protocol::{ConsoleLevel, Language};

/// What a caller asks for. Serialized it is only for other nodes of the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExecutionRequest {
    /// The source text.
    pub code: String,
    /// Its language.
    #[serde(with = "language_number")]
    pub language: Language,
    /// The global `input`.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    pub input: Option<Arc<RawValue>>,
    /// The session or heap that it runs in; without one, in a world of its own that is gone afterwards.
    pub target: Option<Target>,
    /// What differs from the configured limits.
    pub limits: LimitOverrides,
    /// The hosts that it may reach, of those that the node allows; without it, all of these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_net: Option<Vec<String>>,
    /// Its calls are answered with what the run was told that made this heap; nothing is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replies_of: Option<HeapId>,
    /// What that run was told, once it is looked up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub told: Option<Arc<str>>,
    /// The files that it brings and wants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<Arc<Order>>,
    /// Makes a retry safe: the same key and request give the stored execution.
    pub idempotency_key: Option<String>,
    /// It may have run, and may have called outside: what it made is looked up, and it does not run again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_found: bool,
    /// Who asks.
    pub principal: Principal,
    /// To whom belongs what it makes.
    #[serde(default, skip_serializing_if = "Owner::is_admin")]
    pub owner: Owner,
    /// It may take steps, as its task's program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<Box<super::program::Begins>>,
    /// The task that it is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<TaskFence>,
}

/// Where an execution stands. The last six are final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Waits for a worker.
    Queued,
    /// In a worker.
    Running,
    /// Ended with a result.
    Completed,
    /// Ended with an error of the script.
    Failed,
    /// Killed at its deadline.
    TimedOut,
    /// Killed over a memory bound.
    OutOfMemory,
    /// Stopped by a caller.
    Cancelled,
    /// The worker died.
    Crashed,
}

impl Status {
    /// All of them.
    pub const ALL: [Self; 8] = [
        Self::Queued,
        Self::Running,
        Self::Completed,
        Self::Failed,
        Self::TimedOut,
        Self::OutOfMemory,
        Self::Cancelled,
        Self::Crashed,
    ];

    /// It never changes again.
    pub fn is_final(self) -> bool {
        !matches!(self, Self::Queued | Self::Running)
    }

    /// As callers see it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::TimedOut => "timed_out",
            Self::OutOfMemory => "out_of_memory",
            Self::Cancelled => "cancelled",
            Self::Crashed => "crashed",
        }
    }
}

/// What a node says of a run that it has taken for another node. The first release tells the id or the execution.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Forwarded {
    /// The execution's id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<ExecutionId>,
    /// The execution.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub execution: Option<Execution>,
    /// It is an earlier one, found by its idempotency key.
    pub replayed: bool,
}

impl From<Execution> for Forwarded {
    fn from(execution: Execution) -> Self {
        Self {
            id: Some(execution.id),
            replayed: execution.is_replayed,
            execution: Some(execution),
        }
    }
}

/// Which executions to list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListPage {
    /// Where the page before ended.
    pub after: Option<ListCursor>,
    /// The most executions.
    pub limit: usize,
    /// Only those that stand so.
    pub status: Option<Status>,
    /// Only those that belong to this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
}

/// A place in the list of executions; it stays valid when executions come and go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListCursor(pub(super) u64);

impl std::fmt::Display for ListCursor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "c{}", self.0)
    }
}

impl std::str::FromStr for ListCursor {
    type Err = MalformedCursor;

    fn from_str(text: &str) -> Result<Self, MalformedCursor> {
        let order = text.strip_prefix('c').and_then(|order| order.parse().ok());
        order.map(Self).ok_or(MalformedCursor)
    }
}

/// The text is no cursor that a list gave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a cursor is taken unchanged from the page before")]
pub struct MalformedCursor;

/// A page of executions, newest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExecutionList {
    /// The executions, without results and outputs.
    pub executions: Vec<Execution>,
    /// Where the next page begins; `None` when this is the last one.
    pub next: Option<ListCursor>,
}

/// What happens in an execution, as a follower gets it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    /// One call of the console.
    Line {
        /// Its number, from 1.
        seq: u64,
        /// Its level.
        #[serde(with = "level_number")]
        level: ConsoleLevel,
        /// Its text, without prefix and line break.
        text: String,
    },
    /// Calls of the console that were dropped before this follower came to them.
    Gap {
        /// The number of the last one.
        seq: u64,
        /// How many.
        dropped: u64,
        /// Their bytes, at most.
        dropped_bytes: u64,
    },
    /// The execution is over; the last event.
    End(Box<Execution>),
}

/// The figures of this moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunStats {
    /// Executions that wait for a place.
    pub queued: usize,
    /// Executions that have one.
    pub running: usize,
    /// All that have not ended: also those that wait for a timer, a host or their session, and have no place meanwhile.
    pub unfinished: usize,
    /// The most that run at once.
    pub runs_max: usize,
    /// The most that wait.
    pub queue_max: usize,
    /// Tasks that wait for their turn in a session, and take up no place meanwhile.
    pub tasks_in_line: usize,
    /// Executions that can be asked for.
    pub kept: usize,
    /// The memory that finished ones take up.
    pub kept_bytes: u64,
    /// No new execution is taken.
    pub draining: bool,
}

/// Between nodes a language is the number that it has between node and worker.
mod language_number {
    use serde::{Deserialize, Deserializer, Serialize as _, Serializer, de::Error as _};

    use super::Language;

    pub fn serialize<S: Serializer>(language: &Language, serializer: S) -> Result<S::Ok, S::Error> {
        i32::from(*language).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Language, D::Error> {
        let number = i32::deserialize(deserializer)?;
        Language::try_from(number).map_err(D::Error::custom)
    }
}

/// Between nodes a level is the number that it has between node and worker.
mod level_number {
    use serde::{Deserialize, Deserializer, Serialize as _, Serializer, de::Error as _};

    use super::ConsoleLevel;

    pub fn serialize<S: Serializer>(
        level: &ConsoleLevel,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        i32::from(*level).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<ConsoleLevel, D::Error> {
        let number = i32::deserialize(deserializer)?;
        ConsoleLevel::try_from(number).map_err(D::Error::custom)
    }
}
