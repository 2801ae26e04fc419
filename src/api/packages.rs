//! The packages of a session.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{Path, State};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Problem;
use super::openapi::problems;
use crate::caller::Caller;
use crate::service::Services;
use crate::service::packages::{self, Locked};

problems! {
    ListProblems: InvalidRequest SessionsOff SessionNotFound HeapDamaged HeapTooLarge EngineUnavailable Unavailable
        QueueFull NotMember NoLeader Lagging;
}

/// Its routes.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(list))
}

/// What a session has from registries.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({"packages": [{
    "name": "ms", "version": "2.1.3", "integrity": "sha512-…", "bytes": 6790, "imported_as": ["ms@2"], "dependencies": {}
}]}))]
pub struct PackagesBody {
    /// In the order of `name@version`.
    packages: Vec<PackageBody>,
}

/// One version of a package.
#[derive(Debug, Serialize, ToSchema)]
pub struct PackageBody {
    /// Its name in the registry.
    name: String,
    /// Its version.
    version: String,
    /// The hash that its archive was checked against.
    integrity: String,
    /// Its size, unpacked.
    bytes: u64,
    /// What code has asked for and got it by: `name` or `name@range`. Empty when only other packages need it.
    imported_as: Vec<String>,
    /// `name@version` by the names that it imports.
    dependencies: BTreeMap<String, String>,
}

impl From<Locked> for PackageBody {
    fn from(locked: Locked) -> Self {
        Self {
            name: locked.name,
            version: locked.version,
            integrity: locked.integrity,
            bytes: locked.bytes,
            imported_as: locked.imported_as,
            dependencies: locked.dependencies,
        }
    }
}

/// List the packages of a session.
///
/// Its lock: the versions that its imports have got from registries, and that later runs get too. No run is waited for.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/packages",
    operation_id = "listPackages",
    tag = "sessions",
    params(("name" = String, Path, description = "The session's name, `/` in it as `%2F`")),
    responses((status = 200, description = "Its packages", body = PackagesBody), ListProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<PackagesBody>, Problem> {
    let locked = packages::list(&state, &caller, &name).await?;
    let packages = locked.into_iter().map(PackageBody::from).collect();
    Ok(Json(PackagesBody { packages }))
}
