//! Records in the cluster that a task is about to make a call with side effects. If this node is then lost, the task
//! is not restarted, so the call is never made twice.

use std::sync::Arc;

use cluster::proto::TaskCallsOut;
use cluster::proto::command::Kind;
use common::caller::Caller;
use egress::{BeforeCalls, Failure, FailureCode, TaskLease};
use futures::FutureExt as _;
use sessions::TaskFence;
use stored_data::proposal::Proposal;

use super::runs::Inner;

impl Inner {
    /// The lease under which a task's run writes requests. A node that has rejoined holds its own lease again, so the
    /// task's fence is checked too.
    pub(super) fn task_lease(&self, task: Option<&TaskFence>) -> TaskLease {
        let (Some(task), Some(cluster)) = (task.cloned(), &self.cluster) else {
            return TaskLease::default();
        };
        let cluster = cluster.clone();
        TaskLease::new(move || {
            cluster.state().running_fence(&task.id) == Some(task.fence.0) && cluster.holds_lease()
        })
    }

    /// The work to complete before a task's first call with side effects. Returns `None` for a run outside a task,
    /// which is never restarted.
    pub(super) fn before_calls(&self, task: Option<&TaskFence>) -> Option<BeforeCalls> {
        let (cluster, task) = (self.cluster.clone()?, task?);
        let command = Kind::TaskCallsOut(TaskCallsOut {
            id: task.id.clone(),
            fence: task.fence.0,
            connection: String::new(),
        });
        let recorded = async move {
            let caller = Caller::anonymous_admin();
            let proposed = Proposal::internal(&cluster, command, caller.deadline()).send();
            let why = match proposed.await.map(|committed| committed.result) {
                Ok(Err(_)) => "the task has moved to another node".to_owned(),
                Ok(_) => return Ok(()),
                Err(error) => error.to_string(),
            };
            let message = format!(
                "nothing was sent: the cluster could not record that the task makes external calls ({why})"
            );
            Err(Failure::new(FailureCode::ClusterUnavailable, message))
        };
        let recorded = recorded.boxed().shared();
        Some(Arc::new(move |_| recorded.clone().boxed()))
    }
}
