//! Each node's background loop, which moves the sessions that nobody uses within the policy's share of its CPUs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use base::jobs::Jobs;
use base::names::Name;
use cluster::proto::{MovePolicy, NodeRecord, SessionRecord};
use cluster::state::PAGE_ROWS_MAX;
use common::util::clock::now_ms;
use futures::StreamExt as _;
use sessions::MoveTrigger;

use super::mover::Mover;
use crate::Services;

/// Minimum pause between two passes over the sessions.
const PASS_PAUSE: Duration = Duration::from_secs(2);
/// The pause is also this many times the time for listing them, because most may be unable to move.
const PAUSE_PER_LISTING_TIME: u32 = 50;
/// The nodes exchange their shares this often, so a node that cannot move sessions strands none.
const ROTATION_PERIOD_MS: u64 = 60_000;

/// Limits the sweep to a share of the CPUs: each of `workers` rests after a move.
#[derive(Debug, PartialEq)]
struct Pace {
    workers: usize,
    rest_per_work: f64,
}

impl Pace {
    fn new(cpus: usize, percent: u32) -> Self {
        let share = cpus as f64 * f64::from(percent) / 100.0;
        let workers = share.ceil();
        Self {
            workers: workers as usize,
            rest_per_work: workers / share - 1.0,
        }
    }
}

/// Starts the loop that moves sessions in the background, unless the node has no sessions.
pub fn start_engine_sweep(jobs: &Jobs, services: &Services) {
    if services.sessions.is_some() {
        let mover = Arc::clone(&services.mover);
        jobs.spawn("engine sweep", async move { mover.sweep().await });
    }
}

impl Mover {
    async fn sweep(&self) {
        loop {
            let mut listing_time = Duration::ZERO;
            let engines = self.migrator.cluster.state().known_engines();
            for engine in engines.all() {
                let policy = engine.active_move_policy();
                if let Some(policy) = policy.filter(|policy| policy.sweep_percent > 0)
                    && let Err(error) = self.pass(&engine.id, policy, &mut listing_time).await
                {
                    tracing::warn!(%error, "cannot list the sessions that are due to move");
                }
            }
            tokio::time::sleep(PASS_PAUSE.max(listing_time * PAUSE_PER_LISTING_TIME)).await;
        }
    }

    /// Whether the policy is unchanged, and this node accepts work.
    fn may_sweep(&self, engine: &[u8], policy: MovePolicy) -> bool {
        let engines = self.migrator.cluster.state().known_engines();
        let current = engines
            .get(engine)
            .and_then(|engine| engine.active_move_policy());
        current == Some(policy) && !self.migrator.executions.runs().stats().draining
    }

    #[boxed]
    async fn pass(
        &self,
        engine: &[u8],
        policy: MovePolicy,
        listing_time: &mut Duration,
    ) -> Result<(), sessions::Error> {
        let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let pace = &Pace::new(cpus, policy.sweep_percent);
        let sessions = self.migrator.executions.sessions()?;
        let state = self.migrator.cluster.state();
        let mut after = None;
        while self.may_sweep(engine, policy) {
            let started = Instant::now();
            let mut page = state
                .engine_sessions(engine, after.as_ref(), PAGE_ROWS_MAX)
                .await?;
            after = page.rows.last().map(|last| Name::from_stored(&last.name));
            let nodes = self.sweeping_nodes(engine);
            page.rows.retain(|session| {
                sessions.due_move(session, MoveTrigger::Sweep).is_some()
                    && assigned_node(&nodes, session, now_ms()) == self.migrator.cluster.node()
            });
            *listing_time += started.elapsed();
            let move_one = |listed: SessionRecord| async move {
                // A page can take minutes.
                if self.may_sweep(engine, policy)
                    && let Ok(Some(session)) = state.session(&listed.id).await
                {
                    let started = Instant::now();
                    self.move_if_due(&session, MoveTrigger::Sweep).await;
                    self.rest(
                        started.elapsed().mul_f64(pace.rest_per_work),
                        engine,
                        policy,
                    )
                    .await;
                }
            };
            futures::stream::iter(page.rows)
                .for_each_concurrent(pace.workers, move_one)
                .await;
            if !page.more {
                break;
            }
        }
        Ok(())
    }

    /// A new policy ends the rest, which can be long after a slow move.
    async fn rest(&self, duration: Duration, engine: &[u8], policy: MovePolicy) {
        let end = Instant::now() + duration;
        while Instant::now() < end && self.may_sweep(engine, policy) {
            tokio::time::sleep_until(end.min(Instant::now() + PASS_PAUSE).into()).await;
        }
    }

    fn sweeping_nodes(&self, engine: &[u8]) -> Vec<NodeRecord> {
        let mut nodes = self.migrator.cluster.state().known_nodes();
        nodes.retain(|node| node.alive && !node.draining && node.engine_id != engine);
        nodes
    }
}

/// A session's own node sweeps it, and the others are divided among all nodes.
fn assigned_node(nodes: &[NodeRecord], session: &SessionRecord, now_ms: u64) -> Option<u64> {
    let is_owner = |node: &&NodeRecord| {
        node.id == session.owner_node && node.incarnation == session.owner_incarnation
    };
    if let Some(owner) = nodes.iter().find(is_owner) {
        return Some(owner.id);
    }
    // Session ids are random.
    let draw: u64 = session.id.iter().copied().map(u64::from).sum();
    let position = (draw + now_ms / ROTATION_PERIOD_MS).checked_rem(nodes.len() as u64)?;
    Some(nodes[position as usize].id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pace_uses_exactly_the_share() {
        for (cpus, percent, workers) in
            [(2, 1, 1), (2, 50, 1), (2, 75, 2), (64, 10, 7), (8, 100, 8)]
        {
            let pace = Pace::new(cpus, percent);
            let busy = pace.workers as f64 / (1.0 + pace.rest_per_work);
            assert_eq!(pace.workers, workers);
            assert!((busy * 100.0 / cpus as f64 - f64::from(percent)).abs() < 1e-9);
        }
    }

    #[test]
    fn an_unowned_session_reaches_every_node() {
        let node = |id| NodeRecord {
            id,
            incarnation: 5,
            ..NodeRecord::default()
        };
        let nodes = [node(1), node(2), node(3)];
        let assigned = |owner_incarnation| {
            let session = SessionRecord {
                owner_node: 2,
                owner_incarnation,
                ..SessionRecord::default()
            };
            [0, 1, 2].map(|period| assigned_node(&nodes, &session, period * ROTATION_PERIOD_MS))
        };
        assert_eq!(assigned(5), [Some(2); 3]);
        assert_eq!(assigned(4), [Some(1), Some(2), Some(3)]);
        assert_eq!(assigned_node(&[], &SessionRecord::default(), 0), None);
    }
}
