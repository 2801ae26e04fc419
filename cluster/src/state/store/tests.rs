//! Tests of views and indexes that need to interleave their steps with writes.

use std::path::Path;
use std::time::Duration;

use openraft::vote::RaftLeaderId as _;
use prost::Message as _;

use super::*;
use crate::command::Command;
use crate::proto::command::Kind;
use crate::state::table::HEADER_KEY;

fn open(directory: &Path) -> Arc<Store> {
    let options = StateOptions {
        overlay_bytes_max: 64 << 10,
        merge_bytes: 16 << 10,
        merge_delay: Duration::from_millis(2),
        ..StateOptions::new(directory)
    };
    Store::open(options).unwrap()
}

fn apply(store: &Store, kinds: impl IntoIterator<Item = Kind>) {
    for kind in kinds {
        let index = store.applied().map_or(0, |last| last.index + 1);
        let command = proto::Command {
            time_ms: index + 1,
            kind: Some(kind),
            ..proto::Command::default()
        };
        let entry = Entry {
            log_id: LogId::new(openraft::impls::leader_id_adv::LeaderId::new(1, 1), index),
            payload: EntryPayload::Normal(Command::encode(&command)),
        };
        let (replies, _) = store.apply(vec![entry]).unwrap();
        assert!(
            !matches!(replies[0].outcome, Some(Outcome::Refused(_))),
            "{replies:?}"
        );
    }
}

fn put_tag(number: u32, byte: u8) -> Kind {
    Kind::PutTag(proto::PutTag {
        name: format!("tag-{number:05}"),
        value: vec![byte; 100],
        ..proto::PutTag::default()
    })
}

fn delete_tag(number: u32) -> Kind {
    Kind::DeleteTag(proto::DeleteTag {
        name: format!("tag-{number:05}"),
        if_version: None,
    })
}

fn create_task(number: u32) -> Kind {
    Kind::CreateTask(proto::CreateTask {
        id: format!("task-{number:05}"),
        code: "1".to_owned(),
        attempts_max: 1,
        labels: [("group".to_owned(), (number % 7).to_string())].into(),
        ..proto::CreateTask::default()
    })
}

fn cancel_task(number: u32) -> Kind {
    Kind::CancelTask(proto::CancelTask {
        id: format!("task-{number:05}"),
        ..proto::CancelTask::default()
    })
}

fn scan(store: &Store, from: &[u8], to: &[u8]) -> Vec<(Bytes, Bytes)> {
    let mut found = Vec::new();
    let collect = |key, value| {
        found.push((key, value));
        true
    };
    store.scan(from, to, collect).unwrap();
    found
}

fn entries(store: &Store) -> Vec<(Bytes, Bytes)> {
    scan(store, &[0], &base::FIRST_ROW)
}

fn build_indexes(store: &Store) {
    while !store.is_indexed(Table::Commits) {
        store.build_index_step().unwrap();
    }
}

fn count_raw(store: &Store, from: &[u8], to: &[u8]) -> usize {
    read(&store.layers).base.raw_range(from, to).count()
}

/// Closes the store, and leaves its header as a version without indexes would.
fn forget_indexes(store: Arc<Store>) {
    store.flush().unwrap();
    let base = Arc::clone(&read(&store.layers).base);
    drop(store);
    let (_, stored) = base
        .raw_range(&HEADER_KEY, &[0, 0])
        .next()
        .unwrap()
        .unwrap();
    let mut header = proto::StateHeader::decode(stored).unwrap();
    header.index = None;
    base.put(&HEADER_KEY, &header.encode_to_vec()).unwrap();
    base.sync().unwrap();
}

#[test]
fn a_view_keeps_its_rows_while_writes_exceed_the_memory_limit() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    apply(&store, (0..3000).map(|number| put_tag(2 * number, 1)));
    let expected = scan(&store, &base::FIRST_ROW, &base::ROWS_END);
    let mut view = store.view().unwrap();
    let mut rows: Vec<_> = view.by_ref().take(10).map(Result::unwrap).collect();

    // Each of these is several times the limit, so it would block if the view suspended the writer.
    apply(&store, (0..6000).map(|number| put_tag(number, 2)));
    apply(&store, (1500..5000).map(delete_tag));
    rows.extend(view.by_ref().take(1500).map(Result::unwrap));
    let later_expected = scan(&store, &base::FIRST_ROW, &base::ROWS_END);
    let later_view = store.view().unwrap();
    apply(&store, (4000..7000).map(|number| put_tag(number, 3)));
    store.flush().unwrap();

    rows.extend(view.map(Result::unwrap));
    assert!(rows == expected);
    assert!(later_view.map(Result::unwrap).eq(later_expected));
    assert!(count_raw(&store, &[0, 2], &[0, 3]) > 0);
    for _ in 0..40 {
        apply(&store, [put_tag(0, 4)]);
        store.flush().unwrap();
    }
    assert_eq!(
        count_raw(&store, &[0, 2], &[0, 3]),
        0,
        "undo rows must be deleted"
    );
}

#[test]
fn a_view_outlives_a_compaction() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    apply(&store, (0..100).map(|number| put_tag(number, 1)));
    let expected = scan(&store, &base::FIRST_ROW, &base::ROWS_END);
    let view = store.view().unwrap();
    apply(&store, (0..50).map(delete_tag));
    store.compact(&|| false).unwrap();
    assert_eq!(
        count_raw(&store, &[0, 2], &[0, 3]),
        0,
        "undo rows must not be copied"
    );
    apply(&store, (50..100).map(delete_tag));
    store.flush().unwrap();
    assert!(view.map(Result::unwrap).eq(expected));
}

#[test]
fn an_upgrade_builds_the_indexes_between_writes_and_across_a_restart() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let reference = open(directories[0].path());
    let mut store = open(directories[1].path());
    for store in [&reference, &store] {
        apply(store, (0..600).map(|number| create_task(2 * number)));
    }
    forget_indexes(store);
    store = open(directories[1].path());
    assert_eq!(
        entries(&store),
        [],
        "the earlier generation must be ignored"
    );

    let mut step = 0;
    while !store.is_indexed(Table::Commits) {
        store.build_index_step().unwrap();
        // These are on both sides of the cursor.
        for store in [&reference, &store] {
            apply(store, [2 * step, 1000 + 2 * step].map(cancel_task));
            apply(store, [2 * step + 1, 1001 + 2 * step].map(create_task));
        }
        step += 1;
        if step == 4 {
            store.flush().unwrap();
            let before = store.index_state();
            drop(store);
            store = open(directories[1].path());
            assert_eq!(store.index_state(), before);
        }
    }
    assert!(step > 6 && entries(&store).len() > 1800);
    assert!(entries(&store) == entries(&reference));
    assert_eq!(store.index_state(), reference.index_state());
    assert_eq!(store.scan_hash().unwrap(), reference.scan_hash().unwrap());

    store.compact(&|| false).unwrap();
    assert!(entries(&store) == entries(&reference));
    forget_indexes(store);
    store = open(directories[1].path());
    build_indexes(&store);
    assert!(entries(&store) == entries(&reference));
}
