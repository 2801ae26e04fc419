//! A member's background loops: registration, liveness reports, failure detection and garbage collection.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::spawn_blocking;
use base::names::Writer;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::Notify;
use tokio::time::MissedTickBehavior;

use super::core::{Core, MemberParts};
use super::disk::forecast::forecast_loop;
use super::disk::indexes::index_loop;
use super::disk::monitor::disk_loop;
use super::disk::scrub::scrub_loop;
use super::disk::snapshots::snapshot_loop;
use super::expiry::{expiry_loop, idle_loop};
use super::health::locator::locator_loop;
use super::health::membership_check::membership_check_loop;
use super::health::probe::probe_loop;
use super::leadership::succession::succession_loop;
use super::leadership::ticks::tick_switch_loop;
use super::leadership::{hand_over_loop, log_leader_changes_loop};
use super::phase::Failure;
use super::registration::{is_record_outdated, register_incarnation};
use super::task_loop::{propose_all, rewind_loop, task_loop};
use super::version_check::version_check_loop;
use crate::leader::Retention;
use crate::membership::{absence_loop, finish_joint_consensus_loop, founding_level};
use crate::peers::Purpose;
use crate::proto::command::Kind;
use crate::proto::peer_client::PeerClient;
use crate::proto::reply::Outcome;
use crate::proto::report_reply::Standing;
use crate::proto::{NodeDown, PromoteRequest, ReportRequest};
use crate::runtimes::Runtimes;
use crate::types::Member;

/// Timeout for one proposal, after which a loop reevaluates what to do.
pub(super) const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of liveness reports, and of checks for dead nodes, per lease.
const BEATS_PER_LEASE: u32 = 5;
/// Lower and upper bound on the interval between garbage collections.
const GARBAGE_PERIOD_MIN: Duration = Duration::from_millis(200);
const GARBAGE_PERIOD_MAX: Duration = Duration::from_secs(60);
/// Maximum number of garbage collection rounds before the surplus of finished tasks is removed.
const GARBAGE_ROUNDS_MAX: u32 = 100;
/// Delay before a failed call is retried.
pub(super) const RETRY: Duration = Duration::from_millis(300);

/// Spawns all background loops. They stop with the node.
pub(super) fn spawn_all(core: &Arc<Core>) {
    let Runtimes {
        users,
        raft,
        urgent,
    } = &core.runtimes;
    let (jobs, core) = (&core.jobs, || Arc::clone(core));
    let reported = Arc::new(Notify::new());
    let reports = report_loop(core(), Arc::clone(&reported));
    // These loops keep time, or keep the members in contact. None of them may do work that grows with the load.
    jobs.spawn_on(urgent, "peer addresses", address_loop(core()));
    jobs.spawn_on(raft, "Raft monitor", fatal_loop(core()));
    jobs.spawn_on(raft, "version check", version_check_loop(core()));
    jobs.spawn_on(urgent, "liveness reports", reports);
    jobs.spawn_on(urgent, "failure detection", liveness_loop(core()));
    jobs.spawn_on(urgent, "leader changes", log_leader_changes_loop(core()));
    jobs.spawn_on(urgent, "leadership transfer", hand_over_loop(core()));
    jobs.spawn_on(urgent, "peer locator", locator_loop(core()));
    jobs.spawn_on(urgent, "probes", probe_loop(core()));
    jobs.spawn_on(urgent, "succession", succession_loop(core()));
    jobs.spawn_on(urgent, "Raft ticks", tick_switch_loop(core()));

    let _entered = users.enter();
    jobs.spawn(
        "watermarks and level",
        record_keeping_loop(core(), reported),
    );
    jobs.spawn("disk monitor", disk_loop(core()));
    jobs.spawn("disk forecast", forecast_loop(core()));
    jobs.spawn("task scheduler", task_loop(core()));
    jobs.spawn("schedule rewinds", rewind_loop(core()));
    jobs.spawn("garbage collection", garbage_loop(core()));
    jobs.spawn("indexes", index_loop(core()));
    jobs.spawn("session expiry", expiry_loop(core()));
    if let Some(idle) = core().options.session_idle {
        jobs.spawn("idle sessions", idle_loop(core(), idle));
    }
    jobs.spawn("membership check", membership_check_loop(core()));
    jobs.spawn("absent members", absence_loop(core()));
    jobs.spawn("promotion", promotion_loop(core()));
    jobs.spawn("joint consensus", finish_joint_consensus_loop(core()));
    jobs.spawn("state scrub", scrub_loop(core()));
    jobs.spawn("snapshots", snapshot_loop(core()));
}

/// Reports liveness to the leader. Registers again if the node is marked down, and fails if it was removed.
async fn report_loop(core: Arc<Core>, reported: Arc<Notify>) {
    register_incarnation(Arc::clone(&core)).await;
    let member = core.member.get().expect("the node is a member");
    let period = core.liveness.report_period(BEATS_PER_LEASE);
    let mut beat = tokio::time::interval(period);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut load = core.load.subscribe();
    let mut last_reported = 0;
    loop {
        tokio::select! {
            _ = beat.tick() => {}
            // Report new slots at once, because tasks may be waiting for them.
            more = load.wait_for(|load| load.task_slots > last_reported) => drop(more),
        }
        last_reported = core.load.borrow().task_slots;
        let status = report(&core, member).await;
        reported.notify_one();
        match status {
            Some(Standing::Down) => register_incarnation(Arc::clone(&core)).await,
            Some(Standing::Alive) if is_record_outdated(&core, member.node) => {
                register_incarnation(Arc::clone(&core)).await;
            }
            Some(Standing::Removed) => {
                let name = core.home.marker().name;
                return core.stop_as_removed(Failure::Removed { name }).await;
            }
            Some(Standing::Alive | Standing::Unspecified) | None => {}
        }
    }
}

/// Updates the node's files after each report. The next report must not wait for a busy disk.
async fn record_keeping_loop(core: Arc<Core>, reported: Arc<Notify>) {
    loop {
        reported.notified().await;
        save_watermarks(&core).await;
        if let Err(error) = founding_level::release(&core).await {
            tracing::warn!(%error, "cannot raise this node's feature level yet; will retry");
        }
    }
}

/// Saves the log watermarks of all nodes for the next incarnation.
async fn save_watermarks(core: &Core) {
    if let Some(cluster_id) = core.peers.identity().cluster_id() {
        let seen = core.peers.seen().clone();
        for node in seen.all().into_keys() {
            if core.state.known_node(node).is_none() && core.state.is_removed(node).await {
                seen.forget(node);
            }
        }
        let saved = spawn_blocking(move || seen.save(cluster_id));
        saved.await.expect("writing a file does not panic");
    }
}

/// Updates the watermarks on the leader: the highest committed index that each node has on disk.
fn update_watermarks(core: &Core, member: &MemberParts) {
    let metrics = member.raft.metrics().borrow_watched().clone();
    let seen = core.peers.seen();
    // A follower has stored the entries that it acknowledged. This node has at least those in its synced state.
    let committed = metrics.local_committed.map_or(0, |last| last.index);
    for (node, matched) in metrics.replication.into_iter().flatten() {
        seen.note(node, matched.map_or(0, |last| last.index.min(committed)));
    }
    let here = core.state.synced().map_or(0, |last| last.index);
    seen.note(member.node, here);
}

/// Renews this node's lease after a leader has found it alive.
///
/// The lease counts from the request, so that a node that is frozen meanwhile gains nothing from an old reply. It is
/// shortened by the age of the leader's own confirmation, because a successor may have been counting since then.
fn renew_lease(core: &Core, requested: Instant, confirmed_ms_ago: u64) {
    let age = Duration::from_millis(confirmed_ms_ago);
    if age < core.liveness.lease() {
        let renewed = requested.checked_sub(age);
        core.confirmed
            .send_modify(|confirmed| *confirmed = renewed.max(*confirmed));
    }
}

/// Reports to the leader, and renews the lease if this node is still alive there.
async fn report(core: &Core, member: &MemberParts) -> Option<Standing> {
    let requested = Instant::now();
    let leader = member.leader.known()?.node;
    let mut load = core.load.borrow().clone();
    if *core.connectivity.isolated.borrow() {
        // An isolated node can neither store blobs nor run sessions.
        load.task_slots = 0;
    }
    let sessions = core
        .sessions_in_use
        .get()
        .map_or_else(Vec::new, |ask| ask());
    let sharing = &core.liveness.sharing;
    let uses = sharing.local_usage();
    if leader == member.node {
        update_watermarks(core, member);
        let now = Instant::now();
        let (liveness, life) = (&core.liveness, core.incarnation);
        liveness.report(member.node, life, load, sessions, now);
        sharing.merge_remote(liveness.exchange(member.node, life, uses, now));
        // A leader never marks itself down, but a previous leader may have done so.
        let record = core.state.known_node(member.node)?;
        if !has_recent_quorum(core) {
            return None;
        }
        if !record.alive {
            return Some(Standing::Down);
        }
        renew_lease(core, requested, member.reads.confirmed_ms_ago());
        return Some(Standing::Alive);
    }
    let channel = core.peers.channel(leader, Purpose::Heartbeat).ok()?;
    let capacities = &core.liveness.capacities;
    let mut known = capacities.current(Instant::now()).into_iter();
    let request = ReportRequest {
        capacity: known.find(|capacity| capacity.node == member.node),
        node: member.node,
        incarnation: core.incarnation,
        applied_index: core.state.applied().map_or(0, |log_id| log_id.index),
        task_slots: load.task_slots,
        load: load.runs,
        disk: load.disk as u32,
        disk_share_bytes: load.disk_share_bytes,
        secrets: load.secrets.to_vec(),
        capabilities: load.capabilities.to_vec(),
        sessions,
        uses,
    };
    let mut client = PeerClient::new(channel);
    let call = client.report(request);
    match tokio::time::timeout(core.liveness.lease() / BEATS_PER_LEASE, call).await {
        Ok(Ok(reply)) => {
            let reply = reply.into_inner();
            for seen in &reply.seen {
                core.peers.seen().note(seen.node, seen.index);
            }
            for capacity in &reply.capacities {
                if capacity.node != member.node {
                    capacities.record(*capacity, Instant::now());
                }
            }
            core.disk.set_owner_share(reply.disk_share_bytes);
            let standing = reply.standing();
            if standing == Standing::Alive {
                renew_lease(core, requested, reply.confirmed_ms_ago);
            }
            sharing.merge_remote(reply.elsewhere);
            Some(standing)
        }
        Ok(Err(status)) => {
            tracing::debug!(leader, %status, "liveness report to the leader failed");
            None
        }
        Err(_) => None,
    }
}

/// Whether a majority acknowledged this leader within half a lease. If not, another node may be the leader by now.
fn has_recent_quorum(core: &Core) -> bool {
    let silent = core.status().quorum_silent_for;
    silent.is_none_or(|silent| silent < core.liveness.lease() / 2)
}

/// On the leader, marks nodes as down when they have not reported for a whole lease.
async fn liveness_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let mut beat = tokio::time::interval(core.liveness.lease() / BEATS_PER_LEASE);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        beat.tick().await;
        let Some(leader) = member
            .leader
            .known()
            .filter(|leader| leader.node == member.node && has_recent_quorum(&core))
        else {
            continue;
        };
        let records = core.state.known_nodes();
        let expired = core
            .liveness
            .expired(leader.term, &records, member.node, Instant::now());
        for (node, incarnation) in expired {
            let name = core.peers.name_of(node);
            tracing::warn!("{name} did not report within its lease: marking it down");
            let down = Kind::NodeDown(NodeDown { node, incarnation });
            // Propose only in this term: a later leader decides from the reports that it receives itself.
            let written = core.propose_as(leader, down, Instant::now() + PROPOSAL_TIMEOUT);
            if let Err(error) = written.await {
                tracing::warn!(%error, "cannot mark {name} as down; will retry");
            }
        }
    }
}

/// On the leader, proposes the removal of expired and unreferenced records.
async fn garbage_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let retention = Retention {
        heap_ttl: core.options.heap_ttl,
        task_ttl: core.options.task_ttl,
        tasks_kept_max: core.options.tasks_kept_max,
    };
    let period = (retention.heap_ttl / 4).clamp(GARBAGE_PERIOD_MIN, GARBAGE_PERIOD_MAX);
    let mut beat = tokio::time::interval(period);
    // A single node leads at once. Data that expired while it was down, or in a backup, stays readable for one period.
    beat.reset();
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut pace = crate::leader::Pace::default();
    loop {
        beat.tick().await;
        let mut rounds = 0;
        while rounds < GARBAGE_ROUNDS_MAX
            && member
                .leader
                .known()
                .is_some_and(|leader| leader.node == member.node)
        {
            let due = match retention
                .due(&core.state, core.clocks.expiry_time_ms())
                .await
            {
                Ok(due) => due,
                Err(error) => {
                    tracing::warn!(%error, "cannot scan for garbage");
                    break;
                }
            };
            if due.is_empty() {
                break;
            }
            let mut proposals = Vec::new();
            for kind in pace.round(&due) {
                proposals.push(remove_garbage(&core, kind));
            }
            let removed = futures::future::join_all(proposals).await;
            pace.record(&removed);
            // What an import has pinned stays due.
            if removed.iter().all(|count| *count == 0) {
                break;
            }
            rounds += 1;
        }
        // A pause would limit collection to a lower rate than that of the writes.
        if rounds == GARBAGE_ROUNDS_MAX {
            beat.reset_immediately();
        }
        if member.leader.is_local() {
            match retention.surplus(&core.state).await {
                Ok(commands) => propose_all(&core, commands).await,
                Err(error) => tracing::warn!(%error, "cannot scan the finished tasks"),
            }
        }
    }
}

/// Returns the number of items that the command has removed.
async fn remove_garbage(core: &Core, kind: Kind) -> u32 {
    let proposed = core.propose(kind, Writer::default(), Instant::now() + PROPOSAL_TIMEOUT);
    match proposed.await.map(|committed| committed.reply.outcome) {
        Ok(Some(Outcome::Expired(expired))) => expired.count,
        Ok(_) => 0,
        Err(error) => {
            tracing::warn!(%error, "garbage collection failed; will retry");
            0
        }
    }
}

/// Keeps the peer addresses in sync with the node records and the Raft membership.
async fn address_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let mut records = core.state.watch_nodes();
    let metrics = member.raft.server_metrics();
    let mut leadership = member.leader.clone();
    loop {
        let membership = metrics.borrow_watched().membership_config.clone();
        for (&node, known) in membership.membership().nodes() {
            core.peers.note_member(node, known);
        }
        let nodes = core.state.known_nodes().into_iter().map(|record| {
            let member = Member {
                name: record.name,
                address: record.address,
            };
            (record.id, member)
        });
        core.peers.set_addresses(nodes.collect::<Vec<_>>());
        tokio::select! {
            changed = records.changed() => if changed.is_err() { return },
            () = leadership.changed() => {}
        }
    }
}

/// Relays Raft's changes, and fails the node when Raft stops unexpectedly.
async fn fatal_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    member.leader.relay_changes().await;
    if core.stop.is_cancelled() {
        return;
    }
    let running = member.raft.metrics().borrow_watched().running_state.clone();
    let reason = match running {
        Ok(()) => "Raft stopped unexpectedly".to_owned(),
        Err(error) => error.to_string(),
    };
    core.fail(Failure::Fatal { reason });
}

/// On a learner that should become a voter, requests promotion until it is granted.
async fn promotion_loop(core: Arc<Core>) {
    // A voter that exits beside old members would count against their majority.
    core.version_check_passed().await;
    let member = core.member.get().expect("the node is a member");
    let metrics = member.raft.server_metrics();
    let mut leadership = member.leader.clone();
    let target = core.options.voter_target(&core.home.marker().name);
    while core.home.marker().wants_vote {
        let membership = metrics.borrow_watched().membership_config.clone();
        let voters: Vec<u64> = membership.voter_ids().collect();
        if voters.contains(&member.node) {
            // Clear the flag, so that a node that an operator demotes later does not request promotion again.
            if let Err(error) = core.home.set_wants_vote(false).await {
                core.fail(crate::membership::marker_failure(error));
            }
            return;
        }
        // The leader checks the target again, with the current membership.
        if target.is_none_or(|target| core.has_voter_vacancy(member.node, target))
            && let Some(leader) = member.leader.known()
            && let Ok(channel) = core.peers.channel(leader.node, Purpose::Forward)
        {
            let request = PromoteRequest {
                node: member.node,
                forwarded: true,
                voters_max: target.unwrap_or_default() as u64,
            };
            if let Err(status) = PeerClient::new(channel).promote(request).await {
                tracing::debug!(%status, "not promoted to voter yet");
            }
        }
        // The promotion arrives as a log entry, which changes the metrics.
        let _ = tokio::time::timeout(RETRY, leadership.changed()).await;
    }
}
