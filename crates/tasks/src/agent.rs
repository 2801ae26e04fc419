//! The tasks of agents. The agent service creates them inside its own commands.

use std::sync::Arc;

use cluster::proto::{CreateTask, TaskFailure, TaskRecord};
use common::caller::Caller;
use common::error_code::ErrorCode;
use common::offload;
use common::util::clock::now_ms;
use futures::future::BoxFuture;
use runs::run::program::LOSSES_MAX;
use runs::run::task_failure;
use tokio_util::sync::CancellationToken;

use super::end::{lacks_capability, lost_attempt, stopped_failure};
use super::{Error, Inner, NewTask, TaskId, Tasks, record};

/// Runs the loops of agents for the [`Runner`](super::Runner).
pub trait AgentLoopHandler: Send + Sync {
    /// The model providers that this node can call, in the form by which tasks are assigned.
    fn capabilities(&self) -> Vec<String>;

    /// Runs an agent until it stops or is suspended. Dropping the future stops the loop and its calls.
    ///
    /// # Errors
    /// Returns why this attempt was abandoned. The task is then assigned again.
    fn run<'a>(&'a self, task: &'a TaskRecord) -> BoxFuture<'a, Result<(), TaskFailure>>;
}

impl Tasks {
    /// Whether the engine that a task needs is suspended.
    pub async fn is_engine_suspended(&self, task: &TaskRecord) -> bool {
        self.inner.suspension_of(task).await.is_some()
    }

    /// Builds the command that creates a task with a given id, which is due now. The caller must hold a
    /// [`stored_data::blobs::ReferenceGuard`] until the command is committed.
    pub async fn command(
        &self,
        caller: &Caller,
        id: &str,
        new: NewTask,
    ) -> Result<CreateTask, Error> {
        let inner = &self.inner;
        inner.executions.runs().check(&new.request)?;
        let needs = inner.needs_of(&new.request);
        let (mut command, long) = record::command(&TaskId::of_record(id), new);
        record::check_options(&command)?;
        super::requirements::add_needs(&mut command, needs);
        if let Some(long) = long {
            let json = offload::encode_json(&caller.owner, long).await;
            let put = inner
                .blobs
                .put_for(&caller.owner, json.into(), caller.deadline());
            command.request_blob = put.await?.0.to_vec();
        }
        Ok(CreateTask {
            attempts_max: LOSSES_MAX,
            live_max: inner.config.live_max,
            waiting_max: inner.config.waiting_max,
            run_at_ms: now_ms(),
            ..command
        })
    }
}

/// Runs one attempt of an agent's loop. A loop that ends normally has deleted or suspended its own task.
pub(super) async fn run_loop(
    inner: Arc<Inner>,
    agents: Arc<dyn AgentLoopHandler>,
    task: TaskRecord,
    stop: CancellationToken,
) {
    // The leader assigns a task to any node if none that is up has its capabilities.
    let present = agents.capabilities();
    if let Some(missing) = task
        .requires
        .iter()
        .find(|name| *name != runs::capability::CLIENT_ACCESS && !present.contains(name))
    {
        return super::runner::report_result(&inner, &task, lacks_capability(&task, missing)).await;
    }
    if let Some(reason) = inner.suspension_of(&task).await {
        let parked = inner.park(&task, task_failure(ErrorCode::EngineSuspended, &reason));
        return super::runner::report_result(&inner, &task, parked).await;
    }
    let failure = match stop.run_until_cancelled(agents.run(&task)).await {
        Some(Ok(())) => return,
        Some(Err(failure)) => failure,
        // Nothing is lost but the current call, so this does not count as an attempt.
        None => stopped_failure(false),
    };
    super::runner::report_result(&inner, &task, lost_attempt(&task, failure, false)).await;
}
