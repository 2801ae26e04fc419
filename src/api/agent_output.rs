//! Routes for what an agent produces: its events, its diff and its report.

use std::convert::Infallible;

use agents::projects::DiffBase;
use agents::{AgentLog, AgentReport, AgentUpdate, AppliedChanges};
use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::sse::{Event as SseEvent, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use common::caller::Caller;
use futures::{Stream, StreamExt as _};
use serde::Deserialize;
use service::Services;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::agents::{LIST_LIMIT, ReadProblems};
use super::id_path::IdPath;
use super::openapi::problems;
use super::reply::Json;
use super::{Problem, input};

problems! {
    ApplyProblems: AgentNotFound AgentState ProjectNotFound ProjectTooLarge ProjectConflict ProjectBusy
        NotMember NoLeader Lagging OlderMember OutcomeUnknown;
}

/// The routes for an agent's output.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(events))
        .routes(routes!(log))
        .routes(routes!(diff))
        .routes(routes!(report))
        .routes(routes!(apply))
        .routes(routes!(undo))
}

/// Query parameters of an agent's event stream.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct EventsQuery {
    /// Start after the event with this `seq`. `Last-Event-ID` takes precedence.
    after: Option<u64>,
}

/// Stream an agent's events.
///
/// Sends server-sent events, until the agent is deleted. Stored events are named after their `type` and have their
/// `seq` as id, so `Last-Event-ID` resumes the stream on any node. A `status` event follows once the stream has caught
/// up, and at each change of status. `delta` events carry the model's text while it streams; only the node that runs
/// the agent sends them, and the `turn` event repeats the whole text. `output` events carry the lines that a running
/// `bash` or `run_js` call prints, on any node.
#[utoipa::path(
    get,
    path = "/api/agents/{id}/events",
    operation_id = "followAgent",
    tag = "agents",
    params(
        ("id" = String, Path, description = "The agent id"),
        ("Last-Event-ID" = Option<u64>, Header, description = "The id of the last event received"),
        EventsQuery,
    ),
    responses(
        (status = 200, description =
            "An event stream. The data is an Agent for `status`, an AgentDelta for `delta`, an AgentOutput for `output`, \
             and otherwise an AgentEvent",
            content_type = "text/event-stream", body = String,
            example = "event: delta\ndata: {\"turn\":1,\"kind\":\"text\",\"text\":\"Looking\"}\n\n"),
        ReadProblems,
    )
)]
pub async fn events(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Sse<impl Stream<Item = Result<SseEvent, Infallible>> + use<>>, Problem> {
    let query: EventsQuery = input::query(&uri)?;
    let after = match headers.get("last-event-id") {
        None => query.after.unwrap_or(0),
        Some(value) => (value.to_str().ok())
            .and_then(|text| text.trim().parse().ok())
            .ok_or_else(|| {
                let detail =
                    "the Last-Event-ID header must be the numeric id of an event from this stream";
                Problem::invalid("last-event-id", detail)
            })?,
    };
    let updates = state.agents.follow(&caller, &id, after).await?;
    let stream = updates.map(|update| Ok(to_sse_event(update)));
    Ok(Sse::new(stream).keep_alive(KeepAlive::new().text("keep-alive")))
}

fn to_sse_event(update: AgentUpdate) -> SseEvent {
    let sse = SseEvent::default();
    let sse = match update {
        AgentUpdate::Event(event) => (sse.event(event.kind.name()))
            .id(event.seq.to_string())
            .json_data(event),
        AgentUpdate::Status(agent) => sse.event("status").json_data(agent),
        AgentUpdate::Output(output) => sse.event("output").json_data(output),
        AgentUpdate::Delta(delta) => sse.event("delta").json_data(delta),
    };
    sse.expect("event bodies always serialize to JSON")
}

/// Query parameters that select a page of an agent's events.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct LogQuery {
    /// The `next_cursor` of the previous page, or the `seq` of the event to start after.
    #[param(value_type = Option<String>)]
    cursor: Option<u64>,
    /// Maximum number of events to return: 100 by default, at most 1000.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// Read an agent's events.
///
/// Returns a page of the conversation, oldest first.
#[utoipa::path(
    get,
    path = "/api/agents/{id}/log",
    operation_id = "agentLog",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id"), LogQuery),
    responses((status = 200, description = "A page of events", body = AgentLog), ReadProblems)
)]
pub async fn log(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Json<AgentLog>, Problem> {
    let query: LogQuery = input::query(&uri)?;
    let (after, limit) = (query.cursor.unwrap_or(0), query.limit.unwrap_or(LIST_LIMIT));
    Ok(Json(state.agents.log(&caller, &id, after, limit).await?))
}

/// Query parameters of an agent's diff.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DiffQuery {
    /// `start` (the default) for all changes, or `apply` for those since the last apply.
    #[param(inline)]
    since: Option<DiffBase>,
}

/// Get an agent's diff.
///
/// Returns the changes to the files as a unified diff that `git apply` accepts.
#[utoipa::path(
    get,
    path = "/api/agents/{id}/diff",
    operation_id = "agentDiff",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id"), DiffQuery),
    responses(
        (status = 200, description = "The diff", content_type = "text/x-diff", body = String),
        ReadProblems,
    )
)]
pub async fn diff(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Response, Problem> {
    let query: DiffQuery = input::query(&uri)?;
    let since = query.since.unwrap_or_default();
    let patch = state.agents.diff(&caller, &id, since).await?;
    Ok((
        [(header::CONTENT_TYPE, "text/x-diff; charset=utf-8")],
        patch,
    )
        .into_response())
}

/// The format of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportFormat {
    /// An AgentReport.
    Json,
    /// Text for a person.
    Markdown,
}

/// Query parameters of an agent's report.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReportQuery {
    /// `json` or `markdown`. Defaults to `markdown` if `Accept` names `text/markdown`, and otherwise to `json`.
    #[param(inline)]
    format: Option<ReportFormat>,
}

/// Get an agent's report.
///
/// Returns the request, the model's summary, the changed files, the commands, the tokens and the cost.
#[utoipa::path(
    get,
    path = "/api/agents/{id}/report",
    operation_id = "agentReport",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id"), ReportQuery),
    responses(
        (status = 200, description = "The report",
            content((AgentReport = "application/json"), (String = "text/markdown"))),
        ReadProblems,
    )
)]
pub async fn report(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let query: ReportQuery = input::query(&uri)?;
    let accept = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok());
    let is_markdown = match query.format {
        Some(format) => format == ReportFormat::Markdown,
        None => accept.is_some_and(|it| it.contains("text/markdown")),
    };
    let report = state.agents.report(&caller, &id).await?;
    let markdown = [(header::CONTENT_TYPE, "text/markdown; charset=utf-8")];
    Ok(match is_markdown {
        true => (markdown, report.to_markdown()).into_response(),
        false => Json(report).into_response(),
    })
}

/// Apply an agent's changes.
///
/// Merges the changes since the last apply into the project, all or nothing. It is refused while the agent is working,
/// and if they overlap with changes in the project.
#[utoipa::path(
    post,
    path = "/api/agents/{id}/apply",
    operation_id = "applyAgent",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id")),
    responses((status = 200, description = "The files that were changed", body = AppliedChanges), ApplyProblems)
)]
pub async fn apply(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
) -> Result<Json<AppliedChanges>, Problem> {
    Ok(Json(state.agents.apply(&caller, &id).await?))
}

/// Undo an agent's last apply.
///
/// Takes that apply's changes out of the project, all or nothing, and preserves later edits. It needs the same rights
/// as an apply, and is refused for the same reasons.
#[utoipa::path(
    post,
    path = "/api/agents/{id}/undo",
    operation_id = "undoAgentApply",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id")),
    responses((status = 200, description = "The files that were changed", body = AppliedChanges), ApplyProblems)
)]
pub async fn undo(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
) -> Result<Json<AppliedChanges>, Problem> {
    Ok(Json(state.agents.undo(&caller, &id).await?))
}
