//! Reads the body of a POST request.

use axum::body::{Body, Bytes, HttpBody as _};
use axum::http::StatusCode;
use axum::response::Response;
use common::caller::Owner;
use common::offload;
use futures::StreamExt as _;
use rmcp::model::ErrorData;

use super::envelope::error_reply;
use super::intake::{Refusal, too_large};
use super::outline::OutlineScanner;

/// Reads a body of at most `bytes_max`. Of a longer one, up to `skipped_bytes_max` more are searched for the id.
pub(super) async fn read(
    owner: &Owner,
    body: Body,
    bytes_max: usize,
    skipped_bytes_max: usize,
) -> Result<Bytes, Refusal> {
    let expected_bytes = body.size_hint().lower().min(bytes_max as u64) as usize;
    let mut chunks = body.into_data_stream();
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| {
            let message = format!("the body is incomplete: {error}");
            Refusal::new(None, ErrorData::invalid_request(message, None))
        })?;
        if bytes.len() + chunk.len() <= bytes_max {
            // Only now, because the budget has granted the bytes.
            bytes.reserve(expected_bytes.saturating_sub(bytes.len()));
            bytes.extend_from_slice(&chunk);
            continue;
        }
        let scan = offload::run(owner, bytes.len(), move || {
            let mut scanner = OutlineScanner::default();
            scanner.feed(&bytes);
            scanner.feed(&chunk);
            scanner
        });
        let (mut scanner, mut skipped_bytes) = (Box::pin(scan).await, 0);
        while skipped_bytes < skipped_bytes_max
            && let Some(Ok(chunk)) = chunks.next().await
        {
            scanner.feed(&chunk);
            skipped_bytes += chunk.len();
        }
        return Err(Refusal::of(scanner.finish(), too_large("body", bytes_max)));
    }
    Ok(bytes.into())
}

/// The response to a body that was refused. It has the id, unless the body has several.
pub(super) fn refused(status: StatusCode, mut refusal: Refusal) -> Response {
    let id = refusal.ids.pop().filter(|_| refusal.ids.is_empty());
    error_reply(status, id, refusal.error)
}
