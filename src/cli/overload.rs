//! Sends a request again after an overloaded server has refused it.

use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::header::RETRY_AFTER;
use axum::http::{Method, Response, StatusCode};
use bytes::Bytes;
use common::error_code::ErrorCode;
use common::util::backoff::Backoff;

use super::exec::problem;
use super::http_client::{Error, Reply, buffer, open_with_headers};

/// How long a refused request is retried.
const RETRY_TIME_MAX: Duration = Duration::from_secs(15);
/// Added to the server's delay, so that clients that were refused together do not return together.
const EXTRA_DELAYS: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(2));

/// The pause before a request is sent again, or `None` if `reply` is no refusal for overload.
pub fn pause_after(reply: &Reply, retries: u32) -> Option<Duration> {
    // A load balancer's response is not a problem document. A quota does not recover within seconds.
    let is_lasting = problem(reply).is_ok_and(|problem| {
        let code = ErrorCode::from_text(&problem.code);
        !matches!(code, Some(ErrorCode::QueueFull | ErrorCode::Overloaded))
    });
    if reply.status != StatusCode::TOO_MANY_REQUESTS || is_lasting {
        return None;
    }
    let header = reply.headers.get(RETRY_AFTER);
    let secs: Option<u32> = header.and_then(|value| value.to_str().ok()?.parse().ok());
    Some(Duration::from_secs(secs.unwrap_or(0).into()) + EXTRA_DELAYS.after(retries).next_delay())
}

/// Like [`open_with_headers`], but retries for a limited time while the server is overloaded.
pub async fn open_patiently(
    base: &str,
    method: Method,
    path: &str,
    body: Option<(&str, Bytes)>,
    headers: &[(&str, &str)],
) -> Result<Response<Body>, Error> {
    let mut first_refusal = None;
    let mut retries = 0;
    loop {
        let body = body.clone().map(|(kind, bytes)| (kind, bytes.into()));
        let opening = open_with_headers(base, method.clone(), path, body, headers);
        let response = Box::pin(opening).await?.map(Body::new);
        if response.status() != StatusCode::TOO_MANY_REQUESTS {
            return Ok(response);
        }
        let reply = buffer(base, response).await?;
        let elapsed = first_refusal.get_or_insert_with(Instant::now).elapsed();
        let pause = pause_after(&reply, retries).filter(|pause| elapsed + *pause <= RETRY_TIME_MAX);
        let Some(pause) = pause else {
            let mut response = Response::new(Body::from(reply.body));
            *response.status_mut() = reply.status;
            *response.headers_mut() = reply.headers;
            return Ok(response);
        };
        if retries == 0 {
            let secs = RETRY_TIME_MAX.as_secs();
            eprintln!("mcp-v8: the server is overloaded; retrying for up to {secs} s");
        }
        retries += 1;
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderMap, HeaderValue};

    use super::*;

    #[test]
    fn only_overload_is_retried_and_never_early() {
        let pause = |status, code: &str| {
            let reply = Reply {
                status,
                headers: HeaderMap::from_iter([(RETRY_AFTER, HeaderValue::from(3_u32))]),
                body: format!(r#"{{"code":"{code}","detail":""}}"#).into(),
            };
            pause_after(&reply, 0).map(|pause| pause.as_secs())
        };
        assert_eq!(pause(StatusCode::TOO_MANY_REQUESTS, "queue_full"), Some(3));
        assert_eq!(pause(StatusCode::TOO_MANY_REQUESTS, "overloaded"), Some(3));
        assert_eq!(pause(StatusCode::TOO_MANY_REQUESTS, "quota_exceeded"), None);
        assert_eq!(pause(StatusCode::GATEWAY_TIMEOUT, "queue_full"), None);
    }
}
