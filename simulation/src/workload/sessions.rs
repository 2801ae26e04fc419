//! All nodes compete for one session. Checks that it has one history, and that no commit passes a fence.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use cluster::node::{Cluster, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{ClaimSession, CommitHeap, PutEngine, Reason, RestrictHeap, SessionClaimed};
use cluster::state::StateReader;

use super::{Client, WriteResult, unique_number, write};
use crate::plan::chance;
use crate::rare_paths::RarePath;
use crate::trace;

const ENGINE_ID: [u8; 16] = [1; 16];
const SESSION_ID: [u8; 16] = [2; 16];

/// An acknowledged commit. Heaps are numbered, and 0 is the base image.
struct Commit {
    heap: u64,
    fence: u64,
    acknowledged_ms: u64,
}

#[derive(Default)]
struct History {
    /// The highest fence of the acknowledged claims that found the session at each heap.
    claims: BTreeMap<u64, u64>,
    /// By parent.
    commits: BTreeMap<u64, Commit>,
    rejected_heaps: BTreeSet<u64>,
}

thread_local! {
    static HISTORY: RefCell<History> = RefCell::default();
}

impl History {
    fn add_commit(&mut self, parent: u64, commit: Commit) {
        let heap = commit.heap;
        if let Some(sibling) = self.commits.insert(parent, commit) {
            let sibling = sibling.heap;
            trace::violate(
                "one history",
                format_args!("heaps {sibling} and {heap} both follow heap {parent}"),
            );
        }
        self.check_fence(parent);
    }

    /// A claim returns the session's heap, so whatever follows that heap was committed after the claim.
    fn check_fence(&self, parent: u64) {
        if let Some(Commit { heap, fence, .. }) = self.commits.get(&parent)
            && let Some(claim) = self.claims.get(&parent).filter(|claim| *claim > fence)
        {
            trace::violate(
                "no commit past a fence",
                format_args!(
                    "heap {heap} was committed with fence {fence}, after the claim with fence {claim}"
                ),
            );
        }
    }
}

fn heap_id(heap: u64) -> Vec<u8> {
    match heap {
        0 => Vec::new(),
        _ => u128::from(heap).to_be_bytes().to_vec(),
    }
}

fn heap_number(id: &[u8]) -> u64 {
    id.last_chunk()
        .map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Claims the session, and commits until the claim is lost. A node learns that only from a refusal.
pub async fn run_loop(cluster: Cluster, node: u64, mut client: Client) {
    while client.pause(3).await {
        let Some(claim) = claim(&cluster, node, &mut client).await else {
            continue;
        };
        let mut head = Some(heap_number(&claim.heap_id));
        while let Some(parent) = head
            && client.pause(1).await
        {
            head = commit(&cluster, claim.fence, parent, &mut client).await;
            if client.has_old_nodes {
                use_recent_feature(&cluster, &mut client).await;
            }
        }
    }
}

async fn claim(cluster: &Cluster, node: u64, client: &mut Client) -> Option<SessionClaimed> {
    let state = cluster.state();
    if state.engine(&ENGINE_ID).await.ok()?.is_none() {
        let engine = PutEngine {
            id: ENGINE_ID.to_vec(),
            ..PutEngine::default()
        };
        write(cluster, Kind::PutEngine(engine), client.timeout()).await;
    }
    let current = state.session(&SESSION_ID).await.ok()?;
    // A node takes over a recent claim if its owner refuses connections, which a firewall can also cause.
    let lapsed = current.filter(|_| chance(&mut client.rng, 30));
    let command = ClaimSession {
        name: "session".to_owned(),
        node,
        incarnation: cluster.incarnation(),
        engine_id: ENGINE_ID.to_vec(),
        session_id: SESSION_ID.to_vec(),
        lapsed_fence: lapsed.map_or(0, |session| session.fence),
    };
    let result = write(cluster, Kind::ClaimSession(command), client.timeout()).await;
    let WriteResult::Applied(_, Outcome::SessionClaimed(claim)) = result else {
        trace::note(format_args!("claim the session: {result:?}"));
        return None;
    };
    trace::note(format_args!(
        "claim the session: fence {}, heap {}",
        claim.fence,
        heap_number(&claim.heap_id)
    ));
    trace::count_operation("session claims");
    HISTORY.with_borrow_mut(|history| {
        let head = heap_number(&claim.heap_id);
        let fence = history.claims.entry(head).or_default();
        *fence = claim.fence.max(*fence);
        history.check_fence(head);
    });
    Some(claim)
}

/// Returns the new heap if its commit is acknowledged.
async fn commit(cluster: &Cluster, fence: u64, parent: u64, client: &mut Client) -> Option<u64> {
    let heap = unique_number();
    let command = CommitHeap {
        session_id: SESSION_ID.to_vec(),
        fence,
        heap_id: heap_id(heap),
        parent: heap_id(parent),
        engine_id: ENGINE_ID.to_vec(),
        // Some entries exceed a packet.
        delta: vec![1; client.rng.usize(1..2000)],
        ..CommitHeap::default()
    };
    let result = write(cluster, Kind::CommitHeap(command), client.timeout()).await;
    let description = format!("commit heap {heap} after {parent} with fence {fence}");
    if let WriteResult::Applied(index, _) = result {
        trace::note(format_args!("{description}: entry {index}"));
        trace::count_operation("session commits");
        let commit = Commit {
            heap,
            fence,
            acknowledged_ms: trace::now_ms(),
        };
        HISTORY.with_borrow_mut(|history| history.add_commit(parent, commit));
        return Some(heap);
    }
    trace::note(format_args!("{description}: {result:?}"));
    if matches!(result, WriteResult::Refused(Reason::Fenced, _)) {
        trace::reach(RarePath::StaleCommitFenced);
    }
    if !matches!(result, WriteResult::Unknown) {
        HISTORY.with_borrow_mut(|history| history.rejected_heaps.insert(heap));
    }
    None
}

/// Proposes a command that the old nodes do not support. If it reaches one of them, that node exits.
async fn use_recent_feature(cluster: &Cluster, client: &mut Client) {
    // No such heap exists, but a refused command raises the level too.
    let command = RestrictHeap {
        heap_id: vec![3; 16],
        ..RestrictHeap::default()
    };
    let result = write(cluster, Kind::RestrictHeap(command), client.timeout()).await;
    trace::note(format_args!("use a recent feature: {result:?}"));
    match result {
        WriteResult::Refused(Reason::NotFound, _) => {
            trace::reach(RarePath::LevelRaisedAfterUpgrade)
        }
        WriteResult::NotWritten(ProposeError::OlderMember { .. }) => {
            trace::reach(RarePath::WriteRefusedForOlderMember)
        }
        _ => {}
    }
}

/// Checks that the session's chain has every commit that was acknowledged before `read_ms`, and no rejected one.
pub async fn audit(state: &StateReader, read_ms: u64) {
    let session = state
        .session(&SESSION_ID)
        .await
        .expect("the state is readable");
    let mut chain = BTreeSet::new();
    let mut head = session.map_or_else(Vec::new, |session| session.heap_id);
    while let Some(commit) = state.commit(&head).await.expect("the state is readable") {
        chain.insert(heap_number(&head));
        head = commit.parent;
    }
    HISTORY.with_borrow(|history| {
        let mut expected = history
            .commits
            .values()
            .filter(|commit| commit.acknowledged_ms < read_ms);
        if let Some(Commit { heap, .. }) = expected.find(|commit| !chain.contains(&commit.heap)) {
            trace::violate(
                "one history",
                format_args!("the session lacks the acknowledged heap {heap}"),
            );
        }
        if let Some(heap) = chain.intersection(&history.rejected_heaps).next() {
            trace::violate(
                "one history",
                format_args!("the session has the rejected heap {heap}"),
            );
        }
    });
}
