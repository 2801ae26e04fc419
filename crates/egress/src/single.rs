//! Individually controlled host calls, for durable programs, which decide when each call is sent and when the script
//! receives its reply.

use std::sync::Arc;

use supervisor::{CallHandler as _, CallMessage};
use tokio::sync::mpsc;
use worker_protocol::to_worker::Frame;
use worker_protocol::{Answer, BodyChunk, Call, ChunkRequest};

use super::calls::RunCalls;
use super::net::OutgoingRequest;
use super::policy::Policy;
use super::repeats::Clearance;
use super::secrets::Secrets;
use super::{
    ApprovalSubject, CallContext, CallLog, CallShape, Effect, Egress, HostCall, Operations,
    ReplyHead,
};

/// Creates calls that share one run's byte limits and queue.
pub struct CallFactory {
    calls: RunCalls,
    policy: Arc<Policy>,
    operations: Operations,
    /// Maximum number of open and queued calls.
    pub open_max: usize,
    /// Maximum number of calls that run at once.
    pub concurrent_max: usize,
    /// The names of the secrets that this node has.
    pub secrets: Vec<String>,
}

/// One host call. Dropping it aborts the call.
pub struct SingleCall {
    call: Call,
    calls: RunCalls,
    frames: mpsc::UnboundedReceiver<Frame>,
}

#[expect(
    clippy::disallowed_methods,
    reason = "a call only sends frames that were requested"
)]
impl CallFactory {
    /// Creates a call factory for the run that `call_context` describes.
    pub fn new(egress: Egress, call_context: CallContext) -> Self {
        Self {
            policy: Arc::clone(&call_context.policy),
            operations: call_context.operations.clone(),
            open_max: egress.limits().run_calls_max * super::queue::CALLS_PER_SLOT,
            concurrent_max: egress.limits().run_calls_max,
            secrets: egress.secret_names(),
            calls: RunCalls::new(egress, call_context, mpsc::unbounded_channel().0),
        }
    }

    /// The side effects that a call may have; `None` if the call is known to be safe to repeat.
    pub fn effect(&self, operation: i32, request: &str) -> Option<Effect> {
        self.host_call(operation).effect(&self.policy, request)
    }

    /// What a person must approve before a call is sent; `None` if the call needs no approval.
    pub fn approval(&self, operation: i32, request: &str, body: &[u8]) -> Option<ApprovalSubject> {
        self.host_call(operation)
            .approval(&self.policy, request, body)
    }

    /// The run's implementation of an operation.
    pub fn host_call(&self, operation: i32) -> &dyn HostCall {
        self.operations.get(operation)
    }

    /// The names of the secrets that a call needs, whether or not this node has them.
    pub fn secrets_of(request: &str, body: &[u8]) -> Vec<String> {
        let headers = OutgoingRequest::read(request).map(|it| it.headers);
        Secrets::named_in([request.as_bytes(), body], &headers.unwrap_or_default())
    }

    /// Prepares a call, which is not sent until its answer is awaited. The call is recorded in `call_log`.
    pub fn prepare_call(&self, call: Call, call_log: Arc<CallLog>) -> SingleCall {
        let (to_code, frames) = mpsc::unbounded_channel();
        let calls = self.calls.sibling(call_log, to_code);
        SingleCall {
            call,
            calls,
            frames,
        }
    }
}

impl SingleCall {
    /// Declares that a person has approved this sending of the call.
    pub fn set_approved(&mut self, is_approved: bool) {
        self.calls.is_approved = is_approved;
    }

    /// Sends the call and returns its answer with the complete body. If the body is longer than `bytes_max` or is an
    /// event stream, the answer's chunk has no end. Request body chunks are requested via `wants` and arrive on
    /// `from_code`.
    pub async fn answer(
        &mut self,
        bytes_max: usize,
        from_code: &mut mpsc::Receiver<CallMessage>,
        wants: impl Fn(Frame),
    ) -> Answer {
        let (id, shape) = (self.call.id, CallShape::of(self.call.operation));
        // The program has applied the rules for repeats.
        self.calls
            .start(std::mem::take(&mut self.call), Clearance::Send(None));
        let mut answer = loop {
            match self.next(from_code).await {
                Frame::Answer(answer) => break answer,
                other => wants(other),
            }
        };
        if shape != CallShape::Request {
            return answer;
        }
        let head = ReplyHead::of(&answer);
        let body = answer.piece.get_or_insert(BodyChunk {
            id,
            ..BodyChunk::default()
        });
        if !head.has_body {
            body.end = Some("{}".to_owned());
        }
        while body.end.is_none() && body.bytes.len() <= bytes_max && !head.has_events() {
            let _ = self.calls.take(CallMessage::Want(ChunkRequest { id }));
            let chunk = loop {
                match self.next(from_code).await {
                    Frame::Piece(chunk) => break chunk,
                    other => wants(other),
                }
            };
            body.bytes.extend(chunk.bytes);
            body.end = chunk.end;
        }
        answer
    }

    /// Waits for the call's next frame, and meanwhile forwards the script's frames to the call.
    pub async fn next(&mut self, from_code: &mut mpsc::Receiver<CallMessage>) -> Frame {
        loop {
            tokio::select! {
                frame = self.frames.recv() => return frame.expect("`self.calls` holds a sender"),
                // Frames that violate the protocol are ignored.
                Some(message) = from_code.recv() => { let _ = self.calls.take(message); }
            }
        }
    }
}
