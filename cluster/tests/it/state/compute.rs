//! Tests the records of compute nodes.

use cluster::command::Command;
use cluster::proto::{self, command::Kind};
use cluster::state::LEVEL;
use cluster::types::{Entry, EntryPayload};
use prost::Message as _;

use super::generator::{LogGenerator, log_id};
use super::harness::StateHarness;

async fn apply(harness: &mut StateHarness, kind: Kind) {
    let command = proto::Command {
        level: LEVEL,
        kind: Some(kind),
        ..proto::Command::default()
    };
    let entry = Entry {
        log_id: log_id(harness.next()),
        payload: EntryPayload::Normal(Command::encode(&command)),
    };
    harness.apply(vec![entry]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compute_node_holds_no_blobs_and_its_removal_is_final() {
    let directory = tempfile::tempdir().unwrap();
    let mut harness = StateHarness::open(directory.path()).unwrap();
    let generator = LogGenerator { seed: 1 };
    harness.apply(generator.entries(0..1)).await;
    assert!(
        !harness.reader.is_removed(1).await,
        "a founder has no record yet"
    );
    harness.apply(generator.entries(1..13)).await;
    let node = harness.reader.next_node().await.unwrap();
    assert!(!harness.reader.is_removed(node).await, "this state may lag");

    // These bytes are in stored logs, so their meaning must not change.
    let golden: &[u8] = b"\x0a\x01c\x1a\x100123456789abcdef\x28\x01";
    let register = proto::RegisterNode::decode(golden).unwrap();
    apply(&mut harness, Kind::RegisterNode(register)).await;
    assert!(harness.reader.known_node(node).unwrap().compute);
    assert!(!harness.reader.is_removed(node).await);

    let hash = [0xc0; 32];
    for (holders, recorded) in [(vec![1, node], None), (vec![1, 2, node], Some(vec![1, 2]))] {
        let put = proto::PutBlob {
            hash: hash.to_vec(),
            size: 1,
            holders,
            ..proto::PutBlob::default()
        };
        apply(&mut harness, Kind::PutBlob(put)).await;
        let blob = harness.reader.blob(&hash).await.unwrap();
        assert_eq!(blob.map(|blob| blob.holders), recorded);
    }

    apply(&mut harness, Kind::RemoveNode(proto::RemoveNode { node })).await;
    assert!(harness.reader.is_removed(node).await);
}
