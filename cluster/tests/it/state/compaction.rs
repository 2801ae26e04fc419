//! Tests that compaction frees space, changes no row, and lets writes continue.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::command::Command;
use cluster::proto::{self, command::Kind};
use cluster::state::StoreError;
use cluster::types::{Entry, EntryPayload};
use tokio::sync::{mpsc, oneshot};

use super::generator::log_id;
use super::harness::StateHarness;
use crate::rng::SeededRng;

/// Compaction reclaims the space of deleted rows, even if the process exits right afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn compaction_shrinks_state_and_preserves_rows() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let mut stage = StateHarness::open(directory.path()).expect("open the state");
    let put = |index: u64, value: Vec<u8>| {
        let kind = Kind::PutTag(proto::PutTag {
            name: format!("tag-{}", index % 2000),
            value,
            ..proto::PutTag::default()
        });
        entry(index, kind)
    };
    let large = (0..4000).map(|index| put(index, vec![index as u8; 30_000]));
    stage.apply(large.collect()).await;
    let gone = (4000..5990).map(|index| {
        let name = format!("tag-{}", index % 2000);
        entry(
            index,
            Kind::DeleteTag(proto::DeleteTag {
                name,
                if_version: None,
            }),
        )
    });
    stage.apply(gone.collect()).await;
    stage.reader.flush().await.expect("flush the state");
    let hash = stage.hash();
    let compacted = stage
        .reader
        .compact(|| false)
        .await
        .expect("compact the state");
    println!("{compacted:?}");
    // The remaining rows take 300 KB.
    assert!(compacted.after_bytes < 2 << 20, "{compacted:?}");
    assert!(
        compacted.after_bytes < compacted.before_bytes / 2,
        "{compacted:?}"
    );
    assert_eq!(stage.reader.state_bytes(), compacted.after_bytes);
    assert_eq!(stage.hash(), hash);
    let stage = stage.reopened(directory.path(), false).await;
    assert_eq!(stage.hash(), hash);
    assert_eq!(
        stage.reader.scan_hash().await.expect("read the state").1,
        hash
    );
    let page = stage
        .reader
        .tags(&base::names::Name::from_stored(""), None, 1000)
        .await
        .expect("read the state");
    assert_eq!(page.rows.len(), 10);
    assert_eq!(
        database_count(directory.path()),
        1,
        "the old database must be deleted"
    );
}

fn entry(index: u64, kind: Kind) -> Entry {
    let command = proto::Command {
        time_ms: 1,
        kind: Some(kind),
        ..proto::Command::default()
    };
    Entry {
        log_id: log_id(index),
        payload: EntryPayload::Normal(Command::encode(&command)),
    }
}

/// Sets and deletes random tags, of which there are enough for several steps of a compaction.
async fn change_tags(state: &mut StateHarness, rng: &mut SeededRng, count: u64) {
    let entries = (state.next()..state.next() + count).map(|index| {
        let name = format!("tag-{}", rng.below(6000));
        let kind = if rng.once_in(4) {
            Kind::DeleteTag(proto::DeleteTag {
                name,
                if_version: None,
            })
        } else {
            let value = index.to_string().into_bytes();
            Kind::PutTag(proto::PutTag {
                name,
                value,
                ..proto::PutTag::default()
            })
        };
        entry(index, kind)
    });
    state.apply(entries.collect()).await;
    state.reader.flush().await.expect("flush the state");
}

fn database_count(directory: &Path) -> usize {
    let entries = std::fs::read_dir(directory.join("state")).expect("list the state directory");
    entries
        .flatten()
        .filter(|entry| entry.path().is_dir())
        .count()
}

async fn assert_survives_restart(state: StateHarness, directory: &Path) {
    let hash = state.hash();
    let state = state.reopened(directory, false).await;
    assert_eq!(state.hash(), hash);
    assert_eq!(
        state.reader.scan_hash().await.expect("read the state").1,
        hash
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_written_between_steps_reach_the_copy() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let mut state = StateHarness::open(directory.path()).expect("open the state");
    let mut rng = SeededRng::new(1);
    change_tags(&mut state, &mut rng, 6000).await;
    let (step_sender, mut steps) = mpsc::channel(1);
    let reader = state.reader.clone();
    let compaction = reader.compact(move || {
        let (resume, resumed) = oneshot::channel();
        step_sender.blocking_send(resume).expect("the test listens");
        resumed.blocking_recv().is_err()
    });
    let mut step_count = 0;
    let writes = async {
        while let Some(resume) = steps.recv().await {
            change_tags(&mut state, &mut rng, 300).await;
            step_count += 1;
            resume.send(()).expect("the compaction waits");
        }
    };
    tokio::join!(compaction, writes)
        .0
        .expect("compact the state");
    assert!(step_count > 2, "{step_count} steps");
    drop(reader);
    assert_survives_restart(state, directory.path()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_compaction_discards_its_copy() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let mut state = StateHarness::open(directory.path()).expect("open the state");
    let mut rng = SeededRng::new(2);
    change_tags(&mut state, &mut rng, 100).await;
    let has_started = AtomicBool::new(false);
    let stopped = state
        .reader
        .compact(move || has_started.swap(true, Ordering::Relaxed))
        .await;
    assert!(
        matches!(stopped, Err(StoreError::CopyStopped)),
        "{stopped:?}"
    );
    assert_eq!(database_count(directory.path()), 1);
    change_tags(&mut state, &mut rng, 100).await;
    assert_survives_restart(state, directory.path()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_switch_stops_writes_and_loses_nothing() {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let mut state = StateHarness::open(directory.path()).expect("open the state");
    change_tags(&mut state, &mut SeededRng::new(3), 100).await;
    let obstacle = directory.path().join("state/CURRENT.new");
    std::fs::create_dir(&obstacle).expect("create the obstacle");
    state
        .reader
        .compact(|| false)
        .await
        .expect_err("CURRENT cannot be replaced");
    state
        .reader
        .flush()
        .await
        .expect_err("the store has failed");
    std::fs::remove_dir(obstacle).expect("remove the obstacle");
    assert_survives_restart(state, directory.path()).await;
    assert_eq!(database_count(directory.path()), 1);
}
