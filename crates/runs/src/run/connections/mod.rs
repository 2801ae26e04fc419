//! An execution's TCP connections, and their passage to the next execution. `crates/tcp/src/DESIGN.md` has the rules.
//!
//! * `keeper`: holds connections between executions, and closes them when their holder changes.

mod keeper;

use std::sync::{Arc, Mutex, PoisonError};

use cluster::node::Cluster;
use common::caller::Owner;
use egress::Egress;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use sessions::{Scope, SessionId, SessionLock};
use supervisor::BlockingResult;
use tcp::ConnectionTable;
use worker_protocol::{BlockingCall, Operation, Topic};

use self::keeper::{ConnectionKeeper, Holder, Rival};
use super::error::Error;
use super::feature::part::{CallScope, CommitKind, Confirmation, RunPart};
use super::feature::{FeatureProvider, RunFeatures, RunScope};
use super::reply::StoredReply;
use super::types::Status;

/// Provides TCP connections to runs.
pub(super) struct ConnectionProvider {
    egress: Egress,
    keeper: Arc<ConnectionKeeper>,
}

impl ConnectionProvider {
    pub fn new(egress: Egress, cluster: Option<Cluster>) -> Self {
        let keeper = ConnectionKeeper::new(cluster, egress.limits().tcp_idle);
        Self { egress, keeper }
    }
}

impl FeatureProvider for ConnectionProvider {
    fn provide(
        &self,
        run: &RunScope<'_>,
        features: &mut RunFeatures,
    ) -> Result<Option<Arc<dyn RunPart>>, Error> {
        let settings = ConnectionTable::announcement(&self.egress, &run.policy);
        // A heap may have left connections under other rules, and must then learn that they are lost.
        let has_heap = run.lock.is_some() || run.template_allowlists.is_some();
        if settings.is_none() && !has_heap {
            return Ok(None);
        }
        let table = Arc::new(ConnectionTable::new(
            self.egress.clone(),
            Arc::clone(&run.policy),
            run.warnings.clone(),
        ));
        if let Some(settings) = settings {
            features.announce("tcp", settings);
            features.add_operation(Operation::Tcp, Arc::clone(&table) as _);
        }
        let request = run.request;
        let is_resumed = request
            .program
            .as_ref()
            .is_some_and(|program| program.step.is_some());
        let predecessor = match (&request.task, run.lock.map(SessionLock::scope)) {
            _ if request.replay_journal.is_some() => None,
            (Some(_), _) if is_resumed => None,
            (_, Some(Scope::Session(id))) => Some(Holder::Session(id)),
            _ => None,
        };
        Ok(Some(Arc::new(RunConnections {
            table,
            keeper: Arc::clone(&self.keeper),
            owner: request.owner.clone(),
            session: match run.origin() {
                Some(Scope::Session(id)) => Some(id),
                Some(Scope::Heap(_)) | None => None,
            },
            predecessor: Mutex::new(predecessor),
        })))
    }

    /// The network rules already tell whether code can reach a host.
    fn may_call_out(&self) -> bool {
        false
    }

    fn pins(&self, session: &SessionId) -> bool {
        self.keeper.holds(session)
    }
}

/// The TCP connections of one execution.
pub(super) struct RunConnections {
    pub table: Arc<ConnectionTable>,
    keeper: Arc<ConnectionKeeper>,
    owner: Owner,
    /// Without a session, the connections close with the execution, unless its program parks.
    session: Option<SessionId>,
    /// Whose connections the heap may have left open. Taken by the worker's first blocking call.
    predecessor: Mutex<Option<Holder>>,
}

impl RunConnections {
    /// Takes over what was kept for a task that has parked with `fence`. Returns whether its code can still learn the
    /// outcome of every write to them.
    pub async fn resume_program(&self, id: String, fence: u64) -> bool {
        let kept = self.keeper.withdraw(&Holder::Task { id, fence }).await;
        kept.is_some_and(|kept| self.table.adopt_for_task(kept))
    }
}

impl RunPart for RunConnections {
    fn topic(&self) -> Option<Topic> {
        Some(Topic::Tcp)
    }

    /// The first call takes over what was kept, so a run that is not committed closes it.
    fn answer<'a>(&'a self, call: BlockingCall, _: CallScope<'a>) -> BoxFuture<'a, BlockingResult> {
        let predecessor = self
            .predecessor
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        Box::pin(async move {
            if let Some(holder) = predecessor
                && let Some(kept) = self.keeper.withdraw(&holder).await
                && tcp::is_resumption(&call.request)
            {
                self.table.adopt(kept);
            }
            let (reply, body) = self.table.answer(&call.request).await;
            BlockingResult {
                reply: reply.to_string(),
                bytes: body.into(),
            }
        })
    }

    fn complete_reply(&self, _: &mut StoredReply, is_paused: bool) {
        if !is_paused {
            self.table.warn_of_unanswered_writes();
        }
    }

    /// Deposits the connections that the heap has left open for the next execution.
    fn prepare_commit<'a>(&'a self, kind: CommitKind<'a>) -> Option<BoxFuture<'a, Confirmation>> {
        let holder = match kind {
            CommitKind::Run | CommitKind::ProgramEnd(_) => Holder::Session(self.session?),
            CommitKind::Parking(task) => Holder::Task {
                id: task.id.clone(),
                fence: task.fence.0,
            },
            CommitKind::Step => return None,
        };
        let kept = self.table.take_kept(&self.owner)?;
        Some(Box::pin(async move {
            let deposit = match (kind, holder) {
                (CommitKind::ProgramEnd(task), Holder::Session(session)) => {
                    self.keeper.hand_over(&task.id, session, kept).await
                }
                (_, holder) => self.keeper.deposit(holder, kept, Rival::Replace).await,
            };
            Confirmation(async move { deposit.confirm() }.boxed())
        }))
    }

    fn end(&self, reply: &mut StoredReply) {
        let is_stopped = !matches!(
            reply.status,
            Status::Completed | Status::Failed | Status::Running
        );
        if is_stopped && !reply.is_thrown_cancellation() {
            self.table.warn_of_lasting_writes();
        }
        self.table.warn_of_unanswered_writes();
        self.table.close();
    }
}
