//! The keys of index entries: a zero byte, which no table has as its number, then the index's number and its fields.
//!
//! A change to a layout or to its meaning needs a new version in `state`.

use base::names::Name;
use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use crate::proto::TaskState;

/// The number of bytes of a hash or a heap id in a key. Readers tolerate a collision.
const SHORT_BYTES: usize = 8;

/// An index. An entry's value is empty unless it is described.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::state) enum Index {
    /// Sessions by listed name. The value is the text of their labels, in lower case.
    SessionTexts = 1,
    /// Sessions by the hash of a label, and listed name.
    SessionLabels = 2,
    /// Sessions by the hash of an owner, latest use first, and listed name.
    SessionUses = 3,
    /// The sessions that can expire, by the end of their own idle timeout, and stored name.
    SessionExpiries = 4,
    /// Sessions by engine and stored name.
    EngineSessions = 5,
    /// Tags by the engine of their heap, and stored name.
    EngineTags = 6,
    /// Unfinished durable programs by engine and id.
    EnginePrograms = 7,
    /// Unfinished durable programs by the hash of their session's id, and id.
    SessionPrograms = 8,
    /// The other unfinished tasks that start from a session or a heap, by id.
    UnstartedTasks = 9,
    /// Tasks by the hash of a [`TaskTerm`], newest first, and id.
    TaskTerms = 10,
    /// What refers to a heap, by heap, [`Referrer`] and the referrer's id.
    HeapReferrers = 11,
    /// Commits by time and heap.
    CommitTimes = 12,
}

/// A kind of row that refers to a heap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::state) enum Referrer {
    /// A commit whose parent it is.
    Child = 1,
    /// A session that is at the heap, but did not commit it. The commit itself names the session that did.
    Session = 2,
    /// The same for an agent's workspace.
    Workspace = 3,
    /// An agent that has inherited turns from the heap's history.
    Agent = 4,
    Task = 5,
    /// An idempotency key without a response of its own.
    Key = 6,
}

/// A property by which tasks can be listed.
#[derive(Clone, Copy, Debug)]
pub enum TaskTerm<'a> {
    /// The owner, as stored in records.
    Owner(&'a str),
    /// The session, of one owner.
    Session(&'a Name),
    /// The name of the session, of any owner.
    SessionName(&'a str),
    /// The schedule that created the task.
    Parent(&'a str),
    /// A label's name and value.
    Label(&'a str, &'a str),
    /// The state. A suspended program counts as running.
    State(TaskState),
}

impl Index {
    pub fn key(self, parts: &[&[u8]]) -> Bytes {
        let mut key = Vec::with_capacity(2 + parts.iter().map(|part| part.len()).sum::<usize>());
        key.extend_from_slice(&[0, self as u8]);
        for part in parts {
            key.extend_from_slice(part);
        }
        key.into()
    }
}

/// Whether a key of the store's key space is that of an index entry.
pub(in crate::state) fn is_entry(key: &[u8]) -> bool {
    matches!(key, [0, ..])
}

fn hash(parts: &[&[u8]]) -> [u8; SHORT_BYTES] {
    let mut hasher = Sha256::new();
    for part in parts {
        hasher.update((part.len() as u64).to_le_bytes());
        hasher.update(part);
    }
    short(&hasher.finalize())
}

fn short(id: &[u8]) -> [u8; SHORT_BYTES] {
    let mut short = [0; SHORT_BYTES];
    let length = id.len().min(SHORT_BYTES);
    short[..length].copy_from_slice(&id[..length]);
    short
}

pub(in crate::state) fn join(prefix: &[u8], rest: &[u8]) -> Bytes {
    [prefix, rest].concat().into()
}

/// Encodes a time so that later ones sort first.
pub(in crate::state) fn latest_first(time_ms: u64) -> [u8; 8] {
    (u64::MAX - time_ms).to_be_bytes()
}

/// Encodes a name in the order of lists, where `admin` comes before the other owners.
pub(in crate::state) fn listed_name(name: &Name) -> Bytes {
    join(
        &[u8::from(!name.owner().is_empty())],
        name.as_stored().as_bytes(),
    )
}

/// The prefix of the sessions with a label.
pub(in crate::state) fn session_label(name: &str, value: &str) -> Bytes {
    Index::SessionLabels.key(&[&hash(&[name.as_bytes(), value.as_bytes()])])
}

/// The prefix of an owner's sessions by use. `None` stands for all owners except `admin`, whose sessions would
/// otherwise need two entries.
pub(in crate::state) fn session_uses(owner: Option<&str>) -> Bytes {
    Index::SessionUses.key(&[&hash(owner.map(str::as_bytes).as_slice())])
}

/// The prefix of an engine's entries in one of the three indexes by engine.
pub(in crate::state) fn of_engine(index: Index, engine: &[u8]) -> Bytes {
    index.key(&[&hash(&[engine])])
}

/// Returns the prefix from [`of_engine`] that a key has, if any.
pub(super) fn counted_prefix(key: &[u8]) -> Option<&[u8]> {
    let counted = Index::EngineSessions as u8..=Index::EnginePrograms as u8;
    key.get(..2 + SHORT_BYTES)
        .filter(|prefix| counted.contains(&prefix[1]))
}

/// The prefix of a session's unfinished durable programs.
pub(in crate::state) fn session_programs(session_id: &[u8]) -> Bytes {
    Index::SessionPrograms.key(&[&hash(&[session_id])])
}

/// The prefix of the tasks with a property.
pub(in crate::state) fn task_term(term: TaskTerm<'_>) -> Bytes {
    let hash = match term {
        TaskTerm::Owner(owner) => hash(&[b"owner", owner.as_bytes()]),
        // For `admin`, the two terms are the same, which saves an entry.
        TaskTerm::Session(name) => hash(&[b"session", name.as_stored().as_bytes()]),
        TaskTerm::SessionName(name) => hash(&[b"session", name.as_bytes()]),
        TaskTerm::Parent(id) => hash(&[b"parent", id.as_bytes()]),
        TaskTerm::Label(name, value) => hash(&[b"label", name.as_bytes(), value.as_bytes()]),
        TaskTerm::State(TaskState::Waiting) => hash(&[b"state", &[TaskState::Running as u8]]),
        TaskTerm::State(state) => hash(&[b"state", &[state as u8]]),
    };
    Index::TaskTerms.key(&[&hash])
}

/// The prefix of a heap's referrers of one kind.
pub(in crate::state) fn heap_referrers(heap: &[u8], kind: Referrer) -> Bytes {
    Index::HeapReferrers.key(&[&short(heap), &[kind as u8]])
}
