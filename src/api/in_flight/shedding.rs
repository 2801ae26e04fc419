//! Refuses a large request for a run unread while the node is overloaded, because parsing it can cost as much as the run.

use axum::body::HttpBody as _;
use axum::extract::Request;
use common::byte_budget::SMALL_BYTES_MAX;
use common::caller::Owner;
use runs::run::{Error, Runs};

use crate::api::prefer::Prefer;

/// Fails if the request is large, is probably for a run whose caller waits, and that run would be refused.
pub(super) fn check(runs: &Runs, owner: &Owner, request: &Request) -> Result<(), Error> {
    if request.body().size_hint().lower() <= SMALL_BYTES_MAX as u64 {
        return Ok(());
    }
    let is_awaited_run = match request.uri().path() {
        "/api/exec" => !Prefer::of(request.headers()).respond_async,
        // Only the tools that run code take this much.
        "/mcp" => true,
        _ => false,
    };
    match is_awaited_run {
        true => runs.check_overload(owner),
        false => Ok(()),
    }
}
