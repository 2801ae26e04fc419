//! Tests that each heap's reference count matches a full recount, for any log.

use std::collections::BTreeMap;

use base::names::Name;
use cluster::proto::TaskState;
use cluster::state::StateReader;
use proptest::prelude::*;

use super::commands::id;
use super::generator::{LogGenerator, prelude};
use super::harness::StateHarness;

/// Upper bound of the heap numbers used in generated logs.
const HEAPS: u64 = 52;
const ROWS_MAX: usize = 1000;

/// Counts the references to each heap from commits, sessions, tags, tasks, agents and templates.
async fn recount_references(reader: &StateReader) -> BTreeMap<Vec<u8>, u64> {
    let mut named = Vec::new();
    for heap in (0..HEAPS).map(id) {
        let commit = reader.commit(&heap).await.expect("read the state");
        named.extend(commit.map(|commit| commit.parent));
    }
    let sessions = reader
        .sessions(&Name::from_stored(""), None, ROWS_MAX)
        .await
        .expect("read the state");
    named.extend(sessions.rows.into_iter().map(|session| session.heap_id));
    let tags = reader
        .tags(&Name::from_stored(""), None, ROWS_MAX)
        .await
        .expect("read the state");
    named.extend(tags.rows.into_iter().map(|tag| tag.heap_id));
    let tasks = reader.tasks(None, ROWS_MAX).await.expect("read the state");
    for task in tasks.rows {
        let live = [
            TaskState::Scheduled,
            TaskState::Queued,
            TaskState::Running,
            TaskState::Waiting,
        ];
        if live.contains(&task.state()) {
            named.push(task.parent_heap);
        }
        named.push(task.heap_id);
        named.extend(
            task.program
                .into_iter()
                .flat_map(|it| [it.heap_id, it.earlier_heap]),
        );
    }
    let agents = reader.newest_agents(None, None, ROWS_MAX).await;
    for agent in agents.expect("read the state").rows {
        for number in 1..=agent.events {
            let event = reader.agent_event(&agent.id, number).await;
            named.extend(event.expect("read the state").map(|it| it.heap_id));
        }
        named.extend([agent.base_heap, agent.history_heap]);
    }
    named.extend(reader.templates().all().map(|it| it.heap_id.clone()));
    let mut counts = BTreeMap::new();
    for heap in named {
        *counts.entry(heap).or_default() += 1;
    }
    counts
}

pub async fn check(reader: &StateReader) -> u64 {
    super::history::check(reader).await;
    let counts = recount_references(reader).await;
    let mut referred = 0;
    for heap in (0..HEAPS).map(id) {
        let Some(commit) = reader.commit(&heap).await.expect("read the state") else {
            assert_eq!(
                counts.get(&heap),
                None,
                "heap {heap:?} is referenced but was deleted"
            );
            continue;
        };
        let count = counts.get(&heap).copied().unwrap_or_default();
        assert_eq!(commit.references, count, "reference count of {heap:?}");
        assert_eq!(
            commit.loose_ms > 0,
            count == 0,
            "unreferenced marker of {heap:?}"
        );
        let tags = reader
            .heap_tags(&heap, &Name::from_stored(""), None, ROWS_MAX)
            .await
            .expect("read the state");
        assert!(tags.rows.iter().all(|tag| tag.heap_id == heap));
        referred += count;
    }
    referred
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn heap_reference_counts_match_recount(seed in any::<u64>(), length in 1_u64..600) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).build();
        runtime.expect("build the runtime").block_on(async {
            let directory = tempfile::tempdir().expect("create a temporary directory");
            let mut stage = StateHarness::open(directory.path()).expect("open the state");
            let author = LogGenerator { seed };
            let prelude = prelude().len() as u64;
            stage.apply(author.entries(0..prelude + 1)).await;
            assert!(check(&stage.reader).await > 0, "the prelude must reference heaps");
            stage.apply(author.entries(prelude + 1..prelude + 1 + length)).await;
            check(&stage.reader).await;
        });
    }
}
