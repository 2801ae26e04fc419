//! For each shared resource, one owner takes all that they can, and another owner is still served.
//!
//! `crates/common/src/fair_semaphore/DESIGN.md` lists the resources.

mod agents;
mod disk;
mod in_flight;
mod node;
mod peers;
mod runs;
mod tasks;
mod warm;

use super::AuthNode;
use super::person::Person;
use crate::cluster::fleet::Fleet;

/// A node and the clients of two owners.
struct Rivals {
    server: AuthNode,
    /// The owner `greedy`, who takes all that they can.
    greedy: Person,
    /// The owner `modest`, who must still be served.
    modest: Person,
}

impl Rivals {
    async fn start(flags: &[&str]) -> Self {
        Self::of(AuthNode::start(flags).await).await
    }

    async fn of(server: AuthNode) -> Self {
        let (greedy, modest) =
            tokio::join!(server.person("greedy", &[]), server.person("modest", &[]));
        Self {
            server,
            greedy,
            modest,
        }
    }
}

/// Returns an unstarted voter and compute node. The voter works on without the other, and does not mark it as down.
pub(super) fn voter_and_compute_node() -> Fleet {
    let mut fleet = Fleet::new();
    fleet.add("voter", &[]);
    let voter = fleet.members[0].endpoint();
    fleet.add("compute", &["--compute", "--join", &voter]);
    fleet.add_flags(&[
        "--auth=keys",
        "--node-lease-secs=300",
        "--verify-states=false",
    ]);
    fleet
}

/// Defines a test for each row. A case starts its [`Rivals`], takes all of the resource as `greedy`, and then uses it
/// as `modest`.
macro_rules! resources {
    ($($module:ident::$case:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $case() {
            Box::pin($module::$case()).await;
        }
    )*};
}

resources! {
    in_flight::unfinished_bodies,
    in_flight::bursts_of_large_bodies,
    in_flight::refusals_reach_clients_that_send_first,
    in_flight::unread_replies_of_runs,
    in_flight::unread_downloads,
    node::imports_and_uploads,
    node::open_streams,
    node::inspections_and_diffs,
    node::cpu_time_of_previews,
    node::legacy_sse_markdown_and_engine_exports,
    agents::project_copies_comparisons_and_file_views,
    peers::peer_inspections_and_cancellations,
    disk::disk_space,
    disk::disk_space_without_quotas,
    tasks::task_slots,
    tasks::task_slots_over_quota,
    tasks::suspended_programs,
    tasks::unfinished_tasks_and_schedules,
    tasks::finished_tasks,
    tasks::task_creation_rate,
    tasks::agent_slots,
    runs::run_slots_and_request_memory,
    runs::run_queue,
    runs::waiting_runs,
    runs::outbound_calls,
    runs::package_downloads,
    runs::retained_executions,
    warm::warm_sessions,
}
