//! The audit log: one JSON line per request, recording the caller, action, target, origin and whether it was allowed.
//!
//! Logging never blocks a request. Entries go through a bounded queue to a writer thread. If the queue is full, an
//! entry is dropped and counted, and the next line reports how many are missing.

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
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::timeout;

pub use self::entry::{AuditActor, Code, Entry, Outcome, Protocol, Target};
use self::line::Line;
pub use self::note::{AuditNote, PendingEntry};
pub use self::origin::{audit_identity, forwarded_for};
use self::writer::{Message, Writer};
use crate::config::AuditConfig;

/// Capacity of the entry queue. A full queue takes a few MiB, or tens of MiB if source code is logged.
const QUEUE_CAPACITY: usize = 4096;
/// Maximum time that shutdown waits for queued entries to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A node's audit log. Cheap to clone.
#[derive(Clone)]
pub struct Audit {
    queue: mpsc::Sender<Message>,
    /// Number of dropped or unwritable entries that no line has reported yet.
    missing: Arc<AtomicU64>,
    node: Arc<str>,
    with_code: bool,
}

impl Audit {
    /// Opens the file and starts the writer thread, which runs until [`Self::close`] or until the last clone is
    /// dropped.
    ///
    /// # Errors
    /// Fails if the file cannot be opened for writing or the thread cannot be started.
    pub fn open(config: &AuditConfig) -> io::Result<Self> {
        let missing = Arc::<AtomicU64>::default();
        let (queue, entries) = mpsc::channel(QUEUE_CAPACITY);
        Writer::open(&config.file, Arc::clone(&missing))?.start(entries)?;
        Ok(Self {
            queue,
            missing,
            node: "".into(),
            with_code: config.with_code,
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

    /// Queues an entry without blocking. If the queue is full, the entry is counted as missing.
    pub fn record(&self, entry: Entry) {
        let missing = self.missing.swap(0, Ordering::Relaxed);
        let line = Line::new(Arc::clone(&self.node), entry, missing);
        if self.queue.try_send(Message::Line(Box::new(line))).is_err() {
            self.missing.fetch_add(missing + 1, Ordering::Relaxed);
        }
    }

    /// Waits up to five seconds for all queued entries to reach the disk. Later entries are discarded.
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
