//! Routes for tags: small, versioned JSON values shared by all nodes.

use axum::extract::{Path, State};
use axum::http::Uri;
use common::caller::{Caller, Role};
use serde::Deserialize;
use service::Services;
use sessions::tags::{Filter, Freshness};
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{HandOverBody, PutTagBody, TagBody, TagListBody, TagVersionBody, ValidationError};

use super::Problem;
use super::input::{self, JsonBody};
use super::openapi::problems;
use super::reply::Json;

problems! {
    ListProblems: InvalidRequest NotMember NoLeader Lagging;
    GetProblems: InvalidRequest TagNotFound NotMember NoLeader Lagging;
    PutProblems: InvalidRequest InvalidJson BodyTooLarge TagTooLarge VersionMismatch HeapNotFound QuotaExceeded
        NotMember NoLeader Overloaded DiskFull OlderMember OutcomeUnknown;
    HandOverProblems: InvalidRequest InvalidJson BodyTooLarge TagNotFound TagExists NotMember NoLeader Lagging
        Overloaded DiskFull OlderMember OutcomeUnknown;
    DeleteProblems: InvalidRequest TagNotFound VersionMismatch NotMember NoLeader Overloaded DiskFull OutcomeUnknown;
}

/// The routes under `/api/tags`.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(list))
        .routes(routes!(get, put, delete))
        .routes(routes!(chown))
}

const LIST_LIMIT: usize = 100;

/// Query parameters for reading a tag.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ReadQuery {
    /// If `true`, read this node's copy, which may be stale. By default, the read sees every acknowledged write.
    #[serde(default)]
    local: bool,
}

/// Query parameters for listing tags.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// Return only tags whose names start with this prefix.
    #[serde(default)]
    prefix: String,
    /// Return only tags that point to this heap. Cannot be combined with `prefix`.
    heap: Option<String>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// Maximum number of tags to return: 100 by default, at most 1000. A page of large values ends earlier.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
    /// If `true`, read this node's copy, which may be stale. By default, the read sees every acknowledged write.
    #[serde(default)]
    local: bool,
}

/// Query parameters for deleting a tag.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DeleteQuery {
    /// Delete the tag only if it has this version.
    if_version: Option<u64>,
}

/// List tags.
///
/// Returns the tags and their values, sorted by name.
#[utoipa::path(
    get,
    path = "/api/tags",
    operation_id = "listTags",
    tag = "tags",
    params(ListQuery),
    responses((status = 200, description = "A page of tags", body = TagListBody), ListProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    uri: Uri,
) -> Result<Json<TagListBody>, Problem> {
    let mut query: ListQuery = input::query(&uri)?;
    state.complete(&caller, &mut [&mut query.heap]).await?;
    let limit = query.limit.unwrap_or(LIST_LIMIT);
    let freshness = Freshness::of(query.local);
    if query.heap.is_some() && !query.prefix.is_empty() {
        return Err(Problem::from(ValidationError::Both {
            field: "heap",
            other: "prefix",
        }));
    }
    let heap = query.heap.as_deref().map(str::parse).transpose();
    let filter = Filter {
        prefix: &query.prefix,
        heap: heap.map_err(ValidationError::from)?,
        after: query.cursor.as_deref(),
    };
    let page = state.tags.list(&caller, filter, limit, freshness).await?;
    Ok(Json(page.into()))
}

/// Read a tag.
#[utoipa::path(
    get,
    path = "/api/tags/{name}",
    operation_id = "getTag",
    tag = "tags",
    params(("name" = String, Path, description = "The tag name, with `/` encoded as `%2F`"), ReadQuery),
    responses((status = 200, description = "The tag", body = TagBody), GetProblems)
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Json<TagBody>, Problem> {
    let query: ReadQuery = input::query(&uri)?;
    let tag = state.tags.get(&caller, &name, Freshness::of(query.local));
    Ok(Json(tag.await?.into()))
}

/// Write a tag.
///
/// The response is sent once a majority of the nodes have the tag on disk. With `if_version`, only one of several
/// writers that read the same version succeeds. With `heap`, the tag points to a heap and keeps it from being garbage
/// collected, even if the heap's session is reset or deleted.
#[utoipa::path(
    put,
    path = "/api/tags/{name}",
    operation_id = "putTag",
    tag = "tags",
    params(("name" = String, Path, description =
        "The tag name: 1 to 256 bytes without control characters, with `/` encoded as `%2F`")),
    request_body = PutTagBody,
    responses((status = 200, description = "The tag was written", body = TagVersionBody), PutProblems)
)]
pub async fn put(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    JsonBody(mut put): JsonBody<PutTagBody>,
) -> Result<Json<TagVersionBody>, Problem> {
    state.complete(&caller, &mut [&mut put.heap]).await?;
    let new = put.into_tag(name.clone())?;
    let version = state.tags.put(&caller, new).await?;
    Ok(Json(TagVersionBody { name, version }))
}

/// Delete a tag.
#[utoipa::path(
    delete,
    path = "/api/tags/{name}",
    operation_id = "deleteTag",
    tag = "tags",
    params(("name" = String, Path, description = "The tag name, with `/` encoded as `%2F`"), DeleteQuery),
    responses((status = 200, description = "The tag was deleted", body = TagVersionBody), DeleteProblems)
)]
pub async fn delete(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Json<TagVersionBody>, Problem> {
    let query: DeleteQuery = input::query(&uri)?;
    let removed = state.tags.delete(&caller, name.clone(), query.if_version);
    let version = removed.await?;
    Ok(Json(TagVersionBody { name, version }))
}

/// Transfer a tag to another owner.
///
/// The tag keeps its name. Requires the admin role.
#[utoipa::path(
    post,
    path = "/api/tags/{name}/chown",
    operation_id = "handOverTag",
    tag = "tags",
    params(("name" = String, Path, description = "The tag name, with `/` encoded as `%2F`")),
    request_body = HandOverBody,
    responses((status = 200, description = "The tag", body = TagBody), HandOverProblems)
)]
pub async fn chown(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    JsonBody(to): JsonBody<HandOverBody>,
) -> Result<Json<TagBody>, Problem> {
    caller.require(Role::Admin)?;
    let to = to.owner()?;
    let handed = state.tags.hand_over(&caller, &name, &to);
    Ok(Json(handed.await?.into()))
}
