//! The call log: a summary of a run's host calls, which is returned with its result.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Instant;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Failure, FailureCode, RunRepeats};

/// Maximum number of calls that are reported individually per run. Later calls are only counted.
const REPORTED_CALLS_MAX: usize = 100;

/// Whether a method is safe, that is, read-only (RFC 9110, 9.2.1).
pub(super) fn is_safe(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS")
}

/// Summary of one network call of a run. It contains no query string and no secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct CallRecord {
    /// The HTTP method, `WEBSOCKET`, `TCP`, or the MCP method `tools/call` or `tools/list`.
    pub method: String,
    /// The host, with the port unless that is the scheme's default. For a tool call, `server.tool`.
    pub host: String,
    /// The HTTP status of the response. A tool call that has a result reports 200.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The error code, if there was no response or it was incomplete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Time from the start of the call to the end of the response, in milliseconds.
    pub duration_ms: u64,
    /// Size of the request body, in bytes.
    pub bytes_sent: u64,
    /// Size of the response body as delivered to the script, in bytes.
    pub bytes_received: u64,
}

/// The calls of a run, in the order in which they were made.
#[derive(Debug, Default)]
pub struct CallLog {
    /// The requests whose responses were lost, and their repeats.
    pub repeats: Arc<RunRepeats>,
    steps: Mutex<Vec<Arc<CallLogEntry>>>,
    count: AtomicU64,
    /// Whether a request that is unsafe to repeat has been sent.
    called_out: Arc<AtomicBool>,
}

/// One entry of the call log. The operation fills it in as the call progresses.
#[derive(Debug)]
pub struct CallLogEntry {
    begun: Instant,
    pub(super) repeats: Arc<RunRepeats>,
    /// Set by whichever comes first: the sending of a side effect, or the withdrawal of the call.
    has_side_effect: OnceLock<bool>,
    is_hidden_while_idle: AtomicBool,
    called_out: Arc<AtomicBool>,
    rule: OnceLock<Arc<str>>,
    target: OnceLock<(String, String)>,
    status: OnceLock<u16>,
    error: OnceLock<FailureCode>,
    duration_ms: OnceLock<u64>,
    sent: AtomicU64,
    received: AtomicU64,
}

impl CallLog {
    /// Adds an entry for a new call.
    pub fn begin(&self) -> Arc<CallLogEntry> {
        let step = Arc::new(CallLogEntry {
            begun: Instant::now(),
            repeats: Arc::clone(&self.repeats),
            has_side_effect: OnceLock::new(),
            is_hidden_while_idle: AtomicBool::new(false),
            called_out: Arc::clone(&self.called_out),
            rule: OnceLock::new(),
            target: OnceLock::new(),
            status: OnceLock::new(),
            error: OnceLock::new(),
            duration_ms: OnceLock::new(),
            sent: AtomicU64::new(0),
            received: AtomicU64::new(0),
        });
        self.count.fetch_add(1, Ordering::Relaxed);
        let mut steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        if steps.len() < REPORTED_CALLS_MAX {
            steps.push(Arc::clone(&step));
        }
        step
    }

    /// Keeps the calls of this log from having side effects. Returns false if none has begun, or one may have had any.
    pub fn withdraw(&self) -> bool {
        let steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        !steps.is_empty() && steps.iter().all(|step| step.withdraw())
    }

    /// The total number of calls.
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Whether any call may have had side effects. Such a run is never retried automatically.
    pub fn called_out(&self) -> bool {
        self.called_out.load(Ordering::Acquire)
    }

    /// The current state of the first `REPORTED_CALLS_MAX` calls.
    pub fn records(&self) -> Vec<CallRecord> {
        let steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        let listed = steps.iter().filter(|step| !step.is_hidden());
        listed.map(|step| step.record()).collect()
    }
}

impl CallLogEntry {
    /// Records the method and the target host.
    pub fn set_target(&self, method: &str, host: &str) {
        let _ = self.target.set((method.to_owned(), host.to_owned()));
    }

    /// Leaves the call out of the log unless it transfers data or fails.
    pub fn hide_while_idle(&self) {
        self.is_hidden_while_idle.store(true, Ordering::Relaxed);
    }

    fn is_hidden(&self) -> bool {
        self.is_hidden_while_idle.load(Ordering::Relaxed)
            && self.error.get().is_none()
            && self.sent.load(Ordering::Relaxed) == 0
            && self.received.load(Ordering::Relaxed) == 0
    }

    /// Records the rule that allows the call.
    pub fn set_rule(&self, rule: &Arc<str>) {
        let _ = self.rule.set(Arc::clone(rule));
    }

    /// The rule's name; empty when there is none.
    pub fn rule(&self) -> Arc<str> {
        self.rule.get().cloned().unwrap_or_default()
    }

    /// Records that a request that is unsafe to repeat is about to be sent. From here on it may have taken effect.
    /// Returns false if the call has been withdrawn.
    pub fn mark_side_effect(&self) -> bool {
        let is_sent = *self.has_side_effect.get_or_init(|| true);
        self.called_out.fetch_or(is_sent, Ordering::AcqRel);
        is_sent
    }

    /// Keeps the call from having a side effect. Returns false if it may already have had one.
    pub(super) fn withdraw(&self) -> bool {
        !*self.has_side_effect.get_or_init(|| false)
    }

    /// Records a failure, and makes its message say so if the call may have taken effect.
    pub(super) fn report_failure(&self, failure: &mut Failure) {
        self.failed(failure.code);
        if self.has_side_effect.get() == Some(&true)
            && FailureCode::LOST_RESPONSE.contains(&failure.code)
        {
            failure
                .message
                .push_str("; the request may have taken effect");
        }
    }

    /// Records the response status.
    pub fn answered(&self, status: u16) {
        let _ = self.status.set(status);
    }

    /// Records a failure, before or after the response head.
    pub fn failed(&self, code: FailureCode) {
        let _ = self.error.set(code);
    }

    /// Adds to the count of request body bytes sent.
    pub fn sent(&self, bytes: usize) {
        self.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Adds to the count of response body bytes delivered to the script.
    pub fn received(&self, bytes: usize) {
        self.received.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Records the call's duration. Only the first invocation has an effect.
    pub fn ended(&self) {
        let _ = self.duration_ms.set(self.elapsed_ms());
    }

    /// Records the duration of a call that began before this entry was created.
    pub fn ended_after(&self, duration_ms: u64) {
        let _ = self.duration_ms.set(duration_ms);
    }

    fn elapsed_ms(&self) -> u64 {
        self.begun.elapsed().as_millis() as u64
    }

    pub(super) fn record(&self) -> CallRecord {
        let (method, host) = self.target.get().cloned().unwrap_or_default();
        CallRecord {
            method,
            host,
            status: self.status.get().copied(),
            error: self.error.get().map(|code| code.as_str().to_owned()),
            duration_ms: self
                .duration_ms
                .get()
                .copied()
                .unwrap_or_else(|| self.elapsed_ms()),
            bytes_sent: self.sent.load(Ordering::Relaxed),
            bytes_received: self.received.load(Ordering::Relaxed),
        }
    }
}
