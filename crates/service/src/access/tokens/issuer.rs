//! Fetches and caches an issuer's public keys.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::erased;
use common::config::TokensConfig;
use common::util::error_chain::error_chain;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use tokio::time::timeout;
use url::Url;

use super::discovery::keys_url;
use super::keys::Keys;
use super::keys_error::KeysError;
use super::web::DocumentClient;

/// The cache lifetimes of an issuer's keys, and the rate limits for fetching them.
#[derive(Clone, Copy)]
pub struct RefreshPolicy {
    /// Keys older than this are refreshed in the background and remain in use.
    pub renewed: Duration,
    /// Once keys are older than this, verification waits for the refresh, unless the issuer is down.
    pub fresh: Duration,
    /// Keys older than this are no longer used, even if the issuer is down.
    pub kept: Duration,
    /// Minimum interval between fetches, however many tokens name unknown keys.
    pub pause: Duration,
    /// Minimum interval between fetches while no keys are cached, as when the node and the issuer start together.
    pub first_pause: Duration,
    /// The timeout for fetching the keys, including discovery.
    pub timeout: Duration,
}

impl Default for RefreshPolicy {
    fn default() -> Self {
        Self {
            renewed: Duration::from_secs(8 * 60),
            fresh: Duration::from_secs(10 * 60),
            kept: Duration::from_secs(24 * 60 * 60),
            pause: Duration::from_secs(10),
            first_pause: Duration::from_secs(1),
            timeout: Duration::from_secs(5),
        }
    }
}

/// The source of an issuer's public keys.
pub enum KeySource {
    /// A configured JWKS URL.
    Document(Url),
    /// The JWKS URL in the issuer's metadata.
    Discovered { issuer: Url, name: String },
}

impl KeySource {
    /// Returns `None` if tokens are verified only with the shared secret.
    pub fn of(config: &TokensConfig) -> Option<Self> {
        let discovered = || {
            Some(Self::Discovered {
                issuer: config.issuer_url.clone()?,
                name: config.issuer.clone()?,
            })
        };
        let document = config.keys_url.clone().map(Self::Document);
        document.or_else(discovered)
    }
}

/// An issuer and its cached keys.
pub struct Issuer {
    place: KeySource,
    web: DocumentClient,
    pace: RefreshPolicy,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    known: Option<CachedKeys>,
    /// When the last fetch finished.
    asked: Option<Instant>,
    /// Why the last fetch failed, if it did.
    failure: Option<Arc<KeysError>>,
    /// The fetch in progress, shared by all waiters.
    fetch: Option<Fetch>,
}

#[derive(Clone)]
struct CachedKeys {
    keys: Arc<Keys>,
    since: Instant,
}

type FetchResult = Result<Arc<Keys>, Arc<KeysError>>;
type Fetch = Shared<BoxFuture<'static, FetchResult>>;

impl State {
    fn may_fetch(&self, pause: Duration) -> bool {
        self.fetch.is_some() || self.asked.is_none_or(|at| at.elapsed() >= pause)
    }

    fn has_failed_within(&self, time: Duration) -> bool {
        self.failure.is_some() && self.asked.is_some_and(|at| at.elapsed() < time)
    }
}

impl Issuer {
    pub fn new(place: KeySource, web: DocumentClient, pace: RefreshPolicy) -> Arc<Self> {
        Arc::new(Self {
            place,
            web,
            pace,
            state: Mutex::default(),
        })
    }

    /// Returns the issuer's keys. Waits for a fetch only if the cached keys are missing or stale.
    ///
    /// # Errors
    /// The fetch fails and no usable keys are cached.
    pub async fn keys(self: &Arc<Self>) -> FetchResult {
        let (old, fetch) = {
            let mut state = self.state();
            let known = state.known.clone();
            match known.filter(|known| known.since.elapsed() < self.pace.kept) {
                Some(CachedKeys { keys, since }) => {
                    let age = since.elapsed();
                    if age < self.pace.renewed || !state.may_fetch(self.pace.pause) {
                        return Ok(keys);
                    }
                    let is_down = state.has_failed_within(self.pace.fresh);
                    let fetch = self.fetch(&mut state);
                    if age < self.pace.fresh || is_down {
                        return Ok(keys);
                    }
                    (Some(keys), fetch)
                }
                None => match &state.failure {
                    Some(failure) if !state.may_fetch(self.pace.first_pause) => {
                        return Err(Arc::clone(failure));
                    }
                    _ => (None, self.fetch(&mut state)),
                },
            }
        };
        fetch.await.or_else(|error| old.ok_or(error))
    }

    /// Returns keys newer than `old`, for a token that names a key missing from `old`. Returns `None` if it is too soon
    /// to fetch again, so that made-up key ids cannot flood the issuer with requests.
    ///
    /// # Errors
    /// The latest fetch failed, so it is unknown whether the key exists.
    pub(crate) async fn keys_after(
        self: &Arc<Self>,
        old: &Arc<Keys>,
    ) -> Result<Option<Arc<Keys>>, Arc<KeysError>> {
        let fetch = {
            let mut state = self.state();
            match &state.known {
                Some(known) if !Arc::ptr_eq(&known.keys, old) => {
                    return Ok(Some(Arc::clone(&known.keys)));
                }
                _ if state.may_fetch(self.pace.pause) => self.fetch(&mut state),
                _ => return state.failure.clone().map_or(Ok(None), Err),
            }
        };
        fetch.await.map(Some)
    }

    /// Returns the fetch in progress, or starts one. It continues without waiters and has its own timeout.
    fn fetch(self: &Arc<Self>, state: &mut State) -> Fetch {
        // A finished fetch is still stored here only if its task panicked or was cancelled.
        if let Some(fetch) = state.fetch.as_ref().filter(|it| it.peek().is_none()) {
            return fetch.clone();
        }
        let issuer = Arc::clone(self);
        let fetch = erased::spawn(async move {
            let limit = issuer.pace.timeout;
            let fetched = timeout(limit, issuer.download_keys()).await;
            issuer.store_result(fetched.unwrap_or(Err(KeysError::Slow { limit })))
        });
        let fetch = fetch.map(|ended| ended.unwrap_or_else(|_| Err(KeysError::Stopped.into())));
        let fetch = fetch.boxed().shared();
        state.fetch = Some(fetch.clone());
        fetch
    }

    async fn download_keys(&self) -> Result<Keys, KeysError> {
        let url = match &self.place {
            KeySource::Document(url) => url.clone(),
            KeySource::Discovered { issuer, name } => keys_url(&self.web, issuer, name).await?,
        };
        Keys::of_document(&self.web.get(&url).await?, &url)
    }

    fn store_result(&self, fetched: Result<Keys, KeysError>) -> FetchResult {
        let fetched = fetched.map(Arc::new).map_err(Arc::new);
        let mut state = self.state();
        let now = Instant::now();
        state.fetch = None;
        state.asked = Some(now);
        state.failure = fetched.as_ref().err().cloned();
        match &fetched {
            Ok(keys) => {
                state.known = Some(CachedKeys {
                    keys: Arc::clone(keys),
                    since: now,
                });
            }
            // With no cached keys, each rejected token logs this error anyway.
            Err(error) if state.known.is_some() => {
                let error = error_chain(error);
                tracing::warn!(
                    error,
                    "cannot refresh the issuer's keys; continuing with the cached keys"
                );
            }
            Err(_) => {}
        }
        fetched
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
