//! The audit log: one JSON line per request, recording the caller, action, target, origin and whether it was allowed.
//!
//! Lines wait in memory for a writer thread, until it has written them. A request must be admitted before it has any
//! effect, which bounds them: see `admission`.

mod admission;
mod destination;
mod entry;
mod line;
mod note;
mod origin;
#[cfg(test)]
mod tests;
mod writer;

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;

pub use self::admission::AuditUnavailable;
pub use self::entry::{AuditActor, Code, Entry, NameList, Outcome, Protocol, Target};
use self::line::Line;
pub use self::note::{AuditNote, PendingEntry};
pub use self::origin::{audit_identity, forwarded_for};
use self::writer::{Message, Writer, WriterState};
use crate::config::AuditConfig;

/// The number of unwritten lines at which requests wait. They take a few MiB, or tens of MiB if source code is logged.
const QUEUE_CAPACITY: usize = 4096;
/// The limit for the lines of monitoring requests, which are served without admission.
const UNADMITTED_LINES_MAX: usize = 4 * QUEUE_CAPACITY;
/// Maximum time that shutdown waits for queued entries to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A node's audit log. Cheap to clone.
#[derive(Clone)]
pub struct Audit {
    queue: mpsc::Sender<Message>,
    state: Arc<WriterState>,
    node: Arc<str>,
    with_code: bool,
    is_strict: bool,
}

impl Audit {
    /// Opens the file and starts the writer thread, which runs until [`Self::close`] or until the last clone is
    /// dropped.
    ///
    /// # Errors
    /// Fails if the file cannot be opened for writing or the thread cannot be started.
    pub fn open(config: &AuditConfig) -> io::Result<Self> {
        let state = Arc::<WriterState>::default();
        let (queue, entries) = mpsc::channel(QUEUE_CAPACITY);
        Writer::open(config, Arc::clone(&state))?.start(entries)?;
        Ok(Self {
            queue,
            state,
            node: "".into(),
            with_code: config.with_code,
            is_strict: config.is_strict,
        })
    }

    /// Sets the node name that is included in each line.
    #[must_use]
    pub fn with_node(self, name: &str) -> Self {
        Self {
            node: name.into(),
            ..self
        }
    }

    /// Returns the truncated source code for an entry, or `None` unless the operator enabled code logging.
    pub fn code(&self, source: &str) -> Option<Code> {
        self.with_code.then(|| Code::truncated(source))
    }

    /// Queues the final line of an admitted request.
    fn record(&self, entry: Entry) {
        let missing = self.state.missing.swap(0, Ordering::Relaxed);
        let line = Line::new(Arc::clone(&self.node), entry, missing);
        self.state.backlog().push_back(line);
        // A full queue wakes the writer too.
        let _ = self.queue.try_send(Message::Wake);
    }

    /// Queues the line of a request that had no effect, or counts it if a long outage has used up the space.
    fn record_unadmitted(&self, entry: Entry) {
        let has_room = self.state.backlog().len() < UNADMITTED_LINES_MAX;
        match has_room {
            true => self.record(entry),
            false => self.count_missing(),
        }
    }

    fn count_missing(&self) {
        self.state.missing.fetch_add(1, Ordering::Relaxed);
    }

    /// Waits up to 30 seconds for all queued entries to reach the disk. Later entries are discarded.
    pub async fn close(&self) {
        let closed = timeout(CLOSE_TIMEOUT, async {
            // Sending fails if the log is already closed, which is fine.
            let _ = self.queue.send(Message::End).await;
            self.queue.closed().await;
        });
        if closed.await.is_err() {
            tracing::warn!("timed out flushing the audit log; its last entries are missing");
        }
    }
}
