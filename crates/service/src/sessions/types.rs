//! Identifiers and value types of the session service.

use std::fmt;
use std::str::FromStr;

use cluster::names::Name;
use cluster::proto::FinishTask;
use common::util::hex;
use process_image::StateId;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use sha2::{Digest as _, Sha256};
use storage::BlobId;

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
    pub(super) async fn of(made: &HeapIdInputs<'_>) -> Self {
        const AT_ONCE: usize = 1 << 20;
        let mut hash = Sha256::new();
        hash.update(b"mcp-v8 heap 1");
        // Every part has a fixed length, so different heaps never produce the same hash input.
        hash.update(made.engine);
        hash.update(made.parent.map_or([0; 32], |parent| parent.0));
        hash.update(made.delta.0);
        for part in [
            made.reply,
            made.code.as_bytes(),
            made.language.as_bytes(),
            made.principal.as_bytes(),
        ] {
            let mut digest = Sha256::new();
            for chunk in part.chunks(AT_ONCE) {
                digest.update(chunk);
                if chunk.len() == AT_ONCE {
                    tokio::task::yield_now().await;
                }
            }
            hash.update(digest.finalize());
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
    pub(super) fn from_record(bytes: &[u8]) -> Result<Option<Self>, Error> {
        if bytes.is_empty() {
            return Ok(None);
        }
        let bytes = bytes.try_into().map_err(|_| Error::Record)?;
        Ok(Some(Self(bytes)))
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
    pub fence: u64,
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
        let made = HeapIdInputs {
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
                ..made
            },
            HeapIdInputs {
                parent: Some(HeapId([1; 32])),
                ..made
            },
            HeapIdInputs {
                delta: BlobId::of(b"deltb"),
                ..made
            },
            HeapIdInputs {
                reply: b"replz",
                ..made
            },
            HeapIdInputs {
                code: "codf",
                ..made
            },
            HeapIdInputs {
                language: "javascript",
                ..made
            },
            HeapIdInputs {
                principal: "p",
                ..made
            },
        ];
        let heap = HeapId::of(&made).await;
        assert_eq!(HeapId::of(&made).await, heap);
        for other in &others {
            assert_ne!(HeapId::of(other).await, heap);
        }
    }
}
