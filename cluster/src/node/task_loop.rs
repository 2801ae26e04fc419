//! The leader's loop that assigns tasks to nodes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::stream::{self, StreamExt as _};
use tokio::time::MissedTickBehavior;

use super::core::Core;
use super::writes::propose::{Writer, now_ms};
use crate::leader::Assignments;
use crate::proto::command::Kind;
use crate::proto::reply::Outcome;

/// Timeout for one proposal, after which the loop reevaluates the assignments.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum interval between checks. Polling detects newly free task slots and leader changes.
const PERIOD: Duration = Duration::from_millis(250);
/// Maximum number of proposals in flight.
const PROPOSALS_MAX: usize = 64;

/// Assigns due tasks whenever a change may affect scheduling or a task reaches its scheduled time.
pub(super) async fn task_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let mut changed = core.state.watch_scheduling();
    let mut beat = tokio::time::interval(PERIOD);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut next = PERIOD;
    loop {
        tokio::select! {
            _ = beat.tick() => {}
            // Wakes up for a task that is due before the next tick.
            () = tokio::time::sleep(next) => {}
            changed = changed.changed() => if changed.is_err() { return },
        }
        next = PERIOD;
        core.state.advance_tasks(now_ms());
        if !member.leader.is_local() {
            continue;
        }
        let due = match Assignments::due(&core.state, &core.liveness, now_ms()).await {
            Ok(due) => due,
            Err(error) => {
                tracing::warn!(%error, "cannot read the due tasks");
                continue;
            }
        };
        if let Some(next_ms) = due.next_ms {
            let until = Duration::from_millis(next_ms.saturating_sub(now_ms()).max(1));
            next = until.min(PERIOD);
        }
        let proposals = due.commands.into_iter().map(|kind| propose(&core, kind));
        let mut proposals = stream::iter(proposals).buffer_unordered(PROPOSALS_MAX);
        while proposals.next().await.is_some() {}
    }
}

async fn propose(core: &Core, kind: Kind) {
    let proposed = core
        .propose(kind, Writer::default(), Instant::now() + PROPOSAL_TIMEOUT)
        .await;
    match proposed.map(|committed| committed.reply.outcome) {
        // The task was cancelled or has finished in the meantime.
        Ok(Some(Outcome::Refused(refused))) => {
            tracing::debug!(reason = refused.reason, "task assignment was rejected");
        }
        Ok(_) => {}
        Err(error) => tracing::debug!(%error, "task assignment failed; will retry"),
    }
}
