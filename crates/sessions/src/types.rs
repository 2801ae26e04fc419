//! Identifiers and value types of the session service.

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::digest::{Context, SHA256};
use base::names::Name;
use cluster::proto::{CommitRecord, FinishTask, SessionRecord};
use common::util::hex;
use process_image::StateId;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use sha2::{Digest as _, Sha256};
use storage::BlobId;
use stored_data::internal_error::{RecordError, RecordKey};

use super::Error;

/// A heap's id: a hash of everything that produced the heap.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct HeapId(pub [u8; 32]);

/// The text is not a valid heap id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a heap id must be 64 hex digits in lower case, or a prefix of at least 4 digits")]
pub struct MalformedHeap;

impl HeapId {
    /// Computes the id of the heap that a run produced. Yields while hashing large inputs, so that other tasks can run.
    pub(super) async fn of(inputs: &HeapIdInputs<'_>) -> Self {
        const CHUNK_BYTES: usize = 1 << 20;
        let mut hash = Sha256::new();
        hash.update(b"mcp-v8 heap 1");
        // Every part has a fixed length, so different heaps never produce the same hash input.
        hash.update(inputs.engine);
        hash.update(inputs.parent.map_or([0; 32], |parent| parent.0));
        hash.update(inputs.delta.0);
        for part in [
            inputs.reply,
            inputs.code.as_bytes(),
            inputs.language.as_bytes(),
            inputs.principal.as_bytes(),
        ] {
            let mut digest = Context::new(&SHA256);
            for chunk in part.chunks(CHUNK_BYTES) {
                digest.update(chunk);
                if chunk.len() == CHUNK_BYTES {
                    tokio::task::yield_now().await;
                }
            }
            hash.update(digest.finish());
        }
        Self(hash.finalize().into())
    }

    /// Converts to a state id. `None` is the engine's base image.
    pub(super) fn state(heap: Option<Self>) -> StateId {
        StateId(heap.map_or([0; 32], |heap| heap.0))
    }

    /// Parses a heap id from a record field. Returns `None` unless the field is 32 bytes long.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// Decodes a heap id from a record. An empty field means the engine's base image.
    pub(super) fn from_record(
        key: RecordKey<'_>,
        field: &'static str,
        bytes: &[u8],
    ) -> Result<Option<Self>, Error> {
        if bytes.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self(key.id(field, bytes)?)))
    }

    /// Decodes a session's head.
    pub fn head_of(session: &SessionRecord) -> Result<Option<Self>, Error> {
        Self::from_record(RecordKey::Session(&session.id), "heap_id", &session.heap_id)
    }

    /// Decodes the heap that a commit produced.
    pub(super) fn of_commit(commit: &CommitRecord) -> Result<Self, RecordError> {
        RecordKey::Commit(&commit.heap_id)
            .id("heap_id", &commit.heap_id)
            .map(Self)
    }

    /// Decodes the heap to which a commit's delta applies.
    pub fn parent_of(commit: &CommitRecord) -> Result<Option<Self>, Error> {
        Self::from_record(RecordKey::Commit(&commit.heap_id), "parent", &commit.parent)
    }

    /// Encodes a heap id for a record. `None` becomes an empty field.
    pub fn to_record(heap: Option<Self>) -> Vec<u8> {
        heap.map_or_else(Vec::new, |heap| heap.0.to_vec())
    }
}

/// The inputs that are hashed into a heap id.
#[derive(Clone, Copy)]
pub(super) struct HeapIdInputs<'a> {
    pub engine: [u8; 32],
    pub parent: Option<HeapId>,
    pub delta: BlobId,
    pub reply: &'a [u8],
    pub code: &'a str,
    pub language: &'a str,
    pub principal: &'a str,
}

impl fmt::Display for HeapId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&common::util::hex::encode(&self.0))
    }
}

impl fmt::Debug for HeapId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for HeapId {
    type Err = MalformedHeap;

    fn from_str(text: &str) -> Result<Self, MalformedHeap> {
        hex::decode_hash(text).map(Self).ok_or(MalformedHeap)
    }
}

impl Serialize for HeapId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for HeapId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
    }
}

/// A session's immutable id. Unlike a name, it is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SessionId(pub [u8; 16]);

impl SessionId {
    /// Decodes the id in a session's record.
    pub fn of(record: &SessionRecord) -> Result<Self, RecordError> {
        RecordKey::Session(&record.id)
            .id("id", &record.id)
            .map(Self)
    }
}

impl TryFrom<&[u8]> for SessionId {
    type Error = std::array::TryFromSliceError;

    fn try_from(bytes: &[u8]) -> Result<Self, Self::Error> {
        bytes.try_into().map(Self)
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.0))
    }
}

/// A fencing token for a session's claim or a task's assignment. The cluster refuses a write whose fence is outdated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Fence(pub u64);

impl Fence {
    /// The default, which no claim has.
    pub(super) const NONE: Self = Self(0);
}

/// The claim under which a run may move a session's head.
#[derive(Clone, Copy, Debug)]
pub(super) struct SessionClaim {
    pub id: SessionId,
    pub fence: Fence,
}

/// The state that a run starts from, which also determines where its changes go.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Target {
    /// A session, by name. It is created if it does not exist.
    Session(Name),
    /// A heap. The resulting heap belongs to no session.
    Heap(HeapId),
}

impl Target {
    /// Returns the session's name without the owner prefix, if the target is a session.
    pub fn session(&self) -> Option<&str> {
        match self {
            Self::Session(name) => Some(name.plain()),
            Self::Heap(_) => None,
        }
    }
}

/// Identifies the task assignment that a run belongs to. It is serialized only for other nodes of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TaskFence {
    /// The task's id.
    pub id: String,
    /// The fence of the assignment. If the task has a different fence by commit time, the run is discarded.
    pub fence: Fence,
}

/// The reply to a run, as stored with its commit.
pub struct Reply {
    /// The serialized reply.
    pub bytes: Vec<u8>,
    /// The outcome for the run's task. The task's id and fence are filled in at commit time.
    pub end_of_task: FinishTask,
    /// The blobs that hold file contents added by the run. They are already durable.
    pub packs: Vec<BlobId>,
    /// The step to record if the run's task has paused instead of finishing.
    pub step: Option<Box<cluster::proto::TaskStep>>,
}

/// The position in the history after a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The session's name.
    pub session: Option<String>,
    /// The heap that the run produced, or the heap that it started from if it was not committed.
    pub heap: Option<HeapId>,
    /// The previous heap, if the run was committed.
    pub parent: Option<HeapId>,
}

/// The node that runs a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionOwner {
    /// This node.
    Here,
    /// Another node, by id.
    There(u64),
    /// Any node of this architecture, which is not this node's.
    AnyOf(cluster::architecture::Architecture),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn undecodable_record_names_its_key_and_cause() {
        use common::error_code::{CallerError as _, ErrorCode};

        let session = SessionRecord {
            id: vec![0xab; 16],
            heap_id: vec![1; 3],
            ..SessionRecord::default()
        };
        let error = HeapId::head_of(&session).unwrap_err();
        let id = "ab".repeat(16);
        assert_eq!(
            error.to_string(),
            format!("cannot decode `heap_id` of session {id}: expected 32 bytes, found 3")
        );
        assert_eq!(error.code(), ErrorCode::Internal);
        assert_eq!(HeapId::head_of(&SessionRecord::default()), Ok(None));
    }

    #[test]
    fn parses_only_canonical_heap_ids() {
        let heap = HeapId([0xab; 32]);
        assert_eq!(heap.to_string().parse(), Ok(heap));
        assert_eq!(
            heap.to_string().to_uppercase().parse::<HeapId>(),
            Err(MalformedHeap)
        );
        assert_eq!("ab".parse::<HeapId>(), Err(MalformedHeap));
        assert_eq!("é".repeat(32).parse::<HeapId>(), Err(MalformedHeap));
    }

    #[tokio::test]
    async fn heap_id_depends_on_every_input() {
        let inputs = HeapIdInputs {
            engine: [1; 32],
            parent: None,
            delta: BlobId::of(b"delta"),
            reply: b"reply",
            code: "code",
            language: "auto",
            principal: "",
        };
        let others = [
            HeapIdInputs {
                engine: [2; 32],
                ..inputs
            },
            HeapIdInputs {
                parent: Some(HeapId([1; 32])),
                ..inputs
            },
            HeapIdInputs {
                delta: BlobId::of(b"deltb"),
                ..inputs
            },
            HeapIdInputs {
                reply: b"replz",
                ..inputs
            },
            HeapIdInputs {
                code: "codf",
                ..inputs
            },
            HeapIdInputs {
                language: "javascript",
                ..inputs
            },
            HeapIdInputs {
                principal: "p",
                ..inputs
            },
        ];
        let heap = HeapId::of(&inputs).await;
        assert_eq!(HeapId::of(&inputs).await, heap);
        for other in &others {
            assert_ne!(HeapId::of(other).await, heap);
        }
    }
}
