//! Routes that list, inspect and cancel executions, and read their output.

use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use common::caller::Caller;
use common::error_code::ErrorCode;
use runs::executions::{ExecutionQuery, MalformedCursor};
use runs::run::{ExecutionId, OutputQuery, Status};
use serde::Deserialize;
use service::Services;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{CancelBody, ExecutionBody, ExecutionListBody, OutputBody};

use super::openapi::problems;
use super::prefer::{LONG_POLL_MAX, Prefer};
use super::reply::Json;
use super::{Problem, input};

problems! {
    ListProblems: InvalidRequest NodeNotFound NodeUnreachable;
    OneProblems: InvalidRequest ExecutionNotFound ExecutionLost NodeUnreachable NotMember;
}

/// The routes under `/api/executions`, except the event stream.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(list))
        .routes(routes!(get))
        .routes(routes!(output))
        .routes(routes!(super::execution_files::get))
        .routes(routes!(cancel))
}

const WAIT_MAX: Duration = Duration::from_secs(60);
const LIST_LIMIT: u64 = 100;
const LIST_LIMIT_MAX: u64 = 1000;
const LINE_LIMIT: u64 = 100;
const LINE_LIMIT_MAX: u64 = 10_000;
const BYTE_LIMIT: u64 = 4096;
const BYTE_LIMIT_MAX: u64 = 1 << 20;

/// Maximum time that a cancel request waits for the execution to stop, which normally takes much less.
const CANCEL_WAIT: Duration = Duration::from_secs(1);

/// Query parameters for listing executions.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// Maximum number of executions to return: 100 by default, at most 1000.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<u64>,
    /// Return only executions with this status.
    status: Option<Status>,
    /// List only the executions of this node (name or id).
    node: Option<String>,
}

/// The query parameter for long polling.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct WaitQuery {
    /// Maximum number of seconds to wait for completion before responding. Values above 50 are treated as 50, so that
    /// the response arrives before a load balancer times out.
    #[param(minimum = 0, maximum = 60)]
    wait: Option<f64>,
}

impl WaitQuery {
    /// Validates `wait` and returns it, capped at `LONG_POLL_MAX`.
    pub fn wait(&self) -> Result<Duration, Problem> {
        let wait_secs = self.wait.unwrap_or(0.0);
        if !(0.0..=WAIT_MAX.as_secs_f64()).contains(&wait_secs) {
            let detail = format!("wait must be 0 to {} seconds", WAIT_MAX.as_secs());
            return Err(Problem::invalid("wait", detail)
                .hint("to wait longer, repeat the request after each response"));
        }
        Ok(Duration::from_secs_f64(wait_secs).min(LONG_POLL_MAX))
    }
}

/// Query parameters that select a page of console output.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct PageQuery {
    /// The first line to return, counting from 1. 0 also means the first line.
    line_offset: Option<u64>,
    /// Maximum number of lines to return: 100 by default, at most 10000.
    #[param(minimum = 1, maximum = 10000)]
    line_limit: Option<u64>,
    /// The first byte to return, counting from 0. Setting `byte_offset` or `byte_limit` selects paging by bytes.
    byte_offset: Option<u64>,
    /// Maximum number of bytes to return: 4096 by default, at most 1048576.
    #[param(minimum = 1, maximum = 1048576)]
    byte_limit: Option<u64>,
}

/// Parses an execution id from a URL path. A malformed id is reported as not found.
pub fn execution_id(text: &str) -> Result<ExecutionId, Problem> {
    text.parse().map_err(|error: runs::run::MalformedId| {
        let detail = format!("{text:?} is not a valid execution id: {error}");
        Problem::new(ErrorCode::ExecutionNotFound, detail)
    })
}

/// List executions.
///
/// Returns the executions that the nodes still retain, newest first, without their results or output.
#[utoipa::path(
    get,
    path = "/api/executions",
    operation_id = "listExecutions",
    tag = "executions",
    params(ListQuery),
    responses((status = 200, description = "A page of executions", body = ExecutionListBody), ListProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<ExecutionListBody>, Problem> {
    let query: ListQuery = input::query(&uri)?;
    let after = match query.cursor {
        None => None,
        Some(cursor) => Some(
            cursor
                .parse()
                .map_err(|error: MalformedCursor| Problem::invalid("cursor", error.to_string()))?,
        ),
    };
    let limit = validate_range("limit", query.limit, LIST_LIMIT, LIST_LIMIT_MAX)?;
    let query = ExecutionQuery {
        after,
        limit: limit as usize,
        status: query.status,
        node: query.node,
    };
    Ok(Json(state.executions.list(&caller, query).await?.into()))
}

/// Get an execution.
///
/// With `wait`, the response is delayed until the execution finishes or the time runs out.
#[utoipa::path(
    get,
    path = "/api/executions/{id}",
    operation_id = "getExecution",
    tag = "executions",
    params(
        ("id" = String, Path, description = "The execution id"),
        ("Prefer" = Option<String>, Header, description = "`model-reply`"),
        WaitQuery,
    ),
    responses((status = 200, description = "The execution", body = ExecutionBody), OneProblems)
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Json<ExecutionBody>, Problem> {
    let id = execution_id(&id)?;
    let query: WaitQuery = input::query(&uri)?;
    let execution = state.executions.get(&caller, &id, query.wait()?).await?;
    Ok(Json(Prefer::of(&headers).execution_body(execution)))
}

/// Read console output.
///
/// Returns a page of the output, by lines or by bytes. The script may still be running.
#[utoipa::path(
    get,
    path = "/api/executions/{id}/output",
    operation_id = "getExecutionOutput",
    tag = "executions",
    params(("id" = String, Path, description = "The execution id"), PageQuery),
    responses((status = 200, description = "A page of output", body = OutputBody), OneProblems)
)]
pub async fn output(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
    uri: Uri,
) -> Result<Json<OutputBody>, Problem> {
    let id = execution_id(&id)?;
    let query: PageQuery = input::query(&uri)?;
    let part = query.part()?;
    let (page, status) = state.executions.output(&caller, &id, part).await?;
    Ok(Json(OutputBody::new(&id, page, status)))
}

impl PageQuery {
    /// The requested page. Either byte parameter selects paging by bytes, which excludes the line parameters.
    pub fn part(&self) -> Result<OutputQuery, Problem> {
        if self.byte_offset.is_none() && self.byte_limit.is_none() {
            let offset = self.line_offset.unwrap_or(1).max(1);
            let limit = validate_range("line_limit", self.line_limit, LINE_LIMIT, LINE_LIMIT_MAX)?;
            return Ok(OutputQuery::Lines { offset, limit });
        }
        if self.line_offset.is_some() || self.line_limit.is_some() {
            let detail =
                "line_offset and line_limit cannot be combined with byte_offset or byte_limit";
            return Err(Problem::invalid("byte_offset", detail));
        }
        Ok(OutputQuery::Bytes {
            offset: self.byte_offset.unwrap_or(0),
            limit: validate_range("byte_limit", self.byte_limit, BYTE_LIMIT, BYTE_LIMIT_MAX)?,
        })
    }
}

fn validate_range(name: &str, given: Option<u64>, default: u64, max: u64) -> Result<u64, Problem> {
    match given {
        None => Ok(default),
        Some(given) if (1..=max).contains(&given) => Ok(given),
        Some(0) => Err(Problem::invalid(name, format!("{name} must be at least 1"))),
        Some(_) => Err(Problem::invalid(
            name,
            format!("{name} must be at most {max}"),
        )),
    }
}

/// Cancel an execution.
///
/// A queued execution ends immediately, a running one is killed, and a finished one is unchanged. Cancelling twice is
/// not an error.
#[utoipa::path(
    post,
    path = "/api/executions/{id}/cancel",
    operation_id = "cancelExecution",
    tag = "executions",
    params(("id" = String, Path, description = "The execution id")),
    responses((status = 200, description = "The execution's current status", body = CancelBody), OneProblems)
)]
pub async fn cancel(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
) -> Result<Json<CancelBody>, Problem> {
    let id = execution_id(&id)?;
    let status = state.executions.cancel(&caller, &id, CANCEL_WAIT).await?;
    Ok(Json(CancelBody::new(&id, status)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_page(query: &str) -> Result<OutputQuery, Problem> {
        let uri: Uri = format!("/x?{query}").parse().expect("a URI");
        input::query::<PageQuery>(&uri)?.part()
    }

    #[test]
    fn pages_by_lines_or_bytes() {
        let lines = |offset, limit| Some(OutputQuery::Lines { offset, limit });
        let bytes = |offset, limit| Some(OutputQuery::Bytes { offset, limit });
        assert_eq!(parse_page("").ok(), lines(1, 100));
        assert_eq!(parse_page("line_offset=0").ok(), lines(1, 100));
        assert_eq!(parse_page("line_offset=7&line_limit=2").ok(), lines(7, 2));
        assert_eq!(parse_page("byte_offset=5&byte_limit=7").ok(), bytes(5, 7));
        assert_eq!(parse_page("byte_limit=7").ok(), bytes(0, 7));
        for wrong in [
            "line_offset=-1",
            "line_limit=0",
            "byte_limit=99999999",
            "line_limit=1&byte_offset=1",
            "line_offset=x",
            "x=1",
        ] {
            assert!(parse_page(wrong).is_err(), "{wrong}");
        }
    }
}
