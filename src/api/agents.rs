//! Routes that start, inspect, message, fork, cancel and delete agents.

use agents::{
    Agent, AgentFork, AgentForks, AgentList, AgentMessage, AgentStatus, CreatedAgent, NewAgent,
};
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use common::caller::Caller;
use serde::Deserialize;
use service::Services;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::executions::WaitQuery;
use super::id_path::IdPath;
use super::input::{self, JsonBody};
use super::openapi::problems;
use super::reply::Json;
use super::{Problem, exec};

problems! {
    StartProblems: InvalidRequest InvalidJson BodyTooLarge AgentNotFound SessionNotFound ModelUnavailable SessionsOff
        TemplateNotFound PythonOff PythonUnavailable
        ProjectNotFound ProjectTooLarge ProjectConflict ProjectBusy
        IdempotencyConflict TooManyTasks QuotaExceeded OlderMember NotDurable NotMember NoLeader Lagging Overloaded
        DiskFull OutcomeUnknown;
    ReadProblems: InvalidRequest AgentNotFound NotDurable NotMember NoLeader Lagging;
    StopProblems: AgentNotFound NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
}

/// The routes under `/api/agents`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(create, list))
        .routes(routes!(get, delete))
        .routes(routes!(send))
        .routes(routes!(fork))
        .routes(routes!(forks))
        .routes(routes!(cancel))
        .merge(super::agent_output::routes())
        .merge(super::agent_git::routes())
}

/// The default size of a page.
pub(super) const LIST_LIMIT: usize = 100;

/// Query parameters for listing agents.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// Return only agents with this status.
    status: Option<AgentStatus>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// Maximum number of agents to return: 100 by default, at most 1000.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// Start an agent.
///
/// An agent is a stored conversation with a model, and a workspace session whose files the model changes. It keeps
/// working if nodes fail, and remains until it is deleted.
#[utoipa::path(
    post,
    path = "/api/agents",
    operation_id = "createAgent",
    tag = "agents",
    params(("Idempotency-Key" = Option<String>, Header, description =
        "Makes retries safe: repeating a request with the same key returns the same agent")),
    request_body = NewAgent,
    responses(
        (status = 201, description = "The new agent", body = Agent,
            headers(("Location" = String, description = "The URL of the agent"))),
        (status = 200, description = "The agent that an earlier request with the same key created", body = Agent),
        StartProblems,
    )
)]
pub async fn create(
    State(state): State<Services>,
    caller: Caller,
    headers: HeaderMap,
    JsonBody(mut new): JsonBody<NewAgent>,
) -> Result<Response, Problem> {
    exec::merge_idempotency_key(&headers, &mut new.idempotency_key)?;
    Ok(created_response(state.agents.create(&caller, new).await?))
}

fn created_response(created: CreatedAgent) -> Response {
    let location = format!("/api/agents/{}", created.agent.agent_id);
    let location = HeaderValue::try_from(location).expect("an agent id is ASCII");
    let status = match created.replayed {
        true => StatusCode::OK,
        false => StatusCode::CREATED,
    };
    (status, [(header::LOCATION, location)], Json(created.agent)).into_response()
}

/// List agents.
///
/// Returns agents newest first. Each request scans at most 10,000 agents, so a filtered page may hold fewer than
/// `limit`. Use `next_cursor` to continue.
#[utoipa::path(
    get,
    path = "/api/agents",
    operation_id = "listAgents",
    tag = "agents",
    params(ListQuery),
    responses((status = 200, description = "A page of agents", body = AgentList), ReadProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<AgentList>, Problem> {
    let query: ListQuery = input::query(&uri)?;
    let (cursor, limit) = (query.cursor.as_deref(), query.limit.unwrap_or(LIST_LIMIT));
    let page = state.agents.list(&caller, query.status, cursor, limit);
    Ok(Json(page.await?))
}

/// Get an agent.
///
/// With `wait`, the response is delayed until the agent is no longer `running` or the time runs out.
#[utoipa::path(
    get,
    path = "/api/agents/{id}",
    operation_id = "getAgent",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id"), WaitQuery),
    responses((status = 200, description = "The agent", body = Agent), ReadProblems)
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    uri: Uri,
) -> Result<Json<Agent>, Problem> {
    let query: WaitQuery = input::query(&uri)?;
    Ok(Json(state.agents.get(&caller, &id, query.wait()?).await?))
}

/// Send a message to an agent.
///
/// A running agent reads the message between two tool calls. Any other agent starts running. If the
/// agent has asked a question, the message is the answer. Each message renews the budget.
#[utoipa::path(
    post,
    path = "/api/agents/{id}/messages",
    operation_id = "sendAgentMessage",
    tag = "agents",
    params(
        ("id" = String, Path, description = "The agent id"),
        ("Idempotency-Key" = Option<String>, Header, description =
            "Makes retries safe: a repeated message is delivered once"),
    ),
    request_body = AgentMessage,
    responses((status = 200, description = "The agent, once the message is stored", body = Agent), StartProblems)
)]
pub async fn send(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    headers: HeaderMap,
    JsonBody(mut message): JsonBody<AgentMessage>,
) -> Result<Json<Agent>, Problem> {
    exec::merge_idempotency_key(&headers, &mut message.idempotency_key)?;
    Ok(Json(state.agents.send(&caller, &id, message).await?))
}

/// Fork an agent.
///
/// Creates an agent with the conversation, files and variables that this one had after a turn. The original is
/// unchanged.
#[utoipa::path(
    post,
    path = "/api/agents/{id}/fork",
    operation_id = "forkAgent",
    tag = "agents",
    params(
        ("id" = String, Path, description = "The agent id"),
        ("Idempotency-Key" = Option<String>, Header, description =
            "Makes retries safe: repeating a request with the same key returns the same fork"),
    ),
    request_body = AgentFork,
    responses(
        (status = 201, description = "The new agent", body = Agent,
            headers(("Location" = String, description = "The URL of the new agent"))),
        (status = 200, description = "The agent that an earlier request with the same key created", body = Agent),
        StartProblems,
    )
)]
pub async fn fork(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    headers: HeaderMap,
    JsonBody(mut fork): JsonBody<AgentFork>,
) -> Result<Response, Problem> {
    exec::merge_idempotency_key(&headers, &mut fork.idempotency_key)?;
    let created = state.agents.fork(&caller, &id, fork).await?;
    Ok(created_response(created))
}

/// List an agent's forks.
///
/// Returns every agent that descends from the same original as this one, including the original.
#[utoipa::path(
    get,
    path = "/api/agents/{id}/forks",
    operation_id = "listAgentForks",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id")),
    responses((status = 200, description = "The related agents", body = AgentForks), ReadProblems)
)]
pub async fn forks(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
) -> Result<Json<AgentForks>, Problem> {
    Ok(Json(state.agents.forks(&caller, &id).await?))
}

/// Cancel an agent.
///
/// Stops the current model call or tool call. The conversation and the files remain, and a message continues the agent.
/// An agent that has already stopped is unchanged.
#[utoipa::path(
    post,
    path = "/api/agents/{id}/cancel",
    operation_id = "cancelAgent",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id")),
    responses((status = 200, description = "The agent", body = Agent), StopProblems)
)]
pub async fn cancel(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
) -> Result<Json<Agent>, Problem> {
    Ok(Json(state.agents.cancel(&caller, &id).await?))
}

/// Delete an agent.
///
/// Stops the agent, and deletes its conversation and its workspace session. Its forks are unaffected.
#[utoipa::path(
    delete,
    path = "/api/agents/{id}",
    operation_id = "deleteAgent",
    tag = "agents",
    params(("id" = String, Path, description = "The agent id")),
    responses((status = 204, description = "The agent is deleted"), StopProblems)
)]
pub async fn delete(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
) -> Result<StatusCode, Problem> {
    state.agents.delete(&caller, &id).await?;
    Ok(StatusCode::NO_CONTENT)
}
