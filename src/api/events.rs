//! Streams an execution's console output and result as server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::{HeaderMap, header};
use axum::response::sse::{Event as SseEvent, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use common::caller::{Caller, Owner};
use futures::{Stream, StreamExt};
use runs::executions::RunEvents;
use runs::run::{ClientEvent, Event};
use service::Services;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{ClientCallBody, GapBody, LineBody, PartialBody, StartBody};

use super::Problem;
use super::executions::{OneProblems, execution_id};
use super::prefer::Prefer;
use super::reply::{json_event, json_text};

/// The route for execution events.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(events))
}

/// The keep-alive interval. It is shorter than the idle timeout of common load balancers.
pub const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Stream an execution's events.
///
/// Sends server-sent events. A `line` event is sent for each console call, completed line and state of a progress bar:
/// first the buffered ones, then live ones. `partial` events send an unfinished line as it is written, and start it again
/// in a resumed stream. A `gap` event reports lines that were dropped before this client read them. The `end` event contains the finished
/// execution, and then the stream closes. A keep-alive comment is sent every 15 seconds. Send `Last-Event-ID` to
/// resume after that event.
#[utoipa::path(
    get,
    path = "/api/executions/{id}/events",
    operation_id = "followExecution",
    tag = "executions",
    params(
        ("id" = String, Path, description = "The execution id"),
        ("Last-Event-ID" = Option<u64>, Header, description = "The id of the last event received"),
    ),
    responses(
        (status = 200, description =
            "An event stream. The data is a LineBody for `line`, a PartialBody for `partial`, a GapBody for `gap` and an ExecutionBody for `end`",
            content_type = "text/event-stream", body = String,
            example = "event: line\nid: 1\ndata: {\"seq\":1,\"level\":\"log\",\"text\":\"hello\"}\n\n"),
        OneProblems,
    )
)]
pub async fn events(
    State(state): State<Services>,
    caller: Caller,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Sse<impl Stream<Item = Result<SseEvent, Infallible>> + use<>>, Problem> {
    let id = execution_id(&id)?;
    let seen = match headers.get("last-event-id") {
        None => 0,
        Some(value) => {
            let seq = value
                .to_str()
                .ok()
                .and_then(|text| text.trim().parse().ok());
            seq.ok_or_else(|| {
                Problem::invalid(
                    "last-event-id",
                    "the Last-Event-ID header must be the numeric id of an event from this stream",
                )
            })?
        }
    };
    let events = state.executions.events_after(&caller, &id, seen).await?;
    let prefer = Prefer::of(&headers);
    let owner = caller.owner;
    let stream = events.then(move |event| {
        let owner = owner.clone();
        async move { Ok(to_sse_event(&owner, event, prefer).await) }
    });
    Ok(Sse::new(stream).keep_alive(KeepAlive::new().interval(KEEP_ALIVE).text("keep-alive")))
}

/// Whether a request asks for an event stream. A client that also accepts JSON gets JSON.
pub fn wants_stream(headers: &HeaderMap) -> bool {
    let accept = headers
        .get(header::ACCEPT)
        .and_then(|value| value.to_str().ok());
    accept.is_some_and(|accept| {
        accept.contains("text/event-stream") && !accept.contains("application/json")
    })
}

/// Renders the events of a streamed run.
pub fn run_response(events: RunEvents, owner: Owner, prefer: Prefer) -> Response {
    let events = events.then(move |event| {
        let owner = owner.clone();
        async move {
            Ok::<_, Infallible>(match event {
                Ok(ClientEvent::Started(id)) => {
                    let execution_id = id.to_string();
                    json_event(&owner, "start", StartBody { execution_id }).await
                }
                Ok(ClientEvent::Output(event)) => to_sse_event(&owner, event, prefer).await,
                Ok(ClientEvent::Call(call)) => {
                    json_event(&owner, "call", ClientCallBody::from(call)).await
                }
                Err(error) => json_event(&owner, "error", Problem::from(error)).await,
            })
        }
    });
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE).text("keep-alive");
    // A call that nginx buffers would never be answered.
    (
        [("x-accel-buffering", "no")],
        Sse::new(events).keep_alive(keep_alive),
    )
        .into_response()
}

async fn to_sse_event(owner: &Owner, event: Event, prefer: Prefer) -> SseEvent {
    let numbered = |name: &str, seq: u64| SseEvent::default().event(name).id(seq.to_string());
    match event {
        Event::Line {
            seq,
            level,
            text,
            rest,
        } => {
            let line = LineBody {
                seq,
                level: level.into(),
                text,
                rest,
            };
            let json = json_text(owner, line).await;
            numbered("line", seq).data(json)
        }
        Event::Partial { level, text } => {
            let level = level.into();
            json_event(owner, "partial", PartialBody { level, text }).await
        }
        Event::Gap {
            seq,
            dropped,
            dropped_bytes,
        } => {
            let gap = GapBody {
                seq,
                dropped,
                dropped_bytes,
            };
            let json = json_text(owner, gap).await;
            numbered("gap", seq).data(json)
        }
        Event::End(execution) => {
            let body = Box::new(prefer.execution_body(*execution));
            json_event(owner, "end", body).await
        }
    }
}
