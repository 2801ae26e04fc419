//! An execution's TCP connections, and their passage to the next execution. `crates/tcp/src/DESIGN.md` has the rules.
//!
//! * `keeper`: holds connections between executions, and closes them when their holder changes.

mod keeper;

use std::sync::{Arc, Mutex, PoisonError};

use common::caller::Owner;
use egress::policy::Policy;
use sessions::Scope;
use supervisor::BlockingResult;
use tcp::ConnectionTable;
use worker_protocol::Operation;

use self::keeper::Rival;
pub(super) use self::keeper::{ConnectionKeeper, Deposit, Holder};
use super::runs::Inner;
use super::{RunFeatures, RunScope};

/// The TCP connections of one execution.
pub(super) struct RunConnections {
    pub table: Arc<ConnectionTable>,
    keeper: Arc<ConnectionKeeper>,
    owner: Owner,
    /// Whose connections the heap may have left open. Taken by the worker's first blocking call.
    predecessor: Mutex<Option<Holder>>,
}

impl RunConnections {
    /// Also adds the operation and the worker's feature, if the run may have any use for them.
    pub fn new(
        node: &Inner,
        scope: &RunScope<'_>,
        policy: &Arc<Policy>,
        features: &mut RunFeatures,
    ) -> Self {
        let table = Arc::new(ConnectionTable::new(
            node.egress.clone(),
            Arc::clone(policy),
            scope.warnings.clone(),
        ));
        if let Some(settings) = ConnectionTable::announcement(&node.egress, policy) {
            features.announce("tcp", settings);
            features.add_operation(Operation::Tcp, Arc::clone(&table) as _);
        }
        let request = scope.request;
        let is_resumed = request
            .program
            .as_ref()
            .is_some_and(|program| program.step.is_some());
        let predecessor = match (&request.task, scope.lock.map(|lock| lock.scope())) {
            _ if request.replay_journal.is_some() => None,
            (Some(_), _) if is_resumed => None,
            (_, Some(Scope::Session(id))) => Some(Holder::Session(id)),
            _ => None,
        };
        Self {
            table,
            keeper: Arc::clone(&node.connections),
            owner: request.owner.clone(),
            predecessor: Mutex::new(predecessor),
        }
    }

    /// The connections of a run without network access.
    #[cfg(test)]
    pub fn closed() -> Self {
        static EGRESS: std::sync::LazyLock<egress::Egress> =
            std::sync::LazyLock::new(|| egress::Egress::new(&Default::default()).unwrap());
        let policy = EGRESS.policy(std::iter::empty()).unwrap();
        Self {
            table: Arc::new(ConnectionTable::new(
                EGRESS.clone(),
                policy,
                Default::default(),
            )),
            keeper: ConnectionKeeper::new(None, EGRESS.limits().tcp_idle),
            owner: Owner::default(),
            predecessor: Mutex::default(),
        }
    }

    /// Takes over what was kept for a program that resumes. Returns whether its code can still learn the outcome of
    /// every write to them.
    pub async fn resume_program(&self, holder: &Holder) -> bool {
        let kept = self.keeper.withdraw(holder).await;
        kept.is_some_and(|kept| self.table.adopt_for_task(kept))
    }

    /// Answers a blocking call. The first one takes over what was kept, so a run that is not committed closes it.
    pub async fn answer(&self, request: &str) -> BlockingResult {
        let predecessor = self
            .predecessor
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let Some(holder) = predecessor
            && let Some(kept) = self.keeper.withdraw(&holder).await
            && tcp::is_resumption(request)
        {
            self.table.adopt(kept);
        }
        let (reply, body) = self.table.answer(request).await;
        BlockingResult {
            reply: reply.to_string(),
            bytes: body.into(),
        }
    }

    /// Keeps the connections that the heap has left open. Call this before the commit, because the next execution can
    /// start as soon as that is done, and confirm the deposit after it.
    pub async fn keep_for(&self, holder: Holder) -> Deposit {
        match self.table.take_kept(&self.owner) {
            Some(kept) => Box::pin(self.keeper.deposit(holder, kept, Rival::Replace)).await,
            None => Deposit::default(),
        }
    }

    /// Like [`Self::keep_for`], for the execution's session. The connections of any other execution close with it.
    pub async fn keep_for_session(&self, origin: Option<Scope>) -> Deposit {
        match origin {
            Some(Scope::Session(id)) => self.keep_for(Holder::Session(id)).await,
            _ => Deposit::default(),
        }
    }

    /// Like [`Self::keep_for_session`], at the end of a durable program, whose session may have moved on without it.
    pub async fn keep_after_program(&self, origin: Option<Scope>, task: &str) -> Deposit {
        let Some(Scope::Session(session)) = origin else {
            return Deposit::default();
        };
        match self.table.take_kept(&self.owner) {
            Some(kept) => Box::pin(self.keeper.hand_over(task, session, kept)).await,
            None => Deposit::default(),
        }
    }
}
