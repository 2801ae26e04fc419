//! The route that defines the code tool for an application's own model.

use agents::code_tool::CodeToolDefinition;
use axum::extract::State;
use common::caller::Caller;
use service::Services;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::CodeToolRequestBody;

use super::Problem;
use super::input::JsonBody;
use super::openapi::problems;
use super::reply::Json;

problems! {
    DefineProblems: InvalidRequest InvalidJson LimitTooLarge BodyTooLarge SessionsOff SessionNotFound TemplateNotFound
        PythonOff OlderMember NotMember NoLeader Lagging;
}

/// The route `/api/code-tool`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(define))
}

/// Describe the code tool for a model.
///
/// Describes what the caller's code may use with this session, these options and these tools. Nothing is changed. Run
/// the model's code with `Prefer: model-reply` to get the tool's result.
#[utoipa::path(
    post,
    path = "/api/code-tool",
    operation_id = "describeCodeTool",
    tag = "executions",
    request_body = CodeToolRequestBody,
    responses((status = 200, description = "The tool", body = CodeToolDefinition), DefineProblems)
)]
pub async fn define(
    State(state): State<Services>,
    caller: Caller,
    JsonBody(body): JsonBody<CodeToolRequestBody>,
) -> Result<Json<CodeToolDefinition>, Problem> {
    let request = body.into_request(&caller)?;
    Ok(Json(state.code_tool().define(&caller, request).await?))
}
