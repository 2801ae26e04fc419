//! Tests that a commit and the records of its blobs take effect together.

use cluster::command::Command;
use cluster::proto::{self, command::Kind};
use cluster::state::LEVEL_MIN;
use cluster::types::{Entry, EntryPayload};
use prost::Message as _;

use super::commands::{branch, hash, id};
use super::generator::{LogGenerator, log_id};
use super::golden::hex;
use super::harness::StateHarness;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commit_and_blob_are_recorded_together() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    state.apply(LogGenerator { seed: 1 }.entries(0..1)).await;
    let cases = [
        (false, 0, None, "the blob is not durable"),
        (true, 9, None, "the parent is unknown"),
        (true, 0, Some(1), "the commit is valid"),
        (true, 0, Some(1), "the commit is repeated"),
    ];
    for (in_bucket, parent, references, case) in cases {
        let blob = proto::PutBlob {
            hash: hash(1),
            size: 50_000,
            in_bucket,
            ..proto::PutBlob::default()
        };
        let commit = proto::CommitHeap {
            delta_blob: hash(1),
            record_blob: Vec::new(),
            blobs: vec![blob],
            ..branch(1, parent)
        };
        let command = proto::Command {
            level: LEVEL_MIN,
            kind: Some(Kind::CommitHeap(commit)),
            ..proto::Command::default()
        };
        let entry = Entry {
            log_id: log_id(state.next()),
            payload: EntryPayload::Normal(Command::encode(&command)),
        };
        state.apply(vec![entry]).await;
        let blob = state.reader.blob(&hash(1)).await.unwrap();
        assert_eq!(blob.map(|blob| blob.references), references, "{case}");
        let commit = state.reader.commit(&id(1)).await.unwrap();
        assert_eq!(commit.is_some(), references.is_some(), "{case}");
    }
}

#[test]
fn encoding_is_stable() {
    let blob = proto::PutBlob {
        hash: vec![7],
        size: 5,
        holders: vec![1, 2],
        ..proto::PutBlob::default()
    };
    let commit = proto::CommitHeap {
        blobs: vec![blob],
        ..proto::CommitHeap::default()
    };
    assert_eq!(hex(&commit.encode_to_vec()), "d202090a010710051a020102");
}
