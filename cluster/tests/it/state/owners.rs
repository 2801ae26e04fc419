//! Tests that each owner's usage counters match a full recount, and that quotas are never exceeded.

use base::names::Name;
use cluster::command::Command;
use cluster::proto::command::Kind;
use cluster::proto::hand_over::What;
use cluster::proto::{self, KeyRole, OwnerRecord, Quota, TaskState};
use cluster::state::{LEVEL_MIN, StateReader};
use cluster::types::{Entry, EntryPayload};
use proptest::prelude::*;
use prost::Message as _;

use super::commands::{claim, commit, create, create_session, hash, id};
use super::generator::{LogGenerator, log_id};
use super::harness::StateHarness;
use crate::rng::SeededRng;

/// Number of initial entries, which set up live nodes 1 to 3, an engine and some blobs.
const PRELUDE: u64 = 13;
const ALL_OWNERS: [&str; 3] = ["", "eve", "team:data"];
const ROWS_MAX: usize = 1000;
const SESSIONS_MAX: u64 = 3;

struct OwnerFixture {
    stage: StateHarness,
    _directory: tempfile::TempDir,
}

impl OwnerFixture {
    async fn new() -> Self {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let mut stage = StateHarness::open(directory.path()).expect("open the state");
        stage
            .apply(LogGenerator { seed: 11 }.entries(0..PRELUDE))
            .await;
        Self {
            stage,
            _directory: directory,
        }
    }

    /// Applies a command for `owner` and returns its log index.
    async fn apply(&mut self, owner: &str, kind: Kind) -> u64 {
        let index = self.stage.next();
        let command = proto::Command {
            time_ms: 1_800_000_000_000 + index,
            level: LEVEL_MIN,
            owner: owner.to_owned(),
            quota: Some(Quota {
                sessions: Some(SESSIONS_MAX),
                ..Quota::default()
            }),
            kind: Some(kind),
            ..proto::Command::default()
        };
        let entry = Entry {
            log_id: log_id(index),
            payload: EntryPayload::Normal(Command::encode(&command)),
        };
        self.stage.apply(vec![entry]).await;
        index
    }

    async fn session(&self, owner: &str, name: &str) -> Option<proto::SessionRecord> {
        let name = Name::new(owner, name);
        let found = self.stage.reader.session_by_name(&name).await;
        found.expect("read the state")
    }
}

/// Recomputes an owner's usage from the rows.
async fn recount_usage(reader: &StateReader, owner: &str) -> OwnerRecord {
    let prefix = Name::new(owner, "");
    let sessions = reader.sessions(&prefix, None, ROWS_MAX).await;
    let tags = reader.tags(&prefix, None, ROWS_MAX).await;
    let tasks = reader.tasks(None, ROWS_MAX).await.expect("read the state");
    let own: Vec<_> = tasks
        .rows
        .iter()
        .filter(|task| task.owner == owner)
        .collect();
    let listed = reader.newest_tasks_of(owner, None, ROWS_MAX).await;
    assert_eq!(listed.expect("read the state").rows.len(), own.len());
    let live = [TaskState::Scheduled, TaskState::Queued, TaskState::Running];
    let mut stored_bytes = own.iter().map(|task| task.stored_bytes).sum::<u64>();
    for tag in tags.expect("read the state").rows {
        stored_bytes += (tag.name.len() + tag.value.len()) as u64;
    }
    for heap in 0..64 {
        let commit = reader.commit(&id(heap)).await.expect("read the state");
        stored_bytes += commit.map_or(0, |commit| match commit.owner == owner {
            true => commit.stored_bytes,
            false => 0,
        });
    }
    OwnerRecord {
        owner: owner.to_owned(),
        sessions: sessions.expect("read the state").rows.len() as u64,
        tasks: own
            .iter()
            .filter(|task| live.contains(&task.state()))
            .count() as u64,
        stored_bytes,
    }
}

fn random_command(draws: &mut SeededRng, owner: &str) -> Kind {
    let (few, other) = (draws.below(8), draws.below(8));
    let name = |kind: &str, number| {
        Name::new(owner, &format!("{kind}-{number}"))
            .as_stored()
            .to_owned()
    };
    let given_to = ALL_OWNERS[draws.below(3) as usize].to_owned();
    match draws.below(12) {
        0 | 1 => Kind::ClaimSession(proto::ClaimSession {
            name: name("session", few),
            ..claim(few, 1)
        }),
        2 => Kind::CreateSession(proto::CreateSession {
            name: name("session", few),
            ..create_session(other, 0)
        }),
        3 => Kind::RenameSession(proto::RenameSession {
            session_id: id(few),
            name: name("session", other),
            replace: draws.once_in(2),
            keeps_left: true,
            closes_name: false,
        }),
        4 => Kind::DeleteSession(proto::DeleteSession {
            session_id: id(few),
            if_heap: None,
            keeps_left: true,
            closes_name: false,
        }),
        5 => Kind::PutTag(proto::PutTag {
            name: name("tag", few),
            value: vec![b'1'; 1 + other as usize],
            ..proto::PutTag::default()
        }),
        6 => Kind::DeleteTag(proto::DeleteTag {
            name: name("tag", few),
            if_version: None,
        }),
        7 => Kind::CreateTask(proto::CreateTask {
            idempotency_key: String::new(),
            request_digest: Vec::new(),
            ..create(few)
        }),
        8 => Kind::CancelTask(proto::CancelTask {
            id: format!("task-{few}"),
            ..Default::default()
        }),
        9 => Kind::DeleteTask(proto::DeleteTask {
            id: format!("task-{few}"),
            if_changed_ms: None,
        }),
        10 => Kind::CommitHeap(proto::CommitHeap {
            session_id: Vec::new(),
            idempotency_key: String::new(),
            request_digest: Vec::new(),
            ..commit(0, 16 + draws.below(16), 0)
        }),
        _ => Kind::HandOver(proto::HandOver {
            owner: given_to,
            what: Some(match draws.below(3) {
                0 => What::SessionId(id(few)),
                1 => What::Tag(name("tag", few)),
                _ => What::TaskId(format!("task-{few}")),
            }),
        }),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn owner_usage_matches_recount(seed in any::<u64>(), length in 1_u64..400) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).build();
        runtime.expect("build the runtime").block_on(async {
            let mut owned = OwnerFixture::new().await;
            let mut draws = SeededRng::new(seed);
            for _ in 0..length {
                let owner = ALL_OWNERS[draws.below(3) as usize];
                let kind = random_command(&mut draws, owner);
                owned.apply(owner, kind).await;
            }
            let all = |before_ms| Kind::CollectGarbage(proto::CollectGarbage {
                heaps_before_ms: before_ms,
                blobs_before_ms: before_ms,
                limit: 256,
            });
            owned.apply("", all(u64::MAX)).await;
            for owner in &ALL_OWNERS[1..] {
                let told = owned.stage.reader.owner(owner).await.expect("read the state");
                assert_eq!(told, recount_usage(&owned.stage.reader, owner).await);
            }
            let admins = owned.stage.reader.owner("").await.expect("read the state");
            assert_eq!(admins, OwnerRecord::default(), "the usage of admin must not be tracked");
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_are_exact_and_names_are_per_owner() {
    let mut owned = OwnerFixture::new().await;
    let wanted = |owner: &str, number: u64| {
        Kind::ClaimSession(proto::ClaimSession {
            name: Name::new(owner, &format!("s{number}"))
                .as_stored()
                .to_owned(),
            session_id: id(if owner.is_empty() { 20 } else { 0 } + number),
            ..claim(0, 1)
        })
    };
    for number in 0..=SESSIONS_MAX {
        owned.apply("eve", wanted("eve", number)).await;
        owned.apply("", wanted("", number)).await;
    }
    assert!(owned.session("eve", "s2").await.is_some());
    assert!(
        owned.session("eve", "s3").await.is_none(),
        "the session exceeds the quota"
    );
    assert!(
        owned.session("", "s3").await.is_some(),
        "admin has no quota"
    );
    assert_ne!(
        owned.session("eve", "s1").await,
        owned.session("", "s1").await
    );
    // An owner cannot create a session in another owner's namespace.
    owned.apply("team:data", wanted("eve", 3)).await;
    assert!(owned.session("eve", "s3").await.is_none());
    // Handing over a session frees quota, but is rejected if the new owner already uses the name.
    let given = |to: &str| {
        Kind::HandOver(proto::HandOver {
            what: Some(What::SessionId(id(1))),
            owner: to.to_owned(),
        })
    };
    owned.apply("", given("")).await;
    assert!(
        owned.session("eve", "s1").await.is_some(),
        "admin already has a session named s1"
    );
    owned.apply("", given("team:data")).await;
    assert!(owned.session("team:data", "s1").await.is_some());
    owned.apply("eve", wanted("eve", 3)).await;
    assert!(owned.session("eve", "s3").await.is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_is_found_by_hash_until_revoked() {
    let mut owned = OwnerFixture::new().await;
    let key = |number| {
        Kind::PutKey(proto::PutKey {
            name: "ci".to_owned(),
            hash: hash(number),
            owner: "team:data".to_owned(),
            role: KeyRole::User.into(),
            expires_ms: 0,
        })
    };
    owned.apply("", key(1)).await;
    // Repeating the key is a no-op, and a different key with the same name is rejected.
    owned.apply("", key(1)).await;
    owned.apply("", key(2)).await;
    let keys = owned.stage.reader.watch_keys();
    let hashed = |number| hash(number)[..].try_into().expect("32 bytes");
    let known = keys.borrow().get(&hashed(1)).cloned();
    assert_eq!(known.expect("the key is registered").owner, "team:data");
    assert!(keys.borrow().get(&hashed(2)).is_none());
    let snapshot = owned.stage.snapshot().await;
    let revoke = Kind::DeleteKey(proto::DeleteKey {
        name: "ci".to_owned(),
    });
    owned.apply("", revoke).await;
    assert!(keys.borrow().by_name().is_empty());
    // Installing a snapshot also loads its keys.
    let mut other = OwnerFixture::new().await;
    other.stage.install(&snapshot).await;
    assert_eq!(other.stage.reader.watch_keys().borrow().by_name().len(), 1);
}

#[test]
fn owner_command_encoding_is_stable() {
    let hex = |bytes: Vec<u8>| {
        let digits = bytes.iter().map(|byte| format!("{byte:02x}"));
        digits.collect::<String>()
    };
    let command = |kind| proto::Command {
        owner: "eve".to_owned(),
        quota: Some(Quota {
            sessions: Some(1),
            tasks: Some(2),
            stored_bytes: Some(3),
        }),
        level: 6,
        kind: Some(kind),
        ..proto::Command::default()
    };
    let key = Kind::PutKey(proto::PutKey {
        name: "k".to_owned(),
        hash: vec![7; 2],
        owner: "o".to_owned(),
        role: KeyRole::Admin.into(),
        expires_ms: 9,
    });
    let revoke = Kind::DeleteKey(proto::DeleteKey {
        name: "k".to_owned(),
    });
    let given = Kind::HandOver(proto::HandOver {
        what: Some(What::TaskId("t".to_owned())),
        owner: "o".to_owned(),
    });
    let head = "20062a036576653206080110021803";
    for (kind, rest) in [
        (key, "d2050e0a016b120207071a016f20032809"),
        (revoke, "da05030a016b"),
        (given, "e205061a017422016f"),
    ] {
        assert_eq!(hex(command(kind).encode_to_vec()), format!("{head}{rest}"));
    }
}
