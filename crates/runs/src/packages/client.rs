//! The HTTP client for registries: decides which hosts a download may reach and which of them receive credentials.

use std::sync::Arc;

use axum::http::header::{ACCEPT, AUTHORIZATION};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use common::config::{Credential, HostEntry, Hosts, NetConfig, NetRule, PackagesConfig};
use egress::FailureCode;
use egress::net::{Download, GetOutcome, Net};
use egress::policy::{Destination, Policy};
use tokio::sync::Semaphore;
use tokio::time::{Duration, Instant};
use url::{Position, Url};

use super::credentials::{Credentials, covering};
use super::error::Error;
use super::reason;

/// Maximum number of downloads over 64 MiB that are in memory at once.
const LARGE_DOWNLOADS_MAX: usize = 2;
const REDIRECTS_MAX: usize = 5;
/// The pause before each retry, unless `Retry-After` asks for a longer one.
const RETRY_PAUSES_MS: [u64; 5] = [250, 1000, 2000, 4000, 8000];
/// Retries after a failure other than 429 or 503, so that a registry that is down is reported quickly.
const FAILURE_RETRIES_MAX: usize = 2;
/// Prefers the abbreviated version list if the registry offers it. The final `*/*` is for archives.
pub const NPM_MEDIA_TYPES: &str =
    "application/vnd.npm.install-v1+json, application/json;q=0.8, */*;q=0.5";

pub struct Client {
    net: Net,
    policy: Policy,
    config: Arc<PackagesConfig>,
    credentials: Credentials,
    large_downloads: Arc<Semaphore>,
}

/// One version list or archive to download.
pub struct Request<'a> {
    pub registry: &'a Url,
    /// A URL, which may be relative to the registry.
    pub address: &'a str,
    /// The package, as error messages name it.
    pub package: &'a str,
    /// The `Accept` header.
    pub accept: &'static str,
    pub bytes_max: u64,
    /// Whether to retry after a temporary failure.
    pub retries: bool,
}

impl Client {
    /// Creates a client that may reach the registries, even at private addresses. Redirects and archive URLs may also
    /// lead to public addresses, to `--npm-hosts`, and to hosts that user code may reach.
    pub fn new(config: Arc<PackagesConfig>, of_code: &NetConfig, net: Net) -> Self {
        let registries = config.registries().filter_map(Destination::of);
        let registries = registries.map(|to| NetRule {
            private: true,
            ..NetRule::of(to.entry(Some(to.port)))
        });
        let public = NetRule::of(HostEntry {
            is_tcp: false,
            hosts: Hosts::Public,
            port: None,
        });
        let rules = registries
            .chain([public])
            .chain(config.hosts.iter().cloned().map(NetRule::of))
            .chain(of_code.rules.iter().cloned());
        // Use a name that no rule for user code can have, so that connections are never shared with user code.
        let rules = rules.map(|rule| NetRule {
            name: "(packages)".to_owned(),
            ..rule
        });
        let policy = Policy::new(&NetConfig {
            rules: rules.collect(),
            ..NetConfig::default()
        });
        Self {
            net,
            policy,
            credentials: Credentials::new(Arc::clone(&config)),
            large_downloads: Arc::new(Semaphore::new(LARGE_DOWNLOADS_MAX)),
            config,
        }
    }

    /// Downloads within `--npm-timeout-secs`, which includes all retries. Also returns the URL after redirects.
    pub async fn get(&self, request: &Request<'_>) -> Result<(Download, Url), Error> {
        let deadline = Instant::now() + self.config.timeout;
        let mut retry = 0;
        loop {
            let attempt = tokio::time::timeout_at(deadline, Box::pin(self.follow(request)));
            let error = match attempt.await {
                Ok(Ok(download)) => return Ok(download),
                Ok(Err(error)) => error,
                Err(_) => {
                    return Err(Error::Slow {
                        package: request.package.to_owned(),
                        host: host(request.registry),
                        secs: self.config.timeout.as_secs(),
                    });
                }
            };
            let remaining = deadline.saturating_duration_since(Instant::now());
            match retry_pause(&error, retry).filter(|it| request.retries && *it < remaining) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return Err(error),
            }
            retry += 1;
        }
    }

    async fn follow(&self, request: &Request<'_>) -> Result<(Download, Url), Error> {
        let Request {
            registry,
            address,
            package,
            bytes_max,
            ..
        } = *request;
        let violation = |why| Error::Nonsense {
            package: package.to_owned(),
            host: host(registry),
            why,
        };
        let first = registry
            .join(address)
            .map_err(|_| violation("contains no valid tarball URL"))?;
        let credentials = self.credentials.current().await;
        let mut url = first.clone();
        for _ in 0..=REDIRECTS_MAX {
            url = upgraded(registry, url);
            if url.scheme() != "https" && url.scheme() != registry.scheme() {
                return Err(violation("redirects to a URL without https"));
            }
            let credential = self.credential(&credentials, registry, &first, &url);
            let got = self
                .net
                .get(
                    &self.policy,
                    &url,
                    headers(request.accept, credential),
                    bytes_max,
                    &self.large_downloads,
                )
                .await;
            let (package, host) = (package.to_owned(), host(&url));
            return Err(match got {
                Ok(GetOutcome::Body(download)) => return Ok((download, url)),
                Ok(GetOutcome::Moved(to)) => {
                    url = to;
                    continue;
                }
                Ok(GetOutcome::TooLarge) => Error::LargeDownload {
                    package,
                    mb: bytes_max >> 20,
                },
                Ok(GetOutcome::Refused(refusal)) => match refusal.status {
                    StatusCode::NOT_FOUND => Error::NotFound { package, host },
                    status @ (StatusCode::FORBIDDEN
                    | StatusCode::GONE
                    | StatusCode::UNAVAILABLE_FOR_LEGAL_REASONS) => Error::Blocked {
                        package,
                        host,
                        status,
                        reason: reason::extract(&refusal, registry, credential),
                    },
                    status => Error::Refused {
                        package,
                        host,
                        status,
                        retry_after: refusal.retry_after,
                    },
                },
                Err(source)
                    if source.code == FailureCode::NetworkDenied
                        && url.origin() != registry.origin() =>
                {
                    Error::HostDenied { package, host }
                }
                Err(source) => Error::Unreachable {
                    package,
                    host,
                    source,
                },
            });
        }
        Err(violation("redirects too many times"))
    }

    /// The credential for `url`, in a download that started at `first`.
    ///
    /// The package's registry gets its credential, and so does the host that the version list names for the archive.
    /// Other redirect targets get none. Neither does another registry: one registry could make the node read the other.
    fn credential<'a>(
        &self,
        credentials: &'a [Credential],
        registry: &Url,
        first: &Url,
        url: &Url,
    ) -> Option<&'a Credential> {
        let origin = url.origin();
        if origin == registry.origin() {
            return covering(credentials, url).or_else(|| covering(credentials, registry));
        }
        let is_registry = self.config.registries().any(|it| it.origin() == origin);
        // `.npmrc` keys have no scheme. One without a port must not be sent to port 80 in clear text.
        let is_downgrade = url.scheme() == "http" && url.port().is_none();
        covering(credentials, url)
            .filter(|_| origin == first.origin() && !is_registry && !is_downgrade)
    }
}

fn headers(accept: &'static str, credential: Option<&Credential>) -> HeaderMap {
    let mut headers = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static(accept))]);
    if let Some(credential) = credential
        && let Ok(mut value) = HeaderValue::from_str(credential.authorization.reveal())
    {
        value.set_sensitive(true);
        headers.insert(AUTHORIZATION, value);
    }
    headers
}

/// The pause before retry number `retry` (from 0), or `None` if the request should not be repeated.
fn retry_pause(error: &Error, retry: usize) -> Option<Duration> {
    let pause = Duration::from_millis(*RETRY_PAUSES_MS.get(retry)?);
    match error {
        Error::Refused {
            status: StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE,
            retry_after,
            ..
        } => Some(pause.max(retry_after.unwrap_or_default())),
        _ => (error.is_transient() && retry < FAILURE_RETRIES_MAX).then_some(pause),
    }
}

/// A registry behind a TLS proxy may refer to itself with `http://` and its internal port. Such a URL gets the registry's
/// configured scheme and port.
fn upgraded(registry: &Url, url: Url) -> Url {
    if registry.scheme() != "https" || url.scheme() != "http" || url.host() != registry.host() {
        return url;
    }
    let mut upgraded = registry.clone();
    upgraded.set_path(url.path());
    upgraded.set_query(url.query());
    upgraded
}

/// Returns a URL's host and port. Nothing else may be reported, because some registries have a key in their paths.
pub fn host(url: &Url) -> String {
    url[Position::BeforeHost..Position::AfterPort].to_owned()
}
