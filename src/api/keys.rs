//! The route that lists API keys. Only operators create and revoke keys, through the admin service.

use axum::extract::State;
use common::caller::{Caller, Role};
use serde::Serialize;
use service::Services;
use service::access::{KeyInfo, Keys};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::rfc3339;

use super::Problem;
use super::openapi::CommonProblems;
use super::reply::Json;

/// The route `/api/keys`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(list))
}

/// The metadata of an API key.
#[derive(Debug, Serialize, ToSchema)]
struct KeyBody {
    /// The key's name.
    name: String,
    /// The owner of the resources created with the key.
    owner: String,
    role: Role,
    /// When the key was created (RFC 3339, UTC).
    #[schema(format = DateTime)]
    created_at: String,
    /// When the key expires. Absent if it never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = DateTime)]
    expires_at: Option<String>,
}

impl From<KeyInfo> for KeyBody {
    fn from(key: KeyInfo) -> Self {
        Self {
            name: key.name,
            owner: key.owner.to_string(),
            role: key.role,
            created_at: rfc3339(key.created_ms),
            expires_at: key.expires_at.map(super::owners::ms).map(rfc3339),
        }
    }
}

/// The cluster's API keys.
#[derive(Debug, Serialize, ToSchema)]
pub struct KeyListBody {
    /// The keys, sorted by name.
    keys: Vec<KeyBody>,
}

/// List API keys.
///
/// Returns the name, owner, role and expiry of each key, but neither the key nor its hash. Requires the admin role.
#[utoipa::path(
    get,
    path = "/api/keys",
    operation_id = "listKeys",
    tag = "access",
    responses((status = 200, description = "The keys", body = KeyListBody), CommonProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
) -> Result<Json<KeyListBody>, Problem> {
    caller.require(Role::Admin)?;
    let keys = Keys::new(state.cluster).list();
    Ok(Json(KeyListBody {
        keys: keys.into_iter().map(KeyBody::from).collect(),
    }))
}
