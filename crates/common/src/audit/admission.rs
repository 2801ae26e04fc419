//! Admission, which ensures that no request takes effect unless its line can be kept.
//!
//! A request's final line cannot prevent its effect, so it stays in a backlog until it has been written. Requests wait
//! while the backlog is full, and are refused while it cannot be written. It therefore exceeds its capacity by at most
//! one line for each request that was in progress. A refused request is only counted.
//!
//! A crash loses the backlog. In strict mode, a request also waits until a line with the outcome `started` is on disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use super::line::Line;
use super::writer::Message;
use super::{Audit, Entry, Outcome, QUEUE_CAPACITY};
use crate::error_code::{CallerError, ErrorCode};
use crate::hint::Hint;

/// Maximum time that a request waits for a stalled disk or pipe.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(10);

/// A request was refused because its line could not be written. The node's log has the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node cannot write its audit log, so it refused the request")]
pub struct AuditUnavailable;

impl CallerError for AuditUnavailable {
    fn code(&self) -> ErrorCode {
        ErrorCode::AuditUnavailable
    }

    fn hint(&self) -> Option<Hint> {
        Some(
            "nothing was done: use another node, or ask the operator to check the audit log's disk"
                .into(),
        )
    }
}

impl Audit {
    /// Whether the log cannot be written.
    pub fn refuses_requests(&self) -> bool {
        self.state.is_failing.load(Ordering::Relaxed)
    }

    /// Waits until the backlog has room for a line.
    ///
    /// # Errors
    /// The backlog is full, and the log is failing or has stalled.
    pub async fn wait_for_room(&self) -> Result<(), AuditUnavailable> {
        let has_room = || self.state.backlog().len() < QUEUE_CAPACITY;
        if has_room() {
            return Ok(());
        }
        if self.refuses_requests() {
            return Err(AuditUnavailable);
        }
        let waited = Box::pin(timeout(ADMISSION_TIMEOUT, async {
            loop {
                let written = self.state.room.notified();
                if has_room() {
                    break;
                }
                written.await;
            }
        }));
        waited.await.map_err(|_| self.report_stall())
    }

    fn report_stall(&self) -> AuditUnavailable {
        self.state.report_failure(&"the write timed out");
        // The writer may have just become idle, and only it can clear the failure.
        let _ = self.queue.try_send(Message::Wake);
        AuditUnavailable
    }

    /// Writes a request's `started` line, and waits until it is on disk.
    pub(super) async fn record_start(&self, mut entry: Entry) -> Result<(), AuditUnavailable> {
        entry.outcome = Outcome::Started;
        let line = Box::new(Line::new(Arc::clone(&self.node), entry, 0));
        let written = timeout(ADMISSION_TIMEOUT, async {
            let (admission, admitted) = oneshot::channel();
            self.queue
                .send(Message::Start(line, admission))
                .await
                .ok()?;
            admitted.await.ok()
        });
        let written = written.await.map_err(|_| self.report_stall())?;
        written.ok_or(AuditUnavailable)
    }
}
