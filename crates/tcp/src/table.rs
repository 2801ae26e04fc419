//! The connections of one execution, and those that wait for the next.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use common::caller::Owner;
use common::fair_semaphore::FairPermit;
use egress::policy::{Destination, Policy};
use egress::{Egress, Failure, FailureCode};
use futures::future::BoxFuture;
use serde_json::{Map, Value, json};

use crate::connection::Connection;
use crate::locked;
use crate::warnings::{self, Warnings};

/// Work that must complete before each write that is unsafe to repeat.
pub type BeforeWrite =
    Box<dyn Fn(&Destination) -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// The connections of one execution, by the ids that its heap has given them.
pub struct ConnectionTable {
    pub(crate) egress: Egress,
    pub(crate) policy: Arc<Policy>,
    pub(crate) before_write: OnceLock<BeforeWrite>,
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
    pub warnings: Warnings,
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
}

/// The connections that a heap has left open. Dropping this closes them.
pub struct KeptConnections {
    token: String,
    connections: Vec<(u32, Arc<Connection>, FairPermit)>,
}

impl ConnectionTable {
    /// Creates an empty table for a run with this policy.
    pub fn new(egress: Egress, policy: Arc<Policy>) -> Self {
        Self {
            egress,
            policy,
            before_write: OnceLock::new(),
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
    pub fn adopt(&self, kept: KeptConnections) {
        let mut state = self.state();
        if state.is_closed {
            return;
        }
        state.token = Some(kept.token);
        for (id, connection, _permit) in kept.connections {
            let entry = Entry {
                connection,
                is_left: true,
                has_written: false,
            };
            state.entries.entry(id).or_insert(entry);
        }
    }

    /// Takes the connections that the heap has left open, as far as the node has room for them.
    pub fn take_kept(&self, owner: &Owner) -> Option<KeptConnections> {
        let mut state = self.state();
        let token = state.token.take()?;
        if self.egress.limits().tcp_idle.is_zero() {
            return None;
        }
        let left = state.entries.extract_if(.., |_, entry| entry.is_left);
        let connections: Vec<_> = left
            .filter_map(|(id, entry)| {
                let permit = self.egress.permit_idle_connection(owner)?;
                Some((id, entry.connection, permit))
            })
            .collect();
        (!connections.is_empty()).then_some(KeptConnections { token, connections })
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

    /// The servers that have not answered a write of this execution that is unsafe to repeat.
    pub fn in_doubt(&self) -> Vec<Destination> {
        let state = self.state();
        let entries = state.entries.values();
        entries
            .filter(|entry| entry.has_write_in_doubt())
            .map(|entry| entry.connection.destination.clone())
            .collect()
    }

    /// The warnings so far, which a durable program stores with each step.
    pub fn warnings(&self) -> Vec<String> {
        self.state().warnings.0.clone()
    }

    /// Adds a warning, unless the execution already has it.
    pub fn warn(&self, warning: String) {
        self.state().warnings.add(warning);
    }

    /// Warns that the writes of an execution that was stopped are not undone with its other changes.
    pub fn warn_of_lasting_writes(&self) {
        let state = &mut *self.state();
        if let Some(server) = &state.first_written {
            state.warnings.add(warnings::not_undone(server));
        }
    }

    /// Takes the warnings of an execution whose code has ended, including those about unanswered writes.
    pub fn take_warnings(&self) -> Vec<String> {
        let state = &mut *self.state();
        for entry in state.entries.values_mut() {
            if entry.has_write_in_doubt() {
                let warning = warnings::unanswered(&entry.connection.destination);
                state.warnings.add(warning);
            }
            entry.has_written = false;
        }
        std::mem::take(&mut state.warnings.0)
    }
}
