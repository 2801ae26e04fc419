//! Egress: everything that a script reaches beyond its sandbox. A worker has no network access. It sends a host call to
//! its node, and the node performs it.
//!
//! The logic that all operations share (rules, limits, accounting, cancellation when the run ends) is implemented once,
//! in front of the operations.
//!
//! * `egress`: the node-wide state; `calls`: the open calls of one run; `exchange`: the two directions of one call.
//! * `host_call`: the operations, each an implementation of [`HostCall`].
//! * `queue`: where calls wait while their run is at its concurrency limit.
//! * `single`: individually controlled calls, for a task that commits a checkpoint before it calls.
//! * `journal`: the journal of a run's replies, which is stored with the run and used to replay it.
//! * `call_log`: the call log in a run's result; `metrics`: metrics; `call_guard`: the guard that reports a finished call.
//! * `repeats`: recognizes the repeat of a request whose response was lost, and decides whether it is sent.
//! * `lease`: holds back a task's requests while another node may have the task.
//! * `failure`: the errors that scripts see.
//! * [`policy`]: the network rules, and the classification of non-public addresses.
//! * [`secrets`]: credentials that scripts can use but not read.
//! * `net`: `fetch`, WebSocket and the HTTP client that they share.

mod call_guard;
mod call_log;
mod calls;
mod egress;
mod exchange;
mod failure;
mod host_call;
mod journal;
mod lease;
mod metrics;
pub mod net;
pub mod policy;
mod queue;
mod repeats;
pub mod secrets;
mod single;

use std::sync::Arc;

pub use call_log::{CallLog, CallLogEntry, CallRecord};
pub use calls::check_request_size;
use common::caller::{Owner, Principal};
pub use egress::{Egress, EgressError};
pub use exchange::{BODY_CHUNK_BYTES_MAX, CallEnd, CallInput, CallOutput, Exchange};
pub use failure::{Failure, FailureCode};
use futures::future::BoxFuture;
pub use host_call::{
    ApprovalSubject, CallShape, Effect, FETCH_TOOL, HostCall, Operations, ReplyHead, StartedCall,
    Verdict, is_fetch_outcome,
};
pub use journal::{CallJournal, CorruptJournal, StoredJournal};
pub use lease::{LeasedStream, TaskLease};
pub use metrics::EgressMetrics;
pub use repeats::{CallIdempotencyKey, LostRequest, Objection, RepeatTracker, RunRepeats};
pub use single::{CallFactory, SingleCall};

/// Work that must complete before a run sends a call that is unsafe to repeat. It receives each such call.
pub type BeforeCalls =
    Arc<dyn Fn(CallRecord) -> BoxFuture<'static, Result<(), Failure>> + Send + Sync>;

/// Checks whether a run may make another call.
pub type MayCall = Arc<dyn Fn() -> Result<(), Failure> + Send + Sync>;

/// The context of a run's host calls: its principal, its permissions and where the calls are recorded.
#[derive(Clone)]
pub struct CallContext {
    /// The principal that started the run. Connections are not shared between principals.
    pub principal: Principal,
    /// The owner whose share of the node's open calls the run uses.
    pub owner: Owner,
    /// The node's policy, narrowed by the host lists of the session and the request.
    pub policy: Arc<policy::Policy>,
    /// The run's call log.
    pub call_log: Arc<CallLog>,
    /// Work that must complete before the run sends a call that is unsafe to repeat.
    pub before_calls: Option<BeforeCalls>,
    /// Checked directly before a request that is unsafe to repeat is written.
    pub lease: TaskLease,
    /// Checked before each call.
    pub may_call: Option<MayCall>,
    /// The journal of replies, if the run may be committed.
    pub journal: Option<Arc<CallJournal>>,
    /// The implementations of the run's operations.
    pub operations: Operations,
}

impl CallContext {
    /// Must be called before a request is sent. For an unsafe method, awaits `before_calls` and marks the side effect.
    ///
    /// # Errors
    /// `before_calls` failed, so the request must not be sent.
    pub async fn before_send(&self, method: &str, step: &CallLogEntry) -> Result<(), Failure> {
        if call_log::is_safe(method) {
            return Ok(());
        }
        self.before_side_effect(step).await
    }

    /// Must be called before a call that is unsafe to repeat is sent. Awaits `before_calls` and the lease, and marks the
    /// side effect. An operation that awaits anything else before it writes must await the lease again.
    ///
    /// # Errors
    /// `before_calls` failed or the code has aborted the call, so it must not be sent.
    pub async fn before_side_effect(&self, step: &CallLogEntry) -> Result<(), Failure> {
        if let Some(before) = &self.before_calls {
            before(step.record()).await?;
        }
        self.lease.held().await;
        if step.mark_side_effect() {
            return Ok(());
        }
        let message = "nothing was sent: the code aborted the call";
        Err(Failure::new(FailureCode::InvalidRequest, message))
    }
}
