//! Chooses the sessions that a round of trimming surveys: those whose history can have outgrown the limit.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;
use std::time::Duration;

use base::names::Name;
use cluster::proto::SessionRecord;
use cluster::state::{PAGE_ROWS_MAX, SessionScan, StateReader};

use super::descendants::Descendants;
use crate::Error;

/// Bounds on how far a round looks back before the previous one, because a run carries the time at which it was proposed.
const OVERLAP_MIN: Duration = Duration::from_secs(2);
const OVERLAP_MAX: Duration = Duration::from_secs(60);
/// Maximum number of sessions that are surveyed again because their trim was incomplete. The sweep finds the others.
const RETRIES_MAX: usize = 1000;
/// The sweep surveys one session for each second between rounds, and at least this many.
const SWEPT_MIN: usize = 16;
/// Maximum size of each set that avoids repeated work within a round.
const REMEMBERED_MAX: usize = 65_536;

/// What one round leaves to the next. A new leader has none, and surveys all sessions once.
#[derive(Clone)]
pub(super) struct Checkpoint {
    started_ms: u64,
    /// Runs before this time were beyond the age limit.
    since_ms: u64,
    retries: BTreeSet<Vec<u8>>,
    /// The last session of the sweep, which slowly visits all sessions. It finds the histories that were released by
    /// something other than a run or the passing of time, such as the deletion of a fork.
    swept: Option<Name>,
}

enum Source<'a> {
    /// This many sessions in name order.
    Sweep(usize),
    Ids(Vec<Vec<u8>>),
    Used(SessionScan),
    /// The runs that have passed the age limit.
    AgedRuns {
        period_ms: Range<u64>,
        after: Option<(u64, Vec<u8>)>,
    },
    /// The sessions whose history includes a heap.
    Histories(Descendants<'a>),
    /// The sessions that are at a heap which they did not commit.
    Forks {
        heap: Vec<u8>,
        after: Option<Vec<u8>>,
    },
}

/// The sessions of one round.
pub(super) struct Selection<'a> {
    state: &'a StateReader,
    sources: Vec<Source<'a>>,
    ready: Vec<SessionRecord>,
    seen_sessions: HashSet<Vec<u8>>,
    seen_heaps: HashSet<Vec<u8>>,
    next: Checkpoint,
}

/// Returns false if the set is known to have had the id.
fn remember(set: &mut HashSet<Vec<u8>>, id: &[u8]) -> bool {
    if set.len() == REMEMBERED_MAX {
        set.clear();
    }
    set.insert(id.to_vec())
}

impl<'a> Selection<'a> {
    /// `since_ms` is the time of the oldest run within the age limit, and `interval` the time between rounds.
    pub fn new(
        state: &'a StateReader,
        previous: Option<Checkpoint>,
        now_ms: u64,
        since_ms: u64,
        interval: Duration,
    ) -> Self {
        let mut next = Checkpoint {
            started_ms: now_ms,
            since_ms,
            retries: BTreeSet::new(),
            swept: None,
        };
        let sources = match previous {
            None => vec![Source::Sweep(usize::MAX)],
            Some(previous) => {
                next.swept = previous.swept;
                let used_ms = previous.started_ms.min(now_ms);
                let overlap = interval.clamp(OVERLAP_MIN, OVERLAP_MAX);
                let used_ms = used_ms.saturating_sub(overlap.as_millis() as u64);
                vec![
                    Source::Sweep((interval.as_secs() as usize).max(SWEPT_MIN)),
                    Source::Ids(Vec::from_iter(previous.retries)),
                    Source::AgedRuns {
                        period_ms: previous.since_ms..since_ms,
                        after: None,
                    },
                    Source::Used(SessionScan::last_used(used_ms..=u64::MAX)),
                ]
            }
        };
        Self {
            state,
            sources,
            ready: Vec::new(),
            seen_sessions: HashSet::new(),
            seen_heaps: HashSet::new(),
            next,
        }
    }

    /// Returns the next session, or `None` at the end of the round.
    pub async fn next(&mut self) -> Result<Option<SessionRecord>, Error> {
        loop {
            if let Some(session) = self.ready.pop() {
                if remember(&mut self.seen_sessions, &session.id) {
                    // The trims of the earlier sessions on its page may have taken long.
                    if let Some(current) = self.state.session(&session.id).await? {
                        return Ok(Some(current));
                    }
                }
            } else if let Some(source) = self.sources.pop() {
                self.read(source).await?;
            } else {
                return Ok(None);
            }
        }
    }

    /// Includes a session in the next round.
    pub fn retry(&mut self, session_id: Vec<u8>) {
        if self.next.retries.len() < RETRIES_MAX {
            self.next.retries.insert(session_id);
        }
    }

    pub fn finish(self) -> Checkpoint {
        self.next
    }

    /// Reads one page of a source, and puts the rest of it back.
    async fn read(&mut self, source: Source<'a>) -> Result<(), Error> {
        let state = self.state;
        match source {
            Source::Sweep(count) => {
                let all = Name::from_stored("");
                let after = self.next.swept.take();
                let page = state
                    .sessions(&all, after.as_ref(), count.min(PAGE_ROWS_MAX))
                    .await?;
                if page.more {
                    let last = page.rows.last().map(|last| Name::from_stored(&last.name));
                    self.next.swept = last.or(after);
                    if count > page.rows.len() {
                        self.sources.push(Source::Sweep(count - page.rows.len()));
                    }
                }
                self.ready.extend(page.rows.into_iter().rev());
            }
            Source::Ids(ids) => {
                for id in ids {
                    self.ready.extend(state.session(&id).await?);
                }
            }
            Source::Used(mut scan) => {
                if let Some(names) = scan.next(state).await? {
                    self.sources.push(Source::Used(scan));
                    for name in names {
                        self.ready.extend(state.session_by_name(&name).await?);
                    }
                }
            }
            Source::AgedRuns { period_ms, after } => {
                let page = state.commits_between(period_ms.clone(), after).await?;
                if page.more {
                    let after = page.rows.last().cloned();
                    self.sources.push(Source::AgedRuns { period_ms, after });
                }
                let walks = page
                    .rows
                    .iter()
                    .map(|(_, heap)| Descendants::of(state, heap));
                self.sources.extend(walks.map(Source::Histories));
            }
            Source::Histories(mut walk) => {
                let Some(heap) = walk.next().await? else {
                    return Ok(());
                };
                let is_new = remember(&mut self.seen_heaps, &heap);
                if !is_new {
                    walk.skip_children();
                }
                self.sources.push(Source::Histories(walk));
                if is_new {
                    self.add_sessions_at(heap).await?;
                }
            }
            Source::Forks { heap, after } => {
                let page = state.heap_sessions(&heap, after).await?;
                if page.more {
                    let after = page.rows.last().cloned();
                    self.sources.push(Source::Forks { heap, after });
                }
                self.sources.push(Source::Ids(page.rows));
            }
        }
        Ok(())
    }

    async fn add_sessions_at(&mut self, heap: Vec<u8>) -> Result<(), Error> {
        let holders = self.state.heap_holders(heap.clone()).await?;
        let author = self.state.session(&holders.author).await?;
        self.ready
            .extend(author.filter(|author| author.heap_id == heap));
        if holders.has_session {
            self.sources.push(Source::Forks { heap, after: None });
        }
        Ok(())
    }
}
