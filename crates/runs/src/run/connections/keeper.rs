//! Holds TCP connections between executions, and closes them when their session or task changes.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use base::erased;
use base::names::Name;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::{TaskState, WakeTask};
use cluster::state::Feature;
use futures::future::join_all;
use sessions::SessionId;
use stored_data::proposal::Proposal;
use tcp::KeptConnections;

const CHECK_PERIOD: Duration = Duration::from_millis(200);
/// A wake-up that is not committed in this time is proposed again after the next check.
const WAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// Who may use kept connections next.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::run) enum Holder {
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

/// What must stay the same for a holder to keep its connections. A session's fence does not qualify, because the end of
/// a durable program changes that too.
#[derive(Clone, PartialEq, Eq)]
struct Tenure {
    owner: String,
    reset_ms: u64,
}

/// The kept connections of a node.
pub(in crate::run) struct ConnectionKeeper {
    /// `None` when running standalone, where nothing is kept.
    cluster: Option<Cluster>,
    idle: Duration,
    registry: Mutex<Registry>,
}

#[derive(Default)]
struct Registry {
    entries: HashMap<Holder, Entry>,
    last_number: u64,
    is_watched: bool,
}

struct Entry {
    number: u64,
    connections: KeptConnections,
    tenure: Tenure,
    since: Instant,
}

/// Connections that are kept on condition of a commit. Dropping this unconfirmed closes them.
#[derive(Default)]
#[must_use]
pub(in crate::run) struct Deposit(Option<(Arc<ConnectionKeeper>, Holder, u64)>);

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
        let Some(tenure) = self.tenure(&holder).await else {
            return Deposit::default();
        };
        let mut registry = self.registry();
        if rival == Rival::Keep && registry.entries.contains_key(&holder) {
            return Deposit::default();
        }
        registry.last_number += 1;
        let number = registry.last_number;
        let entry = Entry {
            number,
            connections,
            tenure,
            since: Instant::now(),
        };
        registry.entries.insert(holder.clone(), entry);
        if !std::mem::replace(&mut registry.is_watched, true) {
            erased::spawn(watch(Arc::downgrade(self)));
        }
        Deposit(Some((Arc::clone(self), holder, number)))
    }

    /// Takes the holder's connections, unless it has changed since the last check.
    pub(super) async fn withdraw(&self, holder: &Holder) -> Option<KeptConnections> {
        let entry = self.registry().entries.remove(holder)?;
        let is_valid =
            entry.since.elapsed() < self.idle && self.tenure(holder).await == Some(entry.tenure);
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

    /// `None` if the holder has ended, or is on another node.
    async fn tenure(&self, holder: &Holder) -> Option<Tenure> {
        let cluster = self.cluster.as_ref()?;
        let node = cluster.node()?;
        match holder {
            Holder::Session(id) => {
                let session = cluster.state().session(&id.0).await.ok()??;
                [0, node].contains(&session.owner_node).then(|| Tenure {
                    owner: Name::from_stored(&session.name).owner().to_owned(),
                    reset_ms: session.reset_ms,
                })
            }
            Holder::Task { id, .. } => {
                let task = cluster.state().task(id).await.ok()??;
                let may_resume_here = match task.state() {
                    TaskState::Waiting | TaskState::Queued => true,
                    TaskState::Running => task.owner_node == node,
                    _ => false,
                };
                may_resume_here.then_some(Tenure {
                    owner: task.owner,
                    reset_ms: 0,
                })
            }
        }
    }

    /// The tasks whose connections have something for them.
    fn due_wakes(&self) -> Vec<WakeTask> {
        let registry = self.registry();
        let entries = registry.entries.iter();
        entries
            .filter_map(|(holder, entry)| match holder {
                Holder::Task { id, fence } if entry.connections.wakes_task() => Some(WakeTask {
                    id: id.clone(),
                    fence: *fence,
                }),
                _ => None,
            })
            .collect()
    }

    /// Whether the node is drained, or other nodes may have taken over its sessions. A single node only finds its lease
    /// late when it is overloaded.
    fn is_leaving(cluster: &Cluster) -> bool {
        let state = cluster.state();
        let record = cluster.node().and_then(|node| state.known_node(node));
        record.is_some_and(|record| record.draining)
            || (!cluster.holds_lease() && state.known_nodes().len() > 1)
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

/// Closes connections that can no longer be used, so that their transactions release their locks, and wakes the tasks
/// whose connections have input. Ends when no connection is left, or with the keeper.
async fn watch(keeper: Weak<ConnectionKeeper>) {
    let mut checked_at = None;
    loop {
        tokio::time::sleep(CHECK_PERIOD).await;
        let Some(keeper) = keeper.upgrade() else {
            return;
        };
        let Some(cluster) = &keeper.cluster else {
            return;
        };
        let applied = cluster.state().applied();
        let is_leaving = ConnectionKeeper::is_leaving(cluster);
        let to_check: Vec<_> = {
            let mut registry = keeper.registry();
            registry
                .entries
                .retain(|_, entry| !is_leaving && entry.since.elapsed() < keeper.idle);
            if registry.entries.is_empty() {
                registry.is_watched = false;
                return;
            }
            let entries = registry.entries.iter().filter(|_| applied != checked_at);
            entries
                .map(|(holder, entry)| (holder.clone(), entry.number, entry.tenure.clone()))
                .collect()
        };
        for (holder, number, tenure) in to_check {
            if keeper.tenure(&holder).await != Some(tenure) {
                keeper.close(&holder, number);
            }
        }
        checked_at = applied;
        if cluster
            .state()
            .all_members_support(Feature::ConnectionWakes)
        {
            let wakes = keeper.due_wakes().into_iter();
            join_all(wakes.map(|command| wake(cluster, command))).await;
        }
    }
}
