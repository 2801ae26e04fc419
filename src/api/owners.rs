//! Routes that report the caller's identity and the resource usage of owners.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::Extension;
use axum::extract::State;
use axum::http::Uri;
use cluster::state::PAGE_ROWS_MAX;
use common::caller::{Caller, Role};
use serde::{Deserialize, Serialize};
use service::Services;
use service::access::AuthenticatedCaller;
use stored_data::quotas::holdings::{Holding, QuotaUse};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::rfc3339;

use super::openapi::{CommonProblems, problems};
use super::reply::Json;
use super::{Problem, input};

problems! {
    ListProblems: InvalidRequest;
}

/// The routes `/api/me` and `/api/owners`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(me))
        .routes(routes!(list))
}

const LIST_LIMIT: usize = 100;

/// The caller's identity, usage and quotas.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "principal": "ci",
    "owner": "team:data",
    "role": "user",
    "proof": "key",
    "expires_at": "2026-04-02T03:04:05.678Z",
    "quotas": [{"quota": "sessions", "used": 7, "max": 100}]
}))]
pub struct MeBody {
    /// The key's name or the token's user. Empty if authentication is off.
    principal: String,
    /// The owner of anything that the caller creates.
    owner: String,
    role: Role,
    /// The authentication method: `key`, `token`, or `anonymous` if authentication is off.
    proof: &'static str,
    /// When the key or token expires (RFC 3339, UTC). Absent if it never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    expires_at: Option<String>,
    /// The owner's current usage and limit for each quota.
    quotas: Vec<QuotaUse>,
    /// Present if this node runs Python.
    #[serde(skip_serializing_if = "Option::is_none")]
    python: Option<PythonBody>,
}

/// What Python code can use on this node.
#[derive(Debug, Serialize, ToSchema)]
pub struct PythonBody {
    /// The operator's list of packages. Code can also import their dependencies.
    packages: Vec<String>,
    /// The download or build that the caller's Python runs may be waiting for, as text for a person.
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<String>,
}

/// Get the caller's identity.
///
/// Also returns the owner's quotas and usage: the resources it holds, and what it has consumed in the last hour.
/// `python` says whether the node runs Python, and with which packages.
#[utoipa::path(
    get,
    path = "/api/me",
    operation_id = "me",
    tag = "access",
    responses((status = 200, description = "The caller's identity and quotas", body = MeBody), CommonProblems)
)]
pub async fn me(
    State(state): State<Services>,
    caller: Caller,
    Extension(known): Extension<AuthenticatedCaller>,
) -> Result<Json<MeBody>, Problem> {
    let expires_at = known.expires_at.map(|time| rfc3339(ms(time)));
    Ok(Json(MeBody {
        principal: caller.principal.to_string(),
        owner: caller.owner.to_string(),
        role: caller.role,
        proof: known.proof.as_str(),
        expires_at,
        quotas: state.holdings.uses(&caller.owner).await?,
        python: state.config.run.python.as_ref().map(|python| PythonBody {
            packages: python
                .packages
                .preloaded_entries()
                .into_iter()
                .chain(python.offered_packages().on_demand_entries())
                .collect(),
            progress: state
                .executions
                .runs()
                .python_progress()
                .current(&caller.owner),
        }),
    }))
}

pub(super) fn ms(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Query parameters for listing owners.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// Maximum number of owners to return: 100 by default, at most 1000.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// A page of owners, sorted bytewise by name.
#[derive(Debug, Serialize, ToSchema)]
pub struct OwnerListBody {
    /// The owners.
    owners: Vec<Holding>,
    /// Pass as `cursor` to get the next page. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_cursor: Option<String>,
}

/// List owners.
///
/// Returns every owner that has resources, except `admin`, with how much the cluster stores for each. Requires the
/// admin role.
#[utoipa::path(
    get,
    path = "/api/owners",
    operation_id = "listOwners",
    tag = "access",
    params(ListQuery),
    responses((status = 200, description = "A page of owners", body = OwnerListBody), ListProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<OwnerListBody>, Problem> {
    caller.require(Role::Admin)?;
    let query: ListQuery = input::query(&uri)?;
    let limit = query.limit.unwrap_or(LIST_LIMIT);
    if !(1..=PAGE_ROWS_MAX).contains(&limit) {
        let detail = format!("limit must be 1 to {PAGE_ROWS_MAX}");
        return Err(Problem::invalid("limit", detail));
    }
    let (owners, more) = state.holdings.list(query.cursor.as_deref(), limit).await?;
    let last = owners.last().filter(|_| more);
    Ok(Json(OwnerListBody {
        next_cursor: last.map(|last| last.owner.clone()),
        owners,
    }))
}
