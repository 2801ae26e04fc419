use std::sync::Arc;

use base::erased;
use cluster::node::Options;
use cluster::proto::command::Kind;
use cluster::proto::hand_over::What;
use cluster::proto::{
    CancelTask, CreateSession, CreateTask, DeleteSession, HandOver, MoveSession, PutEngine,
    RegisterNode, SetNodeDraining,
};
use futures::FutureExt as _;
use stored_data::proposal::Proposal;
use tokio::task::JoinHandle;
use tonic::service::Routes;

use super::TenureEnd::*;
use super::*;

const PATIENCE: Duration = Duration::from_secs(60);
const SESSION: SessionId = SessionId([7; 16]);
const ENGINE: [u8; 32] = [1; 32];
const ALL: &[TenureEnd] = &[
    Deleted,
    Finished,
    Reset,
    Migrated,
    Moved,
    Reclaimed,
    Transferred,
    Draining,
    LeaseLost,
    Unreadable,
];

/// A cluster of one node, which has one session.
struct Node {
    cluster: Cluster,
    _directory: tempfile::TempDir,
}

impl Node {
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let options = Options {
            disk_free_min: 0,
            lease: Duration::from_secs(2),
            ..Options::single(directory.path().to_owned())
        };
        let cluster = Box::pin(Cluster::start(options)).await.unwrap();
        cluster.serve(Routes::default());
        cluster.member(deadline()).await.expect("the node starts");
        let lease_deadline = deadline();
        while !cluster.holds_lease() {
            assert!(
                std::time::Instant::now() < lease_deadline,
                "TIMEOUT waiting for a lease"
            );
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let node = Self {
            cluster,
            _directory: directory,
        };
        node.apply(Kind::PutEngine(PutEngine {
            id: ENGINE.to_vec(),
            ..PutEngine::default()
        }))
        .await;
        node.apply(Kind::CreateSession(CreateSession {
            session_id: SESSION.0.to_vec(),
            name: "app".to_owned(),
            engine_id: ENGINE.to_vec(),
            ..CreateSession::default()
        }))
        .await;
        node
    }

    async fn apply(&self, command: Kind) {
        let proposal = Proposal::internal(&self.cluster, command, deadline());
        let verdict = proposal.applied_locally().send().await.unwrap();
        verdict.result.expect("the command is accepted");
    }

    async fn record(&self) -> SessionRecord {
        let record = self.cluster.state().session(&SESSION.0).await;
        record.unwrap().unwrap()
    }

    async fn tenure(&self, ends: &'static [TenureEnd]) -> Arc<Tenure> {
        let record = self.record().await;
        Arc::new(Tenure::of_session(&self.cluster, SESSION, &record, ends))
    }
}

fn deadline() -> std::time::Instant {
    std::time::Instant::now() + PATIENCE
}

/// Lets the tenure read its row, so that only a notification can tell it of a later change.
async fn watch(tenure: &Arc<Tenure>) -> JoinHandle<TenureEnd> {
    let tenure = Arc::clone(tenure);
    let mut ended = async move { tenure.ended().await }.boxed();
    assert!(futures::poll!(&mut ended).is_pending());
    erased::spawn(ended)
}

async fn cause(watcher: JoinHandle<TenureEnd>) -> TenureEnd {
    let ended = tokio::time::timeout(PATIENCE, watcher).await;
    ended.expect("TIMEOUT waiting for the end").unwrap()
}

fn reset() -> Kind {
    Kind::MoveSession(MoveSession {
        session_id: SESSION.0.to_vec(),
        ..MoveSession::default()
    })
}

#[test]
fn each_change_of_a_row_has_its_causes() {
    let causes = |start: &Terms, change: fn(&mut Terms)| -> Vec<TenureEnd> {
        let mut now = start.clone();
        change(&mut now);
        let all = ALL.iter().copied();
        all.filter(|cause| now.shows(*cause, start, Some(1)))
            .collect()
    };
    let claimed = Terms {
        node: 1,
        incarnation: 1,
        ..Terms::default()
    };
    assert_eq!(causes(&claimed, |now| now.head = Some(HeapId([1; 32]))), []);
    assert_eq!(causes(&claimed, |now| now.reset_ms = 5), [Reset]);
    let migrate = |now: &mut Terms| (now.reset_ms, now.engine_id) = (5, vec![2]);
    assert_eq!(causes(&claimed, migrate), [Migrated]);
    assert_eq!(causes(&claimed, |now| now.node = 2), [Moved, Reclaimed]);
    assert_eq!(causes(&claimed, |now| now.incarnation = 2), [Reclaimed]);
    assert_eq!(causes(&Terms::default(), |now| now.node = 1), [Reclaimed]);
    assert_eq!(causes(&claimed, |now| now.owner.push('b')), [Transferred]);
}

#[test]
fn task_has_moved_only_while_it_runs_on_another_node() {
    let has_moved = |state: TaskState, owner_node| {
        let terms = Terms::of_task(&TaskRecord {
            state: state.into(),
            owner_node,
            ..TaskRecord::default()
        });
        assert!(!terms.has_finished);
        terms.shows(Moved, &terms, Some(1))
    };
    assert!(has_moved(TaskState::Running, 2));
    assert!(!has_moved(TaskState::Running, 1));
    assert!(!has_moved(TaskState::Waiting, 2));
    assert!(!has_moved(TaskState::Queued, 2));
}

#[tokio::test]
async fn holder_is_woken_by_the_first_change_that_it_has_chosen() {
    let node = Node::start().await;
    let of_anything = node.tenure(ALL).await;
    let of_owner = node.tenure(&[Transferred]).await;
    let of_existence = node.tenure(&[Deleted]).await;
    let anything = watch(&of_anything).await;
    let owner = watch(&of_owner).await;
    let existence = watch(&of_existence).await;
    assert_eq!(of_anything.check().await, None);

    node.apply(reset()).await;
    assert_eq!(cause(anything).await, Reset);
    assert_eq!(of_owner.check().await, None);

    node.apply(Kind::HandOver(HandOver {
        what: Some(What::SessionId(SESSION.0.to_vec())),
        owner: "bob".to_owned(),
    }))
    .await;
    assert_eq!(cause(owner).await, Transferred);
    assert_eq!(of_anything.check().await, Some(Reset), "it is listed first");

    node.apply(Kind::DeleteSession(DeleteSession {
        session_id: SESSION.0.to_vec(),
        ..DeleteSession::default()
    }))
    .await;
    assert_eq!(cause(existence).await, Deleted);
    assert_eq!(of_owner.check().await, None);
    node.cluster.shutdown().await;
}

#[tokio::test]
async fn last_head_follows_the_session_until_a_reset() {
    let node = Node::start().await;
    let earlier = SessionRecord {
        heap_id: vec![9; 32],
        ..node.record().await
    };
    let start = || Tenure::of_session(&node.cluster, SESSION, &earlier, ALL);
    let (before_reset, after_reset) = (start(), start());
    assert_eq!(before_reset.check().await, None);
    assert_eq!(before_reset.last_head(), None, "the session has no heap");
    node.apply(reset()).await;
    assert_eq!(after_reset.ended().await, Reset);
    assert_eq!(after_reset.last_head(), Some(HeapId([9; 32])));
    node.cluster.shutdown().await;
}

#[tokio::test]
async fn tenure_of_a_task_ends_with_the_task() {
    let node = Node::start().await;
    node.apply(Kind::CreateTask(CreateTask {
        id: "task-1".to_owned(),
        code: "1".to_owned(),
        attempts_max: 1,
        ..CreateTask::default()
    }))
    .await;
    let record = node.cluster.state().task("task-1").await.unwrap().unwrap();
    let finished = watch(&Arc::new(Tenure::of_task(&node.cluster, &record, ALL))).await;
    node.apply(Kind::CancelTask(CancelTask {
        id: record.id,
        ..CancelTask::default()
    }))
    .await;
    assert_eq!(cause(finished).await, Finished);
    node.cluster.shutdown().await;
}

#[tokio::test]
async fn drain_ends_a_tenure_but_fails_no_check() {
    let node = Node::start().await;
    let tenure = node.tenure(ALL).await;
    let drained = watch(&tenure).await;
    node.apply(Kind::SetNodeDraining(SetNodeDraining {
        node: node.cluster.node().unwrap(),
        draining: true,
    }))
    .await;
    assert_eq!(cause(drained).await, Draining);
    assert_eq!(tenure.check().await, None);
    node.cluster.shutdown().await;
}

#[tokio::test]
async fn lost_lease_counts_only_if_there_is_another_node() {
    let (single, of_two) = tokio::join!(Node::start(), Node::start());
    of_two
        .apply(Kind::RegisterNode(RegisterNode {
            name: "other".to_owned(),
            directory_id: vec![2; 16],
            ..RegisterNode::default()
        }))
        .await;
    let alone = single.tenure(&[LeaseLost]).await;
    let tenure = of_two.tenure(&[LeaseLost]).await;
    // Nothing renews the lease of a stopped node.
    for node in [&single, &of_two] {
        node.cluster.shutdown().await;
    }
    let lost = async {
        single.cluster.lease_lost().await;
        of_two.cluster.lease_lost().await;
    };
    tokio::time::timeout(PATIENCE, lost).await.unwrap();
    assert_eq!(alone.cause_in_node(), None);
    assert_eq!(cause(watch(&tenure).await).await, LeaseLost);
}
