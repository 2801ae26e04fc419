//! History packs, file packs, and the extents with which a worker refers to file packs.

use std::sync::Arc;

use bytes::Bytes;
use cluster::proto::{HistoryPack, PackedCommit};
use futures::TryStreamExt as _;
use prost::Message;
use runs::workspace::{ChangeKind, Entry, FilePath, Packer, RunFileRequest, Workspace};
use serde_json::json;
use storage::BlobId;
use stored_data::blobs::{Pack, PackEncoding};
use stored_data::history_packs;
use worker_protocol::{BlockingCall, Topic};

use super::{PACK_CONTENTS, file_entry, imports};
use crate::Target;
use crate::fixture::FIXTURE;

/// Accepts an input if its blob is a pack of either kind, and its file can be read.
pub const TARGET: Target = Target {
    name: "packs",
    seeds,
    check: |input| Box::pin(check(input)),
};

const MAGIC_BYTES: usize = 8;
/// A file may be one large hole.
const READ_BYTES_MAX: u64 = 200_000;

#[derive(Message)]
struct Input {
    /// The start of a blob. It is separate so that the mutator recognizes the rest as protobuf.
    #[prost(bytes = "vec", tag = "1")]
    magic: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    contents: Vec<u8>,
    /// A worker's description of a file.
    #[prost(string, optional, tag = "3")]
    entry: Option<String>,
    /// The range to read from the pack and from the file.
    #[prost(uint64, tag = "4")]
    offset: u64,
    #[prost(uint64, tag = "5")]
    length: u64,
    /// The files of an upload.
    #[prost(bytes = "vec", repeated, tag = "6")]
    files: Vec<Vec<u8>>,
}

/// The form that releases before 0.6.0 stored, which a node only reads.
fn plain_history(pack: &HistoryPack) -> Vec<u8> {
    [&b"mcpv8hst"[..], &pack.encode_to_vec()].concat()
}

async fn check(input: &[u8]) -> bool {
    let Ok(input) = Input::decode(input) else {
        return false;
    };
    let blob = Bytes::from([&input.magic[..], &input.contents[..]].concat());
    if let Some(history) = history_packs::decode(&blob) {
        assert!(!Pack::is_pack(&blob), "a worker could read a history pack");
        assert_eq!(
            history_packs::decode(&plain_history(&history)).as_ref(),
            Some(&history)
        );
        return history
            .commits
            .iter()
            .all(|commit| imports::check_reply(&commit.reply));
    }
    let id = BlobId::of(&blob);
    let Some(pack) = Pack::of_blob(id, blob.clone()) else {
        return false;
    };
    let Some(contents) = pack.decode().map(|contents| contents.0) else {
        return false;
    };
    assert_eq!(contents.len(), pack.contents_bytes());
    let encoded_again = Pack::new(&contents, PackEncoding::Compressed);
    assert_eq!(encoded_again.decode().expect("a valid pack").0, contents);
    let (_, workspace) = FIXTURE.workspace(RunFileRequest::default());
    workspace.supply_pack(pack);
    let offset = input.offset as usize;
    let length = input.length as usize;
    let expected: Vec<u8> = contents.iter().skip(offset).take(length).copied().collect();
    assert_eq!(read_pack(&workspace, (id, offset, length)).await, expected);
    check_upload(&workspace, &input.files).await;
    match &input.entry {
        Some(entry) => check_download(entry, input.offset, input.length).await,
        None => true,
    }
}

async fn read_pack(
    workspace: &Arc<Workspace>,
    (id, offset, length): (BlobId, usize, usize),
) -> Bytes {
    let call = BlockingCall {
        topic: Topic::ReadPack.into(),
        request: json!({"pack": id, "offset": offset, "length": length}).to_string(),
        body: Vec::new(),
        ..BlockingCall::default()
    };
    Box::pin(workspace.answer(call, None)).await.bytes
}

/// Each packed file reads back unchanged.
async fn check_upload(workspace: &Arc<Workspace>, files: &[Vec<u8>]) {
    let mut packer = Packer::new(PackEncoding::Compressed, |pack| {
        workspace.supply_pack(pack);
        Ok(())
    });
    for file in files {
        packer
            .add_file(FilePath::workspace(), &file[..], None, None)
            .expect("no I/O");
    }
    let mut unpacked = Vec::new();
    for change in packer.finish().expect("no I/O").changes {
        if let ChangeKind::File { parts, .. } = change.kind {
            let mut contents: Vec<u8> = Vec::new();
            for part in parts {
                contents.extend_from_slice(&read_pack(workspace, part).await);
            }
            unpacked.push(contents);
        }
    }
    assert_eq!(unpacked, files);
}

/// A download fails or has exactly the requested length, however the file's extents overlap.
async fn check_download(entry: &str, offset: u64, length: u64) -> bool {
    let Ok(entry) = serde_json::from_str::<Entry>(entry) else {
        return false;
    };
    let (all, workspace) = FIXTURE.workspace(RunFileRequest::default());
    let store = BlockingCall {
        topic: Topic::StorePack.into(),
        request: json!({"unused": []}).to_string(),
        body: PACK_CONTENTS.to_vec(),
        ..BlockingCall::default()
    };
    Box::pin(workspace.answer(store, None)).await;
    // This read puts the pack into the cache, where the download finds it.
    let whole = (
        Pack::new(PACK_CONTENTS, PackEncoding::Plain).id(),
        0,
        usize::MAX,
    );
    assert_eq!(read_pack(&workspace, whole).await, PACK_CONTENTS);
    let end = offset.saturating_add(length.min(READ_BYTES_MAX));
    let Ok(chunks) = all
        .read(entry, offset..end)
        .try_collect::<Vec<Bytes>>()
        .await
    else {
        return false;
    };
    assert_eq!(
        chunks.iter().map(Bytes::len).sum::<usize>() as u64,
        end - offset
    );
    true
}

fn seeds() -> Vec<Vec<u8>> {
    let of_blob = |blob: &[u8]| Input {
        magic: blob[..MAGIC_BYTES].to_vec(),
        contents: blob[MAGIC_BYTES..].to_vec(),
        ..Input::default()
    };
    let commits = imports::reply_seeds().map(|reply| PackedCommit {
        heap_id: vec![1; 32],
        delta: b"delta".to_vec(),
        code: "[1]".to_owned(),
        reply,
        delta_tokens: Vec::new(),
    });
    let pack = Pack::new(PACK_CONTENTS, PackEncoding::Plain);
    let inputs = [
        of_blob(Pack::new(&PACK_CONTENTS.repeat(1000), PackEncoding::Compressed).blob()),
        of_blob(&plain_history(&HistoryPack {
            commits: commits.into(),
        })),
        Input {
            entry: Some(file_entry("a").to_string()),
            offset: 1,
            length: 14,
            ..of_blob(pack.blob())
        },
        Input {
            files: vec![b"first".to_vec(), Vec::new(), b"third".to_vec()],
            ..of_blob(pack.blob())
        },
    ];
    inputs.iter().map(Message::encode_to_vec).collect()
}
