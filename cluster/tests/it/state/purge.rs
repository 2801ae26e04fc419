//! Tests of the commands that purge heaps and discard blobs, and of the count of an owner's garbage.

use cluster::proto::{self, command::Kind};
use cluster::state::LEVEL_MIN;
use prost::Message as _;

use super::commands::{branch, hash, id};
use super::generator::LogGenerator;
use super::golden::hex;
use super::harness::StateHarness;
use super::levels::level_of;

const TIME_MS: u64 = 1000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_unneeded_data_is_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    state.apply(LogGenerator { seed: 1 }.entries(0..1)).await;
    let put = || {
        Kind::PutBlob(proto::PutBlob {
            hash: hash(0),
            size: 7,
            in_bucket: true,
            ..Default::default()
        })
    };
    let purge = |heaps: &[u64]| {
        Kind::PurgeHeaps(proto::PurgeHeaps {
            heaps: heaps.iter().copied().map(id).collect(),
            reflog: Vec::new(),
        })
    };
    let discard = |changed_ms| {
        Kind::DiscardBlobs(proto::DiscardBlobs {
            blobs: vec![proto::BlobVersion {
                hash: hash(0),
                changed_ms,
            }],
        })
    };
    let pin = |all_blobs, release| {
        Kind::PinImport(proto::PinImport {
            id: id(9),
            heaps: vec![id(2)],
            all_blobs,
            release,
        })
    };
    // Each row has the owner's charged bytes and garbage bytes after the command.
    let steps = [
        ("an older level", 6, put(), [0, 0]),
        ("a new blob", LEVEL_MIN, put(), [0, 7]),
        ("the same blob", LEVEL_MIN, put(), [0, 7]),
        (
            "a commit",
            LEVEL_MIN,
            Kind::CommitHeap(branch(1, 0)),
            [14, 0],
        ),
        ("a referenced blob", LEVEL_MIN, discard(TIME_MS), [14, 0]),
        (
            "a child",
            LEVEL_MIN,
            Kind::CommitHeap(branch(2, 1)),
            [28, 0],
        ),
        ("a referenced heap", LEVEL_MIN, purge(&[1]), [28, 0]),
        ("an import", LEVEL_MIN, pin(false, false), [28, 0]),
        ("a pinned heap", LEVEL_MIN, purge(&[2, 1]), [28, 0]),
        ("the import's end", LEVEL_MIN, pin(false, true), [28, 0]),
        ("a chain", LEVEL_MIN, purge(&[2, 2, 1]), [0, 7]),
        ("a changed blob", LEVEL_MIN, discard(TIME_MS - 1), [0, 7]),
        ("a backup", LEVEL_MIN, pin(true, false), [0, 7]),
        ("a pinned blob", LEVEL_MIN, discard(TIME_MS), [0, 7]),
        ("the backup's end", LEVEL_MIN, pin(true, true), [0, 7]),
        ("garbage", LEVEL_MIN, discard(TIME_MS), [0, 0]),
    ];
    for (case, level, kind, expected) in steps {
        let command = proto::Command {
            level,
            time_ms: TIME_MS,
            owner: "eve".to_owned(),
            quota: Some(proto::Quota {
                stored_bytes: Some(100),
                ..Default::default()
            }),
            kind: Some(kind),
            ..Default::default()
        };
        state.apply_command(&command).await;
        let charged = state.reader.owner("eve").await.unwrap().stored_bytes;
        let garbage = state.reader.garbage_bytes("eve").await.unwrap();
        assert_eq!([charged, garbage], expected, "{case}");
        let listed = state.reader.garbage_blobs("eve", None, 9).await.unwrap();
        assert_eq!(listed.rows.is_empty(), garbage == 0, "{case}");
    }
    assert_eq!(state.reader.blob(&hash(0)).await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_blobs_of_a_collected_heap_are_its_owners_garbage() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    state.apply(LogGenerator { seed: 1 }.entries(0..1)).await;
    let put = Kind::PutBlob(proto::PutBlob {
        hash: hash(0),
        size: 7,
        in_bucket: true,
        ..Default::default()
    });
    let collect = Kind::CollectGarbage(proto::CollectGarbage {
        heaps_before_ms: TIME_MS + 1,
        blobs_before_ms: 0,
        limit: 9,
    });
    for (owner, kind, garbage_bytes) in [
        ("eve", put, 7),
        ("eve", Kind::CommitHeap(branch(1, 0)), 0),
        ("", collect, 7),
    ] {
        let command = proto::Command {
            level: level_of(&kind),
            time_ms: TIME_MS,
            owner: owner.to_owned(),
            quota: Some(proto::Quota {
                stored_bytes: Some(100),
                ..Default::default()
            }),
            kind: Some(kind),
            ..Default::default()
        };
        state.apply_command(&command).await;
        let garbage = state.reader.garbage_bytes("eve").await.unwrap();
        assert_eq!(garbage, garbage_bytes);
    }
}

#[test]
fn encoding_is_stable() {
    let encode = |kind| {
        hex(&proto::Command {
            kind: Some(kind),
            ..Default::default()
        }
        .encode_to_vec())
    };
    let purge = proto::PurgeHeaps {
        heaps: vec![vec![7]],
        reflog: vec![proto::ReflogPosition {
            name: "s".to_owned(),
            index: 2,
        }],
    };
    assert_eq!(
        encode(Kind::PurgeHeaps(purge)),
        "a2050a0a010712050a01731002"
    );
    let discard = proto::DiscardBlobs {
        blobs: vec![proto::BlobVersion {
            hash: vec![7],
            changed_ms: 2,
        }],
    };
    assert_eq!(encode(Kind::DiscardBlobs(discard)), "aa05070a050a01071002");
    let commit = proto::CommitHeap {
        is_dependent: true,
        ..Default::default()
    };
    assert_eq!(hex(&commit.encode_to_vec()), "d80201");
    let delete = proto::DeleteTask {
        id: "t".to_owned(),
        if_changed_ms: Some(2),
    };
    assert_eq!(hex(&delete.encode_to_vec()), "0a01741002");
    let fire = proto::FireTask {
        live_max: 1,
        waiting_max: 2,
        skip_code: "c".to_owned(),
        ..Default::default()
    };
    assert_eq!(encode(Kind::FireTask(fire)), "da0407280130023a0163");
}
