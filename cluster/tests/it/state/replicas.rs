//! Tests that the same log gives the same state regardless of batching, and of what happens between batches:
//! restarts with or without a flush, compactions, and building or installing snapshots.

use cluster::state::Table;
use proptest::prelude::*;

use super::generator::{LogGenerator, prelude};
use super::harness::StateHarness;
use super::indexes::check_indexes;

/// One event in a replica's history.
#[derive(Clone, Debug)]
enum Event {
    Apply(u64),
    Reopen {
        flushed: bool,
    },
    TakeSnapshot,
    /// Compact the state while applying this many entries.
    Compact(u64),
    /// Install a snapshot from a leader that is this many entries ahead.
    Install(u64),
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        6 => (1_u64..60).prop_map(Event::Apply),
        1 => any::<bool>().prop_map(|flushed| Event::Reopen { flushed }),
        1 => Just(Event::TakeSnapshot),
        1 => (0_u64..60).prop_map(Event::Compact),
        1 => (1_u64..80).prop_map(Event::Install),
    ];
    proptest::collection::vec(event, 1..16)
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .build()
        .expect("build the runtime")
}

async fn replay(author: LogGenerator, events: &[Event]) {
    let directory = tempfile::tempdir().expect("create a temporary directory");
    let other = tempfile::tempdir().expect("create a temporary directory");
    let mut replica = StateHarness::open(directory.path()).expect("open the state");
    let mut reference = StateHarness::open(other.path()).expect("open the state");
    for event in events {
        let next = replica.next();
        match event {
            Event::Apply(count) => replica.apply(author.entries(next..next + count)).await,
            Event::Reopen { flushed } => {
                replica = replica.reopened(directory.path(), *flushed).await;
                assert!(
                    !flushed || replica.next() == next,
                    "flushed entries must survive a restart"
                );
            }
            Event::TakeSnapshot => drop(replica.snapshot().await),
            Event::Compact(count) => {
                let reader = replica.reader.clone();
                let (compacted, ()) = tokio::join!(
                    reader.compact(|| false),
                    replica.apply(author.entries(next..next + count))
                );
                compacted.expect("compact the state");
            }
            Event::Install(ahead) => {
                let from = reference.next();
                reference
                    .apply(author.entries(from..(next + ahead).max(from)))
                    .await;
                let snapshot = reference.snapshot().await;
                replica.install(&snapshot).await;
            }
        }
        // The reference catches up one entry at a time, and never restarts or installs a snapshot.
        let (to, from) = (replica.next(), reference.next());
        for index in from..to {
            reference.apply(author.entries(index..index + 1)).await;
        }
        // Otherwise the next event meets a state whose indexes are still to be built.
        if replica.next().is_multiple_of(2) {
            check_indexes(&replica.reader).await;
        }
        if let Some(last) = replica.reader.applied() {
            assert_eq!(
                Some(replica.hash()),
                reference.reader.hash_at(last.index),
                "after {event:?}, at {}",
                last.index
            );
        }
    }
    check_indexes(&replica.reader).await;
    let (index, scanned) = replica.reader.scan_hash().await.expect("read the state");
    assert_eq!(replica.next(), index + u64::from(replica.next() > 0));
    assert_eq!(
        scanned,
        replica.hash(),
        "the rows on disk must match the incremental hash"
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]
    #[test]
    fn replicas_converge_regardless_of_history(seed: u64, events in events()) {
        runtime().block_on(replay(LogGenerator { seed }, &events));
    }
}

/// Ensures that the states compared by the tests above have rows in every table.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prelude_fills_every_table() {
    let directory = tempfile::tempdir().unwrap();
    let mut stage = StateHarness::open(directory.path()).unwrap();
    let entries = prelude().len() as u64 + 1;
    stage
        .apply(LogGenerator { seed: 1 }.entries(0..entries))
        .await;
    let counts = stage.reader.counts();
    for table in Table::ALL
        .into_iter()
        .filter(|table| *table != Table::SessionCommits)
    {
        let rows = counts.get(&table.number()).copied().unwrap_or(0);
        assert!(rows > 0, "{table:?} is empty: {counts:?}");
    }
}
