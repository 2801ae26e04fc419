//! The leader's loops that delete idle sessions. Each pass visits every candidate, however many are exempt.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::clock::now_ms;
use base::names::Writer;
use futures::future::join_all;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::core::{Core, MemberParts};
use super::error::ProposeError;
use super::member_loops::PROPOSAL_TIMEOUT;
use crate::leader::{Downtime, IdleSessions};
use crate::proto::command::Kind;
use crate::proto::reply::Outcome;
use crate::state::{SessionScan, StoreError};

/// Lower and upper bound on the interval between scans for `--session-idle-secs`.
const IDLE_PERIOD_MIN: Duration = Duration::from_millis(200);
const IDLE_PERIOD_MAX: Duration = Duration::from_secs(3600);
/// Minimum pause between checks of the sessions' own idle timeouts.
const EXPIRY_PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause is at least this multiple of the time spent on exempt sessions, which the next check reads again.
const EXPIRY_PAUSE_FACTOR: u32 = 4;
/// The number of deletions in flight. One at a time would be slower than clients can create sessions.
const DELETIONS_AT_ONCE: usize = 64;

/// On the leader, deletes sessions whose own idle timeout has passed.
pub(super) async fn expiry_loop(core: Arc<Core>) {
    let member = core.member.get().expect("the node is a member");
    let started = Instant::now();
    let mut pause = EXPIRY_PAUSE_MIN;
    loop {
        tokio::time::sleep(pause).await;
        pause = EXPIRY_PAUSE_MIN;
        if !member.leader.is_local() {
            continue;
        }
        match expire_sessions(&core, member, started.elapsed()).await {
            Ok(skipping) => pause = pause.max(skipping * EXPIRY_PAUSE_FACTOR),
            Err(error) => tracing::warn!(%error, "cannot scan for expired sessions"),
        }
    }
}

/// Returns the time that it spent on exempt sessions.
async fn expire_sessions(
    core: &Core,
    member: &MemberParts,
    uptime: Duration,
) -> Result<Duration, StoreError> {
    let now_ms = core.clocks.expiry_time_ms();
    let mut skipping = Duration::ZERO;
    let mut expired = SessionScan::expired(now_ms);
    while let Some(names) = expired.next(&core.state).await? {
        for batch in names.chunks(DELETIONS_AT_ONCE) {
            let mut due = Vec::new();
            for name in batch {
                let started = Instant::now();
                match IdleSessions::expire(&core.state, &core.liveness, name, uptime, now_ms)
                    .await?
                {
                    Some(command) => due.push(command),
                    None => skipping += started.elapsed(),
                }
            }
            if !member.leader.is_local() || delete_all(core, &due).await.is_none() {
                return Ok(skipping);
            }
        }
    }
    Ok(skipping)
}

async fn delete_all(core: &Core, commands: &[Kind]) -> Option<()> {
    for batch in commands.chunks(DELETIONS_AT_ONCE) {
        let deletions: Vec<_> = batch
            .iter()
            .map(|command| delete(core, command.clone()))
            .collect();
        join_all(deletions)
            .await
            .into_iter()
            .collect::<Option<()>>()?;
    }
    Some(())
}

/// Proposes a deletion. Returns `None` if the cluster accepts no writes now, so that the next deletion would fail too.
async fn delete(core: &Core, command: Kind) -> Option<()> {
    let deadline = Instant::now() + PROPOSAL_TIMEOUT;
    let proposed = Box::pin(core.propose(command, Writer::default(), deadline)).await;
    match proposed.map(|committed| committed.reply.outcome) {
        // The session was used meanwhile, or an erasure deletes it.
        Ok(Some(Outcome::Refused(_))) | Err(ProposeError::Erasing) => {}
        Ok(_) => tracing::info!("deleted an idle session"),
        Err(error) => {
            tracing::warn!(%error, "cannot delete an idle session; will retry");
            return None;
        }
    }
    Some(())
}

/// On the leader, deletes sessions that have been unused for longer than `idle`.
pub(super) async fn idle_loop(core: Arc<Core>, idle: Duration) {
    let member = core.member.get().expect("the node is a member");
    let period = (idle / 4).clamp(IDLE_PERIOD_MIN, IDLE_PERIOD_MAX);
    let mut beat = tokio::time::interval(period);
    beat.reset();
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        beat.tick().await;
        if !member.leader.is_local() || record_check(&core, period).await.is_none() {
            continue;
        }
        // Checks continue during a long scan. It would otherwise count as an outage, in which no session ages.
        let scan_ended = CancellationToken::new();
        let checks = async {
            while scan_ended.run_until_cancelled(beat.tick()).await.is_some() {
                record_check(&core, period).await;
            }
        };
        let scanning = async {
            if let Err(error) = scan(&core, member, idle).await {
                tracing::warn!(%error, "cannot scan for idle sessions");
            }
            scan_ended.cancel();
        };
        tokio::join!(checks, scanning);
    }
}

async fn scan(core: &Core, member: &MemberParts, idle: Duration) -> Result<(), StoreError> {
    let mut sessions = IdleSessions::new(idle, core.clocks.expiry_time_ms());
    while member.leader.is_local() {
        let now_ms = core.clocks.expiry_time_ms();
        let Some(due) = sessions.due(&core.state, &core.liveness, now_ms).await? else {
            break;
        };
        if delete_all(core, &due).await.is_none() {
            return Ok(());
        }
    }
    Ok(())
}

/// Records the time of this check and any outage before it. Returns once this node has applied that.
async fn record_check(core: &Core, period: Duration) -> Option<()> {
    let mut downtime = Downtime::read(&core.state).await.ok()?;
    downtime.record_check(now_ms(), period);
    let deadline = Instant::now() + PROPOSAL_TIMEOUT;
    let committed = Box::pin(core.propose(downtime.to_command(), Writer::default(), deadline))
        .await
        .ok()?;
    core.state
        .wait_applied(committed.index, deadline)
        .await
        .then_some(())
}
