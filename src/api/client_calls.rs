//! Routes with which a client claims and answers the calls of code to its tools.

use std::time::Duration;

use axum::extract::{Path, State};
use common::caller::Caller;
use common::error_code::ErrorCode;
use runs::client_tools::CallResult;
use service::Services;
use tasks::ClaimRequest;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{
    CallReceiptBody, CallResultBody, ClaimRequestBody, ClaimedCallsBody, RenewRequestBody,
    RenewedCallsBody,
};

use super::Problem;
use super::executions::execution_id;
use super::id_path::IdPath;
use super::input::JsonBody;
use super::openapi::problems;
use super::prefer::LONG_POLL_MAX;
use super::reply::Json;
use super::tasks::task_id;

const LEASE_MS_DEFAULT: u64 = 30_000;

problems! {
    ExecutionCallProblems: InvalidRequest InvalidJson BodyTooLarge ExecutionNotFound ExecutionLost NodeUnreachable NotMember;
    TaskCallProblems: InvalidRequest InvalidJson BodyTooLarge TaskNotFound SessionsOff QuotaExceeded Draining NotDurable
        NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
}

/// The routes for client calls.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(answer_execution_call))
        .routes(routes!(claim_task_calls))
        .routes(routes!(renew_task_calls))
        .routes(routes!(answer_task_call))
}

fn parse_result(state: &Services, body: &CallResultBody) -> Result<CallResult, Problem> {
    let result = body.to_result()?;
    let bytes_max = state.config.tools.limits.result_bytes_max;
    if result.0.len() > bytes_max {
        let detail = format!("the result exceeds the limit of {bytes_max} bytes");
        return Err(Problem::new(ErrorCode::BodyTooLarge, detail)
            .hint("the call is still open: send a smaller result or an `error`; an operator can raise `result-mb` in [tools]"));
    }
    Ok(result)
}

/// Answer a call of a streamed run.
///
/// Send the result of a `call` event to any node. Only the caller that started the run can answer. Retries are safe.
#[utoipa::path(
    post,
    path = "/api/executions/{id}/calls/{call}/result",
    operation_id = "answerExecutionCall",
    tag = "executions",
    params(
        ("id" = String, Path, description = "The execution id"),
        ("call" = String, Path, description = "The call's id"),
    ),
    request_body = CallResultBody,
    responses((status = 200, description = "Whether the code receives the result", body = CallReceiptBody), ExecutionCallProblems)
)]
pub async fn answer_execution_call(
    State(state): State<Services>,
    caller: Caller,
    Path((id, call)): Path<(String, String)>,
    JsonBody(body): JsonBody<CallResultBody>,
) -> Result<Json<CallReceiptBody>, Problem> {
    let id = execution_id(&id)?;
    let result = parse_result(&state, &body)?;
    let accepted = state
        .executions
        .answer_call(&caller, &id, &call, result)
        .await?;
    Ok(Json(CallReceiptBody { accepted }))
}

/// Claim calls of a task.
///
/// Each call goes to one claim. The request waits until it has claimed a call, the task finishes or asks a new
/// question, or `wait_ms` elapses. After any failure, retry with the same `claim`, which returns the same calls. If a
/// claim expires, its `safe` calls can be claimed again, and the task asks a person about the others.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/calls/claim",
    operation_id = "claimTaskCalls",
    tag = "tasks",
    params(("id" = String, Path, description = "The task's id")),
    request_body = ClaimRequestBody,
    responses((status = 200, description = "The claimed calls, which may be none", body = ClaimedCallsBody), TaskCallProblems)
)]
pub async fn claim_task_calls(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    JsonBody(body): JsonBody<ClaimRequestBody>,
) -> Result<Json<ClaimedCallsBody>, Problem> {
    let id = task_id(&id)?;
    let request = ClaimRequest {
        token: body.claim,
        limit: body.limit.unwrap_or(1),
        lease_ms: body.lease_ms.unwrap_or(LEASE_MS_DEFAULT),
        tools: body.tools,
        wait: Duration::from_millis(body.wait_ms.unwrap_or(0)).min(LONG_POLL_MAX),
    };
    let claiming = state.tasks.claim_calls(&caller, &id, request);
    let Some(claimed) = state.streams.run_until_cancelled(claiming).await else {
        return Err(
            Problem::new(ErrorCode::Draining, "this node is shutting down")
                .hint("retry with the same `claim`"),
        );
    };
    Ok(Json(claimed?.into()))
}

/// Extend a claim on calls of a task.
///
/// An expired claim can be extended until a person has decided on its calls, or another client has claimed them.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/calls/renew",
    operation_id = "renewTaskCalls",
    tag = "tasks",
    params(("id" = String, Path, description = "The task's id")),
    request_body = RenewRequestBody,
    responses((status = 200, description = "The calls that the claim still holds", body = RenewedCallsBody), TaskCallProblems)
)]
pub async fn renew_task_calls(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    JsonBody(body): JsonBody<RenewRequestBody>,
) -> Result<Json<RenewedCallsBody>, Problem> {
    let id = task_id(&id)?;
    let lease_ms = body.lease_ms.unwrap_or(LEASE_MS_DEFAULT);
    let call_ids = state
        .tasks
        .renew_claim(&caller, &id, &body.claim, lease_ms)
        .await?;
    Ok(Json(RenewedCallsBody { call_ids }))
}

/// Answer a claimed call of a task.
///
/// The result is committed before the response is sent. Only the task's owner can answer. Retries are safe.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/calls/{call}/result",
    operation_id = "answerTaskCall",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task's id"),
        ("call" = String, Path, description = "The call's id"),
    ),
    request_body = CallResultBody,
    responses((status = 200, description = "Whether the code receives the result", body = CallReceiptBody), TaskCallProblems)
)]
pub async fn answer_task_call(
    State(state): State<Services>,
    caller: Caller,
    IdPath((id, call)): IdPath<(String, String)>,
    JsonBody(body): JsonBody<CallResultBody>,
) -> Result<Json<CallReceiptBody>, Problem> {
    let id = task_id(&id)?;
    let result = parse_result(&state, &body)?;
    let token = body.claim.ok_or_else(|| {
        Problem::invalid(
            "claim",
            "`claim` is missing; send the token with which the call was claimed",
        )
    })?;
    let accepted = state
        .tasks
        .answer_call(&caller, &id, &call, &token, result)
        .await?;
    Ok(Json(CallReceiptBody { accepted }))
}
