//! The targets. Each input is a protobuf message, so that one mutator serves all of them.

pub mod git_refs;
pub mod host_calls;
pub mod imports;
pub mod logins;
pub mod packs;
pub mod token_deltas;
pub mod worker_frames;

use prost::Message;
use runs::run::StoredReply;
use serde_json::{Value, json};
use stored_data::blobs::{Pack, PackEncoding};
use worker_protocol::FromWorker;
use worker_protocol::from_worker::Frame;

use crate::Target;

/// All targets.
pub static ALL: [Target; 7] = [
    worker_frames::TARGET,
    host_calls::TARGET,
    imports::TARGET,
    packs::TARGET,
    token_deltas::TARGET,
    git_refs::TARGET,
    logins::TARGET,
];

/// The contents of the pack that the seeds refer to.
const PACK_CONTENTS: &[u8] = b"0123456789abcdef";

/// The frames that a worker sends in one run.
#[derive(Message)]
pub struct Frames {
    /// The encoded frames, without their length prefixes.
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub bodies: Vec<Vec<u8>>,
}

/// Encodes an input of `worker_frames` or `host_calls`.
pub fn encode_frames(frames: Vec<Frame>) -> Vec<u8> {
    let encode = |frame| FromWorker { frame: Some(frame) }.encode_to_vec();
    Frames {
        bodies: frames.into_iter().map(encode).collect(),
    }
    .encode_to_vec()
}

/// A worker's description of a file that has a packed range, a hole and a chunk in memory.
pub fn file_entry(name: &str) -> Value {
    json!({
        "name": name, "kind": "file", "mode": 0o644, "bytes": 15, "modified_ms": 1.5, "tag": "t",
        "packed": [{"start": 0, "end": 8, "pack": Pack::new(PACK_CONTENTS, PackEncoding::Plain).id(), "offset": 2}],
        "pieces": [[12, "YWJj"]],
    })
}

fn assert_confined(path: &str) {
    let is_below = |root| std::path::Path::new(path).starts_with(root);
    let is_rooted = !is_below("/") || is_below("/workspace") || is_below("/tmp");
    assert!(
        is_rooted && path.split('/').all(|name| name != ".."),
        "{path:?} leaves the workspace"
    );
}

/// A reply that does not survive storage would make its commit unreadable.
fn assert_storable(reply: &StoredReply) {
    let encoded = reply.encode();
    let decoded = StoredReply::decode(&encoded).expect("a stored reply should decode");
    assert_eq!(
        String::from_utf8_lossy(&decoded.encode()),
        String::from_utf8_lossy(&encoded)
    );
}
