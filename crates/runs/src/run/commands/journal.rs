//! Records the results of commands in a run's call journal, and replays them for `session migrate`. A replay starts no
//! process and needs no checkout.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use common::util::hex;
use egress::{CallJournal, FailureCode, StoredJournal};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use storage::BlobId;
use supervisor::BlockingResult as Reply;
use tokio::sync::Notify;
use worker_protocol::Operation;

use super::options::ScriptOptions;
use super::packs::pack_id;
use super::protocol::{CommandFailure, CommandLine, Events, Opened, Request};
use super::replies::{empty_reply, options_reply, reply_with};
use crate::workspace::Workspace;

/// Where in a command's life some events were reported. This is a stored format.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct JournalPosition {
    id: u64,
    /// A hash of the program and its arguments.
    digest: String,
    /// How many writes, ends of input and signals the code had sent. A replay holds the events back until the code has
    /// sent as many, so that an answer never precedes its question.
    pub inputs: u64,
}

impl JournalPosition {
    pub fn new(id: u64, command: &CommandLine) -> Self {
        let mut hash = Sha256::new();
        for word in std::iter::once(&command.program).chain(&command.args) {
            hash.update(word);
            hash.update([0]);
        }
        Self {
            id,
            digest: hex::encode(&hash.finalize()[..8]),
            inputs: 0,
        }
    }

    /// Encodes `events` as the reply to the worker, and records them if the run has a journal.
    pub fn record(&self, journal: Option<&CallJournal>, events: &Events) -> Reply {
        let reply = reply_with(events, events.bytes.clone());
        if let Some(journal) = journal {
            let request = serde_json::to_string(self).expect("plain data serializes to JSON");
            journal.record_exchange(Operation::Command, request, &reply.reply, &reply.bytes);
        }
        reply
    }
}

/// The recorded events of one command. The first are the reply to its start.
struct Recording {
    id: u64,
    digest: String,
    events: VecDeque<(u64, Events)>,
    inputs: u64,
}

impl Recording {
    fn is_ready(&self) -> bool {
        (self.events.front()).is_some_and(|(inputs, _)| *inputs <= self.inputs)
    }
}

/// Returns the packs that a replay of the journal's commands can refer to.
pub(in crate::run) fn journal_packs(journal: &StoredJournal) -> Vec<BlobId> {
    journal
        .exchanges(Operation::Command)
        .filter_map(|(_, reply, _)| serde_json::from_str::<Events>(reply).ok()?.end?.changes)
        .flat_map(|changes| changes.packs)
        .filter_map(|pack| pack_id(&pack))
        .collect()
}

/// The commands of a run that replays an earlier one.
pub(super) struct ReplayedCommands {
    state: Mutex<ReplayState>,
    input_sent: Notify,
    script: Option<Arc<ScriptOptions>>,
}

#[derive(Default)]
struct ReplayState {
    unused: Vec<Recording>,
    open: HashMap<u64, Recording>,
}

impl ReplayedCommands {
    /// Skips entries that cannot be parsed, which makes their commands fail as not recorded.
    pub fn new(journal: &StoredJournal, script: Option<Arc<ScriptOptions>>) -> Self {
        let mut unused: Vec<Recording> = Vec::new();
        for (request, reply, bytes) in journal.exchanges(Operation::Command) {
            let parsed = (serde_json::from_str(request), serde_json::from_str(reply));
            let (Ok(JournalPosition { id, digest, inputs }), Ok(events)) = parsed else {
                continue;
            };
            let bytes = Bytes::copy_from_slice(bytes);
            let events = (inputs, Events { bytes, ..events });
            match unused.iter_mut().rfind(|command| command.id == id) {
                Some(recording) => recording.events.push_back(events),
                None => unused.push(Recording {
                    id,
                    digest,
                    events: [events].into(),
                    inputs: 0,
                }),
            }
        }
        Self {
            state: Mutex::new(ReplayState {
                unused,
                open: HashMap::new(),
            }),
            input_sent: Notify::new(),
            script,
        }
    }

    pub async fn answer(
        &self,
        request: Request,
        workspace: &Arc<Workspace>,
    ) -> Result<Reply, CommandFailure> {
        match request {
            Request::ScriptOptions {} => return Ok(options_reply(self.script.as_deref())),
            Request::Open { id, command, .. } => return self.open(id, &command),
            Request::Start { id, .. } => return self.next_events(id, workspace),
            Request::Poll {
                id,
                interest,
                wait_ms,
            } => {
                if !interest.drain {
                    let wait = wait_ms.map_or(Duration::MAX, Duration::from_millis);
                    let _ = tokio::time::timeout(wait, self.ready(id)).await;
                }
                return self.next_events(id, workspace);
            }
            Request::Write { id } | Request::EndInput { id } | Request::Kill { id, .. } => {
                self.state()
                    .open
                    .entry(id)
                    .and_modify(|command| command.inputs += 1);
                self.input_sent.notify_waiters();
            }
            Request::Publish { .. } | Request::RejectKeptFiles { .. } => {}
            Request::Close { id } => drop(self.state().open.remove(&id)),
        }
        Ok(empty_reply())
    }

    /// Waits until a command has events to report.
    pub async fn ready(&self, id: u64) {
        loop {
            let input_sent = self.input_sent.notified();
            if self.state().open.get(&id).is_none_or(Recording::is_ready) {
                return;
            }
            input_sent.await;
        }
    }

    fn open(&self, id: u64, command: &CommandLine) -> Result<Reply, CommandFailure> {
        let digest = JournalPosition::new(id, command).digest;
        let mut state = self.state();
        let Some(position) = state
            .unused
            .iter()
            .position(|command| command.digest == digest)
        else {
            let message = "this run is a replay and the original run did not run this command, so it was not started";
            return Err(CommandFailure::new(
                FailureCode::NotRecorded.as_str(),
                message,
            ));
        };
        let recording = state.unused.remove(position);
        state.open.insert(id, recording);
        let opened = Opened {
            is_replay: true,
            ..Opened::default()
        };
        Ok(reply_with(&opened, Bytes::new()))
    }

    fn next_events(&self, id: u64, workspace: &Workspace) -> Result<Reply, CommandFailure> {
        let mut state = self.state();
        let recording = state.open.get_mut(&id).ok_or_else(CommandFailure::lost)?;
        let next = recording
            .is_ready()
            .then(|| recording.events.pop_front())
            .flatten();
        let mut events = next.map(|(_, events)| events).unwrap_or_default();
        events.is_drained = true;
        if let Some(end) = &mut events.end {
            state.open.remove(&id);
            end.checkout = None;
            let packs = end.changes.iter().flat_map(|changes| &changes.packs);
            packs
                .filter_map(|pack| pack_id(pack))
                .for_each(|id| workspace.refer_to_pack(id));
        }
        Ok(reply_with(&events, events.bytes.clone()))
    }

    fn state(&self) -> MutexGuard<'_, ReplayState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
