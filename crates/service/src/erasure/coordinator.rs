//! The leader's loop that deletes the rows of erasures, and then waits for the nodes to stop their targets' runs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::jobs::Jobs;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{AdvanceErasure, ErasurePhase, ErasureRecord, RetainedHeaps};
use stored_data::proposal::Proposal;

use super::Error;

/// Time limit for one command.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
/// How often the leadership and the nodes' liveness are checked while an erasure is in this loop's phases.
const CHECK_PERIOD: Duration = Duration::from_millis(250);
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Starts the loop that drives erasures while this node leads. It keeps no state of its own.
pub fn start_coordinator(jobs: &Jobs, cluster: Cluster) {
    jobs.spawn("erasure coordinator", run(cluster));
}

async fn run(cluster: Cluster) {
    let mut erasures = cluster.state().watch_erasures();
    loop {
        let records = Arc::clone(&erasures.borrow_and_update());
        let mut delay = None;
        for record in records.iter() {
            if record.phase() > ErasurePhase::Evicting {
                continue;
            }
            delay = delay.or(Some(CHECK_PERIOD));
            if cluster.leads()
                && let Err(error) = advance(&cluster, record).await
            {
                tracing::warn!(erasure = record.id, %error, "cannot continue an erasure yet");
                delay = Some(RETRY_DELAY);
            }
        }
        tokio::select! {
            changed = erasures.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            () = tokio::time::sleep(delay.unwrap_or_default()), if delay.is_some() => {}
        }
    }
}

/// Ends the erasure's current phase, if it can.
async fn advance(cluster: &Cluster, record: &ErasureRecord) -> Result<(), Error> {
    let is_alive = |id: &u64| {
        cluster
            .state()
            .known_node(*id)
            .is_some_and(|node| node.alive)
    };
    let mut retained = None;
    if record.phase() == ErasurePhase::Deleting {
        retained = Some(delete_rows(cluster, record).await?);
    } else if record.pending_caches.iter().any(is_alive) {
        return Ok(());
    }
    let command = AdvanceErasure {
        id: record.id,
        from: record.phase,
        retained,
    };
    commit(cluster, Kind::AdvanceErasure(command)).await?;
    Ok(())
}

/// Deletes until a new plan finds nothing, and returns the heaps that remain.
async fn delete_rows(cluster: &Cluster, record: &ErasureRecord) -> Result<RetainedHeaps, Error> {
    loop {
        let state = cluster.linearizable(Instant::now() + STEP_TIMEOUT).await?;
        let mut plan = state
            .plan_erasure(record.target.clone().unwrap_or_default())
            .await?;
        let commands = plan.commands(record.id);
        if commands.is_empty() {
            for holder in &mut plan.retained.holders {
                holder.name.clear();
            }
            return Ok(plan.retained);
        }
        let mut has_progressed = false;
        for command in commands {
            let outcome = commit(cluster, Kind::EraseRows(command)).await?;
            has_progressed |= matches!(outcome, Outcome::Expired(deleted) if deleted.count > 0);
        }
        if !has_progressed {
            return Err(Error::Pinned);
        }
    }
}

async fn commit(cluster: &Cluster, command: Kind) -> Result<Outcome, Error> {
    Proposal::internal(cluster, command, Instant::now() + STEP_TIMEOUT)
        .unless_isolated()
        .applied_locally()
        .commit(Error::refused)
        .await
}
