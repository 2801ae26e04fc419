//! Tests of the boundaries between log segments.

use cluster::command::Command;
use cluster::log::{LogOptions, LogStore, OpenError, Record, inspect};
use cluster::types::{Entry, EntryPayload, LeaderId, LogId, TypeConfig, Vote};
use openraft::storage::IOFlushed;
use openraft::type_config::TypeConfigExt as _;

use super::log_model::LogModel;

fn log_id(index: u64) -> LogId {
    LogId {
        leader_id: LeaderId {
            term: 1,
            node_id: 1,
        },
        index,
    }
}

/// Waits until the entries are written. Otherwise the writer could merge two appends into one batch, which moves the
/// segment boundaries.
async fn append(log: &LogStore, indexes: std::ops::Range<u64>, bytes: usize) {
    let entries = indexes.map(|index| Entry {
        log_id: log_id(index),
        payload: EntryPayload::Normal(Command::from_bytes(vec![7; bytes].into())),
    });
    let (sender, flushed) = TypeConfig::oneshot();
    log.append(entries.collect(), IOFlushed::signal(sender))
        .await
        .expect("append");
    flushed.await.expect("an acknowledgement").expect("write");
}

async fn assert_reopens(mut log: LogStore, options: LogOptions) {
    let expected = LogModel::read(&mut log).await.expect("read the log");
    log.close().await;
    let mut log = LogStore::open(options).expect("reopen the log");
    assert!(LogModel::read(&mut log).await.expect("read the log") == expected);
}

fn small_segments(directory: &tempfile::TempDir) -> LogOptions {
    LogOptions {
        segment_bytes: 1 << 20,
        ..LogOptions::new(directory.path())
    }
}

#[tokio::test]
async fn an_append_can_span_segments() {
    let directory = tempfile::tempdir().unwrap();
    let log = LogStore::open(small_segments(&directory)).unwrap();
    append(&log, 0..1, 10).await;
    append(&log, 1..7, 1 << 20).await;
    assert!(log.sealed_segments().await.unwrap().count() >= 2);
    assert_reopens(log, small_segments(&directory)).await;
}

#[tokio::test]
async fn a_first_batch_that_exceeds_its_segment_leaves_no_empty_segment() {
    let directory = tempfile::tempdir().unwrap();
    let log = LogStore::open(small_segments(&directory)).unwrap();
    append(&log, 0..6, 1 << 20).await;
    assert_eq!(log.sealed_segments().await.unwrap().start, 2);
    assert_reopens(log, small_segments(&directory)).await;
}

#[tokio::test]
async fn a_purge_deletes_sealed_and_truncated_entries_from_the_files() {
    let directory = tempfile::tempdir().unwrap();
    let log = LogStore::open(small_segments(&directory)).unwrap();
    append(&log, 0..10, 10).await;
    assert_eq!(log.seal().await.unwrap(), 1..2);
    assert_eq!(
        log.seal().await.unwrap(),
        1..2,
        "the active segment has no entries"
    );
    log.truncate_after(Some(log_id(4))).await.unwrap();
    log.purge(log_id(3)).unwrap();
    assert_eq!(
        log.sealed_segments().await.unwrap(),
        1..2,
        "entry 4 is needed"
    );
    log.purge(log_id(4)).unwrap();
    assert!(log.sealed_segments().await.unwrap().is_empty());
    for inspected in inspect(directory.path()).unwrap() {
        assert!(!matches!(inspected.unwrap().record, Record::Entry(_)));
    }
    append(&log, 5..7, 10).await;
    assert_reopens(log, small_segments(&directory)).await;
}

#[tokio::test]
async fn a_missing_segment_is_refused_until_it_is_put_back() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = LogStore::open(small_segments(&directory)).unwrap();
    for first in [0, 10, 20] {
        append(&log, first..first + 10, 10).await;
        log.seal().await.unwrap();
    }
    // The last segment holds only a vote.
    log.save_vote(Vote::new(7, 2)).await.unwrap();
    let expected = LogModel::read(&mut log).await.unwrap();
    log.close().await;
    let aside = directory.path().join("aside");
    for sequence in 1..=4 {
        let path = directory.path().join(format!("{sequence:020}.log"));
        std::fs::rename(&path, &aside).unwrap();
        let refused = LogStore::open(small_segments(&directory)).err();
        assert!(
            matches!(&refused, Some(OpenError::Missing { segment }) if *segment == path),
            "{sequence}: {refused:?}"
        );
        std::fs::rename(&aside, &path).unwrap();
        let mut log = LogStore::open(small_segments(&directory)).unwrap();
        assert!(LogModel::read(&mut log).await.unwrap() == expected);
        log.close().await;
    }
}

#[tokio::test]
async fn opening_a_log_adds_the_end_marks_that_it_lacks() {
    let directory = tempfile::tempdir().unwrap();
    let log = LogStore::open(small_segments(&directory)).unwrap();
    append(&log, 0..10, 10).await;
    log.seal().await.unwrap();
    log.close().await;
    let [first, second] =
        [1, 2].map(|sequence| directory.path().join(format!("{sequence:020}.log")));
    let mut bytes = std::fs::read(&first).unwrap();
    let mark = bytes.windows(8).position(|window| window == b"mcpv8end");
    bytes[mark.unwrap()..].fill(0);
    std::fs::write(&first, bytes).unwrap();

    let log = LogStore::open(small_segments(&directory)).unwrap();
    log.close().await;
    std::fs::remove_file(second).unwrap();
    let refused = LogStore::open(small_segments(&directory)).err();
    assert!(
        matches!(refused, Some(OpenError::Missing { .. })),
        "{refused:?}"
    );
}
