//! Packages keep their blobs, and keep to their room.

use cluster::command::Command;
use cluster::proto::{self, command::Kind};
use cluster::types::{Entry, EntryPayload};

use super::author::{Author, log_id};
use super::commands::{hash, package};
use super::stage::Stage;

const MIB: u64 = 1 << 20;

async fn apply(stage: &mut Stage, kind: Kind) {
    let command = proto::Command {
        level: 7,
        kind: Some(kind),
        ..proto::Command::default()
    };
    let entry = Entry {
        log_id: log_id(stage.next()),
        payload: EntryPayload::Normal(Command::encode(&command)),
    };
    stage.apply(vec![entry]).await;
}

/// Which of the first five are kept. Each has the blob of its own number, which nothing else names.
async fn kept(stage: &Stage) -> Vec<u64> {
    let mut kept = Vec::new();
    for number in 0..5 {
        let package = stage.reader.package(&hash(number)).await;
        let is_kept = package.expect("the disk works").is_some();
        let blob = stage.reader.blob(&hash(number)).await;
        let references = blob.expect("the disk works").map_or(0, |it| it.references);
        assert_eq!(references, u64::from(is_kept), "of {number}");
        kept.extend(is_kept.then_some(number));
    }
    kept
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_package_that_was_put_longest_ago_makes_room() {
    let directory = tempfile::tempdir().unwrap();
    let mut stage = Stage::open(directory.path()).unwrap();
    stage.apply(Author { seed: 1 }.entries(0..1)).await;
    for (number, size) in [(0, MIB), (1, MIB), (2, MIB), (3, 3 * MIB)] {
        let blob = proto::PutBlob {
            hash: hash(number),
            size,
            in_bucket: true,
            ..proto::PutBlob::default()
        };
        apply(&mut stage, Kind::PutBlob(blob)).await;
    }
    let steps: [(u64, u64, &[u64], &str); 7] = [
        (0, 2, &[0], "there is room"),
        (1, 2, &[0, 1], "for two"),
        (0, 2, &[0, 1], "it counts once"),
        (2, 2, &[0, 2], "the first was put again"),
        (3, 2, &[0, 2], "it is larger than all room"),
        (4, 9, &[0, 2], "its bytes are nowhere"),
        (3, 3, &[3], "it takes all room"),
    ];
    for (number, room_mib, expected, why) in steps {
        apply(&mut stage, package(number, number, room_mib * MIB)).await;
        assert_eq!(kept(&stage).await, expected, "{why}");
    }
}
