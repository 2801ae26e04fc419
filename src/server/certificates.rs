//! Loads the certificate of the HTTP ports, and reloads all TLS certificates while the node runs.

use std::time::Duration;

use anyhow::Context as _;
use base::credentials::Credentials;
use base::erased::spawn_blocking;
use base::tls::{CertificateHealth, HttpCertificate, TlsError, ValidityError};
use common::config::HttpConfig;
use tokio::signal::unix::Signal;

/// How often the certificate files are checked for changes.
const PERIOD: Duration = Duration::from_secs(10);

/// Loads the certificate if a port needs it. A stdio process may share a server's settings, but not its key.
pub(super) fn load_http_certificate(
    config: &HttpConfig,
) -> anyhow::Result<Option<HttpCertificate>> {
    let files = config.tls.as_ref().filter(|_| !config.is_off());
    let certificate = files.map(HttpCertificate::load).transpose();
    certificate.context("can't use --tls-cert and --tls-key")
}

/// Reloads the certificates when the files change, and immediately on SIGHUP. Runs until it is dropped.
pub(super) async fn watch_certificates(
    credentials: Credentials,
    http: Option<HttpCertificate>,
    mut hangup: Signal,
) {
    let mut beat = tokio::time::interval(PERIOD);
    let mut cluster_reloader = Reloader::new("cluster");
    let mut http_reloader = Reloader::new("http");
    loop {
        let is_requested = tokio::select! {
            _ = beat.tick() => false,
            _ = hangup.recv() => true,
        };
        let reloaded = credentials.clone();
        cluster_reloader
            .run(move || reloaded.reload(), is_requested)
            .await;
        cluster_reloader.report_validity(credentials.certificate_validity_error(), is_requested);
        cluster_reloader.report_health(&credentials.certificate_health());
        if let Some(certificate) = &http {
            let reloaded = certificate.clone();
            http_reloader
                .run(move || reloaded.reload(), is_requested)
                .await;
            http_reloader.report_validity(certificate.validity_error(), is_requested);
            http_reloader.report_health(&certificate.health());
        }
    }
}

/// Reloads one port's certificates and logs the outcome. A lasting failure is logged once, and on each SIGHUP.
struct Reloader {
    port: &'static str,
    last_failure: Option<String>,
    last_validity_error: Option<ValidityError>,
    last_warning: Option<String>,
}

impl Reloader {
    fn new(port: &'static str) -> Self {
        Self {
            port,
            last_failure: None,
            last_validity_error: None,
            last_warning: None,
        }
    }

    async fn run(
        &mut self,
        reload: impl FnOnce() -> Result<bool, TlsError> + Send + 'static,
        is_requested: bool,
    ) {
        let port = self.port;
        let outcome = spawn_blocking(reload)
            .await
            .expect("reading certificates does not panic");
        let failure = outcome.as_ref().err().map(TlsError::to_string);
        match &outcome {
            Ok(true) => tracing::info!(
                port,
                "loaded new certificates; new connections will use them"
            ),
            Ok(false) if is_requested => tracing::info!(port, "the certificates are unchanged"),
            // One file may have been replaced before the other, so keep using the current certificates.
            Err(error) if is_requested || failure != self.last_failure => {
                tracing::warn!(port, %error, "can't reload the certificates; keeping the current ones");
            }
            Ok(false) | Err(_) => {}
        }
        self.last_failure = failure;
    }

    /// Warns once about each other flaw of the certificates in use.
    fn report_health(&mut self, health: &CertificateHealth) {
        let chain_warning = health.chain_error.map(|error| {
            format!("a certificate after the first one in the chain {error}, so clients that need it reject the chain")
        });
        let warning = health.rejection.clone().or(chain_warning);
        if warning != self.last_warning
            && let Some(warning) = &warning
        {
            tracing::warn!(port = self.port, "{warning}");
        }
        self.last_warning = warning;
    }

    /// Warns if the certificate in use is expired or not yet valid.
    fn report_validity(&mut self, error: Option<ValidityError>, is_requested: bool) {
        let has_changed = std::mem::replace(&mut self.last_validity_error, error) != error;
        if let Some(error) = error
            && (has_changed || is_requested)
        {
            tracing::warn!(
                port = self.port,
                "the certificate in use, or its CA, {error}, so clients reject it: replace it, or check the clock"
            );
        }
    }
}
