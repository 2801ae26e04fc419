//! The thread that writes the audit log.

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, iter, thread};

use tokio::sync::{Notify, mpsc, oneshot};

use super::QUEUE_CAPACITY;
use super::destination::Destination;
use super::line::Line;
use crate::config::AuditConfig;

/// Delay between attempts to write the backlog.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Minimum interval between probes of a failing strict log. Each probe adds a line if only the sync fails.
const PROBE_PERIOD: Duration = Duration::from_secs(1);

/// A message to the writer thread.
pub(super) enum Message {
    /// Write a line, and reply once it is on disk. Dropping the sender refuses the request.
    Start(Box<Line>, oneshot::Sender<()>),
    /// The backlog has a new line, or an admission has timed out.
    Wake,
    /// Flush the file and stop.
    End,
}

/// The state that the writer shares with requests.
#[derive(Default)]
pub(super) struct WriterState {
    /// Number of requests without a line, mostly refused ones, that no line has reported yet.
    pub missing: AtomicU64,
    /// Whether the log has failed and not yet recovered.
    pub is_failing: AtomicBool,
    /// Notifies when a line has left the backlog, and it is below its capacity.
    pub room: Notify,
    backlog: Mutex<VecDeque<Line>>,
}

impl WriterState {
    /// The unwritten final lines of requests.
    pub fn backlog(&self) -> MutexGuard<'_, VecDeque<Line>> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs the error once per outage.
    pub fn report_failure(&self, error: &dyn Display) {
        if !self.is_failing.swap(true, Ordering::Relaxed) {
            tracing::error!(%error, "cannot write the audit log");
        }
    }

    /// Records the result of an I/O operation, and returns whether it succeeded.
    fn observe(&self, result: io::Result<()>) -> bool {
        if let Err(error) = &result {
            self.report_failure(error);
        } else if self.is_failing.swap(false, Ordering::Relaxed) {
            tracing::info!("the audit log is writable again");
        }
        result.is_ok()
    }
}

/// Writes lines on a dedicated thread.
pub(super) struct Writer {
    destination: Destination,
    state: Arc<WriterState>,
    is_strict: bool,
}

impl Writer {
    /// Opens the configured file.
    pub fn open(config: &AuditConfig, state: Arc<WriterState>) -> io::Result<Self> {
        Ok(Self {
            destination: Destination::open(&config.file)?,
            state,
            is_strict: config.is_strict,
        })
    }

    /// Starts the thread.
    pub fn start(self, messages: mpsc::Receiver<Message>) -> io::Result<()> {
        let thread = thread::Builder::new().name("audit".to_owned());
        thread.spawn(move || self.run(messages)).map(drop)
    }

    /// Runs until `Message::End` arrives or all senders are dropped. Dropping the receiver then signals completion.
    fn run(mut self, mut messages: mpsc::Receiver<Message>) {
        let mut is_last = false;
        let mut last_probe = Instant::now();
        while !is_last {
            let first = if !self.needs_probe() || messages.is_closed() {
                messages.blocking_recv().unwrap_or(Message::End)
            } else {
                thread::sleep(RETRY_DELAY);
                Message::Wake
            };
            let queued = iter::from_fn(|| messages.try_recv().ok()).take(QUEUE_CAPACITY);
            let batch: Vec<_> = iter::once(first).chain(queued).collect();
            is_last = batch.iter().any(|message| matches!(message, Message::End));
            // Never within a batch, whose lines must be in the file that is synced.
            self.destination.reopen_if_rotated();
            let is_caught_up = self.write_backlog();
            self.write_batch(batch, is_caught_up);
            if is_caught_up && !self.is_strict {
                self.state.observe(Ok(()));
            } else if is_caught_up && self.needs_probe() && last_probe.elapsed() >= PROBE_PERIOD {
                self.probe();
                last_probe = Instant::now();
            }
        }
        self.finish();
    }

    /// A node that is not ready gets no requests, so the writer must detect the recovery itself. This also holds
    /// whenever the backlog could not be written.
    fn needs_probe(&self) -> bool {
        self.state.is_failing.load(Ordering::Relaxed)
    }

    /// Tests the log by writing and syncing the number of lost entries.
    fn probe(&mut self) {
        let missing = self.state.missing.swap(0, Ordering::Relaxed);
        if self.write(&Line::missing_entries_line(missing)) {
            self.state.observe(self.destination.sync());
        } else {
            self.state.missing.fetch_add(missing, Ordering::Relaxed);
        }
    }

    /// Returns whether all lines were written. The others stay in the backlog, as do those that arrive meanwhile.
    fn write_backlog(&mut self) -> bool {
        let count = self.state.backlog().len();
        for _ in 0..count {
            let Some(line) = self.state.backlog().pop_front() else {
                break;
            };
            if !self.write(&line.to_bytes()) {
                self.state.backlog().push_front(line);
                return false;
            }
            if self.state.backlog().len() < QUEUE_CAPACITY {
                self.state.room.notify_waiters();
            }
        }
        true
    }

    /// Writes the lines, and admits their requests after one common sync.
    fn write_batch(&mut self, batch: Vec<Message>, may_admit: bool) {
        let mut admissions = Vec::new();
        for message in batch {
            match message {
                Message::Start(line, admission) => {
                    let is_written =
                        may_admit && !admission.is_closed() && self.write(&line.to_bytes());
                    admissions.extend(is_written.then_some(admission));
                }
                Message::Wake | Message::End => {}
            }
        }
        if !admissions.is_empty() && self.state.observe(self.destination.sync()) {
            for admission in admissions {
                // The client may have disconnected.
                let _ = admission.send(());
            }
        }
    }

    fn write_or_count(&mut self, line: &Line) {
        if !self.write(&line.to_bytes()) {
            self.state
                .missing
                .fetch_add(line.missing + 1, Ordering::Relaxed);
        }
    }

    fn write(&mut self, line: &[u8]) -> bool {
        match self.destination.write(line) {
            // A strict log recovers only with a sync, because a failing disk can still accept writes into its cache.
            Ok(()) if self.is_strict => true,
            result => self.state.observe(result),
        }
    }

    fn finish(mut self) {
        let backlog = std::mem::take(&mut *self.state.backlog());
        for line in &backlog {
            self.write_or_count(line);
        }
        let missing = self.state.missing.swap(0, Ordering::Relaxed);
        if missing > 0 && !self.write(&Line::missing_entries_line(missing)) {
            tracing::error!(missing, "the audit log lacks its last entries");
        }
        if let Err(error) = self.destination.sync() {
            tracing::warn!(%error, "cannot sync the audit log; its last entries may not be on disk");
        }
    }
}
