//! Stops accepting executions, and waits for those that remain.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::Runs;

impl Runs {
    /// Pauses or resumes accepting new executions, at an operator's request.
    pub fn set_paused(&self, paused: bool) {
        self.inner.paused.store(paused, Ordering::SeqCst);
    }

    /// Permanently stops accepting new executions.
    pub fn begin_drain(&self) {
        self.inner.draining.store(true, Ordering::SeqCst);
    }

    /// Whether [`Self::begin_drain`] was called.
    pub(crate) fn is_stopping(&self) -> bool {
        self.inner.draining.load(Ordering::SeqCst)
    }

    /// Waits for all executions to finish and cancels those still unfinished at the deadline. Returns how many were
    /// cancelled.
    pub async fn drained(&self, deadline: Duration) -> usize {
        /// A killed process exits almost immediately. This only bounds the wait in case of a bug.
        const KILL_MAX: Duration = Duration::from_secs(5);
        if self.idle_until(Instant::now() + deadline).await {
            return 0;
        }
        let left = self.inner.registry.unfinished();
        for record in &left {
            record.mark_shutdown();
            self.inner.cancel(record);
        }
        if !self.idle_until(Instant::now() + KILL_MAX).await {
            tracing::error!(
                left = self.inner.registry.unfinished_count(),
                "executions did not finish after being cancelled"
            );
        }
        left.len()
    }

    async fn idle_until(&self, deadline: Instant) -> bool {
        loop {
            let notified = self.inner.idle.notified();
            tokio::pin!(notified);
            notified.as_mut().enable();
            if self.inner.registry.unfinished_count() == 0 {
                return true;
            }
            if tokio::time::timeout_at(deadline, notified).await.is_err() {
                return false;
            }
        }
    }
}
