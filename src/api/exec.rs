//! `POST /api/exec`: runs code, either synchronously or in the background.

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use common::audit::AuditNote;
use common::caller::Caller;
use common::offload;
use runs::run::{Execution, Status};
use serde::Serialize;
use service::Services;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{ExecutionBody, ExecutionRequestBody};

use super::input::BufferedBody;
use super::openapi::problems;
use super::prefer::Prefer;
use super::reply::Json;
use super::{Problem, body, events};

problems! {
    Problems: InvalidRequest InvalidJson LimitTooLarge BodyTooLarge CodeTooLarge UnsupportedMediaType
        IdempotencyConflict QueueFull QuotaExceeded OlderMember Draining Unavailable NotMember SessionsOff SessionNotFound HeapNotFound
        HeapMismatch SessionMoved EngineUnavailable EngineSuspended HeapDamaged HeapTooLarge NotDurable NodeUnreachable NoLeader
        Lagging Overloaded DiskFull OutcomeUnknown FileConflict WorkspaceFull CommandsOff TemplateNotFound RunInterrupted
        PythonOff PythonUnavailable
        Erasing;
}

/// The route for running code.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(exec))
}

/// The response to an asynchronous request that did not wait for the result.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "execution_id": "e1-19a2b3c4d5e-00112233445566778899",
    "status": "queued",
    "location": "/api/executions/e1-19a2b3c4d5e-00112233445566778899",
    "durable": false,
    "notice": "kept only in this node's memory, for a limited time; it is lost when the node stops"
}))]
pub struct AcceptedBody {
    /// The execution id.
    execution_id: String,
    /// The execution's current status.
    status: Status,
    /// The URL to poll for the result, also sent in the `Location` header.
    location: String,
    /// Always false: the execution is lost if this node stops.
    durable: bool,
    /// A human-readable warning that the execution is not durable.
    notice: &'static str,
}

const NOT_DURABLE: &str =
    "kept only in this node's memory, for a limited time; it is lost when the node stops";

/// Run code.
///
/// Waits for the execution to finish and returns its result. A script that fails also returns 200, with a `status`
/// other than `completed`. If the client disconnects, the execution is cancelled unless it has an idempotency key.
///
/// With `Prefer: respond-async`, the server returns 202 immediately, and the result is available at the `Location`
/// URL. Add `wait=SECONDS` to wait up to that long for the result first. Such an execution is not durable: it is held
/// in the memory of the node that accepted it, and is lost if that node stops.
///
/// With `Accept: text/event-stream`, the response is a stream of server-sent events: `start` (StartBody), then `line`
/// (LineBody), `partial` (PartialBody), `gap` (GapBody) and `call` (ClientCallBody), and finally `end` (ExecutionBody)
/// or `error` (Problem).
/// Only a streamed run can declare `tools`. If its client disconnects, such a run continues and its calls fail.
///
/// With `session`, state persists: variables, functions and everything else are available to the next run in the same
/// session, on any node. The state is stored on a majority of the nodes before the response is sent. Runs in one
/// session execute one at a time. If a script throws, its changes up to that point are kept. If a run is killed (by a
/// limit or by a caller), its changes are discarded. With `heap`, the run starts from a saved state, and the heap that
/// it produces belongs to no session. With `template` and no session, the run starts from that template and commits
/// nothing.
#[utoipa::path(
    post,
    path = "/api/exec",
    operation_id = "exec",
    tag = "executions",
    params(
        ("Prefer" = Option<String>, Header, description = "`respond-async`, `wait=SECONDS`, `model-reply`"),
        ("Idempotency-Key" = Option<String>, Header, description =
            "Makes retries safe. Repeating a request with the same key returns the original response, even if \
             the first request is still running. Reusing the key for a different request is rejected"),
        ("Idempotency-Repeat" = Option<String>, Header, description =
            "What a retry does if the earlier run with its key may have had side effects and its result is lost: \
             `deny` fails with `run_interrupted`, and `allow` runs the code again. The default is `deny`"),
        body::SourceOptions,
    ),
    request_body(
        description = "One of: JSON with the code and options; the source code, with the options as query \
            parameters; or a multipart form with a `code` part, files and options",
        content(
            (ExecutionRequestBody = "application/json"),
            (String = "text/plain", example = "console.log('hello'); 1 + 2"),
            (String = "application/javascript", example = "1 + 2"),
            (String = "application/typescript", example = "const n: number = 3; n"),
            (String = "text/x-python", example = "sum(range(4))"),
            (String = "multipart/form-data"),
        )
    ),
    responses(
        (status = 200, description = "The execution finished, successfully or not",
            content((ExecutionBody = "application/json"), (String = "text/event-stream")),
            headers(("Idempotency-Replayed" = String, description =
                "`true` if this is the stored response to an earlier request with the same key"))),
        (status = 202, description = "The execution was accepted; it is not durable", body = AcceptedBody,
            headers(
                ("Location" = String, description = "The URL of the execution"),
                ("Preference-Applied" = String, description = "`respond-async`"))),
        Problems,
    )
)]
pub async fn exec(
    State(state): State<Services>,
    caller: Caller,
    note: Option<Extension<AuditNote>>,
    turn: Option<Extension<super::ParsingTurn>>,
    headers: HeaderMap,
    uri: Uri,
    body: Result<BufferedBody, Problem>,
) -> Result<Response, Problem> {
    let bytes = body.as_ref().map_or(0, |body| body.0.len());
    let parse = move || body::parse(&headers, &uri, body).map(|body| (body, headers));
    let (mut body, headers) = offload::run(&caller.owner, bytes, parse).await?;
    if let Some(Extension(turn)) = turn {
        turn.end();
    }
    if body.heap.is_some() {
        // Boxed because this path is rare and futures that wait for the cluster are large.
        Box::pin(state.complete(&caller, &mut [&mut body.heap])).await?;
    }
    if let Some(note) = note {
        AuditNote::record_allowlists(body.allow_net.as_deref(), body.allow_tools.as_deref());
        note.record_run(&body.code, body.session.as_deref(), body.heap.as_deref());
    }
    let mut request = body.into_request(&caller)?;
    merge_idempotency_key(&headers, &mut request.idempotency_key)?;
    let prefer = Prefer::of(&headers);
    let is_streamed = events::wants_stream(&headers) && !prefer.respond_async;
    request.allows_repeat = caller.repeat.is_allowed()?;
    if is_streamed {
        let events = state.executions.stream(&caller, request).await?;
        return Ok(events::run_response(events, caller.owner, prefer));
    }
    if request.client_tools.is_some() {
        return Err(Problem::invalid(
            "tools",
            "a run with `tools` must be streamed, so that its calls can reach the client",
        )
        .hint(
            "send `Accept: text/event-stream` without `Prefer: respond-async`, or create a task",
        ));
    }
    let wait = (prefer.respond_async).then(|| prefer.wait.unwrap_or_default());
    let running = match wait {
        None => state.executions.run_awaited(request),
        Some(_) => state.executions.run(request, wait),
    };
    let execution = running.await?;
    let has_waited = wait.is_none() || prefer.wait.is_some();
    let is_replayed = execution.is_replayed;
    let mut response = match has_waited && execution.reply.status.is_final() {
        true => Json(prefer.execution_body(execution)).into_response(),
        false => accepted(&execution),
    };
    if is_replayed {
        let replayed = HeaderName::from_static("idempotency-replayed");
        let headers = response.headers_mut();
        headers.insert(replayed, HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// Copies the `Idempotency-Key` header into `key`. Fails if the body already supplied a different key.
pub fn merge_idempotency_key(headers: &HeaderMap, key: &mut Option<String>) -> Result<(), Problem> {
    let Some(given) = header_key(headers)? else {
        return Ok(());
    };
    if key.as_ref().is_some_and(|other| *other != given) {
        let detail = "the Idempotency-Key header and the idempotency_key field differ";
        return Err(Problem::invalid("idempotency_key", detail));
    }
    *key = Some(given);
    Ok(())
}

/// Reads the `Idempotency-Key` header. Quotes are optional: the IETF draft requires them, but most clients omit them.
pub fn header_key(headers: &HeaderMap) -> Result<Option<String>, Problem> {
    let Some(value) = headers.get("idempotency-key") else {
        return Ok(None);
    };
    let text = value
        .to_str()
        .map_err(|_| {
            Problem::invalid(
                "idempotency-key",
                "the Idempotency-Key header is not ASCII text",
            )
        })?
        .trim();
    let bare = text
        .strip_prefix('"')
        .and_then(|text| text.strip_suffix('"'))
        .unwrap_or(text);
    Ok(Some(bare.to_owned()))
}

/// Builds the 202 response for a caller that does not wait for the result.
fn accepted(execution: &Execution) -> Response {
    let location = format!("/api/executions/{}", execution.id);
    let body = AcceptedBody {
        execution_id: execution.id.to_string(),
        status: execution.reply.status,
        location: location.clone(),
        durable: false,
        notice: NOT_DURABLE,
    };
    let mut response = (StatusCode::ACCEPTED, Json(body)).into_response();
    let headers = response.headers_mut();
    let location = HeaderValue::try_from(location).expect("an id is ASCII");
    headers.insert(header::LOCATION, location);
    headers.insert(
        "preference-applied",
        HeaderValue::from_static("respond-async"),
    );
    response
}
