//! Operations that inspect or modify sessions without running code. All of them work on any node.

pub(super) mod compare;
pub(super) mod create;
pub(super) mod forks;
pub(super) mod inspect;
pub(super) mod prefix;
pub(super) mod reach;
pub(super) mod reflog;
mod remote_inspection;

use std::time::Instant;

use cluster::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::hand_over::What;
use cluster::proto::{
    CommitRecord, DeleteSession, HandOver, MoveSession, Reason, RenameSession, SessionRecord,
};
use cluster::state::PAGE_ROWS_MAX;
use common::caller::{Caller, Owner};
use common::util::hex;

use self::create::hosts;
use super::ownership::check_name;
use super::{Error, HeapId, Sessions};
use crate::names::{NameRange, cursor};
use crate::proposal::Proposal;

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
    /// Creation time, in milliseconds since the Unix epoch.
    pub created_ms: u64,
}

/// A page of sessions, ordered by name.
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
    /// The state after this many commits; 0 is the state before the first commit.
    Number(u64),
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
    pub async fn info(&self, caller: &Caller, name: &str) -> Result<SessionInfo, Error> {
        self.describe(&caller.name(name), caller.deadline()).await
    }

    pub(super) async fn describe(
        &self,
        name: &Name,
        deadline: Instant,
    ) -> Result<SessionInfo, Error> {
        let record = self.record_of_name(name, deadline).await?;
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
                next = HeapId::from_record(&image.base_heap)?;
                continue;
            }
            let commit = self.commit_at(heap).await?;
            bytes += self.delta_bytes(&commit).await?;
            next = HeapId::from_record(&commit.parent)?;
        }
        Ok(bytes)
    }

    async fn delta_bytes(&self, commit: &CommitRecord) -> Result<u64, Error> {
        if commit.delta_blob.is_empty() {
            return Ok(commit.delta.len() as u64);
        }
        let blob = self.inner.cluster.state().blob(&commit.delta_blob).await?;
        blob.map(|blob| blob.size).ok_or(Error::Record)
    }

    /// Lists the sessions whose names start with `prefix`, continuing from the cursor `after`.
    ///
    /// # Errors
    /// Fails if `limit` is out of range or the cluster state cannot be read.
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
            next = HeapId::from_record(&commit.parent)?;
            let (code, reply) = self.inner.record_of(heap, &commit).await?;
            bytes += code.len() + reply.len();
            let delta_bytes = self.delta_bytes(&commit).await?;
            commits.push(Commit {
                heap,
                parent: next,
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

    /// Moves a session to a point in its history or to any other heap, and switches it to that heap's engine. A run
    /// in progress is discarded.
    ///
    /// # Errors
    /// Fails if the session or point does not exist, the head is not `if_heap`, or the write fails.
    pub async fn reset(
        &self,
        caller: &Caller,
        name: &str,
        point: Point,
        if_heap: Option<HeapId>,
    ) -> Result<SessionInfo, Error> {
        let (name, deadline) = (caller.name(name), caller.deadline());
        let record = self.record_of_name(&name, deadline).await?;
        let heap = self.heap_at(caller, &record, point).await?;
        let mut engine_id = match heap {
            Some(heap) => self.commit_at(heap).await?.engine_id,
            None => Vec::new(),
        };
        // Older nodes do not support moves between engines, so set the engine only if it changes.
        if engine_id == record.engine_id {
            engine_id.clear();
        }
        let reset = Kind::MoveSession(MoveSession {
            session_id: record.id,
            heap_id: HeapId::to_record(heap),
            if_heap: if_heap.map(|heap| heap.0.to_vec()),
            engine_id,
            keeps_left: self.supports_reflog(),
        });
        let index = self.write(caller, reset, &name, heap, deadline).await?;
        self.info_after_write(&name, Some(index), deadline).await
    }

    /// Renames a session.
    ///
    /// # Errors
    /// Fails if the session does not exist, the write fails, or the new name is invalid. A name that is taken is an
    /// error unless `replace` is set.
    pub async fn rename(
        &self,
        caller: &Caller,
        name: &str,
        to: String,
        replace: bool,
    ) -> Result<SessionInfo, Error> {
        let deadline = caller.deadline();
        check_name(&to)?;
        let record = self.record(caller, name).await?;
        let to = caller.name(&to);
        let rename = Kind::RenameSession(RenameSession {
            session_id: record.id,
            name: to.as_stored().to_owned(),
            replace,
            keeps_left: self.supports_reflog(),
        });
        let index = self.write(caller, rename, &to, None, deadline).await?;
        self.info_after_write(&to, Some(index), deadline).await
    }

    /// Transfers a session to another owner under the same name. The new owner also gains access to its heaps.
    ///
    /// # Errors
    /// Fails if the session does not exist, the new owner already has a session of that name, or the write fails.
    pub async fn hand_over(
        &self,
        caller: &Caller,
        name: &str,
        to: &Owner,
    ) -> Result<SessionInfo, Error> {
        let (name, deadline) = (caller.name(name), caller.deadline());
        let record = self.record_of_name(&name, deadline).await?;
        let hand_over = Kind::HandOver(HandOver {
            what: Some(What::SessionId(record.id)),
            owner: to.record().to_owned(),
        });
        self.write(caller, hand_over, &name, None, deadline).await?;
        let after = Name::new(to.record(), name.plain());
        self.info_after_write(&after, None, deadline).await
    }

    /// Deletes a session and returns its last head. Its heaps remain while something else references them, and then
    /// for the retention period of unreferenced heaps.
    ///
    /// # Errors
    /// Fails if the session does not exist or the write fails.
    pub async fn delete(&self, caller: &Caller, name: &str) -> Result<Option<HeapId>, Error> {
        let (name, deadline) = (caller.name(name), caller.deadline());
        let record = self.record_of_name(&name, deadline).await?;
        let delete = Kind::DeleteSession(DeleteSession {
            session_id: record.id,
            if_heap: None,
            keeps_left: self.supports_reflog(),
        });
        let index = self.write(caller, delete, &name, None, deadline).await?;
        let left = self.previous_head(&name, index).await;
        left.map_err(Error::after_commit)
    }

    /// Reads a session after a committed write, and the heap that it left through the log entry `left_at`.
    pub(super) async fn info_after_write(
        &self,
        name: &Name,
        left_at: Option<u64>,
        deadline: Instant,
    ) -> Result<SessionInfo, Error> {
        let read = async {
            let mut info = self.describe(name, deadline).await?;
            if let Some(index) = left_at {
                info.left = self.previous_head(name, index).await?;
            }
            Ok(info)
        };
        read.await.map_err(Error::after_commit)
    }

    pub(super) async fn write(
        &self,
        caller: &Caller,
        kind: Kind,
        name: &Name,
        heap: Option<HeapId>,
        deadline: Instant,
    ) -> Result<u64, Error> {
        let committed = Proposal::new(&self.inner.cluster, kind, caller.writer(), deadline)
            .send()
            .await?;
        committed
            .result
            .map_err(|refused| match (refused.reason(), heap) {
                (Reason::NotFound, Some(heap)) => Error::HeapNotFound { heap },
                _ => Error::refused(&refused, name.plain()),
            })?;
        // Let the caller's next request to this node see the write. It is committed even if this node lags.
        let _ = self.inner.applied(committed.index).await;
        Ok(committed.index)
    }

    /// Looks up a session by name in the caller's namespace.
    pub(super) async fn record(&self, caller: &Caller, name: &str) -> Result<SessionRecord, Error> {
        self.record_of_name(&caller.name(name), caller.deadline())
            .await
    }

    async fn record_of_name(&self, name: &Name, deadline: Instant) -> Result<SessionRecord, Error> {
        check_name(name.plain())?;
        let state = self.inner.cluster.linearizable(deadline).await?;
        let record = state.session_by_name(name).await?;
        record.ok_or_else(|| Error::NotFound {
            name: name.plain().to_owned(),
        })
    }

    pub(crate) async fn commit_at(&self, heap: HeapId) -> Result<CommitRecord, Error> {
        let commit = self.inner.cluster.state().commit(&heap.0).await?;
        commit.ok_or(Error::HeapNotFound { heap })
    }

    pub(super) async fn heap_at(
        &self,
        caller: &Caller,
        record: &SessionRecord,
        point: Point,
    ) -> Result<Option<HeapId>, Error> {
        let head = HeapId::from_record(&record.heap_id)?;
        let number = match point {
            Point::Head => return Ok(head),
            Point::Heap(heap) => {
                self.require_heap_access(&caller.owner, heap).await?;
                return Ok(Some(heap));
            }
            Point::Number(0) => return Ok(None),
            Point::Number(number) => number,
        };
        let (mut at, mut last) = (head, 0);
        while let Some(heap) = at {
            let commit = self.commit_at(heap).await?;
            last = last.max(commit.number);
            if commit.number == number {
                return Ok(Some(heap));
            }
            if commit.number < number {
                break;
            }
            at = HeapId::from_record(&commit.parent)?;
        }
        Err(Error::NoSuchCommit { number, last })
    }

    async fn info_from_record(&self, record: SessionRecord) -> Result<SessionInfo, Error> {
        let inner = &self.inner;
        let heap = HeapId::from_record(&record.heap_id)?;
        let commits = match heap {
            Some(heap) => self.commit_at(heap).await?.number,
            None => 0,
        };
        let owner = inner.cluster.state().known_node(record.owner_node);
        let owner = owner.filter(|node| node.alive && node.incarnation == record.owner_incarnation);
        let id = <[u8; 16]>::try_from(&record.id[..]).map_err(|_| Error::Record)?;
        let warm = inner.is_own(&record).then(|| inner.warm.is_warm(&id));
        let name = Name::from_stored(&record.name);
        Ok(SessionInfo {
            name: name.plain().to_owned(),
            belongs_to: Owner::of_record(name.owner()),
            id: hex::encode(&id),
            heap,
            commits,
            engine: hex::encode(&record.engine_id),
            owner: owner.map(|node| node.name),
            warm,
            left: None,
            restore_bytes: None,
            allow_net: hosts(record.allow_net),
            allow_tools: hosts(record.allow_tools),
            created_ms: record.created_ms,
        })
    }
}

pub(super) fn check_limit(limit: usize) -> Result<(), Error> {
    let max = PAGE_ROWS_MAX;
    match (1..=max).contains(&limit) {
        true => Ok(()),
        false => Err(Error::Limit { given: limit, max }),
    }
}
