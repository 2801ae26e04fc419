//! The operator's webhooks. This file sends one event, `dispatcher` delivers a queue of them, and `backlog`
//! schedules the attempts.

mod backlog;
mod dispatcher;

use std::time::Duration;

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use common::config::{NetConfig, NetRule, WebhookSecret, WebhookSecretError, WebhookSigner};
use common::util::clock::now_ms;
use egress::policy::{Destination, Policy};
use egress::{Egress, Failure};
use url::Url;

pub use self::dispatcher::start_dispatcher;
pub use self::dispatcher::{
    BATCH_MAX, EventQueue, Position, QueueResult, QueuedEvent, WebhookFailures, commit,
};

/// Timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The receiver of a webhook.
pub struct Webhook {
    egress: Egress,
    policy: Policy,
    url: Url,
    signer: Option<WebhookSigner>,
}

/// An event that waits for delivery.
#[derive(Clone, Debug)]
pub struct Event {
    /// The same in every attempt, so that the receiver can discard duplicates.
    pub id: String,
    /// JSON text.
    pub body: String,
}

/// Why a webhook is unusable or an event was not delivered. The messages omit the URL, which often contains a token.
#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    /// The URL is invalid.
    #[error("a webhook must be an http or https URL")]
    Url,
    /// The secret is unusable.
    #[error(transparent)]
    Secret(#[from] WebhookSecretError),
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

impl Webhook {
    /// Creates a webhook for a URL that the operator has configured. It needs no network rule.
    ///
    /// # Errors
    /// The URL is not an HTTP or HTTPS URL, or the secret is unusable.
    pub fn new(
        egress: Egress,
        url: &str,
        secret: Option<&WebhookSecret>,
    ) -> Result<Self, WebhookError> {
        let (url, to) = parse(url)?;
        let rule = NetRule {
            private: true,
            ..NetRule::of(to.entry(Some(to.port)))
        };
        let policy = Policy::new(&NetConfig {
            rules: vec![rule],
            ..NetConfig::default()
        });
        let signer = secret.map(WebhookSecret::load).transpose()?;
        Ok(Self {
            egress,
            policy,
            url,
            signer,
        })
    }

    fn headers(&self, event: &Event) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let mut insert = |name: &'static str, text: &str| {
            if let Ok(value) = HeaderValue::try_from(text) {
                headers.insert(name, value);
            }
        };
        insert("idempotency-key", &event.id);
        if let Some(signer) = &self.signer {
            // Receivers reject old timestamps, so each attempt has its own.
            let timestamp_secs = now_ms() / 1000;
            insert("webhook-id", &event.id);
            insert("webhook-timestamp", &timestamp_secs.to_string());
            insert(
                "webhook-signature",
                &signer.sign(&event.id, timestamp_secs, &event.body),
            );
        }
        headers
    }

    /// Makes one attempt to deliver an event.
    async fn send(&self, event: &Event) -> Result<(), WebhookError> {
        let headers = self.headers(event);
        let body = event.body.clone().into();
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
}

fn parse(url: &str) -> Result<(Url, Destination), WebhookError> {
    let url = Url::parse(url).map_err(|_| WebhookError::Url)?;
    let to = Destination::of(&url).filter(|_| matches!(url.scheme(), "http" | "https"));
    Ok((url, to.ok_or(WebhookError::Url)?))
}
