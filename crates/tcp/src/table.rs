//! The connections of one execution, and those that wait for the next.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use common::caller::Owner;
use common::fair_semaphore::FairPermit;
use common::warnings::Warnings;
use egress::policy::{Destination, Policy};
use egress::{Egress, Failure, FailureCode};
use futures::future::BoxFuture;
use serde_json::{Map, Value, json};

use crate::connection::Connection;
use crate::locked;
use crate::warnings;

/// Work that must complete before each write that is unsafe to repeat.
pub type BeforeWrite =
    Box<dyn Fn(&Destination) -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// The connections of one execution, by the ids that its heap has given them.
pub struct ConnectionTable {
    pub(crate) egress: Egress,
    pub(crate) policy: Arc<Policy>,
    pub(crate) before_write: OnceLock<BeforeWrite>,
    pub(crate) warnings: Warnings,
    state: Mutex<TableState>,
}

#[derive(Default)]
pub(crate) struct TableState {
    pub entries: BTreeMap<u32, Entry>,
    /// What a heap must present to resume the entries that were left. Each leaving gets a new one.
    pub token: Option<String>,
    /// The servers of connections that the code closed with an unanswered write. Its next write there may be a repeat.
    pub abandoned: Vec<Destination>,
    /// The first server to which this execution has written something that is unsafe to repeat.
    pub first_written: Option<Destination>,
    pub has_used_postgres: bool,
    pub is_closed: bool,
}

pub(crate) struct Entry {
    pub connection: Arc<Connection>,
    /// The heap has left the connection, and has not resumed it.
    pub is_left: bool,
    /// This execution has written something that is unsafe to repeat.
    pub has_written: bool,
}

impl Entry {
    pub fn has_write_in_doubt(&self) -> bool {
        self.has_written && self.connection.unanswered_for().is_some()
    }

    /// When silence will count as the end of an opaque server's answer, if that is still to come. It takes half of the
    /// `idle` limit, so that a parked task can record it before the connection closes.
    fn settles_at(&self, idle: Duration) -> Option<Instant> {
        let traffic = self.connection.opaque_traffic()?;
        // Without kept connections, no silence is ever seen.
        let is_pending = idle.is_zero() || traffic.elapsed() < idle / 2;
        (self.has_written && is_pending).then(|| traffic + idle / 2)
    }
}

/// The connections that a heap has left open. Dropping this closes them.
pub struct KeptConnections {
    token: String,
    connections: Vec<(u32, Entry, FairPermit)>,
    /// False if the node had no room for some.
    is_complete: bool,
    /// The latest [`Entry::settles_at`].
    settles_at: Option<Instant>,
}

impl KeptConnections {
    /// Whether a task that waits with these connections should resume: to read input, or to settle its writes.
    pub fn wakes_task(&self) -> bool {
        let mut entries = self.connections.iter();
        self.settles_at.is_some_and(|time| time <= Instant::now())
            || entries.any(|(_, entry, _)| entry.connection.has_news())
    }
}

impl ConnectionTable {
    /// Creates an empty table for a run with this policy and these warnings.
    pub fn new(egress: Egress, policy: Arc<Policy>, warnings: Warnings) -> Self {
        Self {
            egress,
            policy,
            before_write: OnceLock::new(),
            warnings,
            state: Mutex::default(),
        }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, TableState> {
        locked(&self.state)
    }

    /// The settings of the worker's feature `tcp`, or `None` if the run has neither entries nor logins.
    pub fn announcement(egress: &Egress, policy: &Policy) -> Option<Value> {
        let logins = egress.secrets().logins();
        if logins.is_empty() && !policy.has_tcp_entries() {
            return None;
        }
        let variables = logins
            .iter()
            .map(|login| (login.name.clone(), login.public_url().into()));
        Some(json!({
            "variables": Map::from_iter(variables),
            "idle_ms": egress.limits().tcp_idle.as_secs() * 1000,
        }))
    }

    /// Sets the work that precedes each write that is unsafe to repeat. Only the first call has an effect.
    pub fn set_before_write(&self, before_write: BeforeWrite) {
        self.before_write.get_or_init(|| before_write);
    }

    /// Offers kept connections to the heap, which gets them only if it is the one that left them.
    pub fn adopt(&self, mut kept: KeptConnections) {
        for (_, entry, _) in &mut kept.connections {
            entry.has_written = false;
        }
        self.insert(kept);
    }

    /// Like [`Self::adopt`], for the task that has written to them. Returns whether the code can still learn the outcome
    /// of every write.
    pub fn adopt_for_task(&self, kept: KeptConnections) -> bool {
        let idle = self.egress.limits().tcp_idle;
        let mut is_intact = kept.is_complete;
        for (_, entry, _) in &kept.connections {
            entry.connection.note_resumption();
            let is_in_doubt = entry.has_write_in_doubt() || entry.settles_at(idle).is_some();
            let wait = entry.connection.unanswered_for();
            let is_overdue = wait.is_some_and(|wait| wait >= idle) && !entry.connection.has_input();
            is_intact &= !(is_in_doubt && (is_overdue || entry.connection.is_broken()));
        }
        self.insert(kept);
        is_intact
    }

    fn insert(&self, kept: KeptConnections) {
        let mut state = self.state();
        if state.is_closed {
            return;
        }
        state.token = Some(kept.token);
        for (id, entry, _permit) in kept.connections {
            state.entries.entry(id).or_insert(entry);
        }
    }

    /// Takes the connections that the heap has left open, as far as the node has room for them.
    pub fn take_kept(&self, owner: &Owner) -> Option<KeptConnections> {
        let mut state = self.state();
        let token = state.token.take()?;
        let idle = self.egress.limits().tcp_idle;
        if idle.is_zero() {
            return None;
        }
        let mut kept = KeptConnections {
            token,
            connections: Vec::new(),
            is_complete: true,
            settles_at: None,
        };
        for (id, entry) in state.entries.extract_if(.., |_, entry| entry.is_left) {
            kept.settles_at = kept.settles_at.max(entry.settles_at(idle));
            match self.egress.permit_idle_connection(owner) {
                Some(permit) => kept.connections.push((id, entry, permit)),
                None => kept.is_complete = false,
            }
        }
        (!kept.connections.is_empty()).then_some(kept)
    }

    /// Closes all connections, and any that open later.
    pub fn close(&self) {
        let mut state = self.state();
        state.is_closed = true;
        state.entries.clear();
    }

    pub(crate) fn check_room(&self, id: u32) -> Result<(), Failure> {
        let connections_max = self.egress.limits().run_calls_max;
        let state = self.state();
        if state.entries.len() >= connections_max {
            let message = format!(
                "a run may have {connections_max} TCP connections open (--net-run-calls-max): close some, or use a pool"
            );
            return Err(Failure::new(FailureCode::CallsLimit, message));
        }
        if state.is_closed || state.entries.contains_key(&id) {
            let message = "the connection's id is in use, or its run has ended";
            return Err(Failure::new(FailureCode::InvalidRequest, message));
        }
        Ok(())
    }

    /// Whether this execution has sent something to a PostgreSQL server.
    pub fn has_used_postgres(&self) -> bool {
        self.state().has_used_postgres
    }

    /// Whether a server owes an answer, and has not taken longer than a connection may be idle.
    pub fn awaits_answer(&self) -> bool {
        let idle = self.egress.limits().tcp_idle;
        let state = self.state();
        let mut waits = state
            .entries
            .values()
            .filter_map(|entry| entry.connection.unanswered_for());
        waits.any(|wait| wait < idle)
    }

    /// The servers that have not answered a write of this execution that is unsafe to repeat. With `doubts_opaque`,
    /// also those whose input may have been only a part of the answer.
    pub fn in_doubt(&self, doubts_opaque: bool) -> Vec<Destination> {
        let idle = self.egress.limits().tcp_idle;
        let state = self.state();
        let entries = state.entries.values();
        entries
            .filter(|entry| {
                entry.has_write_in_doubt() || (doubts_opaque && entry.settles_at(idle).is_some())
            })
            .map(|entry| entry.connection.destination.clone())
            .collect()
    }

    /// Warns that the writes of an execution that was stopped are not undone with its other changes.
    pub fn warn_of_lasting_writes(&self) {
        if let Some(server) = &self.state().first_written {
            self.warnings.add_critical(warnings::not_undone(server));
        }
    }

    /// Warns of the writes that have no answer, once the execution's code has ended.
    pub fn warn_of_unanswered_writes(&self) {
        for entry in self.state().entries.values_mut() {
            if entry.has_write_in_doubt() {
                let warning = warnings::unanswered(&entry.connection.destination);
                self.warnings.add_critical(warning);
            }
            entry.has_written = false;
        }
    }
}
