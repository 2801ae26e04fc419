//! Operations that inspect or modify sessions without running code. All of them work on any node.
//!
//! * `create`: creates empty and forked sessions; `reflog`: the heads that sessions had before a move or deletion.
//! * `engine_policy`: keeps new sessions out of forbidden engines; `purge`: frees an owner's deleted data.
//! * `reach`: decides which heaps an owner may use; `prefix`: resolves heap id prefixes.
//! * `inspect`: read-only inspection of a heap; `compare`: compares the globals of two heaps.
//! * `inspector`: admits inspections and charges their CPU time; `start`: the state in which a history began.

pub(crate) mod carried;
pub(super) mod compare;
pub(super) mod create;
mod engine_policy;
pub(super) mod forks;
pub(super) mod inspect;
mod inspector;
mod modify;
pub(super) mod prefix;
pub(super) mod purge;
pub(super) mod reach;
pub(super) mod reflog;
mod remote_inspection;
mod replies;
pub(super) mod search;
mod start;
pub(super) mod variables;

use std::collections::BTreeMap;
use std::time::Instant;

use base::erased::boxed;
use base::names::Name;
use cluster::proto::{CommitRecord, SessionRecord};
use cluster::state::PAGE_ROWS_MAX;
use common::caller::{Caller, Owner};
use common::util::hex;
use stored_data::internal_error::RecordKey;

use self::create::hosts;
use self::start::Start;
use super::ownership::check_name;
use super::{Error, HeapId, SessionId, Sessions};
use crate::names::{NameRange, cursor};

/// The description of a session that callers receive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionInfo {
    /// The session's name.
    pub name: String,
    /// The user or team that owns the session.
    pub belongs_to: Owner,
    /// The session's immutable id, in hex.
    pub id: String,
    /// The session's head, or `None` if nothing has been committed yet.
    pub heap: Option<HeapId>,
    /// Number of commits leading to the head.
    pub commits: u64,
    /// The id of the session's engine, in hex.
    pub engine: String,
    /// The name of the node that runs the session, if that node is alive.
    pub owner: Option<String>,
    /// Whether a warm process is waiting for the next run. In a list, this is only known for this node's sessions.
    pub warm: Option<bool>,
    /// The previous head, if the operation that returned this description moved the session.
    pub left: Option<HeapId>,
    /// Size in bytes of the latest image and the deltas after it. Not computed for lists.
    pub restore_bytes: Option<u64>,
    /// Host allowlists. Code may only reach hosts that every list allows; with no list, the node's rules alone apply.
    pub allow_net: Vec<Vec<String>>,
    /// The tool allowlists. A tool must be allowed by every list.
    pub allow_tools: Vec<Vec<String>>,
    /// Whether `/tmp` and the home directory of commands persist. `None` leaves that to the node.
    pub persist_tmp: Option<bool>,
    /// The labels.
    pub labels: BTreeMap<String, String>,
    /// The session's own idle timeout, in seconds.
    pub idle_secs: Option<u64>,
    /// Creation time, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// The time of the last use, in milliseconds since the Unix epoch.
    pub used_ms: u64,
    /// The stored size of the history's deltas and file contents. Computed only on request.
    pub history_bytes: Option<u64>,
    /// Warnings about a session that has just been created from a heap, or reset to one.
    pub warnings: Vec<String>,
}

/// A page of sessions.
#[derive(Clone, Debug)]
pub struct SessionPage {
    /// The sessions.
    pub sessions: Vec<SessionInfo>,
    /// The cursor for the next page, or `None` on the last page.
    pub next: Option<String>,
}

/// One run in a session's history.
#[derive(Clone, Debug)]
pub struct Commit {
    /// The heap that the run produced.
    pub heap: HeapId,
    /// The heap that the run started from.
    pub parent: Option<HeapId>,
    /// Number of commits from the empty heap up to and including this one.
    pub number: u64,
    /// The code that ran.
    pub code: String,
    /// The code's language, as spelled in the API.
    pub language: String,
    /// The reply, as JSON.
    pub reply: Vec<u8>,
    /// Stored size of the delta, in bytes.
    pub delta_bytes: u64,
    /// Commit time, in milliseconds since the Unix epoch.
    pub committed_ms: u64,
}

/// A history page ends early once it reaches this size, because a run may have a whole file as its `input`.
const PAGE_BYTES_MAX: usize = 32 << 20;

/// A page of commits, newest first.
#[derive(Clone, Debug)]
pub struct CommitPage {
    /// The commits.
    pub commits: Vec<Commit>,
    /// The first heap of the next page, or `None` at the start of the history.
    pub next: Option<HeapId>,
}

/// A point in a session's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    /// The session's current head.
    Head,
    /// A heap.
    Heap(HeapId),
    /// The state after this many commits. 0 is the state in which the history began: its template, or the empty heap.
    Number(u64),
    /// The empty heap, also in a session that began with a template.
    Empty,
    /// The state before this many of the latest commits.
    Back(u64),
}

/// The text is not a valid point in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a point in a history must be `head`, a heap id (64 hex digits or a prefix), or a run number (0 is the start)"
)]
pub struct MalformedPoint;

impl std::str::FromStr for Point {
    type Err = MalformedPoint;

    fn from_str(text: &str) -> Result<Self, MalformedPoint> {
        if text == "head" {
            return Ok(Self::Head);
        }
        match text.parse() {
            Ok(heap) => Ok(Self::Heap(heap)),
            Err(_) => text.parse().map(Self::Number).map_err(|_| MalformedPoint),
        }
    }
}

impl Sessions {
    /// Describes a session.
    ///
    /// # Errors
    /// Fails if the session does not exist or the cluster state cannot be read.
    #[boxed]
    pub async fn info(&self, caller: &Caller, name: &str) -> Result<SessionInfo, Error> {
        let record = self.record(caller, name).await?;
        self.describe_record(record).await
    }

    pub(super) async fn describe(
        &self,
        name: &Name,
        deadline: Instant,
    ) -> Result<SessionInfo, Error> {
        let record = self.record_of_name(name, None, deadline).await?;
        self.describe_record(record).await
    }

    pub(super) async fn describe_record(
        &self,
        record: SessionRecord,
    ) -> Result<SessionInfo, Error> {
        let (owner, id) = (record.owner_node, record.id.clone());
        let mut info = self.info_from_record(record).await?;
        info.restore_bytes = Some(self.restore_bytes(info.heap).await?);
        if info.warm.is_none() && info.owner.is_some() {
            info.warm = self.inner.is_warm_at(owner, id).await;
        }
        Ok(info)
    }

    /// Returns the number of bytes that a node must read to restore `heap`.
    async fn restore_bytes(&self, heap: Option<HeapId>) -> Result<u64, Error> {
        let (mut next, mut bytes) = (heap, 0);
        while let Some(heap) = next {
            if let Some(image) = self.inner.cluster.state().image(&heap.0).await? {
                bytes += image.size;
                next =
                    HeapId::from_record(RecordKey::Image(&heap.0), "base_heap", &image.base_heap)?;
                continue;
            }
            let commit = self.commit_at(heap).await?;
            bytes += self.delta_bytes(&commit).await?;
            next = HeapId::parent_of(&commit)?;
        }
        Ok(bytes)
    }

    async fn delta_bytes(&self, commit: &CommitRecord) -> Result<u64, Error> {
        if commit.delta_blob.is_empty() {
            return Ok(commit.delta.len() as u64 + commit.packed_delta_bytes);
        }
        let blob = self.inner.cluster.state().blob(&commit.delta_blob).await?;
        if let Some(blob) = blob {
            return Ok(blob.size);
        }
        // A pack may have replaced the blob since the row was read.
        let current = self.commit_at(HeapId::of_commit(commit)?).await?;
        if current.delta_blob.is_empty() {
            return Ok(current.packed_delta_bytes);
        }
        let key = RecordKey::Commit(&commit.heap_id);
        Err(key
            .invalid("delta_blob", "the blob is not registered")
            .into())
    }

    /// Lists the sessions whose names start with `prefix`, continuing from the cursor `after`.
    ///
    /// # Errors
    /// Fails if `limit` is out of range or the cluster state cannot be read.
    #[boxed]
    pub async fn list(
        &self,
        caller: &Caller,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<SessionPage, Error> {
        check_limit(limit)?;
        let state = self.inner.cluster.linearizable(caller.deadline()).await?;
        let (mut sessions, mut last) = (Vec::new(), None);
        for mut range in NameRange::of(caller, prefix, after) {
            loop {
                let page = state.sessions(&range.prefix, range.after.as_ref(), limit);
                let page = page.await?;
                for record in page.rows {
                    let name = Name::from_stored(&record.name);
                    if range.has(&name) {
                        if sessions.len() == limit {
                            let next = last.map(|last| cursor(caller, &last));
                            return Ok(SessionPage { sessions, next });
                        }
                        sessions.push(self.info_from_record(record).await?);
                        last = Some(name.clone());
                    }
                    range.advance(name);
                }
                if !page.more {
                    break;
                }
            }
        }
        Ok(SessionPage {
            sessions,
            next: None,
        })
    }

    /// Returns the reply of the run that produced `heap`.
    ///
    /// # Errors
    /// Fails if the heap does not exist or its commit cannot be read.
    pub async fn reply_of(&self, heap: HeapId) -> Result<Vec<u8>, Error> {
        let commit = self.inner.cluster.state().commit(&heap.0).await?;
        let commit = commit.ok_or(Error::HeapNotFound { heap })?;
        let (_, reply) = self.inner.record_of(heap, &commit).await?;
        Ok(reply)
    }

    /// Lists a session's commits backwards from the point `from`, newest first.
    ///
    /// # Errors
    /// Fails if `limit` is out of range, the session or point does not exist, or a commit cannot be read.
    #[boxed]
    pub async fn log(
        &self,
        caller: &Caller,
        name: &str,
        from: Point,
        limit: usize,
    ) -> Result<CommitPage, Error> {
        check_limit(limit)?;
        let record = self.record(caller, name).await?;
        let mut next = self.heap_at(caller, &record, from).await?;
        let (mut commits, mut bytes) = (Vec::new(), 0);
        while let Some(heap) = next
            && commits.len() < limit
            && bytes < PAGE_BYTES_MAX
        {
            let commit = self.commit_at(heap).await?;
            let parent = HeapId::from_record(
                RecordKey::Commit(&commit.heap_id),
                "parent",
                commit.run_parent(),
            )?;
            next = parent.filter(|_| !commit.is_trimmed());
            let (code, reply) = self.inner.record_of(heap, &commit).await?;
            bytes += code.len() + reply.len();
            let delta_bytes = self.delta_bytes(&commit).await?;
            commits.push(Commit {
                heap,
                parent,
                number: commit.number,
                code,
                language: commit.language,
                reply,
                delta_bytes,
                committed_ms: commit.committed_ms,
            });
        }
        Ok(CommitPage { commits, next })
    }

    /// Looks up a session by name in the caller's namespace, and checks the id that the caller expects.
    pub async fn record(&self, caller: &Caller, name: &str) -> Result<SessionRecord, Error> {
        self.record_of_name(
            &caller.name(name),
            caller.expected_session_id(name),
            caller.deadline(),
        )
        .await
    }

    async fn record_of_name(
        &self,
        name: &Name,
        expected_id: Option<&str>,
        deadline: Instant,
    ) -> Result<SessionRecord, Error> {
        check_name(name.plain())?;
        self.refuse_chat_name(name)?;
        let state = self.inner.cluster.linearizable(deadline).await?;
        let record = state.session_by_name(name).await?;
        super::identity::matching(record, name, expected_id)
    }

    /// The commit that created a heap.
    pub async fn commit_at(&self, heap: HeapId) -> Result<CommitRecord, Error> {
        let commit = self.inner.cluster.state().commit(&heap.0).await?;
        commit.ok_or(Error::HeapNotFound { heap })
    }

    pub(super) async fn heap_at(
        &self,
        caller: &Caller,
        record: &SessionRecord,
        point: Point,
    ) -> Result<Option<HeapId>, Error> {
        let head = HeapId::head_of(record)?;
        let number = match point {
            Point::Head => return Ok(head),
            Point::Heap(heap) => {
                self.require_heap_access(&caller.owner, heap).await?;
                return Ok(Some(heap));
            }
            Point::Empty => return Ok(None),
            Point::Number(0) => {
                return match self.start_of(record).await? {
                    Start::Empty => Ok(None),
                    Start::Template { heap, .. } => Ok(Some(heap)),
                    Start::Removed { first } => Err(Error::Trimmed { first }),
                };
            }
            Point::Number(number) => number,
            Point::Back(count) => {
                let last = match head {
                    Some(heap) => self.commit_at(heap).await?.number,
                    None => 0,
                };
                if let Some(head) = head {
                    self.require_after_move(head, count).await?;
                }
                let template_runs = match self.start_of(record).await? {
                    Start::Template { runs, .. } => runs,
                    Start::Empty | Start::Removed { .. } => 0,
                };
                let own_runs = last.saturating_sub(template_runs);
                if count > own_runs {
                    let last = own_runs;
                    return Err(Error::BeforeStart { count, last });
                }
                last - count
            }
        };
        if number == 0 {
            return Ok(None);
        }
        let (mut at, mut last) = (head, 0);
        while let Some(heap) = at {
            let commit = self.commit_at(heap).await?;
            last = last.max(commit.number);
            let commit = self.inner.cluster.state().ancestor(commit, number).await?;
            if commit.number == number {
                return HeapId::from_record(
                    RecordKey::Commit(&commit.heap_id),
                    "heap_id",
                    &commit.heap_id,
                );
            }
            if commit.number < number {
                break;
            }
            at = retained_parent(&commit)?;
        }
        Err(Error::NoSuchCommit { number, last })
    }

    async fn info_from_record(&self, record: SessionRecord) -> Result<SessionInfo, Error> {
        let inner = &self.inner;
        let heap = HeapId::head_of(&record)?;
        let head = match heap {
            Some(heap) => Some(self.commit_at(heap).await?),
            None => None,
        };
        let used_ms = record.last_used_ms(head.as_ref());
        let commits = head.map_or(0, |commit| commit.number);
        let owner = inner.cluster.state().known_node(record.owner_node);
        let owner = owner.filter(|node| node.alive && node.incarnation == record.owner_incarnation);
        let id = SessionId::of(&record)?;
        let warm = inner.is_own(&record).then(|| inner.warm.is_warm(&id));
        let name = Name::from_stored(&record.name);
        Ok(SessionInfo {
            name: name.plain().to_owned(),
            belongs_to: Owner::of_record(name.owner()),
            id: id.to_string(),
            heap,
            commits,
            engine: hex::encode(&record.engine_id),
            owner: owner.map(|node| node.name),
            warm,
            left: None,
            restore_bytes: None,
            allow_net: hosts(record.allow_net),
            allow_tools: hosts(record.allow_tools),
            persist_tmp: record.persist_tmp,
            labels: record.labels,
            idle_secs: (record.idle_secs > 0).then_some(record.idle_secs),
            created_ms: record.created_ms,
            used_ms,
            history_bytes: None,
            warnings: Vec::new(),
        })
    }
}

/// Returns the heap that a run started from, or an error if the history limit has removed it.
pub fn retained_parent(commit: &CommitRecord) -> Result<Option<HeapId>, Error> {
    if commit.is_trimmed() {
        return Err(Error::Trimmed {
            first: commit.number,
        });
    }
    HeapId::parent_of(commit)
}

pub(super) fn check_limit(limit: usize) -> Result<(), Error> {
    let max = PAGE_ROWS_MAX;
    match (1..=max).contains(&limit) {
        true => Ok(()),
        false => Err(Error::Limit { given: limit, max }),
    }
}
