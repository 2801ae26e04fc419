//! Finds a less loaded node for a run. Reported loads select the peers to ask, and each peer answers an *offer* from
//! its current load. See `DESIGN.md`.

mod balancer;
mod profile;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use base::erased;
use cluster::node::{Cluster, DiskLevel};
use cluster::proto::{RunCapacity, RunOffer};
use common::caller::Owner;
use common::config::Config;

pub(super) use self::balancer::Reason;
use self::balancer::{Balancer, Pause, is_improvement};
use super::remote::Remote;
use crate::metrics;
use crate::readiness::{NodeState, Readiness};
use crate::run::{Destination, ExpectedRun, Runs};

/// How often the load is sampled.
const SAMPLE_PERIOD: Duration = Duration::from_millis(250);
/// How often the profile is computed again, because projects come and go.
const PROFILE_PERIOD: Duration = Duration::from_secs(2);
/// Maximum number of offers for one run, and the time after which no further one starts.
const OFFERS_MAX: usize = 8;
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a peer gets no offers after it declined one, and after it did not answer.
const DECLINED_PAUSE: Duration = Duration::from_millis(50);
const SILENT_PAUSE: Duration = Duration::from_secs(2);
/// The pause after a declined offer while this node refuses runs, so that few refusals wait for an offer.
const OVERLOADED_PAUSE: Duration = Duration::from_secs(1);
/// How long an accepted offer counts as load if its run does not arrive.
const RESERVATION_TTL: Duration = Duration::from_secs(2);
/// The time until a run on another node appears in its owner's usage here: two liveness reports.
const USAGE_DELAY: Duration = Duration::from_secs(2);

/// Makes and answers this node's offers.
pub(super) struct Placement {
    config: Arc<Config>,
    cluster: Cluster,
    runs: Runs,
    ready: Readiness,
    profile: AtomicU64,
    has_peers: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    balancer: Balancer,
    /// The accepted offers whose runs have not arrived, oldest first. The queue's capacity bounds them.
    reservations: VecDeque<(Instant, ExpectedRun)>,
    /// The recent handovers of owners that have a quota of concurrent runs. Those quotas bound them.
    unreported: Vec<(Instant, Owner)>,
}

impl Placement {
    /// Starts sampling the load. The loop ends when the last handle is dropped.
    pub fn start(config: Arc<Config>, cluster: Cluster, runs: Runs, ready: Readiness) -> Arc<Self> {
        let placement = Arc::new(Self {
            config,
            cluster,
            runs,
            ready,
            profile: AtomicU64::new(0),
            has_peers: AtomicBool::new(false),
            state: Mutex::default(),
        });
        let samples = sample_loop(Arc::downgrade(&placement));
        placement.cluster.jobs().spawn("load samples", samples);
        placement
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether any other node could take this node's runs.
    pub fn has_peers(&self) -> bool {
        self.has_peers.load(Ordering::Relaxed)
    }

    fn is_available(&self) -> bool {
        self.ready.get() == NodeState::Ok && self.cluster.disk_level() == DiskLevel::Roomy
    }

    fn sample(&self, node: u64) {
        let stats = self.runs.stats();
        let slots = if self.is_available() {
            stats.runs_max
        } else {
            0
        };
        let now = Instant::now();
        let mut state = self.state();
        state
            .reservations
            .retain(|(at, _)| now < *at + RESERVATION_TTL);
        state.unreported.retain(|(at, _)| now < *at + USAGE_DELAY);
        state.balancer.sample(stats.running + stats.queued);
        let own = RunCapacity {
            node,
            slots: u32::try_from(slots).unwrap_or(u32::MAX),
            runs: state.balancer.average_runs,
            profile: self.profile.load(Ordering::Relaxed),
        };
        let peers = state
            .balancer
            .update(own, &self.cluster.exchange_capacity(own), now);
        self.has_peers.store(peers > 0, Ordering::Relaxed);
        metrics::set_placement_peers(peers);
    }

    /// Why the session of a run should move, or `None` if it should stay.
    pub fn reason_to_move(&self, run: &ExpectedRun, is_warm: bool) -> Option<Reason> {
        if run.is_queue_full {
            Some(Reason::QueueFull { is_warm })
        } else if run.runs_ahead < self.config.run.runs_max {
            None
        } else if is_warm {
            let duration = self.config.placement.imbalance();
            let is_lasting = self
                .state()
                .balancer
                .is_imbalanced_for(duration, Instant::now());
            is_lasting.then_some(Reason::Imbalance)
        } else {
            Some(Reason::Cold)
        }
    }

    /// Offers a run to the least loaded peers, and returns the first one that accepts it.
    pub async fn find_destination(
        &self,
        reason: Reason,
        run: ExpectedRun,
        owner: &Owner,
        engine_id: Vec<u8>,
    ) -> Option<Destination> {
        let utilization = match reason {
            // Any place in a queue is better than a rejection. Warm sessions would circulate among overloaded nodes.
            Reason::QueueFull { is_warm: false } => f64::INFINITY,
            _ => run.runs_ahead as f64 / self.config.run.runs_max as f64,
        };
        let offer = RunOffer {
            owner: owner.record().to_owned(),
            profile: self.profile.load(Ordering::Relaxed),
            utilization,
            engine_id,
            rebalances: reason == Reason::Imbalance,
        };
        let declined_pause = if run.is_overloaded {
            OVERLOADED_PAUSE
        } else {
            DECLINED_PAUSE
        };
        drop(run);
        let deadline = Instant::now() + SEARCH_TIMEOUT;
        for attempt in 0..OFFERS_MAX {
            let now = Instant::now();
            let node = self.state().balancer.choose(reason, utilization, now)?;
            if now >= deadline || (attempt == 0 && !self.charge_quota(owner, now)) {
                break;
            }
            let record = self.cluster.state().known_node(node);
            let incarnation = record
                .filter(|record| record.alive)
                .map(|record| record.incarnation);
            let pause = if let Some(incarnation) = incarnation
                && let Ok(remote) = Remote::to(&self.cluster, node)
                && let Some(is_accepted) = remote.offer(offer.clone()).await
            {
                if is_accepted {
                    return Some(Destination { node, incarnation });
                }
                Pause {
                    until: Instant::now() + declined_pause,
                    utilization,
                }
            } else {
                Pause {
                    until: Instant::now() + SILENT_PAUSE,
                    utilization: f64::INFINITY,
                }
            };
            self.state().balancer.pause(node, pause);
        }
        None
    }

    /// Counts a handover against the owner's quota of concurrent runs, or returns false if that is used up. Otherwise a
    /// burst would get the whole quota on each peer, because they learn of each other's runs only from reports.
    fn charge_quota(&self, owner: &Owner, now: Instant) -> bool {
        let Some(runs_left) = self.runs.runs_left(owner) else {
            return true;
        };
        let mut state = self.state();
        let unreported = state
            .unreported
            .iter()
            .filter(|(_, other)| other == owner)
            .count();
        let is_allowed = (unreported as u64) < runs_left;
        if is_allowed {
            state.unreported.push((now, owner.clone()));
        }
        is_allowed
    }

    /// Answers a peer's offer. An accepted run counts as load from now on.
    pub fn accept(&self, offer: &RunOffer) -> bool {
        if offer.profile != self.profile.load(Ordering::Relaxed) || !self.is_available() {
            return false;
        }
        let mut state = self.state();
        let run = self.runs.expect_run(&Owner::of_record(&offer.owner));
        let mut runs = run.runs_ahead as f64;
        if offer.rebalances {
            runs = runs.max(state.balancer.average_runs.round());
        }
        let is_accepted = !run.is_queue_full
            && is_improvement(runs, self.config.run.runs_max as f64, offer.utilization);
        if is_accepted {
            state.reservations.push_back((Instant::now(), run));
        }
        is_accepted
    }

    /// Takes the oldest reservation for a run that has arrived. Reservations are only a count, so any one will do.
    pub fn take_reservation(&self) -> Option<ExpectedRun> {
        self.state().reservations.pop_front().map(|(_, run)| run)
    }
}

async fn sample_loop(placement: Weak<Placement>) {
    let mut profile_due = Instant::now();
    loop {
        tokio::time::sleep(SAMPLE_PERIOD).await;
        let Some(placement) = placement.upgrade() else {
            return;
        };
        if Instant::now() >= profile_due {
            let config = Arc::clone(&placement.config);
            let Ok(profile) = erased::spawn_blocking(move || profile::of(&config)).await else {
                return;
            };
            placement.profile.store(profile, Ordering::Relaxed);
            profile_due = Instant::now() + PROFILE_PERIOD;
        }
        if let Some(node) = placement.cluster.node() {
            placement.sample(node);
        }
    }
}
