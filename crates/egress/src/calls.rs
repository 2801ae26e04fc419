//! Tracks the host calls of one run: applies its limits, dispatches each call and aborts open calls when the run ends.

use std::collections::HashMap;
use std::sync::Arc;

use supervisor::{CallHandler, CallMessage, ProtocolViolation, WorkerSender};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tracing::Instrument as _;
use worker_protocol::{Answer, BodyChunk, Call, Operation, to_worker};

use super::call_guard::CallGuard;
use super::exchange::{ByteMeter, CallInput, CallOutput, Exchange};
use super::host_call::StartedCall;
use super::queue::CallQueue;
use super::repeats::Clearance;
use super::{CallContext, CallLog, CallLogEntry, Egress, Failure, FailureCode};

/// Maximum size of a call's request, excluding the body.
const REQUEST_BYTES_MAX: usize = 4 << 20;
/// Maximum size of a body that is sent inline with the call. Larger bodies are streamed in chunks.
pub(super) const BODY_BYTES_MAX: usize = 1 << 20;
/// Maximum number of outstanding chunk requests from the script, per call.
const CHUNK_REQUESTS_MAX: usize = 16;

/// Checks the size of a request, which the code chooses and the worker does not limit.
///
/// # Errors
/// The request is too large.
pub fn check_request_size(call: &Call) -> Result<(), Failure> {
    if call.request.len() <= REQUEST_BYTES_MAX {
        return Ok(());
    }
    let message = format!(
        "nothing was sent: the request's URL, headers and options exceed {REQUEST_BYTES_MAX} bytes; shorten them"
    );
    Err(Failure::new(FailureCode::InvalidRequest, message))
}

/// The host calls of one run. Dropping this aborts the calls that are still open.
pub struct RunCalls {
    egress: Egress,
    call_context: CallContext,
    to_code: WorkerSender,
    /// Includes the queued calls.
    open: HashMap<u32, OpenCall>,
    queue: CallQueue,
    last_id: u32,
    tasks: JoinSet<()>,
    sent: Arc<ByteMeter>,
    received: Arc<ByteMeter>,
    /// Whether a person has approved the next call. Any other call that needs approval fails.
    pub(super) is_approved: bool,
}

/// The channels and the abort handle of an open call.
struct OpenCall {
    pieces: Option<mpsc::Sender<BodyChunk>>,
    wants: mpsc::Sender<()>,
    task: AbortHandle,
    request_bytes: usize,
    entry: Arc<CallLogEntry>,
}

/// Ends a call's record when the call is dropped, even if it never left the queue.
struct EndOnDrop(Arc<CallLogEntry>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.ended();
    }
}

impl RunCalls {
    pub(super) fn new(egress: Egress, call_context: CallContext, to_code: WorkerSender) -> Self {
        let limits = egress.limits();
        let sent = limits.bytes_sent_max;
        let received = limits.bytes_received_max;
        Self {
            sent: ByteMeter::new(sent, FailureCode::BytesSentLimit, "net-sent-mb"),
            received: ByteMeter::new(received, FailureCode::BytesReceivedLimit, "net-received-mb"),
            queue: CallQueue::new(limits.run_calls_max),
            egress,
            call_context,
            to_code,
            open: HashMap::new(),
            last_id: 0,
            tasks: JoinSet::new(),
            is_approved: false,
        }
    }

    fn begin(&mut self, call: Call) -> Result<(), ProtocolViolation> {
        if call.id <= self.last_id {
            return Err(ProtocolViolation("gives two calls the same number"));
        }
        self.last_id = call.id;
        let body_bytes = call.body.as_ref().map_or(0, Vec::len);
        if body_bytes > BODY_BYTES_MAX {
            return Err(ProtocolViolation("sends more than it may at once"));
        }
        if let Err(error) = check_request_size(&call) {
            let reply = serde_json::json!({ "error": error }).to_string();
            let answer = Answer {
                id: call.id,
                reply,
                piece: None,
            };
            // The run may have ended.
            let _ = self.to_code.send(to_worker::Frame::Answer(answer));
            return Ok(());
        }
        let repeats = &self.call_context.call_log.repeats;
        let clearance = repeats.begin(&call, &self.call_context);
        self.start(call, clearance);
        Ok(())
    }

    /// Another set of calls that shares the byte limits and the queue of this one.
    pub(super) fn sibling(&self, call_log: Arc<CallLog>, to_code: WorkerSender) -> Self {
        let call_context = CallContext {
            call_log,
            ..self.call_context.clone()
        };
        Self {
            sent: Arc::clone(&self.sent),
            received: Arc::clone(&self.received),
            queue: self.queue.clone(),
            ..Self::new(self.egress.clone(), call_context, to_code)
        }
    }

    /// Starts a call that has already been validated.
    pub(super) fn start(&mut self, call: Call, clearance: Clearance) {
        // Remove finished calls, which have dropped their receivers.
        self.open.retain(|_, open| !open.wants.is_closed());
        while self.tasks.try_join_next().is_some() {}
        let step = self.call_context.call_log.begin();
        let (wants, wanted) = mpsc::channel(CHUNK_REQUESTS_MAX);
        let to_run = CallOutput::new(
            call.id,
            self.to_code.clone(),
            wanted,
            Arc::clone(&self.received),
            Arc::clone(&step),
        );
        // A connection outlives its run, so the replies of one run could not replay it.
        let journal = self.call_context.journal.clone();
        let journal = journal.filter(|_| call.operation() != Operation::Tcp);
        if let Some(journal) = &journal {
            journal.record_call(&call);
        }
        let to_run = to_run.with_journal(journal);
        let may_call = self.call_context.may_call.as_ref();
        let may_call = may_call.map_or(Ok(()), |may_call| may_call());
        let request_bytes = call.request.len() + call.body.as_ref().map_or(0, Vec::len);
        let open_bytes: usize = self.open.values().map(|open| open.request_bytes).sum();
        let admit = |()| {
            self.queue
                .admit(self.open.len(), open_bytes + request_bytes)
        };
        let operation = self.call_context.operations.get(call.operation);
        let body = call.body.as_deref().unwrap_or_default();
        if !std::mem::take(&mut self.is_approved)
            && let Some(subject) =
                operation.approval(&self.call_context.policy, &call.request, body)
        {
            operation.record_target(&call.request, &step);
            step.ended();
            return to_run.fail(subject.required());
        }
        let (key, needs_body) = match clearance {
            Clearance::Send(key) => (key, false),
            Clearance::NeedsBody => (None, true),
            Clearance::Refuse(failure) => {
                operation.record_target(&call.request, &step);
                step.ended();
                return to_run.fail(failure);
            }
        };
        if let Err(failure) = may_call.and_then(admit) {
            step.ended();
            to_run.fail(failure);
            return;
        }
        let (pieces, from_code) = match call.sends_pieces {
            true => {
                let (pieces, coming) = mpsc::channel(1);
                (Some(pieces), Some(coming))
            }
            false => (None, None),
        };
        let mut exchange = Exchange {
            from_code: CallInput::new(
                call.id,
                call.body,
                from_code,
                self.to_code.clone(),
                Arc::clone(&self.sent),
                Arc::clone(&step),
            ),
            to_run,
        };
        let (egress, call_context) = (self.egress.clone(), self.call_context.clone());
        // The record of a call that is aborted in the queue still names its target.
        if self.queue.is_full() {
            operation.record_target(&call.request, &step);
        }
        let queued = self.queue.join();
        let record = EndOnDrop(Arc::clone(&step));
        let work = async move {
            let record = record;
            let mut slot = queued.await;
            let permit = match egress.acquire_permit(&call_context.owner, slot.is_excess()) {
                Ok(permit) => permit,
                Err(failure) => return exchange.to_run.fail(failure),
            };
            let guard = CallGuard::start(Arc::clone(&record.0), egress.metrics().clone(), permit);
            let answered = exchange.to_run.answered();
            // A streamed upload or a WebSocket depends on the script from the start. Any other call does once it is
            // answered.
            let depends_on_code = async {
                if !call.sends_pieces {
                    answered.await;
                }
            };
            let operation = call_context.operations.get(call.operation);
            let answering = async {
                let repeats = &call_context.call_log.repeats;
                let mut key = key;
                if needs_body {
                    operation.record_target(&call.request, &guard.step);
                    match repeats.clear_upload(call.id, &mut exchange.from_code).await {
                        Ok(upload_key) => key = upload_key,
                        Err(failure) => return exchange.to_run.fail(failure),
                    }
                }
                let with_key = key.as_ref().map(|key| key.add_to(&call.request));
                repeats.mark_sent(call.id, key);
                let started = operation.start(StartedCall {
                    egress: &egress,
                    context: &call_context,
                    request: with_key.as_deref().unwrap_or(&call.request),
                    exchange,
                    entry: &guard.step,
                });
                started.await;
            };
            tokio::select! {
                // Without a trace collector the call's span is disabled, and its log lines use the run's span.
                () = answering.instrument(guard.span.clone()) => {}
                never = slot.release_after(depends_on_code) => match never {},
            }
        };
        let task = self.tasks.spawn(work.in_current_span());
        let open = OpenCall {
            pieces,
            wants,
            task,
            request_bytes,
            entry: step,
        };
        self.open.insert(call.id, open);
    }
}

impl CallHandler for RunCalls {
    fn take(&mut self, message: CallMessage) -> Result<(), ProtocolViolation> {
        if let CallMessage::Piece(chunk) = &message {
            self.call_context.call_log.repeats.add_request_chunk(chunk);
        }
        match message {
            CallMessage::Call(call) => self.begin(call),
            // Frames for a call that is no longer open are ignored: it ended before the worker found out.
            CallMessage::Piece(chunk) => match self.open.get(&chunk.id) {
                Some(OpenCall {
                    pieces: Some(pieces),
                    ..
                }) => match pieces.try_send(chunk) {
                    Err(mpsc::error::TrySendError::Full(_)) => {
                        Err(ProtocolViolation("sends what nobody has asked for"))
                    }
                    _ => Ok(()),
                },
                Some(_) => Err(ProtocolViolation("sends more to a call that had all")),
                None => Ok(()),
            },
            CallMessage::Want(want) => {
                match self.open.get(&want.id).map(|open| open.wants.try_send(())) {
                    Some(Err(mpsc::error::TrySendError::Full(()))) => {
                        Err(ProtocolViolation("asks for more and takes nothing"))
                    }
                    _ => Ok(()),
                }
            }
            CallMessage::Close(close) => {
                let open = self.open.remove(&close.id);
                let entry = open.as_ref().map(|open| &*open.entry);
                self.call_context.call_log.repeats.close(&close, entry);
                if let Some(open) = open {
                    open.task.abort();
                }
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use common::caller::Principal;
    use common::config::NetConfig;
    use worker_protocol::{ChunkRequest, Close};

    use super::*;

    fn run() -> (
        Box<dyn CallHandler>,
        mpsc::UnboundedReceiver<to_worker::Frame>,
    ) {
        let egress = Egress::new(&NetConfig::default()).expect("the default config reads no files");
        let call_context = CallContext {
            principal: Principal::default(),
            owner: Default::default(),
            policy: egress
                .policy(std::iter::empty())
                .expect("there is no host list to reject"),
            call_log: Arc::default(),
            before_calls: None,
            lease: crate::TaskLease::default(),
            may_call: None,
            journal: None,
            operations: crate::Operations::default(),
        };
        #[expect(
            clippy::disallowed_methods,
            reason = "workers use an unbounded channel"
        )]
        let (to_code, answers) = mpsc::unbounded_channel();
        (egress.calls(call_context, to_code), answers)
    }

    fn call(id: u32, operation: i32) -> CallMessage {
        CallMessage::Call(Call {
            id,
            operation,
            ..Call::default()
        })
    }

    /// An older node must answer even an operation that only a newer engine knows.
    #[tokio::test]
    async fn answers_unknown_operation() {
        let (mut calls, mut answers) = run();
        calls
            .take(call(1, 77))
            .expect("an unknown operation is not a protocol violation");
        let Some(to_worker::Frame::Answer(answer)) = answers.recv().await else {
            panic!("no answer");
        };
        assert!(
            answer.reply.contains("unknown_operation"),
            "{}",
            answer.reply
        );
        // The call has ended, but the worker may have sent these frames before it found out.
        for late in [
            CallMessage::Want(ChunkRequest { id: 1 }),
            CallMessage::Close(Close {
                id: 1,
                is_aborted: false,
            }),
        ] {
            calls.take(late).expect("late frames are ignored");
        }
    }

    #[tokio::test]
    async fn detects_worker_protocol_violations() {
        let (mut calls, _answers) = run();
        let upload = Call {
            id: 1,
            sends_pieces: true,
            ..Call::default()
        };
        calls
            .take(CallMessage::Call(upload))
            .expect("the call is valid");
        let chunk = || {
            CallMessage::Piece(BodyChunk {
                id: 1,
                ..BodyChunk::default()
            })
        };
        calls.take(chunk()).expect("one chunk may be in flight");
        assert!(
            calls.take(chunk()).is_err(),
            "the second chunk was not requested"
        );
        assert!(
            calls.take(call(1, 1)).is_err(),
            "the call id is already used"
        );
        let large = Call {
            id: 2,
            body: Some(vec![0; BODY_BYTES_MAX + 1]),
            ..Call::default()
        };
        assert!(calls.take(CallMessage::Call(large)).is_err());
    }
}
