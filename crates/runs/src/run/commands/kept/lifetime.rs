//! Ends a kept sandbox when its session, its node or a limit requires that.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use commands::checkout::CheckoutKey;
use commands::{Exit, LimitExceeded};
use common::caller::Owner;
use futures::FutureExt as _;
use sessions::{SessionId, Tenure, TenureEnd};
use stored_data::quotas::QuotaError;

use super::remains::Fate;
use super::{Kept, distinct_names, locked};
use crate::run::commands::node::Commands;

/// What ends a sandbox at once. The causes that discard its files come first.
const ENDS: &[TenureEnd] = &[
    TenureEnd::Deleted,
    TenureEnd::Reset,
    TenureEnd::Migrated,
    TenureEnd::Reclaimed,
    TenureEnd::Transferred,
    TenureEnd::LeaseLost,
];
/// How often a sandbox is charged for its CPU time, and checked for the causes that can wait for a command.
pub(super) const CHECK_PERIOD: Duration = Duration::from_millis(200);
/// How long paused processes stay paused after they have been killed.
const DEATH_WAIT: Duration = Duration::from_secs(1);
/// For how many checks an agent must have finished. This node's state may not show yet that it has continued.
const FINISHED_CHECKS_MIN: u32 = 4;

/// Why a sandbox has ended. The text follows "because".
#[derive(Clone, Debug, thiserror::Error)]
pub(in crate::run::commands) enum EndCause {
    #[error(
        "processes do not survive a fork, an export, a reset, a restart or a move to another node"
    )]
    Unknown,
    #[error("a command was killed, timed out or could not be committed")]
    Uncommitted,
    #[error("a command timed out or was cancelled")]
    Interrupted,
    #[error("this command has another `allow_net`, owner or mounts than the one that started them")]
    OtherAccess,
    #[error(
        "the session had no run or forwarded traffic for {secs} s (`background-secs` of [commands])"
    )]
    Idle { secs: u64 },
    #[error(
        "the node keeps processes for at most {max} sessions (`background-sessions` of [commands])"
    )]
    Evicted { max: usize },
    #[error("they count as one command, and {0}")]
    Limit(LimitExceeded),
    #[error("of a quota: {0}")]
    Quota(QuotaError),
    #[error("their files could not be stored: {0}")]
    Files(String),
    #[error("the session was reset")]
    Reset {
        /// The processes, until a run has been told of them.
        unreported: Arc<Mutex<Vec<String>>>,
    },
    #[error("the session was deleted")]
    Deleted,
    #[error("the session was migrated, or moved to another node")]
    Displaced,
    #[error("the session was transferred to another owner")]
    Transferred,
    #[error("their node was drained or stopped")]
    Drained,
    #[error("their node lost contact with its cluster")]
    NodeLeft,
    #[error("their agent had finished")]
    AgentFinished,
}

impl EndCause {
    /// Whether what the processes have written is still to be committed.
    pub(super) fn keeps_files(&self) -> bool {
        !matches!(
            self,
            Self::Unknown | Self::Uncommitted | Self::Files(_) | Self::Reset { .. } | Self::Deleted
        )
    }

    fn waits_for_command(&self) -> bool {
        matches!(
            self,
            Self::Idle { .. } | Self::Evicted { .. } | Self::Drained | Self::AgentFinished
        )
    }

    /// The processes that a reset has ended, for the first run that asks.
    pub fn take_names(&self) -> Vec<String> {
        match self {
            Self::Reset { unreported } => std::mem::take(&mut locked(unreported)),
            _ => Vec::new(),
        }
    }
}

impl Kept {
    /// Kills the processes. The first cause counts.
    pub(in crate::run::commands) fn end(&self, cause: EndCause) {
        if !cause.keeps_files() {
            self.settle(Fate::Lost);
        }
        if !self.sandbox.is_ending() {
            self.end_cause.get_or_init(|| cause);
        }
        self.sandbox.kill();
    }

    /// Like [`Self::end`], but leaves the files as of one moment. The caller holds their lock.
    pub(super) async fn pause_and_end(&self, cause: EndCause) {
        let pause = match self.sandbox.is_ending() {
            true => None,
            false => self.sandbox.pause().await.ok(),
        };
        self.end(cause);
        drop(tokio::time::timeout(DEATH_WAIT, self.sandbox.wait()).await);
        drop(pause);
    }

    /// Ends the sandbox, unless a command is using it and the cause can wait.
    async fn stop(&self, cause: EndCause) {
        let files = self.files.try_lock();
        if files.is_ok() && cause.keeps_files() {
            self.pause_and_end(cause).await;
        } else if !cause.waits_for_command() {
            self.end(cause);
        }
    }

    /// Waits until all processes are dead, and returns why.
    pub(in crate::run::commands) async fn ended(&self) -> EndCause {
        match self.sandbox.wait().await.exit {
            Exit::Limit(limit) => EndCause::Limit(limit),
            _ => self.end_cause.get().cloned().unwrap_or(EndCause::Unknown),
        }
    }

    /// Charges and checks the sandbox until it ends. Then commits its files, and deletes its checkout.
    pub(super) async fn watch(self: Arc<Self>, node: Weak<Commands>) {
        let mut finished_checks = 0;
        let mut tenure_ended = pin!(self.tenure.ended().fuse());
        let cause = loop {
            let cause = tokio::select! {
                biased;
                cause = self.ended() => break cause,
                end = &mut tenure_ended => Some(self.cause_of(end)),
                () = tokio::time::sleep(CHECK_PERIOD) => match node.upgrade() {
                    Some(node) => self.check(&node).await,
                    None => Some(EndCause::NodeLeft),
                },
            };
            match cause {
                Some(EndCause::AgentFinished) if finished_checks < FINISHED_CHECKS_MIN => {
                    finished_checks += 1
                }
                Some(cause) => self.stop(cause).await,
                None => finished_checks = 0,
            }
        };
        self.meter.report_cpu_time(self.sandbox.cpu_time());
        tracing::debug!(session = %self.session, %cause, "a kept sandbox has ended");
        Arc::clone(&self).commit_remains(Weak::clone(&node)).await;
        // A write through a mapping leaves no trace, so the checkout cannot be reverted.
        self.files.lock().await.take();
        let ending = self.ending().await;
        if let Some(node) = node.upgrade() {
            node.kept.remove(&self, ending);
        }
    }

    pub(super) async fn check_tenure(&self) -> Option<EndCause> {
        let end = self.tenure.check().await;
        let mut heap = locked(&self.heap);
        // The session continues without mixed files, and its later heaps do not know them.
        if heap.is_none() || !self.is_mixed() {
            *heap = self.tenure.last_head();
        }
        end.map(|end| self.cause_of(end))
    }

    fn cause_of(&self, end: TenureEnd) -> EndCause {
        match end {
            TenureEnd::Deleted => EndCause::Deleted,
            TenureEnd::Reset => EndCause::Reset {
                unreported: Arc::new(distinct_names(&locked(&self.processes)).into()),
            },
            TenureEnd::Migrated | TenureEnd::Moved | TenureEnd::Reclaimed => EndCause::Displaced,
            TenureEnd::Transferred => EndCause::Transferred,
            TenureEnd::Draining => EndCause::Drained,
            TenureEnd::LeaseLost => EndCause::NodeLeft,
            TenureEnd::Finished | TenureEnd::Unreadable => EndCause::Unknown,
        }
    }

    async fn check(&self, node: &Commands) -> Option<EndCause> {
        self.meter.report_cpu_time(self.sandbox.cpu_time());
        if let Err(error) = self.meter.check_cpu_quota() {
            return Some(EndCause::Quota(error));
        }
        let state = node.cluster.as_ref()?.state();
        drop(self.files.try_lock().ok()?);
        if let Some(runs) = node.runs().filter(crate::run::runs::Runs::is_leaving) {
            // The runs that the node has accepted may need the processes.
            return (!runs.has_run_in(self.session)).then_some(EndCause::Drained);
        }
        if let Some(cause) = self.eviction.get() {
            return Some(cause.clone());
        }
        let agent_id = locked(&self.agent_id).clone();
        if let Some(id) = agent_id
            && let Ok(record) = state.agent(&id).await
            && record.is_none_or(|record| (node.has_agent_finished)(&record))
        {
            return Some(EndCause::AgentFinished);
        }
        let idle_max = node.config().background_idle;
        let secs = idle_max.as_secs();
        (locked(&self.last_used).elapsed() > idle_max).then_some(EndCause::Idle { secs })
    }
}

impl Commands {
    /// The session's sandbox, which may be ending. It is ended here if it has not yet noticed a change of the session.
    pub(super) async fn checked_kept(&self, session: &SessionId) -> Option<Arc<Kept>> {
        let kept = self.kept.get(session)?;
        let cause = kept.check_tenure().await;
        if let Some(cause) = cause.or_else(|| kept.eviction.get().cloned()) {
            kept.stop(cause).await;
        }
        Some(kept)
    }

    /// Starts the tenure of a new sandbox. `None` on a standalone node, which has no sessions.
    pub(super) async fn tenure(&self, session: SessionId) -> Option<Tenure> {
        let cluster = self.cluster.as_ref()?;
        // No claimed session matches an empty record, so such a tenure ends at once.
        let record = cluster.state().session(&session.0).await;
        let record = record.ok().flatten().unwrap_or_default();
        Some(Tenure::of_session(cluster, session, &record, ENDS))
    }

    /// Enforces `background-sessions` after `newest` was committed. The owner with the most loses the least recently
    /// used. Sandboxes whose first command is still running do not count, because run slots bound them.
    pub(super) fn evict_kept(&self, newest: &Arc<Kept>) {
        let max = self.config().background_sessions;
        let mut all = self.kept.all();
        all.retain(|kept| !kept.sandbox.is_ending() && kept.eviction.get().is_none());
        all.retain(|kept| !locked(&kept.processes).is_empty());
        while all.len() > max {
            let mut counts = HashMap::<Owner, usize>::new();
            for kept in &all {
                *counts.entry(kept.access.owner.clone()).or_default() += 1;
            }
            let rank = |kept: &Arc<Kept>| {
                let is_free = kept.files.try_lock().is_ok();
                let unused = locked(&kept.last_used).elapsed();
                (
                    !Arc::ptr_eq(kept, newest),
                    counts[&kept.access.owner],
                    is_free,
                    unused,
                )
            };
            let Some(position) = (0..all.len()).max_by_key(|position| rank(&all[*position])) else {
                return;
            };
            let evicted = all.swap_remove(position);
            evicted.eviction.get_or_init(|| EndCause::Evicted { max });
        }
    }

    /// Ends the sandboxes whose keys match, and waits until their processes are dead.
    pub(in crate::run::commands) async fn end_kept(
        &self,
        matches: impl Fn(CheckoutKey) -> bool,
        cause: EndCause,
    ) {
        for kept in self.kept.all().iter().filter(|kept| matches(kept.key)) {
            kept.end(cause.clone());
            kept.ended().await;
            if let Ok(mut files) = kept.files.try_lock() {
                files.take();
            }
        }
    }
}
