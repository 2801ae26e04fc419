//! The files of sessions as resources: `workspace://{session}/{path}`.

use futures::TryStreamExt as _;
use percent_encoding::percent_decode_str;
use rmcp::ErrorData;
use rmcp::model::{CacheScope, ReadResourceResult, ResourceContents, ResourceTemplate};
use serde_json::json;

use super::error::error_data;
use crate::caller::Caller;
use crate::error_code::CallerError as _;
use crate::media_type;
use crate::service::files::{Error, Files};
use crate::service::workspace::{EntryKind, FileContents, FilePath};
use crate::wire::DirectoryBody;

/// What their addresses begin with.
pub(super) const SCHEME: &str = "workspace://";
/// A resource is one message.
const BYTES_MAX: u64 = 16 << 20;

/// The form of the addresses.
pub(super) fn template() -> ResourceTemplate {
    ResourceTemplate::new("workspace://{session}/{+path}", "file")
        .with_title("File of a session")
        .with_description("A file in /workspace as the last run has left it, 16 MiB at most; of a directory what is in it.")
}

/// Reads what an address names.
pub(super) async fn read(
    files: &Files,
    caller: &Caller,
    uri: &str,
) -> Result<ReadResourceResult, ErrorData> {
    let unread = |error: Error| match error.code().http_status() {
        404 => ErrorData::resource_not_found(error.to_string(), Some(json!({ "uri": uri }))),
        _ => error_data(&error),
    };
    let place = uri.strip_prefix(SCHEME).unwrap_or(uri);
    let (session, path) = place.split_once('/').unwrap_or((place, ""));
    let [session, path] = [session, path].map(|it| percent_decode_str(it).decode_utf8_lossy());
    let path = FilePath::workspace()
        .join(&path)
        .map_err(|why| unread(why.into()))?;
    let found = files
        .find(caller, &session, &path, false)
        .await
        .map_err(unread)?;
    let bytes = found.itself.bytes;
    let contents = if found.itself.kind != EntryKind::File {
        let listed = json!(DirectoryBody::from(found.below)).to_string();
        ResourceContents::text(listed, uri).with_mime_type("application/json")
    } else if bytes > BYTES_MAX {
        let why = format!(
            "{path:?} has {bytes} bytes, and a resource {BYTES_MAX} at most: let code read a part of it"
        );
        return Err(ErrorData::invalid_params(why, None));
    } else {
        let parts = files.read(found.itself, 0..bytes).await.map_err(unread)?;
        let parts: Vec<_> = parts.try_collect().await.map_err(unread)?;
        let contents = match parts.concat().into() {
            FileContents::Text(text) => ResourceContents::text(text, uri),
            FileContents::Bytes { base64 } => ResourceContents::blob(base64.text(), uri),
        };
        let kind = media_type::of_name(path.as_str());
        contents.with_mime_type(kind.split(';').next().unwrap_or(kind))
    };
    Ok(ReadResourceResult::new(vec![contents])
        .with_ttl_ms(0)
        .with_cache_scope(CacheScope::Private))
}
