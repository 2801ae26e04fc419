//! The leader's loops that assign tasks to nodes and keep schedules on time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::clock::now_ms;
use base::names::Writer;
use futures::stream::{self, StreamExt as _};
use tokio::time::MissedTickBehavior;

use super::core::Core;
use crate::leader::{Scheduler, schedules};
use crate::proto::command::Kind;
use crate::proto::reply::Outcome;
use crate::proto::{FireTask, Reason, TaskState};
use crate::state::{PAGE_ROWS_MAX, StoreError};

/// Timeout for one proposal, after which the loop reevaluates the assignments.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum interval between checks. Polling detects newly free task slots and leader changes.
const PERIOD: Duration = Duration::from_millis(250);
/// Maximum number of proposals in flight.
const PROPOSALS_MAX: usize = 64;
/// Interval between checks whether the time has gone back.
const REWIND_PERIOD: Duration = Duration::from_secs(1);
/// Maximum interval between two scans of all schedules.
const REWIND_SCAN_PERIOD: Duration = Duration::from_secs(60);

/// Assigns due tasks whenever a change may affect scheduling or a task reaches its scheduled time.
pub(super) async fn task_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let mut changed = core.state.watch_scheduling();
    let mut beat = tokio::time::interval(PERIOD);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut next = PERIOD;
    let mut scheduler = Scheduler::default();
    loop {
        tokio::select! {
            _ = beat.tick() => {}
            // Wakes up for a task that is due before the next tick.
            () = tokio::time::sleep(next) => {}
            changed = changed.changed() => if changed.is_err() { return },
        }
        next = PERIOD;
        if !core.clocks.is_set() {
            continue;
        }
        core.state.advance_tasks(now_ms());
        if !member.leader.is_local() {
            scheduler = Scheduler::default();
            continue;
        }
        let quota_of = |owner: &str| core.proposer.quota_of(owner);
        let pass = scheduler.pass(&core.state, &core.liveness, &quota_of, now_ms());
        let due = match Box::pin(pass).await {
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
        propose_all(&core, due.commands).await;
    }
}

/// Proposes commands about tasks concurrently. The caller finds those that failed again in its next pass.
pub(super) async fn propose_all(core: &Core, commands: Vec<Kind>) {
    let proposals = commands.into_iter().map(|kind| propose(core, kind));
    let mut proposals = stream::iter(proposals).buffer_unordered(PROPOSALS_MAX);
    while proposals.next().await.is_some() {}
}

/// On the leader, recomputes the schedules whose next time came from a clock that was ahead.
pub(super) async fn rewind_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let mut last_scan: Option<Instant> = None;
    let mut previous_ms = 0;
    loop {
        tokio::time::sleep(REWIND_PERIOD).await;
        let time_ms = now_ms();
        if !member.leader.is_local() || !core.clocks.is_set() {
            last_scan = None;
        } else if time_ms < previous_ms
            || last_scan.is_none_or(|scan| scan.elapsed() >= REWIND_SCAN_PERIOD)
        {
            last_scan = Some(Instant::now());
            if let Err(error) = Box::pin(rewind_schedules(&core)).await {
                tracing::warn!(%error, "cannot read the schedules");
            }
        }
        previous_ms = time_ms;
    }
}

async fn rewind_schedules(core: &Core) -> Result<(), StoreError> {
    let mut after = None;
    loop {
        let page = core
            .state
            .live_tasks_after(TaskState::Scheduled, after, PAGE_ROWS_MAX)
            .await?;
        for entry in &page {
            if let Some(schedule) = core.state.task(&entry.id).await?
                && let Some(command) = schedules::rewind(&schedule, now_ms())
            {
                tracing::warn!(
                    task_id = schedule.id,
                    "the time has gone back: recomputing a schedule"
                );
                propose(core, command).await;
            }
        }
        if page.len() < PAGE_ROWS_MAX {
            return Ok(());
        }
        after = page.last().cloned();
    }
}

async fn propose(core: &Core, kind: Kind) {
    match kind {
        Kind::FireTask(occurrence) => Box::pin(fire(core, occurrence)).await,
        kind => {
            propose_for(core, kind, "").await;
        }
    }
}

/// Fires an occurrence within the cluster's task limits and its owner's quota, or else skips it.
async fn fire(core: &Core, mut occurrence: FireTask) {
    let Ok(Some(schedule)) = core.state.task(&occurrence.id).await else {
        return;
    };
    let owner = schedule.owner;
    // A node can lead before it has finished starting.
    if !owner.is_empty() && !core.proposer.knows_quotas() {
        return;
    }
    occurrence.live_max = core.options.tasks_live_max;
    occurrence.waiting_max = core.options.tasks_waiting_max;
    let (code, cause) = match propose_for(core, Kind::FireTask(occurrence.clone()), &owner).await {
        Some(Reason::Quota) => ("quota_exceeded", "its owner is over quota"),
        Some(Reason::Full) => ("too_many_tasks", "the cluster has too many tasks"),
        _ => return,
    };
    tracing::warn!(
        schedule = occurrence.id,
        owner,
        "skipped an occurrence: {cause}"
    );
    occurrence.task_id.clear();
    code.clone_into(&mut occurrence.skip_code);
    propose_for(core, Kind::FireTask(occurrence), "").await;
}

/// Proposes a command with the quota of `owner`, and returns the reason if the state machine refuses it.
async fn propose_for(core: &Core, kind: Kind, owner: &str) -> Option<Reason> {
    let writer = Writer {
        owner,
        ..Writer::default()
    };
    let proposed = core
        .propose(kind, writer, Instant::now() + PROPOSAL_TIMEOUT)
        .await;
    match proposed.map(|committed| committed.reply.outcome) {
        // Usually, the task was cancelled or has finished in the meantime.
        Ok(Some(Outcome::Refused(refused))) => {
            tracing::debug!(reason = refused.reason, "task assignment was rejected");
            Some(refused.reason())
        }
        Ok(_) => None,
        Err(error) => {
            tracing::debug!(%error, "task assignment failed; will retry");
            None
        }
    }
}
