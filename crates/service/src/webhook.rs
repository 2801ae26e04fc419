//! Sends JSON events to a URL.

use std::sync::Arc;
use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use common::config::{NetConfig, NetRule};
use egress::policy::{Destination, Policy};
use egress::{Egress, Failure, FailureCode};
use serde_json::Value;
use url::Url;

/// Timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delays between the attempts of [`Webhook::send_with_retries`].
const RETRY_DELAYS_SECS: [u64; 4] = [1, 4, 16, 64];

/// The receiver of a webhook. Cheap to clone.
#[derive(Clone)]
pub struct Webhook {
    egress: Egress,
    policy: Arc<Policy>,
    url: Url,
}

/// Why an event was not delivered. The messages omit the URL, which often contains a token.
#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    /// The URL is invalid.
    #[error("a webhook must be an http or https URL")]
    Url,
    /// The request was denied or failed.
    #[error(transparent)]
    Request(#[from] Failure),
    /// The receiver did not answer in time.
    #[error("the webhook did not answer within {} s", ATTEMPT_TIMEOUT.as_secs())]
    Timeout,
    /// The receiver answered with a status other than 2xx.
    #[error("the webhook answered with status {0}")]
    Status(StatusCode),
}

impl WebhookError {
    /// Whether a later attempt may succeed.
    pub fn is_transient(&self) -> bool {
        use FailureCode::{ApprovalRequired, InvalidRequest, NetworkDenied};
        match self {
            Self::Url => false,
            Self::Request(failure) => !matches!(
                failure.code,
                NetworkDenied | InvalidRequest | ApprovalRequired
            ),
            Self::Timeout => true,
            Self::Status(status) => matches!(status.as_u16(), 408 | 429 | 500..),
        }
    }
}

impl Webhook {
    /// Creates a webhook for a URL that the operator has configured. It needs no network rule.
    ///
    /// # Errors
    /// The URL is not an HTTP or HTTPS URL.
    pub fn new(egress: Egress, url: &str) -> Result<Self, WebhookError> {
        let (url, to) = parse(url)?;
        let rule = NetRule {
            private: true,
            ..NetRule::of(to.entry(Some(to.port)))
        };
        let policy = Arc::new(Policy::new(&NetConfig {
            rules: vec![rule],
            ..NetConfig::default()
        }));
        Ok(Self {
            egress,
            policy,
            url,
        })
    }

    /// Creates a webhook that is subject to the node's network rules.
    ///
    /// # Errors
    /// The URL is not an HTTP or HTTPS URL, or the rules do not allow a `POST` to it.
    pub fn under_rules(egress: Egress, url: &str) -> Result<Self, WebhookError> {
        let (url, to) = parse(url)?;
        let policy = egress.policy(std::iter::empty());
        let policy = policy.expect("there is no host list to reject");
        policy.permit(&to, "POST", url.path())?;
        Ok(Self {
            egress,
            policy,
            url,
        })
    }

    /// Makes one attempt to deliver an event. `event_id` is sent as `Idempotency-Key`, so that the receiver can
    /// discard duplicates.
    ///
    /// # Errors
    /// The request failed, or the response's status is not 2xx.
    pub async fn send(&self, event_id: &str, event: &Value) -> Result<(), WebhookError> {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if let Ok(key) = HeaderValue::try_from(event_id) {
            headers.insert("idempotency-key", key);
        }
        let body = event.to_string().into();
        let sent = Box::pin(
            self.egress
                .net()
                .post(&self.policy, &self.url, headers, body),
        );
        let status = tokio::time::timeout(ATTEMPT_TIMEOUT, sent).await;
        match status.map_err(|_| WebhookError::Timeout)?? {
            status if status.is_success() => Ok(()),
            status => Err(WebhookError::Status(status)),
        }
    }

    /// Like [`Self::send`], but retries transient failures four times within about 90 s.
    ///
    /// # Errors
    /// Returns the error of the last attempt.
    pub async fn send_with_retries(
        &self,
        event_id: &str,
        event: &Value,
    ) -> Result<(), WebhookError> {
        for delay_secs in RETRY_DELAYS_SECS {
            match self.send(event_id, event).await {
                Err(error) if error.is_transient() => {
                    tokio::time::sleep(Duration::from_secs(delay_secs)).await;
                }
                result => return result,
            }
        }
        self.send(event_id, event).await
    }
}

fn parse(url: &str) -> Result<(Url, Destination), WebhookError> {
    let url = Url::parse(url).map_err(|_| WebhookError::Url)?;
    let to = Destination::of(&url).filter(|_| matches!(url.scheme(), "http" | "https"));
    Ok((url, to.ok_or(WebhookError::Url)?))
}
