//! Delays the teardown of a session's previous process.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use base::erased;
use tokio::sync::oneshot;

use super::SessionProcess;

/// Maximum time to wait for the next run to start.
const WAIT_MAX: Duration = Duration::from_millis(10);

/// A session's previous process. It is killed when this value is dropped, or after a short delay.
///
/// Tearing down its memory occupies a CPU for as long as a small run, and the kernel does not preempt that work. Right
/// after a commit the next run may be about to start and would have to wait. Once that run has started, the teardown
/// delays nothing.
pub struct DelayedTeardown {
    _held: oneshot::Sender<Infallible>,
}

impl DelayedTeardown {
    /// Schedules the teardown of a process.
    pub fn new(parked: Arc<SessionProcess>) -> Self {
        let (held, dropped) = oneshot::channel();
        erased::spawn(async move {
            drop(tokio::time::timeout(WAIT_MAX, dropped).await);
            parked.line.process().deprioritize();
        });
        Self { _held: held }
    }
}
