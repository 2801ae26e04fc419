//! Sends the REPL's requests to its local node, or to whichever of several nodes responds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::http::{Method, Request, Response, StatusCode};
use bytes::Bytes;
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use crate::cli::event_stream::SILENCE_MAX;
use crate::cli::exec::problem;
use crate::cli::http_client::{self, ConnectionLost, Refused, Reply};
use crate::cli::overload;

/// How long a request is retried. A failover takes a few seconds.
const RETRY_TIME_MAX: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(250);
const JSON: &str = "application/json";

/// The way to the REPL's node. Clones share the choice of the node.
#[derive(Clone)]
pub enum Client {
    /// The routes of a node in this process.
    Local(Router),
    /// The nodes of one cluster, and a counter that selects the current one.
    Remote(Arc<[String]>, Arc<AtomicUsize>),
}

impl Client {
    /// Selects the first of `urls` that responds. Fails without retries if none does.
    pub async fn connect(urls: &[String]) -> anyhow::Result<Self> {
        for url in urls {
            http_client::resolve(url, "/")?;
        }
        let client = Self::Remote(urls.into(), Arc::default());
        let path = "/api/sessions?limit=1";
        for _ in 1..urls.len() {
            if client.send_once(path, None).await.is_ok() {
                return Ok(client);
            }
            client.select_next_node();
        }
        client.send_once(path, None).await?;
        Ok(client)
    }

    /// The URL of the current node, or `None` if the node is local.
    pub fn url(&self) -> Option<&str> {
        match self {
            Self::Local(_) => None,
            Self::Remote(urls, current) => {
                Some(urls[current.load(Ordering::Relaxed) % urls.len()].as_str())
            }
        }
    }

    /// Sends later requests to the next node.
    pub fn select_next_node(&self) {
        if let Self::Remote(_, current) = self {
            current.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sends a POST with `json` to the current node, or a GET if `json` is `None`.
    pub async fn open(
        &self,
        path: &str,
        json: Option<Bytes>,
        headers: &[(&str, &str)],
    ) -> anyhow::Result<Response<Body>> {
        let method = if json.is_some() {
            Method::POST
        } else {
            Method::GET
        };
        if let Self::Local(router) = self {
            let mut request = Request::builder().method(method).uri(path);
            for (name, value) in headers {
                request = request.header(*name, *value);
            }
            let request = request
                .header("host", "localhost")
                .header("content-type", JSON);
            let request = request.body(Body::from(json.unwrap_or_default()))?;
            return Ok(router.clone().oneshot(request).await?);
        }
        let url = self.url().unwrap_or_default();
        let body = json.map(|json| (JSON, Body::from(json)));
        let response = http_client::open_with_headers(url, method, path, body, headers);
        let response = timeout(SILENCE_MAX, Box::pin(response)).await;
        Ok(response.map_err(|_| ConnectionLost)??.map(Body::new))
    }

    /// Like [`Self::open`], but buffers the response. An error response becomes [`Refused`].
    pub async fn send_once(&self, path: &str, json: Option<Bytes>) -> anyhow::Result<Reply> {
        http_client::read_accepted(self.open(path, json, &[]).await?).await
    }

    /// Like [`Self::send_once`], but retries on all nodes. The request must be safe to repeat.
    pub async fn send(&self, path: &str, json: Option<Bytes>) -> anyhow::Result<Reply> {
        let mut retries = Retries::default();
        loop {
            match self.send_once(path, json.clone()).await {
                Ok(reply) => return Ok(reply),
                Err(error) => retries.prepare(self, error).await?,
            }
        }
    }
}

/// The failures of one request.
#[derive(Default)]
pub struct Retries {
    first_failure: Option<Instant>,
    /// The number of consecutive attempts that met an untrusted certificate.
    untrusted_attempts: usize,
    overloads: u32,
}

impl Retries {
    /// Selects the next node and pauses, or returns `error` if another attempt would not help.
    pub async fn prepare(&mut self, client: &Client, error: anyhow::Error) -> anyhow::Result<()> {
        if http_client::is_untrusted(&error) {
            self.untrusted_attempts += 1;
        } else {
            self.untrusted_attempts = 0;
        }
        if matches!(client, Client::Remote(urls, _) if self.untrusted_attempts >= urls.len()) {
            return Err(error);
        }
        let is_late = self
            .first_failure
            .is_some_and(|time| time.elapsed() > RETRY_TIME_MAX);
        let Some(failed_url) = client.url().filter(|_| !is_late) else {
            return Err(error);
        };
        let Some(reason) = transient_reason(&error) else {
            return Err(error);
        };
        client.select_next_node();
        if self.first_failure.is_none() {
            self.first_failure = Some(Instant::now());
            let next_url = client.url().unwrap_or_default();
            eprintln!("mcp-v8: {failed_url} {reason}; retrying on {next_url}");
        }
        let pause = overload_pause(&error, self.overloads);
        self.overloads += u32::from(pause.is_some());
        sleep(pause.unwrap_or(RETRY_DELAY).min(RETRY_TIME_MAX)).await;
        Ok(())
    }
}

fn overload_pause(error: &anyhow::Error, retries: u32) -> Option<Duration> {
    overload::pause_after(&error.downcast_ref::<Refused>()?.0, retries)
}

fn refusal_status(error: &anyhow::Error) -> Option<StatusCode> {
    error
        .downcast_ref::<Refused>()
        .map(|refusal| refusal.0.status)
}

/// Describes an error that another node or a later attempt may not have.
fn transient_reason(error: &anyhow::Error) -> Option<String> {
    if http_client::is_untrusted(error) {
        return Some("has an untrusted certificate".to_owned());
    }
    if overload_pause(error, 0).is_some() {
        return Some("is overloaded".to_owned());
    }
    let Some(Refused(reply)) = error.downcast_ref::<Refused>() else {
        return is_disconnect(error).then(|| "does not respond".to_owned());
    };
    // A load balancer's response is not a problem document.
    let code = problem(reply).map_or_else(|_| reply.status.to_string(), |problem| problem.code);
    matches!(reply.status.as_u16(), 502..=504).then(|| format!("reports {code}"))
}

/// Whether a request got no complete response.
pub fn is_disconnect(error: &anyhow::Error) -> bool {
    error.is::<ConnectionLost>() || error.is::<http_client::Error>()
}

/// Whether a request was never sent, or was refused by an unavailable or overloaded node.
pub fn had_no_effect(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref::<http_client::Error>(),
        Some(http_client::Error::Connect { .. })
    ) || refusal_status(error) == Some(StatusCode::SERVICE_UNAVAILABLE)
        || overload_pause(error, 0).is_some()
}

/// Whether the server refused a request with this error code.
pub fn has_code(error: &anyhow::Error, code: &str) -> bool {
    let refusal = error.downcast_ref::<Refused>();
    refusal.is_some_and(|refusal| problem(&refusal.0).is_ok_and(|problem| problem.code == code))
}
