//! Serves the files of a session as ordinary HTTP resources, with content types, entity tags and ranges.

mod conditions;
mod range;
mod tree;

use axum::body::{Body, HttpBody as _};
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use common::caller::Caller;
use common::error_code::ErrorCode;
use common::util::media_type;
use futures::{StreamExt as _, TryStreamExt as _};
use runs::files::{Error, FileTarget, Upload, UploadFormat};
use runs::workspace::{ContentTag, Entry, EntryKind, FilePath, Refusal};
use serde::Deserialize;
use service::Services;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{DirectoryBody, FILE_KIND, FILE_MODE, RUN_WARNING};

use self::conditions::{
    ReadPrecondition, conditions, evaluate_preconditions, if_range_matches, modified_time,
};
use self::range::{RequestedRange, requested_range};
use super::exec::merge_idempotency_key;
use super::inspection::point_at;
use super::openapi::problems;
use super::{Problem, input};
use crate::api::reply::Json;

problems! {
    ReadProblems: InvalidRequest SessionsOff SessionNotFound FileNotFound FileConflict FileChanged RangeNotSatisfiable
        HeapNotFound HeapDamaged HeapTooLarge EngineUnavailable EngineSuspended Unavailable QueueFull NotMember NoLeader Lagging;
    WriteProblems: InvalidRequest BodyTooLarge UnsupportedMediaType SessionsOff SessionNotFound FileNotFound FileConflict FileChanged
        WorkspaceFull IdempotencyConflict QueueFull QuotaExceeded OlderMember Draining Unavailable NotMember HeapMismatch
        SessionMoved EngineUnavailable EngineSuspended HeapDamaged HeapTooLarge NotDurable NodeUnreachable NoLeader Lagging Overloaded
        DiskFull OutcomeUnknown TemplateNotFound PythonOff PythonUnavailable;
}

/// The routes for session files.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default()
        .routes(routes!(list, unpack))
        .routes(routes!(get, put, delete))
        .merge(tree::routes())
        // Users often write a directory path with a trailing slash.
        .route(
            "/api/sessions/{name}/files/",
            axum::routing::get(list).put(unpack),
        )
}

/// Query parameters for reading a directory.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// The state to read: `head` (the default), a heap, or a run number.
    at: Option<String>,
    /// Include the contents of subdirectories.
    #[serde(default)]
    recursive: bool,
    /// Set to `tar` to download the whole directory, including file contents, as an archive.
    #[param(inline)]
    format: Option<Format>,
}

/// Query parameters for an upload.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct WriteQuery {
    /// The template that the session starts from if it is new, such as `python`.
    template: Option<String>,
    /// Set to `tar` to unpack the body, a tar archive that may be gzipped, into the directory.
    #[param(inline)]
    format: Option<Format>,
}

#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Format {
    Tar,
}

/// List the files of a session.
///
/// Lists the workspace as of the session's current heap, or of `at`. Does not wait for a run in progress.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/files",
    operation_id = "listFiles",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"), ListQuery),
    responses((status = 200, description = "The entries in the workspace, or with `format=tar` an archive", content(
        (DirectoryBody = "application/json"),
        (Vec<u8> = "application/x-tar"),
    )), ReadProblems)
)]
pub async fn list(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    uri: Uri,
) -> Result<Response, Problem> {
    serve_path(
        &state,
        &caller,
        &name,
        FilePath::workspace(),
        &HeaderMap::new(),
        &uri,
    )
    .await
}

/// Unpack an archive into a session.
///
/// The body is a tar archive, optionally gzipped. It is unpacked atomically, in a single commit.
#[utoipa::path(
    put,
    path = "/api/sessions/{name}/files",
    operation_id = "unpackFiles",
    tag = "sessions",
    params(("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"), WriteQuery),
    request_body(content((Vec<u8> = "application/octet-stream"), (Vec<u8> = "application/x-tar"))),
    responses((status = 204, description = "The archive was unpacked"), WriteProblems)
)]
pub async fn unpack(
    State(state): State<Services>,
    caller: Caller,
    Path(name): Path<String>,
    headers: HeaderMap,
    uri: Uri,
    body: Body,
) -> Result<StatusCode, Problem> {
    let query: WriteQuery = input::query(&uri)?;
    let target = write_target(&name, FilePath::workspace(), &headers)?;
    state
        .files
        .with_template(query.template)
        .write(
            &caller,
            target,
            upload(UploadFormat::Archive, &headers, body)?,
        )
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Read a file from a session.
///
/// Returns the file as of the last committed run, without waiting for a run in progress. The content type is derived
/// from the file name. `ETag`, `Last-Modified`, conditional requests and single ranges work as in standard HTTP. For a
/// directory, the response is a JSON listing. The `X-MCP-Kind` header distinguishes files from directories.
#[utoipa::path(
    get,
    path = "/api/sessions/{name}/files/{*path}",
    operation_id = "readFile",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("path" = String, Path, description = "An absolute path in `/workspace` or `/tmp`, or a relative one, such as `out/chart.svg`"),
        ListQuery,
    ),
    responses(
        (status = 200, description = "The file, or the contents of the directory", content(
            (Vec<u8> = "application/octet-stream"),
            (DirectoryBody = "application/json"),
            (Vec<u8> = "application/x-tar"),
        )),
        (status = 206, description = "The requested range", content_type = "application/octet-stream", body = Vec<u8>),
        (status = 304, description = "The file is unchanged according to `If-None-Match` or `If-Modified-Since`"),
        ReadProblems,
    )
)]
pub async fn get(
    State(state): State<Services>,
    caller: Caller,
    Path((name, path)): Path<(String, String)>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let path = FilePath::of_request(&path).map_err(Error::from)?;
    serve_path(&state, &caller, &name, path, &headers, &uri).await
}

/// Write a file to a session.
///
/// The body is the file's contents, or an archive, optionally with `Content-Encoding: gzip`.
/// The session and any missing parent directories are created. The
/// write is queued with the session's runs, and is stored on a majority of the nodes before the response is sent.
#[utoipa::path(
    put,
    path = "/api/sessions/{name}/files/{*path}",
    operation_id = "writeFile",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("path" = String, Path, description = "An absolute path in `/workspace` or `/tmp`, or a relative one, such as `data.csv`"),
        WriteQuery,
        ("If-Match" = Option<String>, Header, description =
            "Write only if the file has one of these entity tags; with `*`, only if the file exists"),
        ("If-None-Match" = Option<String>, Header, description = "With `*`, write only if the file does not exist"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes retries safe, as for `POST /api/exec`"),
    ),
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses(
        (status = 201, description = "The file was created"),
        (status = 204, description = "The file was replaced, or the archive was unpacked"),
        WriteProblems,
    )
)]
pub async fn put(
    State(state): State<Services>,
    caller: Caller,
    Path((name, path)): Path<(String, String)>,
    headers: HeaderMap,
    uri: Uri,
    body: Body,
) -> Result<Response, Problem> {
    let query: WriteQuery = input::query(&uri)?;
    let form = query
        .format
        .map_or(UploadFormat::File, |Format::Tar| UploadFormat::Archive);
    let target = write_target(
        &name,
        FilePath::of_request(&path).map_err(Error::from)?,
        &headers,
    )?;
    let wrote = state
        .files
        .with_template(query.template)
        .write(&caller, target, upload(form, &headers, body)?)
        .await?;
    let status = match wrote.created {
        true => StatusCode::CREATED,
        false => StatusCode::NO_CONTENT,
    };
    let tag = wrote.tag.map(|tag| [(header::ETAG, format!("\"{tag}\""))]);
    Ok((status, tag, warning_headers(&wrote.warnings), ()).into_response())
}

/// Delete a file from a session.
///
/// A directory is deleted with all its contents. The deletion is queued with the session's runs.
#[utoipa::path(
    delete,
    path = "/api/sessions/{name}/files/{*path}",
    operation_id = "removeFile",
    tag = "sessions",
    params(
        ("name" = String, Path, description = "The session name, with `/` encoded as `%2F`"),
        ("path" = String, Path, description = "An absolute path in `/workspace` or `/tmp`, or a relative one"),
        ("If-Match" = Option<String>, Header, description = "Delete only if the file has one of these entity tags"),
        ("Idempotency-Key" = Option<String>, Header, description = "Makes retries safe, as for `POST /api/exec`"),
    ),
    responses((status = 204, description = "The file or directory was deleted"), WriteProblems)
)]
pub async fn delete(
    State(state): State<Services>,
    caller: Caller,
    Path((name, path)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<(StatusCode, HeaderMap), Problem> {
    let target = write_target(
        &name,
        FilePath::of_request(&path).map_err(Error::from)?,
        &headers,
    )?;
    let removed = state.files.remove(&caller, target).await?;
    Ok((StatusCode::NO_CONTENT, warning_headers(&removed.warnings)))
}

/// The response to a change has no body for its warnings.
fn warning_headers(warnings: &[String]) -> HeaderMap {
    let values = warnings
        .iter()
        .filter_map(|warning| HeaderValue::from_str(warning).ok());
    values
        .map(|value| (HeaderName::from_static(RUN_WARNING), value))
        .collect()
}

fn write_target<'a>(
    session: &'a str,
    path: FilePath,
    headers: &HeaderMap,
) -> Result<FileTarget<'a>, Problem> {
    let (conditions, mut key) = (conditions(headers)?, None);
    merge_idempotency_key(headers, &mut key)?;
    Ok(FileTarget {
        session,
        path,
        conditions,
        key,
    })
}

fn upload(form: UploadFormat, headers: &HeaderMap, body: Body) -> Result<Upload, Problem> {
    let encoding = headers.get(header::CONTENT_ENCODING);
    let encoding = encoding.map(|it| String::from_utf8_lossy(it.as_bytes()).to_ascii_lowercase());
    let is_gzip_encoded = match encoding.as_deref() {
        None | Some("" | "identity") => false,
        Some("gzip" | "x-gzip") => true,
        Some(other) => {
            let detail = format!("the Content-Encoding {other:?} is not supported");
            let hint = "send the body uncompressed, or with `Content-Encoding: gzip`";
            return Err(Problem::new(ErrorCode::UnsupportedMediaType, detail).hint(hint));
        }
    };
    Ok(Upload {
        form,
        length: body.size_hint().exact(),
        is_gzip_encoded,
        body: body
            .into_data_stream()
            .map_err(std::io::Error::other)
            .boxed(),
    })
}

/// The `ETag` and `Last-Modified` headers of a file.
fn validator_headers(tag: &ContentTag, modified_ms: u64) -> [(HeaderName, HeaderValue); 2] {
    let value = |text: String| HeaderValue::try_from(text).expect("tags and dates are ASCII");
    let modified = httpdate::fmt_http_date(modified_time(modified_ms));
    [
        (header::ETAG, value(format!("\"{tag}\""))),
        (header::LAST_MODIFIED, value(modified)),
    ]
}

async fn serve_path(
    state: &Services,
    caller: &Caller,
    session: &str,
    path: FilePath,
    headers: &HeaderMap,
    uri: &Uri,
) -> Result<Response, Problem> {
    let query: ListQuery = input::query(uri)?;
    let point = point_at(state, caller, query.at).await?;
    let (kind, mut response) = if let Some(Format::Tar) = query.format {
        let body = Body::from_stream(state.files.archive(caller, session, point, &path).await?);
        (
            "archive",
            ([(header::CONTENT_TYPE, "application/x-tar")], body).into_response(),
        )
    } else {
        let found = state
            .files
            .find_at(caller, session, point, &path, query.recursive)
            .await?;
        match found.itself.kind {
            EntryKind::File => (
                "file",
                serve_file(state, path, found.itself, headers).await?,
            ),
            _ => (
                "directory",
                Json(DirectoryBody::from(found.below)).into_response(),
            ),
        }
    };
    let fixed = [
        (FILE_KIND, kind),
        ("cache-control", "no-cache"),
        // Untrusted code wrote this content, so a browser must not run it with this server's origin.
        ("content-security-policy", "sandbox"),
        ("x-content-type-options", "nosniff"),
    ];
    let fixed = fixed.map(|(name, value)| {
        let name = HeaderName::from_static(name);
        (name, HeaderValue::from_static(value))
    });
    response.headers_mut().extend(fixed);
    Ok(response)
}

async fn serve_file(
    state: &Services,
    path: FilePath,
    file: Entry,
    headers: &HeaderMap,
) -> Result<Response, Problem> {
    let names = validator_headers(&file.tag, file.modified_ms);
    match evaluate_preconditions(headers, file.modified_ms, &file.tag)? {
        ReadPrecondition::File => {}
        ReadPrecondition::NotModified => {
            return Ok((StatusCode::NOT_MODIFIED, names).into_response());
        }
        ReadPrecondition::Another => return Err(Refusal::Changed { path }.into()),
    }
    let length = file.bytes;
    let wanted = match if_range_matches(headers, file.modified_ms, &file.tag) {
        true => requested_range(headers, length),
        false => RequestedRange::All,
    };
    let unit = [(header::ACCEPT_RANGES, "bytes")];
    let (status, target, range) = match wanted {
        RequestedRange::All => (StatusCode::OK, None, 0..length),
        RequestedRange::Bytes(range) => {
            let target = format!("bytes {}-{}/{length}", range.start, range.end - 1);
            (
                StatusCode::PARTIAL_CONTENT,
                Some([(header::CONTENT_RANGE, target)]),
                range,
            )
        }
        RequestedRange::Missing => {
            let detail =
                format!("the requested range is outside the file, which has {length} bytes");
            let problem = Problem::new(ErrorCode::RangeNotSatisfiable, detail);
            let target = [(header::CONTENT_RANGE, format!("bytes */{length}"))];
            return Ok((target, problem).into_response());
        }
    };
    let size = [(header::CONTENT_LENGTH, range.end - range.start)];
    let mode = [(FILE_MODE, format!("{:03o}", file.mode & 0o777))];
    let (encoding, contents) = state.files.read_with_encoding(file, range).await?;
    let kind = super::content_type::headers(media_type::of_name(path.as_str()), encoding);
    let body = Body::from_stream(contents);
    Ok((status, names, kind, unit, target, size, mode, body).into_response())
}
