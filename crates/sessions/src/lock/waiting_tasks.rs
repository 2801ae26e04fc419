//! Orders a session's runs against its unfinished durable programs.
//!
//! After its first step, a program works in a fork. Its changes enter the session only if no run has moved the session
//! by then. So a run waits for a program that holds the session, and otherwise is refused or gets a warning.

use std::time::Duration;

use base::erased::boxed;
use cluster::proto::{SessionRecord, TaskRecord};
use cluster::state::Feature;
use common::config::WhileWaiting;
use common::util::clock::now_ms;

use super::{Kind, SessionLock, StatefulRun};
use crate::{Error, HeapId, SessionClaim, SessionId, Sessions};

/// How often a run checks a hold that may have expired, or ended by a reset.
const HOLD_POLL_PERIOD: Duration = Duration::from_millis(250);

/// The programs whose changes will stay out of a session if a run is committed now.
#[derive(Default)]
pub struct WaitingTasks(Vec<TaskRecord>);

impl WaitingTasks {
    /// The warning for the run that overtakes them.
    pub fn warning(&self) -> Option<String> {
        let ids: Vec<_> = self.0.iter().map(|task| task.id.as_str()).collect();
        (!ids.is_empty()).then(|| {
            format!(
                "this run overtook task {}, which is still waiting in this session: that task continues, but its variables and \
                 files will not enter the session; use a fork for other work while a task waits",
                ids.join(" and task ")
            )
        })
    }

    /// Fails if there is a task that a new run would not wait for.
    ///
    /// # Errors
    /// [`Error::TaskWaiting`] names the first such task.
    pub fn refuse_overtaking(&self) -> Result<(), Error> {
        match self.0.iter().find(|task| !task.holds_session(now_ms())) {
            Some(task) => Err(Error::TaskWaiting {
                task: task.id.clone(),
            }),
            None => Ok(()),
        }
    }
}

impl Sessions {
    /// Reads a session's waiting tasks from this node's state.
    pub async fn waiting_tasks(&self, session_id: &[u8]) -> Result<WaitingTasks, Error> {
        let state = self.inner.cluster.state();
        let session = state.session(session_id).await?.unwrap_or_default();
        let mut tasks = Vec::new();
        for id in &session.waiting_tasks {
            tasks.extend(
                state
                    .task(id)
                    .await?
                    .filter(|task| task.can_advance(&session)),
            );
        }
        Ok(WaitingTasks(tasks))
    }

    /// Fails if one of the tasks waits for an operator after a restore, so that waiting for it is futile.
    async fn refuse_held(&self, waiting: &WaitingTasks) -> Result<(), Error> {
        let Some(hold) = self.inner.cluster.state().restore_hold().await? else {
            return Ok(());
        };
        match waiting.0.iter().find(|task| hold.covers(task)) {
            Some(task) => Err(Error::TaskHeld {
                task: task.id.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Whether the state machine can protect waiting tasks, and is to do so.
    pub(crate) fn guards_waiting_tasks(&self) -> bool {
        let state = self.inner.cluster.state();
        self.inner.while_waiting == WhileWaiting::Refuse
            && state.all_members_support(Feature::WaitingTaskGuards)
    }

    /// Returns the `session_fence` of a program's first step. Its level rules out a downgrade, so until the cluster has
    /// used that level, only a user's task in a workspace and a session that is known to have moved are checked.
    #[boxed]
    pub(crate) async fn first_step_fence(
        &self,
        claim: SessionClaim,
        task: &str,
    ) -> Result<u64, Error> {
        if !self.guards_waiting_tasks() {
            return Ok(0);
        }
        let state = self.inner.cluster.state();
        let is_contested = |session: SessionRecord| {
            let is_foreign_workspace =
                !session.agent.is_empty() && !task.starts_with(&session.agent);
            is_foreign_workspace || session.fence != claim.fence.0
        };
        let is_checked = state.applied_level() >= Feature::WaitingTaskGuards.level()
            || state.session(&claim.id.0).await?.is_some_and(is_contested);
        Ok(if is_checked { claim.fence.0 } else { 0 })
    }

    /// Refuses to move a session to `heap` if that would keep a waiting task's changes out of it. The command repeats
    /// the check, because a task may take its first step meanwhile.
    #[boxed]
    pub(crate) async fn require_may_move(
        &self,
        session: &SessionRecord,
        heap: Option<HeapId>,
    ) -> Result<(), Error> {
        if self.inner.while_waiting == WhileWaiting::Overtake
            || HeapId::to_record(heap) == session.heap_id
        {
            return Ok(());
        }
        self.require_no_waiting_task(&session.id).await
    }

    /// Checks that no task waits in a session, according to this node's state.
    ///
    /// # Errors
    /// [`Error::TaskWaiting`] or [`Error::TaskHeld`] names the first such task.
    #[boxed]
    pub async fn require_no_waiting_task(&self, session_id: &[u8]) -> Result<(), Error> {
        let waiting = self.waiting_tasks(session_id).await?;
        self.refuse_held(&waiting).await?;
        match waiting.0.into_iter().next() {
            Some(task) => Err(Error::TaskWaiting { task: task.id }),
            None => Ok(()),
        }
    }

    /// Returns the other tasks that the end of `task` overtakes. There are none if it was overtaken itself.
    #[boxed]
    pub async fn overtaken_by(
        &self,
        session_id: SessionId,
        task: &str,
    ) -> Result<WaitingTasks, Error> {
        let mut others = self.waiting_tasks(&session_id.0).await?;
        others.0.retain(|other| other.id != task);
        if !others.0.is_empty()
            && let Some(program) = self
                .inner
                .cluster
                .state()
                .task(task)
                .await?
                .and_then(|task| task.program)
        {
            others.0.retain(|other| {
                !program.cancelling
                    && other
                        .program
                        .as_ref()
                        .is_some_and(|other| other.session_heap == program.session_heap)
            });
        }
        Ok(others)
    }
}

impl SessionLock {
    /// Waits for the lock, and then until no program holds the session. Returns the tasks that the run will overtake.
    ///
    /// # Errors
    /// Fails if `--while-waiting` refuses the run, and as [`Self::wait`] does.
    #[boxed]
    pub async fn wait_for_turn(&mut self, run: &StatefulRun) -> Result<WaitingTasks, Error> {
        self.wait().await?;
        let Kind::Session { id, .. } = self.kind else {
            return Ok(WaitingTasks::default());
        };
        let scope = self.scope();
        let sessions = &self.sessions;
        let inner = &sessions.inner;
        let is_free = sessions.waiting_tasks(&id.0).await?.0.is_empty();
        if is_free
            || run.is_lookup_only
            || inner.find_by_idempotency_key(&scope, run).await?.is_some()
        {
            return Ok(WaitingTasks::default());
        }
        // The caller may just have cancelled the task, or got its result, through another node.
        sessions.refresh().await?;
        loop {
            let waiting = sessions.waiting_tasks(&id.0).await?;
            if inner.while_waiting == WhileWaiting::Refuse {
                sessions.refuse_held(&waiting).await?;
                waiting.refuse_overtaking()?;
            }
            let Some(holder) = waiting.0.iter().find(|task| task.holds_session(now_ms())) else {
                return Ok(waiting);
            };
            let mut changes = inner.cluster.state().watch_task(&holder.id);
            let _ = inner
                .unless_stalled(tokio::time::timeout(HOLD_POLL_PERIOD, changes.changed()))
                .await?;
        }
    }
}
