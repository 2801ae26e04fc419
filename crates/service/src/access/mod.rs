//! Authenticates callers by API key or signed token. With authentication off, a caller without a key is the
//! anonymous admin, and the front end decides whether to serve it.

mod denied;
mod expiry;
mod key;
mod keys;
mod leader_keys;
pub mod tokens;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::http::{HeaderMap, header};
use base::erased::boxed;
use cluster::node::Cluster;
use cluster::state::CallerKeys;
use common::caller::Identity;
use common::config::AccessConfig;
use common::fair_semaphore::FairSemaphore;
use common::util::clock;
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;

pub use self::denied::Denied;
pub use self::expiry::OnExpiry;
pub use self::key::{Key, KeyHash};
pub use self::keys::{KeyError, KeyInfo, Keys, NewKey};
use self::leader_keys::LeaderKeys;
use crate::access::tokens::{StartError, Tokens};

/// Maximum number of one owner's open HTTP requests, including streams and long polls.
pub const OPEN_REQUESTS_MAX: usize = 8192;

/// Authenticates requests. Cheap to clone.
#[derive(Clone)]
pub struct Access(Arc<Inner>);

struct Inner {
    is_on: bool,
    /// `None` if keys are not accepted.
    keys: Option<watch::Receiver<Arc<CallerKeys>>>,
    leader_keys: Arc<LeaderKeys>,
    open_requests: FairSemaphore,
    tokens: Option<Tokens>,
    issuer: Option<String>,
    scopes: Vec<String>,
    public_url: Option<String>,
    serves_tls: bool,
    metrics_open: bool,
}

/// How a caller authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CredentialKind {
    /// Authentication is off, and the request has no valid key.
    Nothing,
    /// With the key that has this hash.
    Key(KeyHash),
    /// With a token.
    Token,
}

impl CredentialKind {
    /// The method's public name.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Nothing => "anonymous",
            Self::Key(_) => "key",
            Self::Token => "token",
        }
    }
}

/// An authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthenticatedCaller {
    /// The caller's identity.
    pub identity: Identity,
    /// The authentication method.
    pub proof: CredentialKind,
    /// When the credential expires. `None` means never.
    pub expires_at: Option<SystemTime>,
}

impl AuthenticatedCaller {
    /// Whether the caller has shown no valid credential.
    pub fn is_anonymous(&self) -> bool {
        self.proof == CredentialKind::Nothing
    }
}

impl Access {
    /// Creates the authenticator, which reads keys from this node's copy of the cluster state.
    ///
    /// # Errors
    /// The secret for tokens is empty, or a proxy variable needed to fetch the issuer's keys is invalid.
    pub fn new(config: &AccessConfig, cluster: &Cluster) -> Result<Self, StartError> {
        let tokens = config.tokens.as_ref();
        let leader_keys = Arc::new(LeaderKeys::new(cluster.clone()));
        let accepts_keys = config.keys || !config.is_on();
        if accepts_keys {
            let refresh = Arc::clone(&leader_keys).refresh_while_full();
            cluster.jobs().spawn("key refresh", refresh);
        }
        Ok(Self(Arc::new(Inner {
            is_on: config.is_on(),
            keys: accepts_keys.then(|| cluster.state().watch_keys()),
            leader_keys,
            open_requests: FairSemaphore::new(open_requests_max()),
            issuer: tokens.and_then(|tokens| tokens.issuer.clone()),
            tokens: tokens.map(Tokens::new).transpose()?,
            scopes: tokens
                .map(|tokens| tokens.scopes.clone())
                .unwrap_or_default(),
            public_url: config.public_url.clone(),
            serves_tls: config.serves_tls,
            metrics_open: config.metrics_open,
        })))
    }

    /// Whether authentication is required.
    pub fn is_on(&self) -> bool {
        self.0.is_on
    }

    /// Whether some callers can have credentials: authentication is required, or a key exists.
    pub fn has_credentials(&self) -> bool {
        let keys = self.0.keys.as_ref();
        self.is_on() || keys.is_some_and(|keys| !keys.borrow().is_empty())
    }

    /// The permits for a caller's open HTTP requests, or `None` for the anonymous admin.
    pub fn open_requests(&self, known: &AuthenticatedCaller) -> Option<&FairSemaphore> {
        (!known.is_anonymous()).then_some(&self.0.open_requests)
    }

    /// The OAuth issuer from which clients can obtain tokens, if one is configured.
    pub fn issuer(&self) -> Option<&str> {
        self.0.issuer.as_deref()
    }

    /// The scopes that clients should request from the issuer.
    pub fn scopes(&self) -> &[String] {
        &self.0.scopes
    }

    /// The configured URL at which clients reach the server, without a trailing slash.
    pub fn public_url(&self) -> Option<&str> {
        self.0.public_url.as_deref()
    }

    /// Whether the HTTP ports serve TLS.
    pub fn serves_tls(&self) -> bool {
        self.0.serves_tls
    }

    /// Whether `/metrics` is served without authentication.
    pub fn metrics_are_open(&self) -> bool {
        self.0.metrics_open
    }

    /// Authenticates a request by its headers.
    ///
    /// # Errors
    /// Authentication is required and the credential is missing, malformed, invalid or cannot be verified.
    #[boxed]
    pub async fn identify(&self, headers: &HeaderMap) -> Result<AuthenticatedCaller, Denied> {
        match self.verify(headers).await {
            // The holder of a revoked key must not become the admin.
            refused @ Err(Denied::UnknownKey | Denied::ExpiredKey { .. }) => refused,
            // Some clients always send a credential, as Dify does.
            Err(_) if !self.is_on() => Ok(AuthenticatedCaller {
                identity: Identity::default(),
                proof: CredentialKind::Nothing,
                expires_at: None,
            }),
            verified => verified,
        }
    }

    async fn verify(&self, headers: &HeaderMap) -> Result<AuthenticatedCaller, Denied> {
        let shown = bearer(headers)?;
        match (Key::parse(shown), &self.0.keys, &self.0.tokens) {
            (Some(key), Some(keys), _) => {
                let hash = key.hash();
                if self.0.leader_keys.is_revoked(&hash).await {
                    return Err(Denied::UnknownKey);
                }
                authenticate_key(&keys.borrow(), hash)
            }
            (None, _, Some(tokens)) => {
                let identified = tokens.identify(shown).await.map_err(Denied::Token)?;
                Ok(AuthenticatedCaller {
                    identity: identified.identity,
                    proof: CredentialKind::Token,
                    expires_at: Some(identified.expires_at),
                })
            }
            (Some(_), None, _) => Err(Denied::KeysOff),
            (None, _, None) => Err(Denied::NoKey),
        }
    }

    /// Completes when a stream must close: when its key is revoked, or as `on_expiry` says once its credential expires.
    pub async fn credential_ended(&self, known: &AuthenticatedCaller, on_expiry: OnExpiry) {
        let expires = async {
            match known.expires_at {
                Some(time) => {
                    let left = time.duration_since(clock::now());
                    tokio::time::sleep(left.unwrap_or(Duration::ZERO)).await;
                    on_expiry.closing().await;
                }
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = expires => {}
            () = self.revoked(known) => {}
        }
    }

    /// Whether the caller's key has been revoked since it was authenticated.
    #[boxed]
    pub async fn is_revoked(&self, known: &AuthenticatedCaller) -> bool {
        let (CredentialKind::Key(hash), Some(keys)) = (&known.proof, &self.0.keys) else {
            return false;
        };
        let is_deleted = keys.borrow().get(hash.bytes()).is_none();
        is_deleted || self.0.leader_keys.is_revoked(hash).await
    }

    /// Completes when the caller's key is revoked.
    #[boxed]
    pub async fn revoked(&self, known: &AuthenticatedCaller) {
        let (CredentialKind::Key(hash), Some(keys)) = (&known.proof, &self.0.keys) else {
            return std::future::pending().await;
        };
        let mut keys = keys.clone();
        let mut revoked_by_leader = self.0.leader_keys.subscribe();
        loop {
            let is_deleted = keys.borrow_and_update().get(hash.bytes()).is_none();
            if is_deleted || self.0.leader_keys.is_revoked(hash).await {
                return;
            }
            let changed = tokio::select! {
                changed = keys.changed() => changed,
                changed = revoked_by_leader.changed() => changed,
            };
            // The senders are dropped only when the node shuts down.
            if changed.is_err() {
                return;
            }
        }
    }
}

/// Each open request holds a file descriptor, and one owner may use half of them.
fn open_requests_max() -> usize {
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (descriptors / 2).min(OPEN_REQUESTS_MAX as u64) as usize
}

fn authenticate_key(keys: &CallerKeys, hash: KeyHash) -> Result<AuthenticatedCaller, Denied> {
    let record = keys.get(hash.bytes()).ok_or(Denied::UnknownKey)?;
    let info = KeyInfo::from(record.clone());
    match info.expires_at {
        Some(time) if time <= clock::now() => Err(Denied::ExpiredKey { name: info.name }),
        expires_at => Ok(AuthenticatedCaller {
            identity: info.identity(),
            proof: CredentialKind::Key(hash),
            expires_at,
        }),
    }
}

/// Extracts the bearer credential from the request's only `Authorization` header.
fn bearer(headers: &HeaderMap) -> Result<&str, Denied> {
    let mut shown = headers.get_all(header::AUTHORIZATION).iter();
    let (Some(value), None) = (shown.next(), shown.next()) else {
        return Err(match headers.contains_key(header::AUTHORIZATION) {
            true => Denied::Malformed,
            false => Denied::Nothing,
        });
    };
    let text = value.to_str().map_err(|_| Denied::Malformed)?;
    let (scheme, shown) = text.trim().split_once(' ').ok_or(Denied::Malformed)?;
    match scheme.eq_ignore_ascii_case("bearer") {
        true => Ok(shown.trim_start()),
        false => Err(Denied::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn parse_bearer(values: &[&'static str]) -> Result<String, Denied> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(header::AUTHORIZATION, HeaderValue::from_static(value));
        }
        bearer(&headers).map(str::to_owned)
    }

    #[test]
    fn accepts_exactly_one_bearer_header() {
        for good in ["Bearer x.y", "bearer x.y", "BEARER  x.y "] {
            assert_eq!(parse_bearer(&[good]).expect("a bearer"), "x.y");
        }
        assert!(matches!(parse_bearer(&[]), Err(Denied::Nothing)));
        for bad in [&["Basic eDp5"][..], &["Bearer"], &["Bearer a", "Bearer b"]] {
            assert!(
                matches!(parse_bearer(bad), Err(Denied::Malformed)),
                "{bad:?}"
            );
        }
    }
}
