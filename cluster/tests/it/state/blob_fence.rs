//! Tests of the fence that keeps a removed blob from getting a record.

use cluster::proto::{self, command::Kind};
use cluster::state::LEVEL_MIN;
use prost::Message as _;

use super::commands::{hash, register, up};
use super::generator::LogGenerator;
use super::golden::hex;
use super::harness::StateHarness;

fn fence(nodes: &[u64], held_prefixes: Vec<u64>) -> Kind {
    Kind::FenceBlobs(proto::FenceBlobs {
        witnesses: nodes.iter().map(|node| (*node, 1)).collect(),
        held_prefixes,
    })
}

fn release(fence_index: u64) -> Kind {
    Kind::ReleaseBlobHold(proto::ReleaseBlobHold { fence_index })
}

/// Applies a command, and returns its index.
async fn apply(state: &mut StateHarness, kind: Kind, origin: Option<proto::Origin>) -> u64 {
    let command = proto::Command {
        level: LEVEL_MIN,
        origin,
        kind: Some(kind),
        ..Default::default()
    };
    state.apply_command(&command).await;
    state.next() - 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_witness_records_a_blob_that_it_stored_before_a_fence() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    state.apply(LogGenerator { seed: 1 }.entries(0..1)).await;
    for node in 1..=3 {
        apply(&mut state, register(node), None).await;
        apply(&mut state, up(node, 1), None).await;
    }
    let first = apply(&mut state, fence(&[1, 3], vec![7]), None).await;
    let second = apply(&mut state, fence(&[1, 2], vec![8]), None).await;
    apply(&mut state, release(first), None).await;
    let holds = state.reader.blob_fence().await.unwrap().holds;
    assert_eq!(holds.len(), 1);
    assert_eq!(holds[0].prefixes, [8]);

    let cases = [
        (1, 1, 0, true, "a witness of both fences"),
        (2, 1, 0, false, "away during the first fence"),
        (2, 1, first, true, "stored after the missed fence"),
        (3, 1, first, false, "away during the second fence"),
        (3, 1, second, true, "stored after both fences"),
        (1, 2, first, false, "restarted with an older state"),
    ];
    for (node, incarnation, fence_index, is_recorded, case) in cases {
        let sequence = state.next();
        let origin = proto::Origin {
            node,
            incarnation,
            sequence,
            settled_below: sequence,
        };
        let put = proto::PutBlob {
            hash: hash(sequence),
            in_bucket: true,
            fence_index,
            ..Default::default()
        };
        apply(&mut state, Kind::PutBlob(put), Some(origin)).await;
        let record = state.reader.blob(&hash(sequence)).await.unwrap();
        assert_eq!(record.is_some(), is_recorded, "{case}");
    }
}

#[test]
fn encoding_is_stable() {
    let put = proto::PutBlob {
        fence_index: 2,
        ..Default::default()
    };
    for (kind, expected) in [
        (
            fence(&[2], vec![7]),
            "aa03100a040802100112080700000000000000",
        ),
        (release(2), "b203020802"),
        (Kind::PutBlob(put), "9203023002"),
    ] {
        let command = proto::Command {
            kind: Some(kind),
            ..Default::default()
        };
        assert_eq!(hex(&command.encode_to_vec()), expected);
    }
}
