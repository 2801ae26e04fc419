//! Tells callers and approvers how other runs in a session affect a task that waits in it.

use base::erased::boxed;
use cluster::proto::{TaskRecord, TaskState};
use common::caller::Caller;
use common::config::WhileWaiting;
use common::util::clock::now_ms;
use sessions::Target;

use super::{Error, Inner, NewTask, When};

/// The warning of an unfinished task whose session has moved on.
const OVERTAKEN_WARNING: &str = "the session changed while this task waited: the task continues from the earlier state, and its \
                                     variables and files will not enter the session";

/// The warning of a task that waits in its session together with another.
const CONTESTED_WARNING: &str = "another task is waiting in this session: only the variables and files of the one that ends first \
                                 will enter the session; run further code in a fork";

impl Inner {
    fn while_waiting(&self) -> WhileWaiting {
        self.executions.runs().while_waiting()
    }

    /// Warns if the session of an unfinished task has moved since the task started, or another task will move it.
    #[boxed]
    pub(super) async fn overtaking_warning(
        &self,
        task: &TaskRecord,
    ) -> Result<Option<&'static str>, Error> {
        let Some(program) = task
            .program
            .as_ref()
            .filter(|program| !program.session_id.is_empty())
        else {
            return Ok(None);
        };
        let state = self.cluster.state();
        let session = state.session(&program.session_id).await?;
        if let Some(session) = session.filter(|session| session.heap_id == program.session_heap) {
            for id in session.waiting_tasks.iter().filter(|id| **id != task.id) {
                if task.can_advance(&session)
                    && state
                        .task(id)
                        .await?
                        .is_some_and(|other| other.can_advance(&session))
                {
                    return Ok(Some(CONTESTED_WARNING));
                }
            }
            return Ok(None);
        }
        // The task itself may have moved the session since its record was read.
        match state.task(&task.id).await? {
            Some(latest) => {
                Ok((!super::record::status(&latest)?.is_final()).then_some(OVERTAKEN_WARNING))
            }
            None => Ok(None),
        }
    }

    /// Advises the caller of a task that has released its session.
    pub(super) fn fork_advice(&self, task: &TaskRecord) -> Option<&'static str> {
        let program = task.program.as_ref()?;
        let is_released = matches!(task.state(), TaskState::Running | TaskState::Waiting)
            && !program.session_id.is_empty()
            && task.agent.is_empty()
            && !task.holds_session(now_ms());
        is_released.then(|| match self.while_waiting() {
            WhileWaiting::Overtake => {
                "until this task ends, run other code in a fork of the session: any run in the session itself, even one that only \
                 reads, keeps this task's variables and files out of it"
            }
            WhileWaiting::Refuse => "until this task ends, the session refuses other runs: use a fork of it",
        })
    }

    /// Rejects a task that its session would refuse now, so that its idempotency key stays unused.
    #[boxed]
    pub(super) async fn require_free_session(
        &self,
        caller: &Caller,
        new: &NewTask,
    ) -> Result<(), Error> {
        if self.while_waiting() == WhileWaiting::Refuse
            && new.when == When::Now
            && let Some(Target::Session(name)) = &new.request.target
            && let Some(session) = self
                .cluster
                .linearizable(caller.deadline())
                .await?
                .session_by_name(name)
                .await?
        {
            self.executions
                .sessions()?
                .waiting_tasks(&session.id)
                .await?
                .refuse_overtaking()?;
        }
        Ok(())
    }
}
