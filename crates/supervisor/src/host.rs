//! The host interface of a run: console output, host calls and scheduling callbacks.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use worker_protocol::{
    Answer, BlockingCall, BodyChunk, Call, ChunkRequest, Close, ConsoleLine, to_worker,
};

use super::SchedulingClass;
use crate::memory_budget::MemoryClaim;

/// The host services available to a run. Methods take `&self`, so one request does not wait for an earlier one.
pub trait RunHost: Sync {
    /// Reports the CPU time used so far, and returns the scheduling class to use from now on. Called before the code
    /// starts and periodically while it runs.
    fn report_cpu_time(&self, _cpu: Duration) -> SchedulingClass {
        SchedulingClass::Even
    }

    /// Whether the run holds no run slot and no other process works for it, so that CPU reports can be rare.
    fn is_idle(&self) -> bool {
        true
    }

    /// Receives a console call, or a chunk of an output stream.
    fn print(&self, line: ConsoleLine);

    /// Called when the code has written its last output, however the run ended.
    fn end_output(&self) {}

    /// Whether the code has made a call outside its sandbox. Such a run is never retried automatically, because its
    /// side effects would happen twice.
    fn called_out(&self) -> bool;

    /// The run's share of the node's memory. A run without one is never paused or stopped for lack of memory.
    fn memory(&self) -> Option<&MemoryClaim> {
        None
    }

    /// Whether the run has changed and consumed nothing outside its process, so that it could start again. By default,
    /// a run does not wait for memory in order to do so.
    fn may_repeat(&self, cause: RestartCause) -> bool {
        cause == RestartCause::Collection && !self.called_out()
    }

    /// Reports that the code starts again, after it has waited this long. Its output so far is from a discarded attempt.
    fn restart(&self, _cause: RestartCause, _waited: Duration) {}

    /// Creates the run's call handler on its first call. The handler is dropped when the run ends, which cancels all
    /// open calls. It sends the worker only the data that the worker has requested.
    fn calls(&self, to_code: WorkerSender) -> Box<dyn CallHandler> {
        Box::new(DenyAllCalls(to_code))
    }

    /// Answers a blocking call.
    fn answer(&self, _question: BlockingCall) -> BoxFuture<'_, BlockingResult> {
        std::future::ready(BlockingResult::unavailable()).boxed()
    }

    /// Reports that the code is waiting for a reply and needs no CPU. `own_bytes` is the process's private memory.
    fn release_slot(&self, _own_bytes: u64) {}

    /// Reports that the code has resumed without receiving a reply.
    fn resume_without_slot(&self) {}

    /// The worker has reported that its code waits for a frame or a timer.
    fn note_idle(&self) {}

    /// The worker has reported that its code has stopped waiting for a call, without closing it.
    fn note_abandoned(&self, _call_id: u32) {}

    /// Called before a reply is sent to waiting code. Resolves once the run has a run slot again.
    fn reacquire_slot(&self) -> BoxFuture<'_, ()> {
        std::future::ready(()).boxed()
    }
}

/// Why an attempt of a run is discarded, and its code starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartCause {
    /// The node was short of memory.
    Memory,
    /// A garbage collection kept the run from being committed.
    Collection,
}

impl RestartCause {
    /// The line that follows the attempt's output, if that cannot be withdrawn.
    pub fn notice(self) -> String {
        let cause = match self {
            Self::Memory => "the node ran short of memory",
            Self::Collection => "a garbage collection could not be committed",
        };
        format!("{cause}, so the code starts again; the output above is from a discarded attempt")
    }
}

/// The reply to a blocking call.
pub struct BlockingResult {
    /// The reply as JSON.
    pub reply: String,
    /// The binary payload that follows the reply.
    pub bytes: Bytes,
}

impl BlockingResult {
    /// The error reply for a run that has no host services.
    pub fn unavailable() -> Self {
        Self {
            reply: r#"{"error":{"code":"EIO","message":"this run reaches nothing outside"}}"#
                .to_owned(),
            bytes: Bytes::new(),
        }
    }
}

/// Sends frames to a run's worker.
pub type WorkerSender = mpsc::UnboundedSender<to_worker::Frame>;

/// A request from the worker about a host call.
#[derive(Clone, Debug)]
pub enum CallMessage {
    /// Start a call.
    Call(Call),
    /// Accept a chunk of a call's request body.
    Piece(BodyChunk),
    /// Send the next chunk of a call's response body.
    Want(ChunkRequest),
    /// Cancel a call and release its state.
    Close(Close),
}

/// Handles the host calls of one run.
pub trait CallHandler: Send {
    /// Accepts a request. The result is sent to the worker when it is available.
    ///
    /// # Errors
    /// The request violates the protocol, so the worker can no longer be trusted.
    fn take(&mut self, asked: CallMessage) -> Result<(), ProtocolViolation>;
}

/// A protocol violation. The worker that committed it is compromised or broken.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("protocol violation: the worker {0}")]
pub struct ProtocolViolation(pub &'static str);

/// A host that discards output and refuses all calls.
pub struct NullHost;

impl RunHost for NullHost {
    fn print(&self, _: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }
}

/// Refuses all calls.
pub struct DenyAllCalls(pub WorkerSender);

impl CallHandler for DenyAllCalls {
    fn take(&mut self, message: CallMessage) -> Result<(), ProtocolViolation> {
        if let CallMessage::Call(call) = message {
            let reply = r#"{"error":{"code":"network_denied","message":"this run reaches nothing outside"}}"#;
            // The receiver is gone once the run has ended.
            let _ = self.0.send(to_worker::Frame::Answer(Answer {
                id: call.id,
                reply: reply.to_owned(),
                piece: None,
            }));
        }
        Ok(())
    }
}
