//! Holds TCP connections between executions, and closes them when their session or task changes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use base::erased;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::{TaskState, WakeTask};
use cluster::state::Feature;
use sessions::{SessionId, Tenure, TenureEnd};
use stored_data::proposal::Proposal;
use tcp::KeptConnections;
use tokio_util::task::AbortOnDropHandle;

/// What closes kept connections, so that their transactions release their locks.
const ENDS: &[TenureEnd] = &[
    TenureEnd::Deleted,
    TenureEnd::Finished,
    TenureEnd::Reset,
    TenureEnd::Migrated,
    TenureEnd::Moved,
    TenureEnd::Transferred,
    TenureEnd::Draining,
    TenureEnd::LeaseLost,
    TenureEnd::Unreadable,
];
/// How often the connections of a waiting task are checked for input.
const INPUT_CHECK_PERIOD: Duration = Duration::from_millis(200);
/// A wake-up that is not committed in this time is proposed again after the next check.
const WAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// Who may use kept connections next.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Holder {
    Session(SessionId),
    /// A durable program that waits, by its task's id and the fence with which it parked.
    Task {
        id: String,
        fence: u64,
    },
}

/// What a deposit does to connections that its holder already has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rival {
    Replace,
    Keep,
}

/// The kept connections of a node.
pub(super) struct ConnectionKeeper {
    /// `None` when running standalone, where nothing is kept.
    cluster: Option<Cluster>,
    idle: Duration,
    registry: Mutex<Registry>,
}

#[derive(Default)]
struct Registry {
    entries: HashMap<Holder, Entry>,
    last_number: u64,
}

struct Entry {
    number: u64,
    connections: KeptConnections,
    tenure: Arc<Tenure>,
    since: Instant,
    _watcher: AbortOnDropHandle<()>,
}

/// Connections that are kept on condition of a commit. Dropping this unconfirmed closes them.
#[derive(Default)]
#[must_use]
pub(super) struct Deposit(Option<(Arc<ConnectionKeeper>, Holder, u64)>);

impl Deposit {
    pub fn confirm(mut self) {
        self.0 = None;
    }
}

impl Drop for Deposit {
    fn drop(&mut self) {
        if let Some((keeper, holder, number)) = &self.0 {
            keeper.close(holder, *number);
        }
    }
}

impl ConnectionKeeper {
    pub fn new(cluster: Option<Cluster>, idle: Duration) -> Arc<Self> {
        Arc::new(Self {
            cluster,
            idle,
            registry: Mutex::default(),
        })
    }

    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a session would lose connections if it moved.
    pub fn holds(&self, session: &SessionId) -> bool {
        self.registry()
            .entries
            .contains_key(&Holder::Session(*session))
    }

    /// Keeps a finished program's connections for its session, unless a run has overtaken the program. Such a run can
    /// also commit right now, so its connections are never replaced.
    pub(super) async fn hand_over(
        self: &Arc<Self>,
        task: &str,
        session: SessionId,
        connections: KeptConnections,
    ) -> Deposit {
        if self.is_overtaken(task, session).await != Some(false) {
            return Deposit::default();
        }
        self.deposit(Holder::Session(session), connections, Rival::Keep)
            .await
    }

    async fn is_overtaken(&self, task: &str, session: SessionId) -> Option<bool> {
        let state = self.cluster.as_ref()?.state();
        let program = state.task(task).await.ok()??.program;
        let heap = state.session(&session.0).await.ok()??.heap_id;
        Some(program.is_some_and(|program| program.session_heap != heap))
    }

    /// Keeps connections for the holder's next execution.
    pub(super) async fn deposit(
        self: &Arc<Self>,
        holder: Holder,
        connections: KeptConnections,
        rival: Rival,
    ) -> Deposit {
        let Some(tenure) = self.tenure(&holder).await.map(Arc::new) else {
            return Deposit::default();
        };
        let mut registry = self.registry();
        if rival == Rival::Keep && registry.entries.contains_key(&holder) {
            return Deposit::default();
        }
        registry.last_number += 1;
        let number = registry.last_number;
        let keeper = Arc::downgrade(self);
        let watcher = watch(
            keeper,
            holder.clone(),
            number,
            Arc::clone(&tenure),
            self.idle,
        );
        let entry = Entry {
            number,
            connections,
            tenure,
            since: Instant::now(),
            _watcher: AbortOnDropHandle::new(erased::spawn(watcher)),
        };
        registry.entries.insert(holder.clone(), entry);
        Deposit(Some((Arc::clone(self), holder, number)))
    }

    /// Takes the holder's connections, unless their tenure has ended.
    pub(super) async fn withdraw(&self, holder: &Holder) -> Option<KeptConnections> {
        let entry = self.registry().entries.remove(holder)?;
        let is_valid = entry.since.elapsed() < self.idle && entry.tenure.check().await.is_none();
        is_valid.then_some(entry.connections)
    }

    /// Closes the connections of one deposit, unless an execution has taken them since.
    fn close(&self, holder: &Holder, number: u64) {
        let entries = &mut self.registry().entries;
        if entries
            .get(holder)
            .is_some_and(|entry| entry.number == number)
        {
            entries.remove(holder);
        }
    }

    /// `None` if the holder does not exist, or cannot be read.
    async fn tenure(&self, holder: &Holder) -> Option<Tenure> {
        let cluster = self.cluster.as_ref()?;
        Some(match holder {
            Holder::Session(id) => {
                let session = cluster.state().session(&id.0).await.ok()??;
                Tenure::of_session(cluster, *id, &session, ENDS)
            }
            Holder::Task { id, .. } => {
                let task = cluster.state().task(id).await.ok()??;
                Tenure::of_task(cluster, &task, ENDS)
            }
        })
    }

    /// The cluster, if it should wake the task because its connections have something for it.
    fn cluster_to_wake(&self, holder: &Holder) -> Option<Cluster> {
        let cluster = self.cluster.as_ref()?;
        let has_input = self
            .registry()
            .entries
            .get(holder)?
            .connections
            .wakes_task();
        let state = cluster.state();
        (has_input && state.all_members_support(Feature::ConnectionWakes)).then(|| cluster.clone())
    }
}

/// Proposes the command, unless the task has not parked yet or has already been woken.
async fn wake(cluster: &Cluster, command: WakeTask) {
    let Ok(Some(task)) = cluster.state().task(&command.id).await else {
        return;
    };
    let is_parked = task.state() == TaskState::Waiting && task.fence == command.fence;
    let program = task.program.as_ref();
    if is_parked && program.is_some_and(|program| program.woken_fence != command.fence) {
        let deadline = Instant::now() + WAKE_TIMEOUT;
        let proposal = Proposal::internal(cluster, Kind::WakeTask(command), deadline);
        let _ = Box::pin(proposal.send()).await;
    }
}

/// Wakes a task whenever its connections have input. Never returns.
async fn wake_on_input(keeper: &Weak<ConnectionKeeper>, holder: &Holder) {
    let Holder::Task { id, fence } = holder else {
        return std::future::pending().await;
    };
    loop {
        tokio::time::sleep(INPUT_CHECK_PERIOD).await;
        let due = keeper
            .upgrade()
            .and_then(|keeper| keeper.cluster_to_wake(holder));
        if let Some(cluster) = due {
            let (id, fence) = (id.clone(), *fence);
            wake(&cluster, WakeTask { id, fence }).await;
        }
    }
}

/// Closes the connections of one deposit once they can no longer be used. Their entry owns this task.
async fn watch(
    keeper: Weak<ConnectionKeeper>,
    holder: Holder,
    number: u64,
    tenure: Arc<Tenure>,
    idle: Duration,
) {
    tokio::select! {
        _ = tenure.ended() => {}
        () = tokio::time::sleep(idle) => {}
        () = wake_on_input(&keeper, &holder) => {}
    }
    if let Some(keeper) = keeper.upgrade() {
        keeper.close(&holder, number);
    }
}
