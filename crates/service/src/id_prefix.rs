//! Expands abbreviated task and agent ids.
//!
//! Only the ids that the caller may see are candidates, so neither a match nor an ambiguity reveals another owner's id.

use base::erased::boxed;
use cluster::node::{Cluster, ReadError};
use cluster::state::{StateReader, StoreError};
use common::caller::{Caller, Owner};
use common::error_code::{CallerError, ErrorCode};
use common::hint::{Hint, HintName};
use stored_data::cluster_code;

/// The number of hex digits in a full id.
const DIGITS: usize = 32;
/// The shortest accepted prefix, as for heaps.
const DIGITS_MIN: usize = 4;
/// Maximum ids examined for one prefix. Ids are random, so a million tasks have about 15 for each shortest prefix.
const SCANNED_MAX: usize = 1000;

/// What an id identifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdKind {
    /// A task or a schedule.
    Task,
    /// An agent.
    Agent,
}

impl IdKind {
    fn noun(self) -> &'static str {
        match self {
            Self::Task => "task",
            Self::Agent => "agent",
        }
    }
}

/// Why a prefix could not be expanded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No visible id has the prefix.
    #[error("no {} id starts with {prefix}", kind.noun())]
    NoMatch {
        /// What was looked for.
        kind: IdKind,
        /// The given prefix.
        prefix: String,
    },
    /// Several visible ids have the prefix.
    #[error("more than one {} id starts with {prefix}", kind.noun())]
    Ambiguous {
        /// What was looked for.
        kind: IdKind,
        /// The given prefix.
        prefix: String,
    },
    /// The linearizable read failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This node could not read the state from its disk.
    #[error("cannot read the cluster state")]
    Store(#[from] StoreError),
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NoMatch { kind, .. } => match kind {
                IdKind::Task => ErrorCode::TaskNotFound,
                IdKind::Agent => ErrorCode::AgentNotFound,
            },
            Self::Ambiguous { .. } => ErrorCode::InvalidRequest,
            Self::Read(error) => cluster_code::of_read(error),
            Self::Store(_) => ErrorCode::Internal,
        }
    }

    fn hint(&self) -> Option<Hint> {
        let text = match self {
            Self::NoMatch { kind, .. } => match kind {
                IdKind::Task => return Some(HintName::ListTasks.into()),
                IdKind::Agent => "list the agents to find the id",
            },
            Self::Ambiguous { .. } => "give more digits of the id",
            Self::Read(_) => "nothing was done: retry in a moment",
            Self::Store(_) => "see the node's log for details",
        };
        Some(text.into())
    }

    fn retry_after_ms(&self) -> Option<u64> {
        self.code().retryable().then_some(1000)
    }
}

/// Returns the full id for a prefix. Other text, such as a full id, is returned unchanged and without a read.
///
/// A task that a schedule created is abbreviated as `PREFIX.TIME`, so a bare prefix identifies the schedule itself.
///
/// # Errors
/// Fails if the prefix matches no id or several, or if the cluster state cannot be read.
#[boxed]
pub async fn expand(
    cluster: &Cluster,
    caller: &Caller,
    kind: IdKind,
    text: &str,
) -> Result<String, Error> {
    let (digits, suffix) = text.split_at(text.find('.').unwrap_or(text.len()));
    let is_hex = digits
        .bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let prefix = text.to_owned();
    if !is_hex || !(DIGITS_MIN..DIGITS).contains(&digits.len()) {
        return Ok(prefix);
    }
    cluster.linearizable(caller.deadline()).await?;
    let state = cluster.state();
    let mut found: Option<String> = None;
    let mut after = digits.to_owned();
    for _ in 0..SCANNED_MAX {
        let next = next_id(state, kind, &after).await?.unwrap_or_default();
        let Some(base) = next.get(..DIGITS).filter(|base| base.starts_with(digits)) else {
            return found.ok_or(Error::NoMatch { kind, prefix });
        };
        // `/` sorts directly after `.`, so this skips all tasks of a schedule.
        after = format!("{base}/");
        let id = format!("{base}{suffix}");
        let owner = match kind {
            IdKind::Task => state.task(&id).await?.map(|task| task.owner),
            IdKind::Agent => state.agent(&id).await?.map(|agent| agent.owner),
        };
        let is_visible = owner.is_some_and(|owner| caller.can_see(&Owner::of_record(&owner)));
        if is_visible && found.replace(id).is_some() {
            break;
        }
    }
    Err(Error::Ambiguous { kind, prefix })
}

async fn next_id(
    state: &StateReader,
    kind: IdKind,
    after: &str,
) -> Result<Option<String>, StoreError> {
    Ok(match kind {
        IdKind::Task => state
            .tasks(Some(after), 1)
            .await?
            .rows
            .pop()
            .map(|task| task.id),
        IdKind::Agent => state
            .agents(Some(after), 1)
            .await?
            .rows
            .pop()
            .map(|agent| agent.id),
    })
}
