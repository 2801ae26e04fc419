//! Finds the sessions that are related to a session by forks.
//!
//! No record names a session's origin, but each commit names the session that made it. A session's origin is therefore
//! the newest commit in its history that an older session made.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use base::names::Name;
use cluster::proto::SessionRecord;
use cluster::state::PAGE_ROWS_MAX;
use common::caller::Caller;
use futures::future::try_join_all;

use super::super::{Error, Sessions};

/// Maximum number of sessions and commits that one search reads.
const SESSIONS_SCANNED_MAX: usize = 5_000;
const COMMITS_SCANNED_MAX: usize = 20_000;
/// Maximum number of commits per read.
const COMMIT_BATCH_MAX: usize = 32;
/// Number of histories that are read concurrently. A read mostly waits for a switch between threads.
const CONCURRENT_WALKS: usize = 32;

/// A session in a fork tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkNode {
    /// The session's name.
    pub name: String,
    /// Number of commits leading to the session's head.
    pub commits: u64,
    /// The session that this one was forked from, and the number of the last commit that they share.
    pub origin: Option<(String, u64)>,
}

/// The sessions that are related to one session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkTree {
    /// The sessions, oldest first. Each comes after its origin.
    pub sessions: Vec<ForkNode>,
    /// Whether the search covered all of the owner's sessions. If not, some forks may be missing.
    pub is_complete: bool,
}

/// What a walk through one session's history found.
struct Lineage {
    session: SessionRecord,
    commits: u64,
    origin: Option<(SessionRecord, u64)>,
}

/// The state that the walks of one search share.
#[derive(Default)]
struct ForkSearch {
    commits_read: AtomicUsize,
    /// The finished walks, by session id.
    lineages: HashMap<Vec<u8>, Lineage>,
}

impl ForkSearch {
    fn has_budget(&self) -> bool {
        self.commits_read.load(Ordering::Relaxed) < COMMITS_SCANNED_MAX
    }
}

fn creation_order(session: &SessionRecord) -> (u64, &[u8]) {
    (session.created_ms, &session.id[..])
}

fn plain_name(session: &SessionRecord) -> String {
    Name::from_stored(&session.name).plain().to_owned()
}

impl Sessions {
    /// Returns the tree of forks that contains the named session.
    ///
    /// # Errors
    /// Fails if the session does not exist or the cluster state cannot be read.
    pub async fn fork_tree(&self, caller: &Caller, name: &str) -> Result<ForkTree, Error> {
        let name = caller.name(name);
        let mut root = self.record(caller, name.plain()).await?;
        let mut search = ForkSearch::default();
        loop {
            let lineage = self.lineage(root.clone(), &search).await?;
            let origin = lineage.origin.as_ref().map(|(origin, _)| origin.clone());
            search.lineages.insert(root.id.to_vec(), lineage);
            match origin {
                Some(origin) => root = origin,
                None => break,
            }
        }
        // Forks are usually named after their origin, so those names come first in case the budget runs out.
        let (mut candidates, _) = self.scan_sessions(&Name::from_stored(&root.name)).await?;
        let (others, has_all_sessions) = self.scan_sessions(&caller.name("")).await?;
        candidates.extend(others);
        let mut seen: HashSet<_> = search.lineages.keys().cloned().collect();
        candidates.retain(|fork| {
            creation_order(fork) > creation_order(&root) && seen.insert(fork.id.to_vec())
        });
        for sessions in candidates.chunks(CONCURRENT_WALKS) {
            let mut walks = Vec::new();
            for session in sessions {
                walks.push(self.lineage(session.clone(), &search));
            }
            let lineages = try_join_all(walks).await?;
            for lineage in lineages {
                search.lineages.insert(lineage.session.id.to_vec(), lineage);
            }
        }
        Ok(ForkTree {
            is_complete: has_all_sessions && search.has_budget(),
            sessions: descendants(&root, search.lineages.into_values().collect()),
        })
    }

    /// Reads the sessions of one owner whose names start with `prefix`. The flag is false if some were left out.
    async fn scan_sessions(&self, prefix: &Name) -> Result<(Vec<SessionRecord>, bool), Error> {
        let state = self.inner.cluster.state();
        let mut sessions = Vec::new();
        // The names of `admin` have no owner prefix, and sort after those of all other owners.
        let mut after = prefix.owner().is_empty().then(Name::admin_start_cursor);
        for _ in 0..SESSIONS_SCANNED_MAX.div_ceil(PAGE_ROWS_MAX) {
            let page = state.sessions(prefix, after.as_ref(), PAGE_ROWS_MAX);
            let page = page.await?;
            after = page.rows.last().map(|last| Name::from_stored(&last.name));
            sessions.extend(page.rows);
            if !page.more {
                return Ok((sessions, true));
            }
        }
        Ok((sessions, false))
    }

    /// Walks back from the session's head to its origin.
    async fn lineage(&self, session: SessionRecord, search: &ForkSearch) -> Result<Lineage, Error> {
        let state = self.inner.cluster.state();
        let name = Name::from_stored(&session.name);
        let (mut next, mut commits, mut origin) = (session.heap_id.to_vec(), 0, None);
        let mut checked_author = session.id.to_vec();
        // Most forks are close to their origin, so the first reads are short.
        let mut batch_size = 1;
        'history: while !next.is_empty() && search.has_budget() {
            let batch = state.commits_since_image(&next, batch_size).await?;
            batch_size = (batch_size * 4).min(COMMIT_BATCH_MAX);
            search
                .commits_read
                .fetch_add(batch.len(), Ordering::Relaxed);
            next.clear();
            for commit in batch {
                commits = commits.max(commit.number);
                next = commit.parent.to_vec();
                if commit.session_id.is_empty() || commit.session_id[..] == checked_author[..] {
                    continue;
                }
                checked_author = commit.session_id.to_vec();
                let author = match search.lineages.get(&checked_author) {
                    Some(known) => Some(known.session.clone()),
                    None => state.session(&checked_author).await?,
                };
                // Requiring an older session rules out cycles, which resets could otherwise create.
                let author = author.filter(|author| {
                    creation_order(author) < creation_order(&session)
                        && Name::from_stored(&author.name).owner() == name.owner()
                });
                if let Some(author) = author {
                    origin = Some((author, commit.number));
                    break 'history;
                }
            }
        }
        Ok(Lineage {
            session,
            commits,
            origin,
        })
    }
}

/// Selects `root` and its descendants, oldest first.
fn descendants(root: &SessionRecord, mut lineages: Vec<Lineage>) -> Vec<ForkNode> {
    lineages.sort_by(|a, b| creation_order(&a.session).cmp(&creation_order(&b.session)));
    let mut members = HashSet::new();
    let mut nodes = Vec::new();
    for lineage in lineages {
        let has_member_origin = (lineage.origin.as_ref())
            .is_some_and(|(origin, _)| members.contains(&origin.id.to_vec()));
        if has_member_origin || lineage.session.id == root.id {
            members.insert(lineage.session.id.to_vec());
            nodes.push(ForkNode {
                name: plain_name(&lineage.session),
                commits: lineage.commits,
                origin: lineage
                    .origin
                    .map(|(origin, commit)| (plain_name(&origin), commit)),
            });
        }
    }
    nodes
}
