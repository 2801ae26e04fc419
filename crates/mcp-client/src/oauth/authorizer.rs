//! Supplies the access token of one server to all of its connections on this node.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::erased::TrackerExt as _;
use cluster::proto::ServerLoginRecord;
use common::config::{HttpServer, OAuthGrant, OAuthSettings, ServerTransport};
use common::util::error_chain::error_chain;
use rmcp::transport::auth::AuthError;
use tokio::sync::watch;

use super::flow::PendingLogin;
use super::login::{AccessToken, Login};
use super::requests::{ProviderClient, REQUEST_TIMEOUT};
use super::{KeyError, LoginProblem, LoginStore, OAuthError};
use crate::http;
use crate::server::Server;

/// The pause after a failed request for a token.
const FAILURE_BACKOFF: Duration = Duration::from_secs(2);
/// The pause after the server has rejected a token that was just issued.
const REJECTION_BACKOFF: Duration = Duration::from_secs(30);
/// How long a request waits for a new token. The renewal itself continues.
pub(super) const RENEWAL_WAIT_MAX: Duration = Duration::from_secs(REQUEST_TIMEOUT.as_secs() + 5);

/// The outcome of a renewal and the time of its end, or `None` while it runs.
type Renewal = watch::Receiver<Option<(Result<AccessToken, OAuthError>, Instant)>>;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Authorizer {
    pub(super) server: Arc<Server>,
    pub(super) settings: Arc<OAuthSettings>,
}

/// A server's OAuth state on this node.
#[derive(Default)]
pub(crate) struct OAuthCache(Mutex<CacheEntries>);

#[derive(Default)]
pub(super) struct CacheEntries {
    /// The latest ciphertext with its contents.
    decrypted: Option<(Vec<u8>, Arc<Login>)>,
    renewal: Option<Renewal>,
    rejected: Option<(AccessToken, Instant)>,
    /// The latest token that could not be used any longer, which may be before its stated expiry.
    pub unusable: Option<AccessToken>,
    /// The token of the client credentials grant.
    pub client_token: Option<AccessToken>,
    pub pending: Option<Box<PendingLogin>>,
}

impl OAuthCache {
    pub fn is_renewing(&self) -> bool {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries
            .renewal
            .as_ref()
            .is_some_and(|renewal| renewal.borrow().is_none())
    }
}

impl Authorizer {
    /// Returns `None` if the server's settings rule out OAuth.
    pub fn of(server: &Arc<Server>) -> Option<Self> {
        Some(Self {
            settings: Arc::clone(server.config.oauth()?),
            server: Arc::clone(server),
        })
    }

    /// The token for the next request, or `None` if no operator has logged in.
    pub async fn token(&self) -> Result<Option<AccessToken>, OAuthError> {
        let current = if self.takes_login() {
            match self.local_login().await {
                Ok(None) => return Ok(None),
                Ok(Some(login)) => Some(login.access.clone()),
                // The renewal reads the latest state, which may have a new login.
                Err(_) => None,
            }
        } else {
            self.cache().client_token.clone()
        };
        match current {
            Some(token) if !token.has_expired() => {
                if token.needs_refresh() {
                    self.start_renewal(Some(token.clone()));
                }
                Ok(Some(token))
            }
            stale => self.renew(stale).await,
        }
    }

    /// Returns the successor of a token that has expired or was rejected, or `None` if there is none to try.
    pub async fn renew(
        &self,
        stale: Option<AccessToken>,
    ) -> Result<Option<AccessToken>, OAuthError> {
        if stale
            .as_ref()
            .is_some_and(|token| self.is_backing_off(token))
        {
            return Ok(None);
        }
        self.cache().unusable.clone_from(&stale);
        let mut renewal = self.start_renewal(stale);
        let finished = async {
            let ended = renewal.wait_for(Option::is_some).await.ok()?;
            ended.as_ref().map(|(outcome, _)| outcome.clone())
        };
        match tokio::time::timeout(RENEWAL_WAIT_MAX, finished).await {
            Ok(Some(Err(OAuthError::NotLoggedIn))) => Ok(None),
            Ok(Some(outcome)) => outcome.map(Some),
            Ok(None) => Err(OAuthError::Stopping),
            Err(_) => Err(OAuthError::RefreshPending),
        }
    }

    /// Records that the server rejects even a new token, so that not every request causes a refresh.
    pub fn record_rejection(&self, token: AccessToken) {
        self.cache().rejected = Some((token, Instant::now()));
    }

    fn is_backing_off(&self, token: &AccessToken) -> bool {
        let cache = self.cache();
        let rejected = cache.rejected.as_ref();
        !token.has_expired()
            && rejected
                .is_some_and(|(rejected, at)| rejected == token && at.elapsed() < REJECTION_BACKOFF)
    }

    /// Identifies the current login. A connection is not reused after the login has changed.
    pub async fn login_id(&self) -> Option<u64> {
        Some(self.local_login().await.ok()??.created_ms)
    }

    /// Starts a renewal, or joins the running one. It has its own task, because cancelling it could lose the login.
    fn start_renewal(&self, stale: Option<AccessToken>) -> Renewal {
        let mut cache = self.cache();
        if let Some(renewal) = cache.renewal.as_ref().filter(|renewal| is_current(renewal)) {
            return renewal.clone();
        }
        let (sender, renewal) = watch::channel(None);
        cache.renewal = Some(renewal.clone());
        drop(cache);
        let authorizer = self.clone();
        self.server.host.tasks.spawn_boxed(async move {
            let outcome = if authorizer.takes_login() {
                Box::pin(authorizer.refresh(stale.as_ref())).await
            } else {
                Box::pin(authorizer.request_client_token(stale.as_ref())).await
            };
            sender.send_replace(Some((outcome, Instant::now())));
        });
        renewal
    }

    pub(super) async fn local_login(&self) -> Result<Option<Arc<Login>>, OAuthError> {
        let Some(store) = self.server.host.logins.get().filter(|_| self.takes_login()) else {
            return Ok(None);
        };
        match store.read_local(self.name()).await? {
            Some(record) => self.decrypt(&record).await.map(Some),
            None => Ok(None),
        }
    }

    pub(super) async fn decrypt(
        &self,
        record: &ServerLoginRecord,
    ) -> Result<Arc<Login>, OAuthError> {
        if let Some(login) = self.cached_login(&record.ciphertext) {
            return Ok(login);
        }
        let key_error = |error| self.login_required(LoginProblem::Key(error));
        let keys = self.store()?.keys().await.map_err(key_error)?;
        let text = keys.decrypt(self.name(), &record.ciphertext);
        let login = text.and_then(|text| serde_json::from_slice::<Login>(&text).ok());
        let login = Arc::new(login.ok_or_else(|| key_error(KeyError::Mismatch))?);
        if login.url != self.bare_url()? {
            return Err(self.login_required(LoginProblem::OtherUrl));
        }
        self.server.hide_tokens(&[
            Some(login.access.value.as_str()),
            login.refresh_token.as_deref(),
            login.client.secret.as_deref(),
        ]);
        self.cache().decrypted = Some((record.ciphertext.clone(), Arc::clone(&login)));
        Ok(login)
    }

    fn cached_login(&self, ciphertext: &[u8]) -> Option<Arc<Login>> {
        let cache = self.cache();
        let (known, login) = cache.decrypted.as_ref()?;
        (known.as_slice() == ciphertext).then(|| Arc::clone(login))
    }

    pub(super) fn takes_login(&self) -> bool {
        self.settings.grant == OAuthGrant::AuthorizationCode
    }

    pub(super) fn name(&self) -> &str {
        &self.server.config.name
    }

    pub(super) fn http_settings(&self) -> &HttpServer {
        match &self.server.config.transport {
            ServerTransport::Http(settings) => settings,
            ServerTransport::Stdio(_) => unreachable!("only HTTP servers have OAuth settings"),
        }
    }

    pub(super) fn store(&self) -> Result<&LoginStore, OAuthError> {
        self.server.host.logins.get().ok_or(OAuthError::NotLoggedIn)
    }

    pub(super) fn provider(&self) -> Result<ProviderClient, OAuthError> {
        let url = http::url_of(&self.server, self.http_settings());
        Ok(ProviderClient {
            host: Arc::clone(&self.server.host),
            server_url: url.map_err(|error| self.failure(&error.to_string()))?,
        })
    }

    /// The server's URL without its query.
    pub(super) fn bare_url(&self) -> Result<String, OAuthError> {
        Ok(self.provider()?.server_url[..url::Position::AfterPath].to_owned())
    }

    /// The current value of `client-secret`.
    pub(super) fn client_secret(&self) -> Option<String> {
        let secret = self.server.render(self.settings.client_secret.as_ref()?);
        self.server.hide_tokens(&[Some(secret.reveal())]);
        Some(secret.reveal().to_owned())
    }

    pub(super) fn login_required(&self, problem: LoginProblem) -> OAuthError {
        let server = self.name().to_owned();
        OAuthError::LoginRequired { server, problem }
    }

    /// An error whose text may quote a request or a response.
    pub(super) fn failure(&self, reason: &str) -> OAuthError {
        let reason = http::excerpt(&self.server, self.http_settings(), reason.as_bytes());
        OAuthError::Provider { reason }
    }

    pub(super) fn protocol_failure(&self, error: &AuthError) -> OAuthError {
        self.failure(&error_chain(error))
    }

    pub(super) fn cache(&self) -> MutexGuard<'_, CacheEntries> {
        self.server
            .oauth
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a renewal is running, or has failed so recently that another would only load the authorization server.
fn is_current(renewal: &Renewal) -> bool {
    let has_task = renewal.has_changed().is_ok();
    match &*renewal.borrow() {
        None => has_task,
        Some((outcome, at)) => {
            matches!(
                outcome,
                Err(OAuthError::Provider { .. }
                    | OAuthError::IssuerMismatch { .. }
                    | OAuthError::ForeignEndpoint { .. })
            ) && at.elapsed() < FAILURE_BACKOFF
        }
    }
}
