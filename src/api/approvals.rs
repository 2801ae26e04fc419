//! Routes that list approvals and decide them.

use axum::Extension;
use axum::extract::State;
use axum::http::Uri;
use common::audit::AuditNote;
use common::caller::Caller;
use serde::Deserialize;
use service::Services;
use tasks::approvals::{Approval, ApprovalId, DecisionChannel, MalformedApprovalId};
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{ApprovalBody, ApprovalListBody, DecidedBody, DecisionBody};

use super::Problem;
use super::id_path::IdPath;
use super::input::{self, JsonBody};
use super::openapi::problems;
use super::reply::Json;
use super::tasks::task_id;

problems! {
    ListProblems: InvalidRequest NotMember NoLeader Lagging;
    DecideProblems: InvalidRequest InvalidJson BodyTooLarge TaskNotFound TaskState NotMember NoLeader Lagging Overloaded
        DiskFull OutcomeUnknown;
}

const LIST_LIMIT: usize = 100;

/// The approval routes.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(list))
        .routes(routes!(decide))
}

/// Query parameters for listing approvals.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// Maximum number of approvals to return: 100 by default, at most 1000.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

fn approval_id(field: &'static str, text: &str) -> Result<ApprovalId, Problem> {
    text.parse()
        .map_err(|error: MalformedApprovalId| Problem::invalid(field, error.to_string()))
}

/// List open approvals.
///
/// Returns the calls that wait for a decision, oldest first. An approver sees those of all owners, and any other caller
/// sees their own.
#[utoipa::path(
    get,
    path = "/api/approvals",
    operation_id = "listApprovals",
    tag = "tasks",
    params(ListQuery),
    responses((status = 200, description = "A page of approvals", body = ApprovalListBody), ListProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<ApprovalListBody>, Problem> {
    let query = input::query::<ListQuery>(&uri)?;
    let after = query.cursor.map(|text| approval_id("cursor", &text));
    let (approvals, limit) = (&state.approvals, query.limit.unwrap_or(LIST_LIMIT));
    let page = approvals.list(&caller, after.transpose()?, limit).await?;
    let body = |approval: &Approval| ApprovalBody {
        can_decide: Some(page.decidable.contains(&approval.id)),
        ..approval.into()
    };
    Ok(Json(ApprovalListBody {
        approvals: page.approvals.iter().map(body).collect(),
        next_cursor: page.next.map(|id| id.to_string()),
    }))
}

/// Approve or deny a call.
///
/// An approval permits one sending of the call. The caller must be an approver and must not have contributed code or
/// a message to the task. A decision is final; repeating one's own decision changes nothing.
#[utoipa::path(
    post,
    path = "/api/tasks/{id}/approvals/{approval_id}",
    operation_id = "decideApproval",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task's id"),
        ("approval_id" = String, Path, description = "The approval's id"),
    ),
    request_body = DecisionBody,
    responses((status = 200, description = "The decision is committed", body = DecidedBody), DecideProblems)
)]
pub async fn decide(
    State(state): State<Services>,
    caller: Caller,
    note: Option<Extension<AuditNote>>,
    IdPath((task, approval)): IdPath<(String, String)>,
    JsonBody(body): JsonBody<DecisionBody>,
) -> Result<Json<DecidedBody>, Problem> {
    if let Some(note) = note {
        note.record_decision(&approval, body.approve);
    }
    let (task, id) = (task_id(&task)?, approval_id("approval_id", &approval)?);
    let decided = state
        .approvals
        .decide(&caller, (&task, id), body.into(), DecisionChannel::Api);
    let decision = Box::pin(decided).await?;
    Ok(Json(DecidedBody::new(&task, id, decision)))
}
