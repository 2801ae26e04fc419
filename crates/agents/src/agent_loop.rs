//! The loop of an agent, which the task runner starts. It mostly waits, so it has no run slot and no time limit.

use std::time::Duration;

use cluster::proto::{TaskFailure, TaskRecord};
use common::caller::Owner;
use common::error_code::{CallerError as _, ErrorCode};
use futures::future::BoxFuture;
use runs::run::task_failure;
use tasks::AgentLoopHandler;

use super::decision::next_action;
use super::host::LoopHost;
use super::{Agents, Error, model_capability};

/// How often a waiting loop checks whether its node is draining.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_millis(500);

impl AgentLoopHandler for Agents {
    fn capabilities(&self) -> Vec<String> {
        ["anthropic/any", "gemini/any", "openai/any", "chat/any"]
            .into_iter()
            .filter(|name| self.is_configured() && self.models().resolve(Some(name)).is_ok())
            .map(model_capability)
            .collect()
    }

    fn run<'a>(&'a self, task: &'a TaskRecord) -> BoxFuture<'a, Result<(), TaskFailure>> {
        Box::pin(async move {
            self.attempt(task).await.map_err(|error| TaskFailure {
                // An outage does not use up the task's attempts.
                unbegun: error.code().retryable() || matches!(error, Error::EngineSuspended),
                ..task_failure(error.code(), &error.to_string())
            })
        })
    }
}

impl Agents {
    /// The number of agents that this node is running.
    pub fn running_count(&self) -> usize {
        self.0.loops.held()
    }

    fn is_draining(&self) -> bool {
        self.0.parts.executions.runs().stats().draining
    }

    /// Waits until this node stops accepting work.
    pub(super) async fn drain_started(&self) {
        while !self.is_draining() {
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
        }
    }

    async fn attempt(&self, task: &TaskRecord) -> Result<(), Error> {
        let _permit = self.0.loops.acquire(&Owner::of_record(&task.owner)).await;
        let mut host = LoopHost::open(self, task).await?;
        match Box::pin(run_loop(&mut host, task)).await {
            Ok(()) | Err(Error::TaskOver | Error::NotFound { .. }) => Ok(()),
            Err(error @ (Error::Draining | Error::EngineSuspended)) => {
                Box::pin(host.hand_over()).await?;
                Err(error)
            }
            Err(error) if is_permanent(&error) => Box::pin(host.fail(&error)).await,
            Err(error) => Err(error),
        }
    }
}

/// Performs actions until the agent stops, is suspended or must move to another node.
async fn run_loop(host: &mut LoopHost, task: &TaskRecord) -> Result<(), Error> {
    host.resume().await?;
    let runs = host.agents.0.parts.executions.runs();
    host.caller.access = runs.access_of_task(task, host.caller.access.clone())?;
    let mut failure = None;
    while !host.is_over {
        let action = next_action(host.state(failure));
        if action.is_call() && host.agents.is_draining() {
            return Err(Error::Draining);
        }
        if action.is_call() && host.agents.0.parts.tasks.is_engine_suspended(task).await {
            return Err(Error::EngineSuspended);
        }
        failure = Box::pin(host.perform(action)).await?;
    }
    Ok(())
}

/// Whether another attempt would run into the same error.
fn is_permanent(error: &Error) -> bool {
    match error.code() {
        ErrorCode::QuotaExceeded => true,
        ErrorCode::OutcomeUnknown
        | ErrorCode::ExecutionLost
        | ErrorCode::NodeStopped
        | ErrorCode::DiskFull => false,
        code => !code.retryable(),
    }
}
