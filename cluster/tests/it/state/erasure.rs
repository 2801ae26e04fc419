//! Tests of erasure: its plans, its fence and its progress.

use base::names::Name;
use cluster::proto::{self, ErasurePhase, ErasureStep, ErasureTarget, command::Kind};
use cluster::state::{LEVEL_MIN, Table};
use prost::Message as _;

use super::commands::{claim, commit, create, create_session, id, register};
use super::generator::{LogGenerator, prelude};
use super::golden::hex;
use super::harness::StateHarness;
use super::references;

/// The generated entries that add three nodes, a tag, an engine and two blobs.
const SETUP_ENTRIES: u64 = 13;

struct Fixture {
    state: StateHarness,
    _directory: tempfile::TempDir,
}

impl Fixture {
    async fn new(seed: u64, entries: u64) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut state = StateHarness::open(directory.path()).expect("open the state");
        state.apply(LogGenerator { seed }.entries(0..entries)).await;
        Self {
            state,
            _directory: directory,
        }
    }

    async fn apply_from(&mut self, node: Option<u64>, owner: &str, kind: Kind) {
        let sequence = 1000 + self.state.next();
        let command = proto::Command {
            level: LEVEL_MIN,
            // All generated import pins have expired by then.
            time_ms: 1 << 50,
            owner: owner.to_owned(),
            origin: node.map(|node| proto::Origin {
                node,
                incarnation: 1,
                sequence,
                settled_below: sequence,
            }),
            kind: Some(kind),
            ..Default::default()
        };
        self.state.apply_command(&command).await;
    }

    async fn apply(&mut self, kind: Kind) {
        self.apply_from(None, "", kind).await;
    }

    async fn latest(&self) -> proto::ErasureRecord {
        let mut records = self.state.reader.erasures().await.expect("read the state");
        records.pop().expect("an erasure")
    }

    /// Begins an erasure and deletes its rows. Each plan is abandoned after `rows_per_plan` rows.
    async fn delete(&mut self, target: ErasureTarget, rows_per_plan: usize) {
        let reader = self.state.reader.clone();
        let target = reader.plan_erasure(target).await.expect("a plan").target;
        self.apply(begin(target.clone())).await;
        let erasure = self.latest().await.id;
        for _ in 0..1000 {
            let plan = reader.plan_erasure(target.clone()).await.expect("a plan");
            let Some(mut command) = plan.commands(erasure).into_iter().next() else {
                return;
            };
            command.rows.truncate(rows_per_plan);
            self.apply(Kind::EraseRows(command)).await;
        }
        panic!("the erasure of {target:?} does not end");
    }

    /// Whether a tag that eve writes through a node is stored.
    async fn accepts_write(&mut self, node: u64) -> bool {
        let name = Name::new("eve", &self.state.next().to_string());
        self.apply_from(Some(node), "eve", put_tag(&name)).await;
        self.state
            .reader
            .tag(&name)
            .await
            .expect("read the state")
            .is_some()
    }

    fn row_counts(&self) -> Vec<(Table, u64)> {
        let counts = self.state.reader.counts();
        let tables = Table::ALL.into_iter().filter(|table| *table != Table::Meta);
        tables
            .map(|table| (table, counts.get(&table.number()).copied().unwrap_or(0)))
            .collect()
    }
}

fn put_tag(name: &Name) -> Kind {
    Kind::PutTag(proto::PutTag {
        name: name.as_stored().to_owned(),
        value: b"1".to_vec(),
        ..Default::default()
    })
}

fn begin(target: ErasureTarget) -> Kind {
    Kind::BeginErasure(proto::BeginErasure {
        target: Some(target),
        counts: None,
    })
}

fn advance(from: ErasurePhase) -> Kind {
    Kind::AdvanceErasure(proto::AdvanceErasure {
        id: 1,
        from: from.into(),
        retained: None,
    })
}

fn confirm(step: ErasureStep, node: u64, clean_index: u64) -> Kind {
    Kind::ConfirmErasure(proto::ConfirmErasure {
        id: 1,
        step: step.into(),
        node,
        clean_index,
        bucket_is_versioned: false,
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owner_leaves_no_row() {
    let mut fixture = Fixture::new(1, SETUP_ENTRIES).await;
    let before = fixture.row_counts();
    let stored = |name: &str| Name::new("eve", name).as_stored().to_owned();
    let fence = fixture.state.next();
    for kind in [
        Kind::ClaimSession(proto::ClaimSession {
            name: stored("s"),
            ..claim(0, 1)
        }),
        Kind::CommitHeap(commit(fence, 1, 0)),
        Kind::CommitHeap(commit(fence, 2, 1)),
        Kind::DeleteSession(proto::DeleteSession {
            session_id: id(0),
            keeps_left: true,
            ..Default::default()
        }),
        Kind::CreateSession(proto::CreateSession {
            name: stored("fork"),
            ..create_session(1, 1)
        }),
        Kind::CreateAgent(proto::CreateAgent {
            id: "agent".to_owned(),
            session_id: id(1),
            ..Default::default()
        }),
        Kind::PutTemplate(proto::PutTemplate {
            name: stored("t"),
            heap_id: id(1),
            ..Default::default()
        }),
        Kind::CreateTask(create(1)),
        put_tag(&Name::new("eve", "tag")),
    ] {
        let previous = fixture.row_counts();
        fixture.apply_from(None, "eve", kind.clone()).await;
        assert_ne!(fixture.row_counts(), previous, "refused: {kind:?}");
    }
    fixture.delete(ErasureTarget::of_owner("eve"), 1).await;
    assert_eq!(fixture.row_counts(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_plans_delete_the_same_rows() {
    for seed in 0..4 {
        let mut results = Vec::new();
        for rows_per_plan in [1, usize::MAX] {
            let mut fixture = Fixture::new(seed, prelude().len() as u64 + 1 + 100 * seed).await;
            let before = fixture.row_counts();
            for number in 0..7 {
                let name = Name::new("", &format!("session-{number}"));
                let task = ErasureTarget::of_task("", &format!("task-{number}"));
                fixture.delete(task, rows_per_plan).await;
                fixture
                    .delete(ErasureTarget::of_session(&name), rows_per_plan)
                    .await;
                assert_eq!(
                    fixture.state.reader.session_by_name(&name).await.unwrap(),
                    None,
                    "seed {seed}"
                );
            }
            references::check(&fixture.state.reader).await;
            assert_ne!(fixture.row_counts(), before, "seed {seed}");
            results.push(fixture.row_counts());
        }
        assert_eq!(results[0], results[1], "seed {seed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_write_repeats_the_cleaning() {
    let mut fixture = Fixture::new(1, SETUP_ENTRIES).await;
    for owner in ["eve", "eve", ""] {
        fixture.apply(begin(ErasureTarget::of_owner(owner))).await;
    }
    assert_eq!(fixture.latest().await.id, 1);
    assert!(!fixture.accepts_write(1).await);
    for kind in [
        advance(ErasurePhase::Deleting),
        confirm(ErasureStep::Caches, 1, 0),
        confirm(ErasureStep::Caches, 2, 0),
        advance(ErasurePhase::Evicting),
        advance(ErasurePhase::Collecting),
        register(4),
    ] {
        fixture.apply(kind).await;
    }
    let first = fixture.latest().await.clean_index;
    for node in [1, 3] {
        fixture.apply(confirm(ErasureStep::Disk, node, first)).await;
    }
    assert!(fixture.accepts_write(1).await);
    assert_eq!(fixture.latest().await.pending_disks, [2, 3, 4]);

    assert!(!fixture.accepts_write(3).await);
    for kind in [
        confirm(ErasureStep::Caches, 3, 0),
        advance(ErasurePhase::Collecting),
        confirm(ErasureStep::Disk, 2, first),
        Kind::RemoveNode(proto::RemoveNode { node: 4 }),
    ] {
        fixture.apply(kind).await;
    }
    let record = fixture.latest().await;
    assert_eq!(record.pending_disks, [1, 2, 3]);
    assert_eq!(record.removed_nodes, ["n4"]);
    for node in 1..=3 {
        fixture
            .apply(confirm(ErasureStep::Disk, node, record.clean_index))
            .await;
    }
    assert_eq!(fixture.latest().await.phase(), ErasurePhase::Cleaning);
    fixture
        .apply(confirm(ErasureStep::Bucket, 0, record.clean_index))
        .await;
    assert_eq!(fixture.latest().await.phase(), ErasurePhase::Done);
    assert!(fixture.accepts_write(3).await);
}

#[test]
fn encoding_is_stable() {
    let rows = proto::EraseRows {
        id: 1,
        marks: vec![vec![7]],
        rows: vec![vec![8]],
    };
    for (kind, expected) in [
        (
            begin(ErasureTarget::of_task("a", "t")),
            "c2110a0a0808031201612a0174",
        ),
        (Kind::EraseRows(rows), "ca110808011201071a0108"),
        (advance(ErasurePhase::Evicting), "d2110408011002"),
        (confirm(ErasureStep::Disk, 3, 4), "da11080801100218032004"),
    ] {
        let command = proto::Command {
            kind: Some(kind),
            ..Default::default()
        };
        assert_eq!(hex(&command.encode_to_vec()), expected);
    }
}
