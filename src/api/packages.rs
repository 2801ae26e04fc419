//! The route that lists the packages installed in a session.

use std::collections::BTreeMap;

use axum::extract::{Path, State};
use common::caller::Caller;
use runs::packages;
use runs::packages::LockedPackage;
use serde::Serialize;
use service::Services;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Problem;
use super::openapi::problems;
use super::reply::Json;

problems! {
    ListProblems: InvalidRequest SessionsOff SessionNotFound HeapDamaged HeapTooLarge EngineUnavailable EngineSuspended Unavailable
        QueueFull QuotaExceeded NotMember NoLeader Lagging;
}

/// The route for session packages.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(list))
}

/// The packages that a session has installed from registries.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({"packages": [{
    "name": "ms", "version": "2.1.3", "integrity": "sha512-…", "bytes": 6790, "imported_as": ["ms@2"], "dependencies": {}
}]}))]
pub struct PackagesBody {
    /// The packages, sorted by `name@version`.
    packages: Vec<PackageBody>,
}

/// One version of a package.
#[derive(Debug, Serialize, ToSchema)]
pub struct PackageBody {
    /// The package name in the registry.
    name: String,
    /// The installed version.
    version: String,
    /// The hash that the package archive was verified against.
    integrity: String,
    /// The unpacked size, in bytes.
    bytes: u64,
    /// The specifiers that code imported it by: `name` or `name@range`. Empty if only other packages depend on it.
    imported_as: Vec<String>,
    /// Maps the name of each dependency to its resolved `name@version`.
    dependencies: BTreeMap<String, String>,
}

impl From<LockedPackage> for PackageBody {
    fn from(locked: LockedPackage) -> Self {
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
/// Returns the versions that the session's imports resolved to. They are locked, so later runs get the same ones. Does
/// not wait for a run in progress.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/packages",
    operation_id = "listPackages",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`")),
    responses((status = 200, description = "The session's packages", body = PackagesBody), ListProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
) -> Result<Json<PackagesBody>, Problem> {
    let limits = state.executions.runs().largest_limits();
    let locked = packages::list(state.executions.sessions()?, limits, &caller, &name).await?;
    let packages = locked.into_iter().map(PackageBody::from).collect();
    Ok(Json(PackagesBody { packages }))
}
