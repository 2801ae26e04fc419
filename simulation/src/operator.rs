//! The operator: administrative requests, and the removals that are repeated until they succeed.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use base::names::Writer;
use cluster::membership::ChangeError;
use cluster::node::Cluster;
use cluster::proto::SetNodeDraining;
use cluster::proto::command::Kind;
use tokio::task::JoinHandle;

use crate::rare_paths::RarePath;
use crate::trace;
use crate::world::World;

const TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_PERIOD_MS: u64 = 300;

/// A request about one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Drain,
    TransferLeader,
    Demote,
    Promote,
    Remove,
    /// `members replace`, for a node that has lost its disk.
    Replace,
    PurgeLog,
    Compact,
}

/// What the operator has done, and still has to do.
#[derive(Default)]
pub struct Operator {
    /// Whether a node has been emptied, or will be after its removal.
    pub has_lost_disk: bool,
    pub has_reduced_voters: bool,
    removed_machine: Option<usize>,
    /// The requests to repeat while the leader still knows the node with this id.
    removals: Vec<(Request, u64)>,
    next_retry_ms: u64,
    /// The requests that change the members or drain a node.
    in_flight: Vec<JoinHandle<()>>,
}

impl Operator {
    pub fn has_removed(&self, machine: usize) -> bool {
        self.removed_machine == Some(machine)
    }

    /// Plans to remove the member that an emptied node once was.
    pub fn replace(&mut self, id: u64) {
        if !self.removals.iter().any(|(_, planned)| *planned == id) {
            self.removals.push((Request::Replace, id));
        }
    }

    pub fn is_idle(&self) -> bool {
        self.removals.is_empty() && self.in_flight.iter().all(JoinHandle::is_finished)
    }
}

impl World {
    /// Sends a request about a machine's member, once.
    pub fn request(&mut self, request: Request, target: usize) {
        let Some(id) = self.id_of(target) else {
            return;
        };
        if matches!(request, Request::PurgeLog | Request::Compact) {
            self.nodes[target].spawn(|cluster| send(cluster, request, id));
        } else if let Some((leader, _)) = self.leader() {
            self.operator.has_reduced_voters |= request == Request::Demote;
            let task = self.nodes[leader].spawn(|cluster| send(cluster, request, id));
            self.operator.in_flight.extend(task);
        }
    }

    /// Plans to remove a machine's member. The machine then joins again.
    pub fn remove(&mut self, target: usize) {
        let removal = self.id_of(target).map(|id| (Request::Remove, id));
        self.operator.removals.extend(removal);
        self.operator.removed_machine = Some(target);
        self.operator.has_lost_disk = true;
        self.operator.has_reduced_voters = true;
    }

    /// Repeats the unfinished removals.
    pub fn attend_cluster(&mut self) {
        if self.operator.removals.is_empty() || self.now_ms < self.operator.next_retry_ms {
            return;
        }
        self.operator.next_retry_ms = self.now_ms + RETRY_PERIOD_MS;
        self.operator.in_flight.retain(|task| !task.is_finished());
        let Some((leader, status)) = self.leader().filter(|_| self.operator.in_flight.is_empty())
        else {
            return;
        };
        let leader = &self.nodes[leader];
        let known = leader.inspect(|cluster| cluster.state().known_nodes());
        let recorded = known.into_iter().flatten().map(|record| record.id);
        // A founding member has no record until it has registered, and a half-removed one has nothing else.
        let known: BTreeSet<u64> = recorded
            .chain(status.members.iter().map(|member| member.node))
            .collect();
        self.operator.removals.retain(|(_, id)| known.contains(id));
        if let Some(&(request, id)) = self.operator.removals.first() {
            let task = leader.spawn(|cluster| send(cluster, request, id));
            self.operator.in_flight.extend(task);
        }
    }
}

async fn send(cluster: Cluster, request: Request, id: u64) {
    let deadline = Instant::now() + TIMEOUT;
    let members = cluster.members();
    let result = match request {
        Request::Drain => set_draining(&cluster, id, true).await,
        Request::TransferLeader => describe(members.transfer_leader(Some(id), deadline).await),
        Request::Demote => describe(demote(&cluster, id, deadline).await),
        Request::Promote => describe(members.promote(id, deadline).await),
        Request::Remove => describe(members.remove(id, false, deadline).await),
        Request::Replace => describe(members.remove_emptied(id, deadline).await),
        Request::PurgeLog => match cluster.snapshot(deadline).await {
            Ok(_) => describe(cluster.purge(deadline).await),
            Err(error) => Err(error.to_string()),
        },
        Request::Compact => {
            describe(cluster.compact().await).inspect(|()| trace::reach(RarePath::StateCompacted))
        }
    };
    trace::note(format_args!("operator: {request:?} node {id}: {result:?}"));
}

fn describe<T>(result: Result<T, impl ToString>) -> Result<(), String> {
    result.map(drop).map_err(|error| error.to_string())
}

async fn demote(cluster: &Cluster, id: u64, deadline: Instant) -> Result<(), ChangeError> {
    let result = cluster.members().demote(id, false, deadline).await;
    match result {
        Ok(()) => trace::reach(RarePath::VoterDemoted),
        Err(ChangeError::WouldLoseQuorum { .. }) => {
            trace::reach(RarePath::DemotionRefusedForQuorum)
        }
        Err(_) => {}
    }
    result
}

/// Drains a node, or ends that.
pub async fn set_draining(cluster: &Cluster, node: u64, draining: bool) -> Result<(), String> {
    let command = Kind::SetNodeDraining(SetNodeDraining { node, draining });
    describe(
        cluster
            .propose(command, Writer::default(), Instant::now() + TIMEOUT)
            .await,
    )
}
