//! Checks that the log and state formats do not change, because later versions must read what earlier ones wrote.
//! `GOLDEN_WRITE=1` regenerates the golden file; only additions to it are acceptable.

use std::fmt::Write as _;
use std::path::Path;

use cluster::proto;
use prost::Message as _;

use super::commands::{assign, failure, finish};
use super::generator::{LogGenerator, prelude};
use super::harness::StateHarness;

const AUTHOR: LogGenerator = LogGenerator { seed: 7 };

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("writing to a String cannot fail");
        text
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_and_state_hashes_match_golden_file() {
    let directory = tempfile::tempdir().unwrap();
    let mut stage = StateHarness::open(directory.path()).unwrap();
    let mut text = String::new();
    for index in 0..=prelude().len() as u64 {
        let entry = AUTHOR.entry(index);
        let bytes = proto::Entry::from(&entry).encode_to_vec();
        let read = proto::Entry::decode(&bytes[..]).unwrap();
        let read: cluster::types::Entry = read.try_into().unwrap();
        assert_eq!(read, entry, "an entry must round-trip");
        stage.apply(vec![entry]).await;
        writeln!(text, "{index} {} {}", hex(&bytes), stage.hash()).unwrap();
    }
    let task = stage.reader.task("task-6").await.unwrap().unwrap();
    let program = task.program.expect("the task's step was accepted");
    assert_eq!(
        (
            program.letters.len(),
            task.signals.len(),
            program.cancelling
        ),
        (1, 1, true)
    );
    let agent = stage.reader.agent("agent").await.unwrap().unwrap();
    assert_eq!(agent.applies, 1);
    let queued = stage.reader.agent_notifications(10).await.unwrap().rows;
    assert_eq!((queued.len(), queued[0].number), (1, 2));
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/log.txt");
    if std::env::var_os("GOLDEN_WRITE").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let golden = std::fs::read_to_string(&path).unwrap();
    assert_eq!(
        text, golden,
        "each line holds the index, the entry's bytes and the resulting state hash"
    );
}

#[test]
fn attempt_history_encoding_is_stable() {
    let refused = proto::FinishTask {
        lost: true,
        retry_at_ms: 5,
        failure: Some(failure(true)),
        ..finish(4, 50)
    };
    let after_a_loss = proto::AssignTask {
        tells_loss: true,
        ..assign(4, 2, 1)
    };
    let attempt = proto::TaskAttempt {
        number: 1,
        node: 2,
        started_ms: 3,
        ended_ms: 4,
        code: "c".to_owned(),
        message: "m".to_owned(),
    };
    let task = proto::TaskRecord {
        failed_attempts: vec![attempt],
        ..proto::TaskRecord::default()
    };
    assert_eq!(
        hex(&refused.encode_to_vec()),
        "0a067461736b2d341032180122027b7d280538014a170a0a71756575655f66756c6c12076e6f20726f6f6d1801"
    );
    assert_eq!(
        hex(&after_a_loss.encode_to_vec()),
        "0a067461736b2d34100218012801"
    );
    assert_eq!(
        hex(&task.encode_to_vec()),
        "fa010e08011002180320042a016332016d"
    );
}
