//! Executions as MCP resources: `exec://{id}` is the full execution as JSON, `exec://{id}/output` is its console
//! output in pages, and `exec://{id}/files/{path}` is a file that it returned.

use std::time::Duration;

use common::caller::Caller;
use common::error_code::CallerError as _;
use percent_encoding::percent_decode_str;
use rmcp::ErrorData;
use rmcp::model::{
    CacheScope, MetaObject, ReadResourceResult, Resource, ResourceContents, ResourceTemplate,
};
use runs::executions::Executions;
use runs::run::{Error, Execution, ExecutionId, OutputQuery};
use serde_json::{Value, json};
use wire::ExecutionBody;

use super::file_links;
use super::reply_room::ReplyRoom;

const PAGE_BYTES_DEFAULT: u64 = 256 << 10;
const PAGE_BYTES_MAX: u64 = 1 << 20;

/// Returns the resource URI of an execution.
pub(super) fn execution_uri(id: &ExecutionId) -> String {
    format!("exec://{id}")
}

/// Returns the resource URI of an execution's console output.
pub(super) fn output_uri(id: &ExecutionId) -> String {
    format!("exec://{id}/output")
}

/// Builds a link to the console output, for replies that truncate it.
pub(super) fn output_link(execution: &Execution) -> Resource {
    Resource::new(output_uri(&execution.id), "console output")
        .with_title("Console output")
        .with_description("All retained console output, in pages.")
        .with_mime_type("text/plain")
        .with_size(execution.reply.output_bytes)
}

/// Builds a link to the execution, for replies that truncate its result.
pub(super) fn execution_link(execution: &Execution) -> Resource {
    Resource::new(execution_uri(&execution.id), "execution")
        .with_title("Execution")
        .with_description("The execution, including its full result.")
        .with_mime_type("application/json")
}

/// Returns the URI templates of all resources.
pub(super) fn templates() -> Vec<ResourceTemplate> {
    vec![
        ResourceTemplate::new("exec://{execution_id}", "execution")
            .with_title("Execution")
            .with_description(
                "An execution's status, result, error and console output.",
            )
            .with_mime_type("application/json"),
        ResourceTemplate::new("exec://{execution_id}/output{?offset,limit}", "output")
            .with_title("Console output")
            .with_description(
                "An execution's console output: up to `limit` bytes (default 262144, maximum 1048576) from byte \
                 `offset` (default 0). If there is more, `_meta.next` in the contents is the URI of the next page.",
            )
            .with_mime_type("text/plain"),
        super::workspace::template(),
        ResourceTemplate::new("exec://{execution_id}/files/{+path}", "returned file")
            .with_title("Returned file")
            .with_description("A file that an execution returned, as a `File` result or through `return_files`."),
        super::run_files::template(),
    ]
}

#[derive(Debug, PartialEq, Eq)]
enum ExecutionUri {
    Execution(ExecutionId),
    File {
        id: ExecutionId,
        path: String,
    },
    Output {
        id: ExecutionId,
        offset: u64,
        limit: u64,
    },
}

/// Reads an `exec://` resource.
pub(super) async fn read(
    executions: &Executions,
    caller: &Caller,
    uri: &str,
    room: &mut ReplyRoom,
) -> Result<ReadResourceResult, ErrorData> {
    let unread = |error: Option<Error>| {
        let data = Some(json!({ "uri": uri }));
        match error {
            Some(error) if error.code().retryable() => {
                ErrorData::internal_error(error.to_string(), data)
            }
            Some(error @ Error::Lost { .. }) => {
                ErrorData::resource_not_found(error.to_string(), data)
            }
            _ => {
                let message = format!("there is no resource {uri}, or it has expired");
                ErrorData::resource_not_found(message, data)
            }
        }
    };
    let (contents, is_final) = match parse(uri).ok_or_else(|| unread(None))? {
        ExecutionUri::Execution(id) => {
            let execution = executions.get(caller, &id, Duration::ZERO).await;
            let execution = execution.map_err(|error| unread(Some(error)))?;
            let is_final = execution.reply.status.is_final();
            let body = room.render(approximate_bytes(&execution), move || {
                serde_json::to_string(&ExecutionBody::from(execution))
            });
            let body = body.await?.expect("an execution is serializable");
            let contents = ResourceContents::text(body, uri).with_mime_type("application/json");
            (vec![contents], is_final)
        }
        ExecutionUri::File { id, path } => {
            let execution = executions.get(caller, &id, Duration::ZERO).await;
            let execution = execution.map_err(|error| unread(Some(error)))?;
            let delivered = execution.reply.delivered.unwrap_or_default();
            let file = delivered.files.get(&path).ok_or_else(|| unread(None))?;
            let (bytes, uri) = (file.as_bytes().len(), uri.to_owned());
            let contents = room.render(bytes, move || {
                let file = delivered.files[&path].clone();
                file_links::readable_contents(file, delivered.media_type_of(&path), &uri)
            });
            (contents.await?, true)
        }
        ExecutionUri::Output { id, offset, limit } => {
            room.reserve_resource(limit as usize).await?;
            let query = OutputQuery::Bytes { offset, limit };
            let page = executions.output(caller, &id, query).await;
            let (page, status) = page.map_err(|error| unread(Some(error)))?;
            let is_final = status.is_final();
            let mut meta = json!({
                "start_byte": page.start_byte,
                "end_byte": page.end_byte,
                "total_bytes": page.total_bytes,
                "dropped_bytes": page.dropped_bytes,
            });
            if page.has_more || !is_final {
                let next = page.next_byte_offset;
                meta["next"] = format!("{}?offset={next}&limit={limit}", output_uri(&id)).into();
            }
            let Value::Object(meta) = meta else {
                unreachable!("the literal above is an object");
            };
            let contents = ResourceContents::text(page.data, uri).with_meta(MetaObject(meta));
            (vec![contents], is_final)
        }
    };
    // A finished execution never changes, so clients may cache it.
    let ttl_ms = if is_final { 60_000 } else { 0 };
    Ok(ReadResourceResult::new(contents)
        .with_ttl_ms(ttl_ms)
        .with_cache_scope(CacheScope::Private))
}

fn approximate_bytes(execution: &Execution) -> usize {
    let reply = &execution.reply;
    let files = reply
        .delivered
        .iter()
        .flat_map(|delivered| delivered.files.values());
    files.map(|file| file.as_bytes().len()).sum::<usize>()
        + reply.result.as_ref().map_or(0, |result| result.get().len())
        + reply.result_text.as_ref().map_or(0, |text| text.len())
        + reply.output.len()
}

fn parse(uri: &str) -> Option<ExecutionUri> {
    let rest = uri.strip_prefix("exec://")?;
    if let Some((id, path)) = rest.split_once("/files/") {
        let path = percent_decode_str(path).decode_utf8().ok()?.into_owned();
        return Some(ExecutionUri::File {
            id: id.parse().ok()?,
            path,
        });
    }
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let Some(id) = path.strip_suffix("/output") else {
        let id = path.parse().ok()?;
        return query.is_empty().then_some(ExecutionUri::Execution(id));
    };
    let (mut offset, mut limit) = (0, PAGE_BYTES_DEFAULT);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        match pair.split_once('=')? {
            ("offset", value) => offset = value.parse().ok()?,
            ("limit", value) => limit = value.parse::<u64>().ok()?.clamp(1, PAGE_BYTES_MAX),
            _ => return None,
        }
    }
    let id = id.parse().ok()?;
    Some(ExecutionUri::Output { id, offset, limit })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "e1-19a2b3c4d5e-00112233445566778899";

    #[test]
    fn parses_uris_strictly() {
        let id: ExecutionId = ID.parse().unwrap();
        assert_eq!(
            parse(&execution_uri(&id)),
            Some(ExecutionUri::Execution(id))
        );
        let page = |offset, limit| Some(ExecutionUri::Output { id, offset, limit });
        assert_eq!(parse(&output_uri(&id)), page(0, PAGE_BYTES_DEFAULT));
        let uri = format!("exec://{ID}/output?offset=7&limit=9");
        assert_eq!(parse(&uri), page(7, 9));
        let uri = format!("exec://{ID}/output?limit=99999999999");
        assert_eq!(parse(&uri), page(0, PAGE_BYTES_MAX));
        for wrong in [
            "exec://x".to_owned(),
            format!("file://{ID}"),
            format!("exec://{ID}?offset=1"),
            format!("exec://{ID}/output?offset=-1"),
            format!("exec://{ID}/output?page=1"),
            format!("exec://{ID}/stderr"),
        ] {
            assert_eq!(parse(&wrong), None, "{wrong}");
        }
    }
}
