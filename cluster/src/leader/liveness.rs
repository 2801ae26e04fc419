//! Which nodes live: they report to the leader, which keeps that in memory and commits only a death.
//!
//! The leader's own clock alone counts, and only durations of it. A new leader has heard nothing yet, so it
//! grants every node a full lease before it declares one dead; so does one that was stopped or cut off for a while.

mod uses;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use self::uses::Sharing;

use crate::node::DiskLevel;
use crate::proto::{NodeRecord, OwnerUse, OwnerUses};

/// Every node reports so often at the least, whatever its lease: they tell each other what owners use.
const REPORT_PERIOD_MAX: Duration = Duration::from_secs(1);

/// The reports that this node had while it leads. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Liveness {
    lease: Duration,
    heard: Arc<Mutex<Heard>>,
    /// What owners use: what this node tells, and is told.
    pub sharing: Sharing,
}

#[derive(Debug, Default)]
struct Heard {
    // The term of the leadership that the reports belong to.
    term: u64,
    since: Option<Instant>,
    /// When it was last asked who is dead.
    looked: Option<Instant>,
    last: HashMap<(u64, u64), Report>,
}

#[derive(Clone, Debug)]
struct Report {
    at: Instant,
    load: Load,
    /// The ids of sessions that it uses.
    sessions: Vec<Vec<u8>>,
    /// What owners use there.
    uses: Vec<OwnerUse>,
}

/// What a node can take on, as it said last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// How many tasks it runs at once; 0 = it takes none now.
    pub task_slots: u32,
    /// What it runs and has waiting, tasks among it.
    pub runs: u32,
    /// How much room its disk has; the node itself knows.
    pub disk: DiskLevel,
    /// The names of its secrets.
    pub secrets: Arc<[String]>,
}

impl Liveness {
    /// With that lease.
    pub fn new(lease: Duration) -> Self {
        Self {
            lease,
            heard: Arc::default(),
            sharing: Sharing::default(),
        }
    }

    /// The lease.
    pub fn lease(&self) -> Duration {
        self.lease
    }

    /// How often a node reports that does so several times in each lease.
    pub fn report_period(&self, beats_per_lease: u32) -> Duration {
        (self.lease / beats_per_lease).min(REPORT_PERIOD_MAX)
    }

    /// A life of a node reported, with the sessions that it uses.
    pub fn report(
        &self,
        node: u64,
        incarnation: u64,
        load: Load,
        sessions: Vec<Vec<u8>>,
        now: Instant,
    ) {
        let mut heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let before = heard.last.remove(&(node, incarnation));
        let report = Report {
            at: now,
            load,
            sessions,
            uses: before.map_or_else(Vec::new, |before| before.uses),
        };
        heard.last.insert((node, incarnation), report);
    }

    /// A life that has reported tells what owners use there, and is told what they use on all other nodes; nothing while
    /// this node has not led for long enough to know.
    pub fn exchange(
        &self,
        node: u64,
        incarnation: u64,
        uses: Vec<OwnerUse>,
        now: Instant,
    ) -> Option<OwnerUses> {
        let mut heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        heard.last.get_mut(&(node, incarnation))?.uses = uses;
        let led = now.saturating_duration_since(heard.since?);
        let all_have_reported = led >= (self.lease / 2).min(2 * REPORT_PERIOD_MAX);
        let others = heard.last.iter().filter(|((other, _), _)| *other != node);
        let uses = others.flat_map(|(_, report)| &report.uses);
        all_have_reported.then(|| uses::sums(uses))
    }

    /// What a life of a node said last, unless that is too long ago.
    pub fn load(&self, node: u64, incarnation: u64, now: Instant) -> Option<Load> {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let report = heard.last.get(&(node, incarnation))?;
        self.is_fresh(report, now).then(|| report.load.clone())
    }

    /// Whether a life of a node may run something in a session: it said so, or nothing of late.
    pub fn may_use(&self, node: u64, incarnation: u64, session: &[u8], now: Instant) -> bool {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let report = heard.last.get(&(node, incarnation));
        report
            .filter(|report| self.is_fresh(report, now))
            .is_none_or(|report| report.sessions.iter().any(|used| used == session))
    }

    fn is_fresh(&self, report: &Report, now: Instant) -> bool {
        now.saturating_duration_since(report.at) < self.lease / 2
    }

    /// As the leader of a term that a majority follows: the lives that are over, of those that the state believes in.
    /// To be asked several times in a lease: whoever was not asked has heard nobody.
    pub fn expired(
        &self,
        term: u64,
        records: &[NodeRecord],
        own: u64,
        now: Instant,
    ) -> Vec<(u64, u64)> {
        let mut heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let looked = heard.looked.replace(now);
        let listened =
            looked.is_some_and(|looked| now.saturating_duration_since(looked) < self.lease / 2);
        if heard.term != term || !listened {
            *heard = Heard {
                term,
                since: Some(now),
                looked: Some(now),
                last: HashMap::new(),
            };
        }
        let begun = heard.since.expect("just set");
        let alive = records.iter().filter(|record| record.alive);
        let lives: Vec<_> = alive
            .map(|record| (record.id, record.incarnation))
            .collect();
        heard.last.retain(|life, _| lives.contains(life));
        let silent = |life: &(u64, u64)| {
            let last = heard.last.get(life).map_or(begun, |report| report.at);
            now.saturating_duration_since(last) >= self.lease
        };
        let others = lives.into_iter().filter(|(node, _)| *node != own);
        others.filter(silent).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(5);

    fn record(id: u64, incarnation: u64) -> NodeRecord {
        NodeRecord {
            id,
            incarnation,
            alive: true,
            ..NodeRecord::default()
        }
    }

    /// What a leader of a term finds that looks several times in each lease, from one time to another.
    fn look(
        liveness: &Liveness,
        term: u64,
        records: &[NodeRecord],
        (from, to): (Instant, Instant),
    ) -> Vec<(u64, u64)> {
        let beats = (0..).map(|beat| from + LEASE / 5 * beat);
        for now in beats.take_while(|now| *now < to) {
            liveness.expired(term, records, 1, now);
        }
        liveness.expired(term, records, 1, to)
    }

    #[test]
    fn a_silent_life_ends_after_the_lease_and_another_one_of_the_node_does_not() {
        let liveness = Liveness::new(LEASE);
        let records = [record(1, 10), record(2, 20), record(3, 30)];
        let start = Instant::now();
        let later = start + LEASE / 2;
        assert!(look(&liveness, 7, &records, (start, later)).is_empty());
        liveness.report(2, 20, Load::default(), Vec::new(), later);
        // Node 3 reports with a life that the state does not know: the one that it knows is silent.
        liveness.report(3, 31, Load::default(), Vec::new(), later);
        let end = start + LEASE;
        assert_eq!(look(&liveness, 7, &records, (later, end)), [(3, 30)]);
        assert_eq!(
            look(&liveness, 7, &records, (end, later + LEASE)),
            [(2, 20), (3, 30)]
        );
    }

    #[test]
    fn a_new_leader_grants_a_full_lease_and_so_does_one_that_was_away() {
        let liveness = Liveness::new(LEASE);
        let records = [record(1, 10), record(2, 20)];
        let start = Instant::now();
        let nearly = LEASE - Duration::from_millis(1);
        assert!(look(&liveness, 7, &records, (start, start + nearly)).is_empty());
        // Another node led in between; what was heard before says nothing now.
        let again = start + LEASE;
        assert!(look(&liveness, 9, &records, (again, again + nearly)).is_empty());
        // It was stopped, or no majority followed it.
        let awake = again + LEASE * 2;
        assert!(look(&liveness, 9, &records, (awake, awake + nearly)).is_empty());
        assert_eq!(
            look(&liveness, 9, &records, (awake + nearly, awake + LEASE)),
            [(2, 20)]
        );
    }

    #[test]
    fn what_a_node_can_take_on_is_forgotten_before_the_node_is() {
        let liveness = Liveness::new(LEASE);
        let load = Load {
            task_slots: 3,
            runs: 1,
            disk: DiskLevel::Low,
            secrets: ["PAY".to_owned()].into(),
        };
        let start = Instant::now();
        liveness.report(2, 20, load.clone(), Vec::new(), start);
        assert_eq!(liveness.load(2, 20, start + LEASE / 4), Some(load.clone()));
        assert_eq!(liveness.load(2, 21, start), None);
        // The leader looks for the dead, and knows of itself what it said.
        let records = [record(1, 10), record(2, 20)];
        liveness.expired(7, &records, 1, start);
        liveness.report(1, 10, load.clone(), Vec::new(), start);
        liveness.expired(7, &records, 1, start);
        assert_eq!(liveness.load(1, 10, start), Some(load.clone()));
        liveness.report(2, 20, load, Vec::new(), start);
        assert_eq!(liveness.load(2, 20, start + LEASE / 2), None);
    }

    #[test]
    fn a_session_may_be_in_use_unless_its_node_says_otherwise() {
        let liveness = Liveness::new(LEASE);
        let start = Instant::now();
        let used = |session: &[u8], now| liveness.may_use(2, 20, session, now);
        assert!(used(b"a", start), "nothing was heard yet");
        liveness.report(2, 20, Load::default(), vec![b"a".to_vec()], start);
        assert!(used(b"a", start));
        assert!(!used(b"b", start));
        assert!(used(b"b", start + LEASE / 2), "that was long ago");
    }

    #[test]
    fn each_node_is_told_what_owners_use_on_the_others() {
        let used = |owner: &str, runs| OwnerUse {
            owner: owner.to_owned(),
            runs,
            cpu_us: 10 * runs,
            calls: 100 * runs,
        };
        let liveness = Liveness::new(LEASE);
        let records = [record(1, 10), record(2, 20), record(3, 30)];
        let start = Instant::now();
        let tell = |node: u64, uses, now| {
            liveness.report(node, node * 10, Load::default(), Vec::new(), now);
            let told = liveness.exchange(node, node * 10, uses, now)?;
            let mut uses = told.uses;
            uses.sort_by(|a, b| a.owner.cmp(&b.owner));
            Some(uses)
        };
        assert!(look(&liveness, 7, &records, (start, start)).is_empty());
        assert_eq!(tell(1, vec![used("", 1)], start), None);
        assert_eq!(tell(2, vec![used("ada", 2)], start), None);
        let later = start + LEASE / 2;
        look(&liveness, 7, &records, (start, later));
        let others = vec![used("", 1), used("ada", 2)];
        assert_eq!(
            tell(3, vec![used("ada", 5), used("bob", 1)], later),
            Some(others)
        );
        let others = vec![used("ada", 7), used("bob", 1)];
        assert_eq!(tell(1, Vec::new(), later), Some(others));
        // What a life has used goes with it.
        look(&liveness, 7, &records[..2], (later, later));
        assert_eq!(tell(1, Vec::new(), later), Some(vec![used("ada", 2)]));
    }

    #[test]
    fn the_dead_and_the_leader_itself_are_not_declared_dead() {
        let liveness = Liveness::new(LEASE);
        let mut dead = record(2, 20);
        dead.alive = false;
        let records = [record(1, 10), dead];
        let start = Instant::now();
        assert!(look(&liveness, 7, &records, (start, start + LEASE * 2)).is_empty());
    }
}
