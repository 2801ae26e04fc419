//! Reloads secrets on SIGHUP.

use egress::Egress;
use tokio::signal::unix::Signal;

/// Reloads the secrets on every SIGHUP, until it is dropped. Secrets in files are also checked for changes before each
/// use; secrets from other sources are not.
pub(super) async fn reload_on_sighup(egress: Egress, mut hangup: Signal) {
    while hangup.recv().await.is_some() {
        egress.reload_secrets();
        tracing::info!("reloaded the secrets");
    }
}
