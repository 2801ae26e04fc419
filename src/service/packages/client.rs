//! Requests to registries: where they may lead, and who is told a token.

use std::sync::Arc;

use axum::http::header::{ACCEPT, AUTHORIZATION};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use url::{Position, Url};

use super::error::Error;
use crate::config::{HostEntry, Hosts, NetConfig, NetRule, PackagesConfig};
use crate::outside::net::{Got, Net};
use crate::outside::policy::{Destination, Policy};

/// Of a list of versions, and of an archive as it is sent.
const DOWNLOAD_BYTES_MAX: u64 = 64 << 20;
const REDIRECTS_MAX: usize = 5;
/// The short form of a list of versions where a registry has it; the last is for archives.
const ACCEPTED: &str = "application/vnd.npm.install-v1+json, application/json;q=0.8, */*;q=0.5";

pub struct Client {
    net: Net,
    policy: Policy,
    config: Arc<PackagesConfig>,
}

impl Client {
    /// Registries are reached wherever they are. They may lead on to public addresses, and to what code may reach.
    pub fn new(config: Arc<PackagesConfig>, of_code: &NetConfig, net: Net) -> Self {
        let registries = config.registries().filter_map(Destination::of);
        let registries = registries.map(|to| NetRule {
            private: true,
            ..NetRule::of(to.entry(Some(to.port)))
        });
        let public = NetRule::of(HostEntry {
            hosts: Hosts::Public,
            port: None,
        });
        let rules = registries
            .chain([public])
            .chain(of_code.rules.iter().cloned());
        // Under a name that no rule of code can have, so that no connection is shared with code.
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
            config,
        }
    }

    /// What is at an address, which may be relative to the registry.
    pub async fn get(
        &self,
        registry: &Url,
        address: &str,
        package: &str,
    ) -> Result<Vec<u8>, Error> {
        // Of the hundreds of requests for one import, one that fails by chance should not fail it.
        let twice = async {
            match Box::pin(self.follow(registry, address, package)).await {
                Err(error) if error.is_passing() => {
                    Box::pin(self.follow(registry, address, package)).await
                }
                done => done,
            }
        };
        let timeout = self.config.timeout;
        tokio::time::timeout(timeout, twice)
            .await
            .map_err(|_| Error::Slow {
                package: package.to_owned(),
                host: host(registry),
                secs: timeout.as_secs(),
            })?
    }

    async fn follow(&self, registry: &Url, address: &str, package: &str) -> Result<Vec<u8>, Error> {
        let nonsense = |why| Error::Nonsense {
            package: package.to_owned(),
            host: host(registry),
            why,
        };
        let mut url = registry
            .join(address)
            .map_err(|_| nonsense("has no URL of its archive"))?;
        for _ in 0..=REDIRECTS_MAX {
            if url.scheme() != "https" && url.scheme() != registry.scheme() {
                return Err(nonsense("leads to a URL without https"));
            }
            let headers = self.headers(registry, &url);
            let got = self
                .net
                .get(&self.policy, &url, headers, DOWNLOAD_BYTES_MAX)
                .await;
            let (package, host) = (package.to_owned(), host(&url));
            return Err(match got {
                Ok(Got::Body(bytes)) => return Ok(bytes),
                Ok(Got::Moved(to)) => {
                    url = to;
                    continue;
                }
                Ok(Got::TooLarge) => Error::LargeDownload {
                    package,
                    mb: DOWNLOAD_BYTES_MAX >> 20,
                },
                Ok(Got::Refused(StatusCode::NOT_FOUND)) => Error::NotFound { package, host },
                Ok(Got::Refused(status)) => Error::Refused {
                    package,
                    host,
                    status,
                },
                Err(source) => Error::Unreachable {
                    package,
                    host,
                    source,
                },
            });
        }
        Err(nonsense("leads on without an end"))
    }

    /// A token goes to the package's own registry alone: else one registry could have the node read another.
    fn headers(&self, registry: &Url, url: &Url) -> HeaderMap {
        let mut headers = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static(ACCEPTED))]);
        let nearest = |url| {
            let covering = self.config.credentials.iter().filter(|it| it.covers(url));
            covering.max_by_key(|it| it.place.len())
        };
        if url.origin() == registry.origin()
            && let Some(credential) = nearest(url).or_else(|| nearest(registry))
            && let Ok(mut value) = HeaderValue::from_str(credential.authorization.reveal())
        {
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        headers
    }
}

/// All that is told of a URL: some registries have a key in their paths.
pub fn host(url: &Url) -> String {
    url[Position::BeforeHost..Position::AfterPort].to_owned()
}
