//! Turns SIGTERM and SIGINT into a shutdown request.

use std::{io, process};

use base::erased;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The exit code after a second signal. Shells report the same code for a process killed by SIGINT.
const FORCED_EXIT_CODE: i32 = 130;

/// Signals that the node has been asked to shut down.
#[derive(Clone)]
pub(super) struct ShutdownSignal(CancellationToken);

impl ShutdownSignal {
    /// Installs the signal handlers. The first SIGTERM or SIGINT requests a graceful shutdown. The second exits
    /// immediately, which also kills the workers. The listening task runs until the process exits.
    pub fn on_signals() -> io::Result<Self> {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let requested = CancellationToken::new();
        let stop = Self(requested.clone());
        erased::spawn(async move {
            loop {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                }
                if requested.is_cancelled() {
                    tracing::warn!("received a second signal: exiting immediately");
                    process::exit(FORCED_EXIT_CODE);
                }
                requested.cancel();
            }
        });
        Ok(stop)
    }

    /// A signal that never fires, for a process that handles SIGINT itself.
    pub fn never() -> Self {
        Self(CancellationToken::new())
    }

    /// Waits until shutdown is requested.
    pub async fn requested(&self) {
        self.0.cancelled().await;
    }
}
