//! Routes for templates: named heaps that runs start from.

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use common::audit::AuditNote;
use common::caller::Caller;
use runs::templates::Template;
use service::Services;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{PutTemplateBody, TemplateListBody};

use super::Problem;
use super::input::JsonBody;
use super::openapi::problems;
use super::reply::Json;

problems! {
    ListProblems: NotMember NoLeader Lagging;
    GetProblems: InvalidRequest TemplateNotFound NotMember NoLeader Lagging;
    BuildProblems: InvalidRequest InvalidJson BodyTooLarge CodeTooLarge LimitTooLarge TemplateNotFound TemplateFailed
        PythonOff PythonUnavailable
        TemplateLimit TemplateChanged HeapNotFound HeapDamaged HeapTooLarge EngineUnavailable EngineSuspended SessionsOff QueueFull
        QuotaExceeded Draining Unavailable NotDurable OlderMember NotMember NoLeader Lagging Overloaded DiskFull
        OutcomeUnknown;
    DeleteProblems: InvalidRequest TemplateNotFound NotMember NoLeader Lagging Overloaded DiskFull OutcomeUnknown;
}

/// The routes under `/api/templates`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(list))
        .routes(routes!(get, put, delete))
        .routes(routes!(rebuild))
}

/// List templates.
///
/// Returns the caller's templates and the shared ones. An admin sees those of all owners.
#[utoipa::path(
    get,
    path = "/api/templates",
    operation_id = "listTemplates",
    tag = "templates",
    responses((status = 200, description = "The templates", body = TemplateListBody), ListProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
) -> Result<Json<TemplateListBody>, Problem> {
    let templates = state.templates.list(&caller).await?;
    Ok(Json(TemplateListBody { templates }))
}

/// Get a template.
#[utoipa::path(
    get,
    path = "/api/templates/{name}",
    operation_id = "getTemplate",
    tag = "templates",
    params(("name" = String, Path, description = "The template name")),
    responses((status = 200, description = "The template", body = Template), GetProblems)
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<Template>, Problem> {
    Ok(Json(state.templates.get(&caller, &name).await?))
}

/// Create or replace a template.
///
/// A name has 1 to 64 letters, digits, `-`, `_` or `.`. If the code fails, the template is unchanged. Replacing a
/// template affects only the runs and sessions that start afterwards.
#[utoipa::path(
    put,
    path = "/api/templates/{name}",
    operation_id = "putTemplate",
    tag = "templates",
    params(("name" = String, Path, description = "The template name")),
    request_body = PutTemplateBody,
    responses((status = 200, description = "The template", body = Template), BuildProblems)
)]
pub async fn put(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    note: Option<Extension<AuditNote>>,
    JsonBody(mut body): JsonBody<PutTemplateBody>,
) -> Result<Json<Template>, Problem> {
    state.complete(&caller, &mut [&mut body.heap]).await?;
    if let (Some(note), Some(code)) = (note, &body.code) {
        note.record_run(code, None, None);
    }
    AuditNote::record_allowlists(body.allow_net.as_deref(), body.allow_tools.as_deref());
    let (source, options) = body.into_parts(&caller)?;
    Ok(Json(
        state.templates.put(&caller, &name, source, options).await?,
    ))
}

/// Delete a template.
///
/// Sessions that started from the template are unaffected.
#[utoipa::path(
    delete,
    path = "/api/templates/{name}",
    operation_id = "deleteTemplate",
    tag = "templates",
    params(("name" = String, Path, description = "The template name")),
    responses((status = 204, description = "The template was deleted"), DeleteProblems)
)]
pub async fn delete(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    state.templates.delete(&caller, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Move a template to the current engine.
///
/// Replays the runs that built the template, with their stored inputs and responses. Does nothing if the template is
/// already in this node's engine.
#[utoipa::path(
    post,
    path = "/api/templates/{name}/rebuild",
    operation_id = "rebuildTemplate",
    tag = "templates",
    params(("name" = String, Path, description = "The template name")),
    responses((status = 200, description = "The template", body = Template), BuildProblems)
)]
pub async fn rebuild(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<Template>, Problem> {
    Ok(Json(
        Box::pin(state.templates.rebuild(&caller, &name)).await?,
    ))
}
