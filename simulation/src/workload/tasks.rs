//! Creates tasks, and executes those that the real scheduler assigns. Checks that each has exactly one result.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::leader::Load;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::{CreateTask, FinishTask, Reason, TaskState};
use cluster::state::StateReader;

use super::{Client, WriteResult, unique_number, write};
use crate::plan::pick;
use crate::rare_paths::RarePath;
use crate::trace;

const PROPERTY: &str = "one result for each task";
const SLOTS: u32 = 8;
/// More attempts than a seed can lose.
const ATTEMPTS_MAX: u32 = 100;
const POLL_PERIOD: Duration = Duration::from_millis(100);

#[derive(Default)]
struct History {
    /// When each task's creation was acknowledged.
    created_ms: BTreeMap<String, u64>,
    /// The fence of the attempt whose result was recorded. It is also the attempt's report.
    results: BTreeMap<String, u64>,
}

thread_local! {
    static HISTORY: RefCell<History> = RefCell::default();
}

fn record_result(id: &str, fence: u64) {
    let first =
        HISTORY.with_borrow_mut(|history| *history.results.entry(id.to_owned()).or_insert(fence));
    if first != fence {
        trace::violate(
            PROPERTY,
            format_args!("{id} has the results of the attempts {first} and {fence}"),
        );
    }
}

pub async fn create_loop(cluster: Cluster, mut client: Client) {
    while client.pause(6).await {
        let id = format!("task-{}", unique_number());
        let command = CreateTask {
            id: id.clone(),
            code: "1".to_owned(),
            attempts_max: ATTEMPTS_MAX,
            ..CreateTask::default()
        };
        let result = write(&cluster, Kind::CreateTask(command), client.timeout()).await;
        trace::note(format_args!("create {id}: {result:?}"));
        if matches!(result, WriteResult::Applied(..)) {
            trace::count_operation("tasks created");
            HISTORY.with_borrow_mut(|history| history.created_ms.insert(id, trace::now_ms()));
        }
    }
}

pub async fn execute_loop(cluster: Cluster, node: u64, mut client: Client) {
    cluster.set_load(Load {
        task_slots: SLOTS,
        ..Load::default()
    });
    let mut started = BTreeSet::new();
    loop {
        tokio::time::sleep(POLL_PERIOD).await;
        for (id, fence) in cluster.state().assigned_tasks(node, cluster.incarnation()) {
            if started.insert(fence) {
                let duration = Duration::from_millis(pick(&mut client.rng, &[1, 100, 600]));
                tokio::spawn(execute(cluster.clone(), id, fence, duration));
            }
        }
    }
}

/// An attempt never checks its lease, so only the fence stops one that has been replaced.
async fn execute(cluster: Cluster, id: Arc<str>, fence: u64, duration: Duration) {
    tokio::time::sleep(duration).await;
    let command = FinishTask {
        id: id.to_string(),
        fence,
        succeeded: true,
        report: fence.to_string().into_bytes(),
        ..FinishTask::default()
    };
    loop {
        let result = write(
            &cluster,
            Kind::FinishTask(command.clone()),
            Duration::from_secs(3),
        )
        .await;
        trace::note(format_args!("finish {id} with fence {fence}: {result:?}"));
        match result {
            WriteResult::Applied(..) => {
                trace::count_operation("task results");
                return record_result(&id, fence);
            }
            WriteResult::Refused(Reason::Fenced | Reason::TaskFenced, _) => {
                return trace::reach(RarePath::StaleTaskResultRefused);
            }
            WriteResult::Refused(..) => return,
            WriteResult::NotWritten(_) | WriteResult::Unknown => {
                tokio::time::sleep(POLL_PERIOD).await
            }
        }
    }
}

/// Checks the tasks that were created before `read_ms`, and returns whether all of them have finished.
pub async fn audit(state: &StateReader, read_ms: u64) -> bool {
    let created = HISTORY.with_borrow(|history| history.created_ms.clone());
    for (id, _) in created
        .iter()
        .filter(|(_, created_ms)| **created_ms < read_ms)
    {
        let Some(task) = state.task(id).await.expect("the state is readable") else {
            trace::violate(
                PROPERTY,
                format_args!("the acknowledged {id} does not exist"),
            );
            return false;
        };
        if task.state() != TaskState::Succeeded {
            trace::note(format_args!(
                "audit: {id} is {:?} on node {}",
                task.state(),
                task.owner_node
            ));
            return false;
        }
        if task.attempts > 1 {
            trace::reach(RarePath::TaskReassigned);
        }
        record_result(
            id,
            serde_json::from_slice(&task.report).expect("a report is a number"),
        );
    }
    true
}
