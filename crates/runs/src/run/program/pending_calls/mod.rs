//! The pending calls of a durable program, which outlive a single slice.

mod approvals;
mod cancelling;
mod client;
mod connections;
mod frames;
mod repeats;
mod secrets;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use base::erased;
use cluster::state::CAPABILITIES_MAX;
use common::config::ProgramsConfig;
use common::util::reserved_key;
use egress::{
    CallFactory, CallLog, CallShape, FailureCode, RepeatTracker, SingleCall, check_request_size,
};
use supervisor::{CallHandler, CallMessage, ProtocolViolation, WorkerSender};
use tcp::ConnectionTable;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument as _;
use worker_protocol::to_worker::Frame;
use worker_protocol::{Call, Operation, Origin, Pause};

pub(super) use self::approvals::{ApprovalRequest, with_reason};
pub(super) use self::client::ClientRequest;
use self::secrets::{Relocation, SECRETS_MAX};
use super::call_task::CallTask;
use super::cancellation::CancellationGuard;
use super::inbox::TaskInbox;
use super::signal_request;
use super::step::{OpenCall, Stage, failed_answer};
use super::timeline::TimelineRecorder;
use crate::capability::capability_of_tool_call;
use crate::client_tools::ClientCallValidator;
use crate::workspace::Base64;

/// Maximum number of open signal waits, of calls with side effects in flight, and of calls offered to clients. Each may
/// have an inbox message in the task's record.
const OPEN_MAX: usize = 100;
/// Maximum total size of the questions and schemas of open waits, which are also stored in the task's record.
const ASKS_BYTES_MAX: usize = 96 << 10;
/// Maximum total size of open requests, as a multiple of the largest allowed request.
const OPEN_BYTES_FACTOR: usize = 4;
/// Maximum number of calls reported per slice.
pub(super) const REPORTED_CALLS_MAX: usize = 100;

/// A shared handle to a program's pending calls. Dropping the last handle aborts the calls.
#[derive(Clone)]
pub(super) struct PendingCalls(pub Arc<Mutex<PendingCallTable>>);

/// The pending calls as the program sees them. A call's state changes when a frame is delivered to the code, not when
/// the frame is queued.
pub(super) struct PendingCallTable {
    itself: Weak<Mutex<PendingCallTable>>,
    inbox: TaskInbox,
    config: ProgramsConfig,
    pub call_factory: CallFactory,
    open: BTreeMap<u32, PendingCallEntry>,
    /// The channel to the worker. `None` between slices.
    to_code: Option<WorkerSender>,
    /// Frames queued between slices, each with its timestamp.
    held: Vec<(u64, Frame)>,
    /// The logs of the calls that finished in this slice.
    ended: Vec<Arc<CallLog>>,
    is_cancel_wanted: bool,
    is_cancelled: bool,
    pub cancellation_guard: CancellationGuard,
    /// The last step left calls with side effects queued; they need another step when there is room.
    has_deferred: bool,
    /// Like `has_deferred`, for client calls.
    has_deferred_offers: bool,
    /// Whether a client has claimed a call with side effects and not answered it.
    has_claimed_calls: bool,
    /// Set if the task declares tools.
    pub client_validator: Option<Arc<dyn ClientCallValidator>>,
    abandoned: Vec<String>,
    /// The names of the secrets that the program started with in `process.env`, or has used in a call.
    pub secrets: BTreeSet<String>,
    moves: Relocation,
    /// The capabilities of the MCP servers that the program has called on this node.
    pub called_servers: BTreeSet<String>,
    pub timeline: TimelineRecorder,
    pub repeats: RepeatTracker,
    pub connections: Arc<ConnectionTable>,
    /// The connections that the task's record lists, because resuming from its last step may repeat a write to them.
    pub connections_in_doubt: BTreeSet<String>,
    /// Whether the task has a step of its own, or is taking its first.
    has_step: bool,
    planned_steps: u64,
}

struct PendingCallEntry {
    call: OpenCall,
    call_log: Arc<CallLog>,
    /// The channel to the tokio task that performs the call, and that task's handle.
    carried: Option<(mpsc::Sender<CallMessage>, AbortOnDropHandle<()>)>,
    /// Whether the call's inbox message has been read.
    is_reported: bool,
    /// Whether the call is held back, for example for another node that has a secret that this one lacks.
    is_held: bool,
    /// Whether the call repeats a lost request, and a person must decide about it.
    needs_recovery: bool,
    /// Whether the task's record has an approval for the call. It is never stored in a step.
    is_approved: bool,
}

impl PendingCalls {
    pub fn new(
        inbox: TaskInbox,
        call_factory: CallFactory,
        config: ProgramsConfig,
        connections: Arc<ConnectionTable>,
    ) -> Self {
        let nodes = inbox.cluster.state().known_nodes();
        let node = nodes
            .iter()
            .find(|node| Some(node.id) == inbox.cluster.node());
        let node_name = node.map(|node| node.name.clone()).unwrap_or_default();
        let timeline = TimelineRecorder::new(node_name, inbox.task.fence.0);
        Self(Arc::new_cyclic(|itself: &Weak<_>| {
            let table = itself.clone();
            connections.set_before_write(Box::new(move |server| {
                Box::pin(connections::before_write(
                    table.clone(),
                    tcp::describe(server),
                ))
            }));
            Mutex::new(PendingCallTable {
                itself: itself.clone(),
                inbox,
                config,
                secrets: call_factory
                    .secrets
                    .iter()
                    .take(SECRETS_MAX / 2)
                    .cloned()
                    .collect(),
                call_factory,
                open: BTreeMap::new(),
                to_code: None,
                held: Vec::new(),
                ended: Vec::new(),
                is_cancel_wanted: false,
                is_cancelled: false,
                cancellation_guard: CancellationGuard::default(),
                has_deferred: false,
                has_deferred_offers: false,
                has_claimed_calls: false,
                client_validator: None,
                abandoned: Vec::new(),
                moves: Relocation::No,
                called_servers: BTreeSet::new(),
                timeline,
                repeats: RepeatTracker::default(),
                connections,
                connections_in_doubt: BTreeSet::new(),
                has_step: false,
                planned_steps: 0,
            })
        }))
    }

    pub fn table(&self) -> MutexGuard<'_, PendingCallTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CallHandler for PendingCalls {
    fn take(&mut self, message: CallMessage) -> Result<(), ProtocolViolation> {
        let mut table = self.table();
        if table.to_code.is_none() {
            return Err(ProtocolViolation("made a call after pausing"));
        }
        let id = match message {
            CallMessage::Call(call) => {
                table.repeats.note_call();
                return table.begin(call);
            }
            CallMessage::Close(close) => {
                // A step withdraws the approval or the offer of a call that the code has abandoned.
                if table
                    .open
                    .get(&close.id)
                    .is_some_and(|entry| entry.awaits_approval() || entry.call.is_offered())
                {
                    table.deliver(Frame::Pause(Pause {}));
                }
                let carried = table
                    .open
                    .get(&close.id)
                    .filter(|entry| entry.carried.is_some());
                let call_log = carried.map(|entry| Arc::clone(&entry.call_log));
                let withdraw = || call_log.is_some_and(|log| log.withdraw());
                table.repeats.close(&close, withdraw);
                table.end(close.id);
                table.deliver_due_control();
                return Ok(());
            }
            CallMessage::Piece(ref chunk) => {
                if table.refuse_message(chunk) {
                    return Ok(());
                }
                chunk.id
            }
            CallMessage::Want(ref want) => want.id,
        };
        let carried = table.open.get(&id).and_then(|entry| entry.carried.as_ref());
        match carried.map(|(sender, _)| sender.try_send(message)) {
            Some(Err(mpsc::error::TrySendError::Full(_))) => {
                Err(ProtocolViolation("sent more data than was requested"))
            }
            _ => Ok(()),
        }
    }
}

impl PendingCallTable {
    fn begin(&mut self, call: Call) -> Result<(), ProtocolViolation> {
        let (id, in_pieces, origin) = (call.id, call.sends_pieces, call.origin());
        let streams_body = in_pieces && CallShape::of(call.operation) == CallShape::Request;
        let body_bytes = call.body.as_ref().map_or(0, Vec::len);
        if self.open.contains_key(&id) || body_bytes > self.config.request_bytes_max {
            return Err(ProtocolViolation(
                "sent a duplicate call id or an oversized request",
            ));
        }
        let (stage, what) = match self.stage_of(&call, body_bytes) {
            Ok(found) => found,
            Err((code, why)) => {
                self.deliver(Frame::Answer(failed_answer(id, code, why)));
                return Ok(());
            }
        };
        if call.operation() == Operation::Tool && self.called_servers.len() < CAPABILITIES_MAX {
            self.called_servers
                .extend(capability_of_tool_call(&call.request));
        }
        let body = call.body.map(|bytes| Base64(bytes.into()));
        let mut call = OpenCall {
            id,
            operation: call.operation,
            request: call.request,
            body,
            what,
            stage,
            approval: None,
            client: None,
            outlasts_cancellation: origin == Origin::Cleanup || self.is_cancelled,
        };
        self.classify_client_call(&mut call);
        let mut stage = call.stage.clone();
        if let Some(failure) = self.call_refusal(&call, origin) {
            let refusal = failed_answer(id, failure.code, failure.message);
            self.deliver(Frame::Answer(refusal));
            return Ok(());
        }
        if let Some(request) = self.approval_request(&call) {
            stage = Stage::Due;
            call.require_approval(request);
        }
        if streams_body {
            call.stage = Stage::Live { is_answered: false };
        }
        self.put(call);
        if self.hold_repeat(id) || self.hold_for_secret(id) {
            return Ok(());
        }
        match stage {
            Stage::Safe => self.start_call(id, in_pieces),
            Stage::Due if streams_body => self.spawn_call_task(id, CallTask::collect_body),
            Stage::Due => self.deliver(Frame::Pause(Pause {})),
            _ => {}
        }
        Ok(())
    }

    /// Returns the initial stage of a call and a human-readable description, or why the call is rejected.
    fn stage_of(
        &self,
        call: &Call,
        body_bytes: usize,
    ) -> Result<(Stage, String), (FailureCode, String)> {
        check_request_size(call).map_err(|failure| (failure.code, failure.message))?;
        let is_signal = call.operation() == Operation::Signal;
        let alike = || {
            self.calls()
                .filter(|open| (open.stage == Stage::Signal) == is_signal)
        };
        let (kind, count_max, bytes_max) = match is_signal {
            true => ("signals", OPEN_MAX, ASKS_BYTES_MAX),
            false => (
                "calls",
                self.call_factory.open_max,
                OPEN_BYTES_FACTOR * self.config.request_bytes_max,
            ),
        };
        if alike().count() >= count_max
            || alike().map(OpenCall::bytes).sum::<usize>() + call.request.len() + body_bytes
                > bytes_max
        {
            let why = format!(
                "a task may have {count_max} {kind} of {bytes_max} bytes in total open at once: wait until some finish"
            );
            return Err((FailureCode::CallsLimit, why));
        }
        if is_signal {
            let message = reserved_key::check(&call.request)
                .map_err(|error| error.to_string())
                .and_then(|()| signal_request::read(call.id, &call.request))
                .and_then(|wait| signal_request::check_schema(&wait.schema).map(|_| wait));
            let message =
                message.map_err(|why| (FailureCode::InvalidRequest, format!("signal: {why}")))?;
            return Ok((Stage::Signal, format!("signal {}", message.name)));
        }
        // A call that the rules deny is never sent, so it needs no checkpoint.
        let effect = self.call_factory.effect(call.operation, &call.request);
        Ok(match effect.filter(|effect| effect.is_allowed) {
            // Connecting needs a step only so that there is one to resume from. Its writes are recorded separately.
            Some(effect) if call.operation() == Operation::Tcp && self.has_step => {
                (Stage::Safe, effect.what)
            }
            Some(effect) => (Stage::Due, effect.what),
            None => (Stage::Safe, String::new()),
        })
    }

    fn put(&mut self, call: OpenCall) {
        // A program attaches to each of its connections again after every step.
        if !(call.is_tcp() && tcp::is_attachment(&call.request)) {
            self.timeline.begin_call(&call);
        }
        self.open.insert(
            call.id,
            PendingCallEntry {
                call,
                call_log: Arc::default(),
                carried: None,
                is_reported: false,
                is_held: false,
                needs_recovery: false,
                is_approved: false,
            },
        );
    }

    fn end(&mut self, id: u32) {
        if let Some(entry) = self.open.get(&id) {
            self.timeline.end_call(&entry.call, &entry.call_log);
        }
        let ended = self
            .open
            .remove(&id)
            .filter(|_| self.ended.len() < REPORTED_CALLS_MAX);
        self.ended.extend(ended.map(|entry| entry.call_log));
    }

    pub fn calls(&self) -> impl Iterator<Item = &OpenCall> {
        self.open.values().map(|entry| &entry.call)
    }

    fn sent(&self) -> impl Iterator<Item = &OpenCall> {
        self.calls()
            .filter(|call| matches!(call.stage, Stage::Sent { .. }))
    }

    /// Whether a call with side effects is in flight, so that its response is not in the inbox yet.
    pub fn awaits_response(&self) -> bool {
        self.sent().any(|call| {
            let is_answer = |(_, frame): &(u64, Frame)| matches!(frame, Frame::Answer(answer) if answer.id == call.id);
            !self.held.iter().any(is_answer)
        })
    }

    /// Prepares a pending call for sending.
    pub fn prepare_call(&self, id: u32, sends_pieces: bool) -> SingleCall {
        let open = &self.open[&id];
        let mut single = self.call_factory.prepare_call(
            Call {
                sends_pieces,
                ..open.call.call()
            },
            Arc::clone(&open.call_log),
        );
        single.set_approved(open.is_approved);
        single
    }

    fn start_call(&mut self, id: u32, sends_pieces: bool) {
        let single = self.prepare_call(id, sends_pieces);
        let is_alone = self
            .sent()
            .any(|call| call.id == id)
            .then(|| self.sent().count() == 1);
        self.spawn_call_task(id, move |carrier| carrier.perform(single, is_alone));
    }

    fn spawn_call_task<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        id: u32,
        work: impl FnOnce(CallTask) -> F,
    ) {
        // Capacity for one body chunk plus the read requests that the code may have outstanding.
        let (sender, from_code) = mpsc::channel(32);
        let carrier = CallTask {
            id,
            table: self.itself.clone(),
            inbox: self.inbox.clone(),
            config: self.config,
            from_code,
        };
        let task = AbortOnDropHandle::new(erased::spawn(work(carrier).in_current_span()));
        self.open
            .entry(id)
            .and_modify(|entry| entry.carried = Some((sender, task)));
    }

    /// Stores the complete body of a streamed request and asks the worker to pause for a step.
    pub fn set_body(&mut self, id: u32, body: Vec<u8>) {
        if let Some(PendingCallEntry { call, .. }) = self.open.get_mut(&id) {
            (call.body, call.stage) = (Some(Base64(body.into())), Stage::Due);
            self.update_approval_request(id);
            if !self.hold_repeat(id) && !self.hold_for_secret(id) {
                self.deliver(Frame::Pause(Pause {}));
            }
        }
    }

    /// Maximum number of calls with side effects in flight. The others stay queued, so that a crash cannot put a call
    /// in doubt that had not started.
    fn sent_max(&self) -> usize {
        OPEN_MAX.min(self.call_factory.concurrent_max)
    }

    /// Records a call whose outcome will remain unknown.
    pub fn abandon(&mut self, what: String) {
        self.abandoned.push(what);
    }
}
