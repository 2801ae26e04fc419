//! Reloads the cluster's TLS certificates while the node runs.

use std::time::Duration;

use cluster::peers::Credentials;
use common::erased::spawn_blocking;
use tokio::signal::unix::{SignalKind, signal};

/// How often the certificate files are checked for changes.
const PERIOD: Duration = Duration::from_secs(10);

/// Reloads the certificates when the files change, and immediately on SIGHUP. Runs until it is dropped.
pub(super) async fn watch_certificates(credentials: Credentials) -> anyhow::Result<()> {
    let mut hangup = signal(SignalKind::hangup())?;
    let mut beat = tokio::time::interval(PERIOD);
    let mut has_warned = false;
    loop {
        let is_requested = tokio::select! {
            _ = beat.tick() => false,
            _ = hangup.recv() => true,
        };
        let credentials = credentials.clone();
        let read = spawn_blocking(move || credentials.reload()).await;
        match read.expect("reading certificates does not panic") {
            Ok(true) => {
                has_warned = false;
                tracing::info!("loaded new certificates; new connections will use them");
            }
            Ok(false) if is_requested => tracing::info!("the certificates are unchanged"),
            Ok(false) => {}
            // One file may have been replaced before the other, so keep using the current certificates.
            Err(error) if is_requested || !has_warned => {
                has_warned = true;
                tracing::warn!(%error, "can't reload the certificates; keeping the current ones");
            }
            Err(_) => {}
        }
    }
}
