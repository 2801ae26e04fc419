//! The clients, which run inside each node as the server's services do, and the checks of what they observe.

mod sessions;
mod tags;
mod tasks;

use std::cell::Cell;
use std::time::{Duration, Instant};

use base::names::Writer;
use cluster::node::{Cluster, ProposeError};
use cluster::proto::Reason;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use fastrand::Rng;

use crate::plan::{Plan, pick};
use crate::{operator, replicas, trace};

/// The timeout of a probe's write or read. It allows for a few round trips at the documented limit.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_PAUSE: Duration = Duration::from_millis(250);

thread_local! {
    static LAST_NUMBER: Cell<u64> = const { Cell::new(0) };
    static ARE_CLIENTS_STOPPED: Cell<bool> = const { Cell::new(false) };
}

/// Returns a number that no other operation has.
fn unique_number() -> u64 {
    LAST_NUMBER.set(LAST_NUMBER.get() + 1);
    LAST_NUMBER.get()
}

/// Lets the clients start no further operations. Tasks are still executed.
pub fn stop_clients() {
    ARE_CLIENTS_STOPPED.set(true);
}

/// What a client knows about its write.
#[derive(Debug)]
enum WriteResult {
    /// The write took effect with the entry at this index, or with an earlier copy of that entry.
    Applied(u64, Outcome),
    /// The state machine refused it, and reported this value.
    Refused(Reason, u64),
    /// The cluster promises that it has no effect.
    NotWritten(ProposeError),
    Unknown,
}

async fn write(cluster: &Cluster, command: Kind, timeout: Duration) -> WriteResult {
    match cluster
        .propose(command, Writer::default(), Instant::now() + timeout)
        .await
    {
        Ok(committed) => match committed.reply.outcome.expect("a reply has an outcome") {
            Outcome::Refused(refused) => WriteResult::Refused(refused.reason(), refused.actual),
            outcome => WriteResult::Applied(committed.index, outcome),
        },
        Err(ProposeError::Unknown) => WriteResult::Unknown,
        Err(error) => WriteResult::NotWritten(error),
    }
}

/// The pace and the random choices of a client.
pub struct Client {
    rng: Rng,
    pause_ms_max: u64,
    has_old_nodes: bool,
}

impl Client {
    pub fn new(rng: Rng, plan: &Plan) -> Self {
        Self {
            rng,
            pause_ms_max: plan.client_pause_ms_max,
            has_old_nodes: plan.old_level.is_some(),
        }
    }

    /// Starts all clients of a member.
    pub fn spawn_all(&self, cluster: &Cluster, node: u64) {
        let mut rng = self.rng.clone();
        let mut client = || Self {
            rng: rng.fork(),
            ..*self
        };
        tokio::spawn(tags::read_loop(cluster.clone(), client()));
        tokio::spawn(tags::write_loop(cluster.clone(), client()));
        tokio::spawn(sessions::run_loop(cluster.clone(), node, client()));
        tokio::spawn(tasks::create_loop(cluster.clone(), client()));
        tokio::spawn(tasks::execute_loop(cluster.clone(), node, client()));
    }

    /// Waits before the next operation, `slowdown` times as long as usual. Returns false once the clients are stopped.
    async fn pause(&mut self, slowdown: u64) -> bool {
        let pause_ms = self.rng.u64(1..=self.pause_ms_max * slowdown);
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        !ARE_CLIENTS_STOPPED.get()
    }

    /// Short timeouts produce unknown results, and long ones let a write be resent to a new leader.
    fn timeout(&mut self) -> Duration {
        Duration::from_millis(pick(&mut self.rng, &[100, 1000, 3000]))
    }
}

/// Returns once a write and a read have succeeded `rounds` times in a row.
pub async fn probe(cluster: Cluster, rounds: u32) {
    let mut successes = 0;
    loop {
        let has_served = tags::write_and_read(&cluster, PROBE_TIMEOUT).await;
        successes = if has_served { successes + 1 } else { 0 };
        if successes == rounds {
            return;
        }
        tokio::time::sleep(PROBE_PAUSE).await;
    }
}

/// Waits until all tasks have finished, and compares this node's state with all that the clients have observed.
pub async fn audit(cluster: Cluster) {
    let state = cluster.state();
    loop {
        for record in state.known_nodes().iter().filter(|record| record.draining) {
            // The next round repeats this if it fails.
            drop(operator::set_draining(&cluster, record.id, false).await);
        }
        let started_ms = trace::now_ms();
        if tags::read_all(&cluster, PROBE_TIMEOUT).await && tasks::audit(state, started_ms).await {
            sessions::audit(state, started_ms).await;
            break;
        }
        tokio::time::sleep(PROBE_PAUSE).await;
    }
    let (index, hash) = state.scan_hash().await.expect("the state is readable");
    replicas::compare_hash(index, hash);
}
