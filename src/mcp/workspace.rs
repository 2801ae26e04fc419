//! Session files as MCP resources: `workspace://{session}/{path}`.

use common::caller::Caller;
use common::error_code::CallerError as _;
use common::offload;
use common::util::media_type;
use futures::TryStreamExt as _;
use percent_encoding::percent_decode_str;
use rmcp::ErrorData;
use rmcp::model::{CacheScope, ReadResourceResult, ResourceContents, ResourceTemplate};
use runs::files::{Error, Files};
use runs::workspace::{EntryKind, FilePath};
use serde_json::json;
use wire::DirectoryBody;

use super::error::error_data;
use super::file_links;
use super::reply_room::ReplyRoom;

/// The URI prefix of session files.
pub(super) const SCHEME: &str = "workspace://";
/// Maximum file size, because a resource is sent as a single message.
const BYTES_MAX: u64 = 16 << 20;

/// Returns the URI template of session files.
pub(super) fn template() -> ResourceTemplate {
    ResourceTemplate::new("workspace://{session}/{+path}", "file")
        .with_title("Session file")
        .with_description("A file in /workspace after the session's last run (up to 16 MiB), or a directory listing.")
}

/// Converts the error of reading the file resource `uri`.
pub(super) fn read_error(error: &Error, uri: &str) -> ErrorData {
    match error.code().http_status() {
        404 => ErrorData::resource_not_found(error.to_string(), Some(json!({ "uri": uri }))),
        _ => error_data(error),
    }
}

/// Decodes a part of a URI. Replacing invalid bytes would lead to the session or file of another name.
pub(super) fn decode_name(encoded: &str) -> Result<String, ErrorData> {
    let name = percent_decode_str(encoded).decode_utf8().map_err(|_| {
        ErrorData::invalid_params(format!("{encoded} is not percent-encoded UTF-8"), None)
    })?;
    Ok(name.into_owned())
}

/// Reads a `workspace://` resource.
pub(super) async fn read(
    files: &Files,
    caller: &Caller,
    uri: &str,
    room: &mut ReplyRoom,
) -> Result<ReadResourceResult, ErrorData> {
    let unread = |error: Error| read_error(&error, uri);
    let location = uri.strip_prefix(SCHEME).unwrap_or(uri);
    let (session, path) = location.split_once('/').unwrap_or((location, ""));
    let session = decode_name(session)?;
    let path = FilePath::try_from(decode_name(path)?).map_err(|why| unread(why.into()))?;
    let found = files
        .find(caller, &session, &path, false)
        .await
        .map_err(unread)?;
    let bytes = found.itself.bytes;
    let contents = if found.itself.kind != EntryKind::File {
        let listed = offload::encode_json(&caller.owner, DirectoryBody::from(found.below)).await;
        let listed = String::from_utf8(listed).expect("JSON is UTF-8");
        vec![ResourceContents::text(listed, uri).with_mime_type("application/json")]
    } else if bytes > BYTES_MAX {
        let why = format!(
            "{path:?} is {bytes} bytes, over the resource limit of {BYTES_MAX}; read it in parts with run_js"
        );
        return Err(ErrorData::invalid_params(why, None));
    } else {
        room.reserve_resource(bytes as usize).await?;
        let mut parts = files.read(found.itself, 0..bytes).await.map_err(unread)?;
        let mut file = Vec::with_capacity(bytes as usize);
        while let Some(part) = parts.try_next().await.map_err(unread)? {
            file.extend_from_slice(&part);
        }
        let uri = uri.to_owned();
        offload::run(&caller.owner, file.len(), move || {
            file_links::readable_contents(file.into(), media_type::of_name(path.as_str()), &uri)
        })
        .await
    };
    Ok(ReadResourceResult::new(contents)
        .with_ttl_ms(0)
        .with_cache_scope(CacheScope::Private))
}
