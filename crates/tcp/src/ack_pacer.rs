//! Delays the acknowledgement of a query until its reply, so that the worker wakes once for both.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::Notify;

/// How many writes in a row must each have had a reply before the next, so that a delay is unlikely to hold one up.
const EXCHANGES_MIN: u32 = 8;
const DELAY_MAX: Duration = Duration::from_millis(1);

/// Shared by the two directions of one relay, which run in one tokio task.
#[derive(Default)]
pub(crate) struct AckPacer {
    exchanges: AtomicU32,
    awaits_input: AtomicBool,
    is_delaying: AtomicBool,
    input: Notify,
}

impl AckPacer {
    /// Completes when the worker should be asked for its next message.
    pub async fn after_write(&self) {
        if self.awaits_input.swap(true, Relaxed) {
            self.exchanges.store(0, Relaxed);
        } else if self.exchanges.load(Relaxed) < EXCHANGES_MIN {
            self.exchanges.fetch_add(1, Relaxed);
        } else {
            self.is_delaying.store(true, Relaxed);
            let _ = tokio::time::timeout(DELAY_MAX, self.input.notified()).await;
            self.is_delaying.store(false, Relaxed);
        }
    }

    /// Lets a delayed acknowledgement go first, so that the worker can answer the input at once.
    pub async fn before_input(&self) {
        self.awaits_input.store(false, Relaxed);
        if self.is_delaying.load(Relaxed) {
            self.input.notify_waiters();
            // `yield_now` would also poll the operating system.
            futures::pending!();
        }
    }
}
