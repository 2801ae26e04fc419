//! Tasks: background runs that survive node failures.
//!
//! Code belongs here if it decides when and where code runs without a waiting caller, or records the outcome. Each
//! attempt is an execution of `runs`.
//!
//! A task is committed to the cluster's log before its creator gets a response. The leader assigns it to a node with a
//! fence. `runner` runs the tasks assigned to this node and reports each result, which is accepted only with the
//! current fence. In a session, the run's effect and the task's result are a single command, so a result is recorded
//! exactly once. A task that waits or makes external calls commits steps and resumes from the latest one; see
//! [`runs::run::program`].
//!
//! * `approvals`: the calls that wait for a person's decision.
//! * `webhook`: delivers events of approvals and agents to the operator.

mod agent;
pub mod approvals;
mod claims;
mod create;
mod end;
mod error;
mod filter;
mod follow;
#[cfg(test)]
#[path = "../../runs/src/run/golden_requests.rs"]
mod golden_requests;
mod list;
mod metrics;
mod overtaking;
mod parking;
mod progress;
mod rate_limiter;
mod read;
mod record;
mod requirements;
mod rerun;
mod runner;
mod schedules;
mod signals;
mod step_index;
mod steps;
mod stop;
mod timeline;
mod types;
mod unfinished;
pub mod webhook;

use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use base::names::Name;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::hand_over::What;
use cluster::proto::{DeleteTask, HandOver, Reason, Refused, TaskRecord};
use common::audit::AuditNote;
use common::caller::{Caller, Owner, Role};
use common::config::TasksConfig;
use common::offload;
use common::util::clock::now_ms;
use runs::executions::Executions;
use runs::run::{ExecutionId, StoredReply};
use sessions::{Fence, TaskFence};
use storage::BlobId;
use stored_data::blobs::Blobs;
use stored_data::cluster_error::ClusterError;
use stored_data::internal_error::RecordKey;
use stored_data::proposal::{Proposal, prepare_deletion};
use stored_data::quotas::OverQuota;

pub use self::agent::AgentLoopHandler;
pub use self::claims::{ClaimRequest, ClaimState, ClaimedCalls, WaitingClientCall};
pub use self::create::{CreatedTask, EarlierAttempt};
pub use self::error::Error;
pub(crate) use self::error::StateConflict;
pub use self::follow::TaskWatcher;
pub(crate) use self::metrics::TaskMetrics;
pub use self::progress::{Progress, QuestionId};
use self::rate_limiter::TaskRateLimiter;
use self::record::LongRequest;
pub use self::runner::Runner;
pub use self::signals::Signal;
use self::step_index::StepIndex;
pub use self::steps::TaskLog;
pub use self::timeline::TimelinePage;
pub(crate) use self::types::TaskCursor;
pub use self::types::{
    FailedAttempt, MalformedTaskCursor, MalformedTaskId, NewTask, Task, TaskFilter, TaskId,
    TaskPage, TaskStatus, When,
};

/// Maximum number of retries of a task.
pub(crate) const RETRIES_MAX: u32 = 100;
/// Maximum delay before a retry, in milliseconds: one day.
pub(crate) const PAUSE_MS_MAX: u64 = 24 * 3600 * 1000;
/// Maximum start delay or deadline of a task, in milliseconds: ten years.
pub const WAIT_MS_MAX: u64 = 3650 * 24 * 3600 * 1000;
/// Maximum number of tasks scanned for one page, however few match the filter.
const SCANNED_MAX: usize = 10_000;

/// The tasks of the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Tasks {
    inner: Arc<Inner>,
}

struct Inner {
    cluster: Cluster,
    executions: Executions,
    blobs: Blobs,
    config: TasksConfig,
    pace: TaskRateLimiter,
    metrics: TaskMetrics,
    step_index: StepIndex,
    is_kept: bool,
}

impl Tasks {
    /// Creates the service. `is_kept` says whether the node stores tasks on a persistent disk.
    pub fn new(
        cluster: Cluster,
        executions: Executions,
        blobs: Blobs,
        config: TasksConfig,
        is_kept: bool,
    ) -> Self {
        Self {
            inner: Arc::new(Inner {
                pace: TaskRateLimiter::new(config.per_second_max),
                metrics: TaskMetrics::new(),
                step_index: StepIndex::new(),
                cluster,
                executions,
                blobs,
                config,
                is_kept,
            }),
        }
    }

    /// Reads a task's record linearizably. Fails with [`Error::NotFound`] if the caller may not see it.
    async fn require_visible(&self, caller: &Caller, id: &TaskId) -> Result<TaskRecord, Error> {
        self.inner.cluster.linearizable(caller.deadline()).await?;
        let record = self.visible_record(caller, id).await?;
        record.ok_or_else(|| Error::NotFound { id: id.clone() })
    }

    fn render(&self, record: TaskRecord) -> Result<Task, Error> {
        record::task(record, &self.inner.cluster.state().known_nodes())
    }

    /// Transfers a task that is not running to another owner. The task's session name then refers to the new owner's
    /// session of that name. Unless that owner is `admin`, the task loses the role `admin`.
    ///
    /// # Errors
    /// Fails if the task is unknown or running, or if the cluster refuses or cannot commit the change.
    #[boxed]
    pub async fn hand_over(&self, caller: &Caller, id: &TaskId, to: &Owner) -> Result<Task, Error> {
        let task = self.require_visible(caller, id).await?;
        AuditNote::update_current(|entry| {
            entry.target.belongs_to = Some(Owner::of_record(&task.owner))
        });
        let kind = Kind::HandOver(HandOver {
            what: Some(What::TaskId(id.to_string())),
            owner: to.record().to_owned(),
        });
        let conflict = StateConflict::ChownRunning;
        self.change(caller, id, kind, conflict).await?;
        self.load_local(id).await.map_err(Error::after_commit)
    }

    /// Deletes a finished task.
    ///
    /// # Errors
    /// Fails if the task is unknown or unfinished, or if the cluster cannot commit.
    #[boxed]
    pub async fn delete(&self, caller: &Caller, id: &TaskId) -> Result<(), Error> {
        prepare_deletion(&self.inner.cluster).await;
        let kind = Kind::DeleteTask(DeleteTask {
            id: id.to_string(),
            if_changed_ms: None,
        });
        let conflict = StateConflict::DeleteUnfinished;
        self.change(caller, id, kind, conflict).await
    }

    async fn change(
        &self,
        caller: &Caller,
        id: &TaskId,
        kind: Kind,
        conflict: StateConflict,
    ) -> Result<(), Error> {
        let cluster = &self.inner.cluster;
        let deadline = caller.deadline();
        if caller.role != Role::Admin {
            self.require_visible(caller, id).await?;
        }
        Proposal::new(cluster, kind, caller.writer(), deadline)
            .applied_locally()
            .commit(|refused| match refused.reason() {
                Reason::WrongState => Error::WrongState(conflict),
                _ => self.refused(refused, id),
            })
            .await?;
        Ok(())
    }

    fn refused(&self, refused: &Refused, id: &TaskId) -> Error {
        match refused.reason() {
            Reason::NotFound => Error::NotFound { id: id.clone() },
            Reason::Full => Error::Full {
                live: refused.actual,
                live_max: self.inner.config.live_max,
                waiting_max: self.inner.config.waiting_max,
            },
            Reason::KeyReused => Error::KeyReused,
            Reason::HeldByAgent => Error::WrongState(StateConflict::OfAgent),
            Reason::Quota => OverQuota::of(refused).into(),
            Reason::Erasing => cluster::node::ProposeError::Erasing.into(),
            Reason::StaleIncarnation => cluster::node::ProposeError::NotMember.into(),
            _ => Error::Cluster(ClusterError::Refused {
                reason: refused.reason,
            }),
        }
    }

    /// Returns the id of the execution of a task's last attempt, on whichever node it is, or `None` if no attempt has
    /// started.
    ///
    /// # Errors
    /// Fails if the task does not exist for this caller or the state cannot be read.
    #[boxed]
    pub async fn execution(
        &self,
        caller: &Caller,
        id: &TaskId,
    ) -> Result<Option<ExecutionId>, Error> {
        let record = self.require_visible(caller, id).await?;
        self.execution_of(caller, &record).await
    }

    async fn execution_of(
        &self,
        caller: &Caller,
        record: &TaskRecord,
    ) -> Result<Option<ExecutionId>, Error> {
        let cluster = &self.inner.cluster;
        if record.attempts == 0 {
            return Ok(None);
        }
        let fence = TaskFence {
            id: record.id.clone(),
            fence: Fence(record.fence),
        };
        let given = ExecutionId::of_task(record.owner_node, record.owner_incarnation, &fence);
        // If the task's node does not own the session, it forwarded the run to the node that does.
        if !record.session.is_empty()
            && let Some(session) = cluster
                .state()
                .session_by_name(&Name::from_stored(&record.session))
                .await?
        {
            let there = ExecutionId::of_task(session.owner_node, session.owner_incarnation, &fence);
            let executions = &self.inner.executions;
            if there != given {
                let known = executions.get(caller, &given, Duration::ZERO).await;
                return Ok(Some(if known.is_ok() { given } else { there }));
            }
        }
        Ok(Some(given))
    }

    /// How long a finished task is retained, in milliseconds.
    pub fn retention_ms(&self) -> u64 {
        u64::try_from(self.inner.config.ttl.as_millis()).unwrap_or(u64::MAX)
    }

    /// The task metrics, for registration with Prometheus.
    pub fn metrics(&self) -> &TaskMetrics {
        &self.inner.metrics
    }

    /// Updates the task count metrics from this node's state.
    pub async fn update_metrics(&self) {
        match self.inner.cluster.state().task_counts().await {
            Ok(counts) => self.inner.metrics.set_counts(&counts),
            Err(error) => tracing::warn!(%error, "cannot count tasks"),
        }
    }
}

impl Inner {
    async fn blob(&self, hash: &[u8]) -> Result<bytes::Bytes, Error> {
        let id = BlobId(RecordKey::Blob(hash).id("id", hash)?);
        Ok(self.blobs.get(id).await?)
    }

    async fn report_of(&self, record: &TaskRecord) -> Result<Option<StoredReply>, Error> {
        let report = match (&record.report[..], &record.report_blob[..]) {
            ([], []) => return Ok(None),
            ([], hash) => {
                let (blob, owner) = (self.blob(hash).await?, Owner::of_record(&record.owner));
                offload::run(&owner, blob.len(), move || StoredReply::decode(&blob)).await
            }
            (report, _) => StoredReply::decode(report),
        };
        report
            .map(Some)
            .map_err(|cause| RecordKey::Task(&record.id).invalid("report", cause).into())
    }

    async fn long_request(&self, record: &TaskRecord) -> Result<LongRequest, Error> {
        let blob = self.blob(&record.request_blob).await?;
        let (id, bytes) = (record.id.clone(), blob.len());
        let parse = move || RecordKey::Task(&id).json::<LongRequest>("request_blob", &blob);
        let owner = Owner::of_record(&record.owner);
        Ok(offload::run(&owner, bytes, parse).await?)
    }
}
