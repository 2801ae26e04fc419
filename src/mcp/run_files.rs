//! The files that a session's runs returned, as MCP resources: `run://{session}/{heap}/{path}`.

use common::caller::Caller;
use common::offload;
use rmcp::ErrorData;
use rmcp::model::{CacheScope, ReadResourceResult, ResourceTemplate};
use runs::files::Files;

use super::file_links;
use super::reply_room::{ReplyRoom, UNKNOWN_REPLY_BYTES};
use super::workspace::{decode_name, read_error};

/// The URI prefix of returned files.
pub(super) const SCHEME: &str = "run://";

/// Returns the URI template of returned files.
pub(super) fn template() -> ResourceTemplate {
    ResourceTemplate::new("run://{session}/{heap}/{+path}", "file of a run")
        .with_title("File of a session's run")
        .with_description(
            "A file that a run returned. It lasts as long as the run is in the session's history.",
        )
}

/// Splits a URI into its session, heap and path, which remain percent-encoded.
pub(super) fn split(uri: &str) -> Option<[&str; 3]> {
    let (session, rest) = uri.strip_prefix(SCHEME)?.split_once('/')?;
    let (heap, path) = rest.split_once('/')?;
    Some([session, heap, path])
}

/// Reads a `run://` resource.
pub(super) async fn read(
    files: &Files,
    caller: &Caller,
    uri: &str,
    room: &mut ReplyRoom,
) -> Result<ReadResourceResult, ErrorData> {
    let malformed = || {
        ErrorData::invalid_params(
            format!("{uri} does not have the form run://SESSION/HEAP/PATH"),
            None,
        )
    };
    let [session, heap, path] = split(uri).ok_or_else(malformed)?.map(decode_name);
    let run = heap?.parse().map_err(|_| malformed())?;
    room.reserve_resource(UNKNOWN_REPLY_BYTES).await?;
    let file = files
        .returned(caller, &session?, run, &path?)
        .await
        .map_err(|error| read_error(&error, uri))?;
    let (bytes, uri) = (file.contents.as_bytes().len(), uri.to_owned());
    let render = move || file_links::readable_contents(file.contents, &file.media_type, &uri);
    let contents = offload::run(&caller.owner, bytes, render).await;
    Ok(ReadResourceResult::new(contents)
        .with_ttl_ms(0)
        .with_cache_scope(CacheScope::Private))
}
