//! Tests that each query of the local indexes agrees with a scan of the rows.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use base::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::{self, SessionRecord, TaskRecord, TaskState};
use cluster::state::{
    EngineCounts, LEVEL, PAGE_ROWS_MAX, SessionMatch, SessionScan, SessionSearch, StateReader,
    TaskTerm,
};

use super::generator::{LogGenerator, prelude};
use super::harness::StateHarness;
use crate::rng::SeededRng;

async fn all_sessions(state: &StateReader) -> Vec<(SessionRecord, u64)> {
    let mut sessions = Vec::new();
    let mut after = None;
    loop {
        let all = Name::from_stored("");
        let page = state
            .sessions(&all, after.as_ref(), PAGE_ROWS_MAX)
            .await
            .expect("read the sessions");
        for session in page.rows {
            let head = state.commit(&session.heap_id).await.expect("read the head");
            after = Some(Name::from_stored(&session.name));
            let used_ms = session.last_used_ms(head.as_ref());
            sessions.push((session, used_ms));
        }
        if !page.more {
            return sessions;
        }
    }
}

async fn scanned_names(state: &StateReader, mut scan: SessionScan) -> Vec<String> {
    let mut names = Vec::new();
    while let Some(page) = scan.next(state).await.expect("read the index") {
        names.extend(page.iter().map(|name| name.as_stored().to_owned()));
    }
    names.sort();
    names
}

/// Pages through a search, and compares it with a filter over all sessions.
async fn check_search(
    state: &StateReader,
    sessions: &[(SessionRecord, u64)],
    mut search: SessionSearch,
) {
    let mut expected = Vec::new();
    for (session, used_ms) in sessions {
        let name = Name::from_stored(&session.name);
        let labels = session
            .labels
            .iter()
            .map(|(label, value)| format!(" {label}={value}"));
        let text = (name.plain().to_owned() + &labels.collect::<String>()).to_lowercase();
        if search
            .owner
            .as_ref()
            .is_none_or(|owner| owner == name.owner())
            && name.plain().starts_with(&search.prefix)
            && search
                .labels
                .iter()
                .all(|(label, value)| session.labels.get(label) == Some(value))
            && search
                .text
                .to_lowercase()
                .split_whitespace()
                .all(|word| text.contains(word))
        {
            expected.push((name, *used_ms));
        }
    }
    expected.sort_by_key(|(name, used_ms)| {
        (
            search.is_recent_first.then_some(Reverse(*used_ms)),
            !name.owner().is_empty(),
            name.clone(),
        )
    });
    let limit = 1 + expected.len() / 3;
    let mut found: Vec<SessionMatch> = Vec::new();
    loop {
        let page = state
            .search_sessions(search.clone(), limit)
            .await
            .expect("search");
        let is_last = page.len() < limit;
        found.extend(page);
        search.after = found.last().cloned();
        if is_last {
            break;
        }
    }
    let found: Vec<_> = found
        .into_iter()
        .map(|session| (session.name, session.used_ms))
        .collect();
    assert!(
        found == expected,
        "{search:?}: {} found, {} expected",
        found.len(),
        expected.len()
    );
}

fn is_live(task: &TaskRecord) -> bool {
    use TaskState::{Queued, Running, Scheduled, Waiting};
    matches!(task.state(), Queued | Running | Scheduled | Waiting)
}

/// Compares the indexes of a small state with its rows.
pub async fn check_indexes(state: &StateReader) {
    let sessions = all_sessions(state).await;
    for is_recent_first in [false, true] {
        let search = SessionSearch {
            is_recent_first,
            ..SessionSearch::default()
        };
        check_search(state, &sessions, search).await;
    }
    let can_expire = sessions
        .iter()
        .map(|(session, _)| session)
        .filter(|session| {
            session.idle_secs > 0 && session.agent.is_empty() && session.waiting_tasks.is_empty()
        });
    let can_expire: Vec<_> = can_expire.map(|session| session.name.clone()).collect();
    assert_eq!(
        scanned_names(state, SessionScan::expired(u64::MAX)).await,
        can_expire
    );

    let commits = state
        .commits(&[], PAGE_ROWS_MAX)
        .await
        .expect("read the commits")
        .rows;
    let tasks = state
        .tasks(None, PAGE_ROWS_MAX)
        .await
        .expect("read the tasks")
        .rows;
    let tags = state
        .tags(&Name::from_stored(""), None, PAGE_ROWS_MAX)
        .await
        .expect("read the tags")
        .rows;
    for engine in state.known_engines().all() {
        let id = &engine.id;
        let own: Vec<_> = sessions
            .iter()
            .map(|(session, _)| session.clone())
            .filter(|session| session.engine_id == *id)
            .collect();
        let is_own = |heap: &Vec<u8>| {
            commits
                .iter()
                .any(|commit| commit.heap_id == *heap && commit.engine_id == *id)
        };
        let programs = tasks
            .iter()
            .filter(|task| is_live(task))
            .filter_map(|task| task.program.as_ref());
        let expected = EngineCounts {
            sessions: own.len() as u64,
            tags: tags.iter().filter(|tag| is_own(&tag.heap_id)).count() as u64,
            programs: programs.filter(|program| program.engine_id == *id).count() as u64,
        };
        assert_eq!(state.engine_counts(id).await.expect("count"), expected);
        assert_eq!(
            state
                .engine_sessions(id, None, PAGE_ROWS_MAX)
                .await
                .expect("list")
                .rows,
            own
        );
    }

    let mut newest = tasks.clone();
    newest.sort_by_key(|task| (Reverse(task.created_ms), task.id.clone()));
    for task in &tasks {
        let session = Name::from_stored(&task.session);
        let terms = [TaskTerm::Owner(&task.owner), TaskTerm::Session(&session)];
        let of_owner: Vec<_> = newest
            .iter()
            .filter(|other| other.owner == task.owner)
            .cloned()
            .collect();
        assert_eq!(
            state
                .tasks_with(&terms[..1], None, PAGE_ROWS_MAX)
                .await
                .expect("list")
                .rows,
            of_owner
        );
        let terms = if task.session.is_empty() {
            [TaskTerm::State(task.state()); 2]
        } else {
            terms
        };
        assert!(
            state
                .tasks_with(&terms, None, PAGE_ROWS_MAX)
                .await
                .expect("list")
                .rows
                .contains(task)
        );
    }

    let mut times: Vec<_> = commits
        .iter()
        .map(|commit| (commit.committed_ms, commit.heap_id.clone()))
        .collect();
    times.sort();
    assert_eq!(
        state
            .commits_between(0..u64::MAX, None)
            .await
            .expect("list")
            .rows,
        times
    );
    for commit in &commits {
        let heap = &commit.heap_id;
        let children = commits.iter().filter(|child| child.parent == *heap);
        let children: Vec<_> = children.map(|child| child.heap_id.clone()).collect();
        assert_eq!(
            state.heap_children(heap, None).await.expect("list").rows,
            children
        );
        let has_fork = sessions.iter().any(|(session, _)| {
            session.heap_id == *heap && session.id != commit.session_id && session.agent.is_empty()
        });
        let holders = state
            .heap_holders(heap.clone())
            .await
            .expect("read the holders");
        assert_eq!(holders.has_session, has_fork);
        assert_eq!(holders.has_tag, tags.iter().any(|tag| tag.heap_id == *heap));
        assert!(holders.has_task || tasks.iter().all(|task| task.heap_id != *heap));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn indexes_agree_with_the_rows_after_every_entry() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    for entry in (LogGenerator { seed: 7 }).entries(0..prelude().len() as u64 + 100) {
        state.apply(vec![entry]).await;
        check_indexes(&state.reader).await;
    }
}

async fn create_sessions(
    state: &mut StateHarness,
    rng: &mut SeededRng,
    numbers: std::ops::Range<u64>,
) {
    for number in numbers {
        let owner = ["", "alice", "bob"][rng.below(3) as usize];
        let labels = [
            ("user".to_owned(), format!("User{}", rng.below(100))),
            ("tier".to_owned(), rng.below(2).to_string()),
        ];
        let create = proto::CreateSession {
            name: Name::new(owner, &format!("Chat-{}-{number}", rng.below(10)))
                .as_stored()
                .to_owned(),
            session_id: u128::from(number + 1000).to_le_bytes().to_vec(),
            labels: labels.into(),
            idle_secs: rng.below(3),
            ..super::commands::create_session(0, 0)
        };
        let command = proto::Command {
            time_ms: 1 + rng.below(2000),
            level: LEVEL,
            owner: owner.to_owned(),
            kind: Some(Kind::CreateSession(proto::CreateSession {
                heap_id: Vec::new(),
                ..create
            })),
            ..proto::Command::default()
        };
        state.apply_command(&command).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn searches_are_complete_while_an_installed_snapshot_is_indexed() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut leader = StateHarness::open(directories[0].path()).unwrap();
    let mut rng = SeededRng::new(11);
    leader
        .apply(LogGenerator { seed: 1 }.entries(0..prelude().len() as u64 + 1))
        .await;
    create_sessions(&mut leader, &mut rng, 0..1800).await;
    let mut state = StateHarness::open(directories[1].path()).unwrap();
    state.install(&leader.snapshot().await).await;
    assert!(!state.reader.has_list_indexes());
    assert_eq!(state.reader.operations()[0].name, "building the indexes");
    let reader = state.reader.clone();
    let (built, ()) = tokio::join!(
        reader.build_indexes(),
        create_sessions(&mut state, &mut rng, 1800..2100)
    );
    built.unwrap();
    assert_eq!(reader.operations(), []);

    let sessions = all_sessions(&reader).await;
    assert!(sessions.len() >= 2100, "{}", sessions.len());
    for _ in 0..60 {
        let mut labels = BTreeMap::new();
        if rng.once_in(3) {
            labels.insert("user".to_owned(), format!("User{}", rng.below(110)));
        }
        if rng.once_in(3) {
            labels.insert("tier".to_owned(), rng.below(2).to_string());
        }
        let search = SessionSearch {
            owner: [None, Some(""), Some("bob")][rng.below(3) as usize].map(str::to_owned),
            prefix: ["", "", "Chat-3", "chat"][rng.below(4) as usize].to_owned(),
            text: ["", "", "CHAT-4 tier=1", "user=user7"][rng.below(4) as usize].to_owned(),
            labels,
            is_recent_first: rng.once_in(2),
            after: None,
        };
        check_search(&reader, &sessions, search).await;
    }
    let names = |keep: &dyn Fn(&SessionRecord, u64) -> bool| -> Vec<String> {
        let kept = sessions
            .iter()
            .filter(|(session, used_ms)| keep(session, *used_ms));
        kept.map(|(session, _)| session.name.clone()).collect()
    };
    assert_eq!(
        scanned_names(&reader, SessionScan::last_used(100..=1900)).await,
        names(&|_, used_ms| (100..=1900).contains(&used_ms))
    );
    assert_eq!(
        scanned_names(&reader, SessionScan::expired(3500)).await,
        names(
            &|session, used_ms| session.idle_secs > 0 && used_ms + 1000 * session.idle_secs < 3500
        )
    );
}
