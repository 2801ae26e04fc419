//! Agents as MCP resources: `agent://{id}` and its `/log`, `/report` and `/diff`.

use agents::projects::DiffBase;
use agents::{Agents, Error};
use common::caller::Caller;
use common::error_code::CallerError as _;
use common::offload;
use common::removed::RemovedName;
use rmcp::ErrorData;
use rmcp::model::{CacheScope, ReadResourceResult, ResourceContents, ResourceTemplate};
use serde_json::json;

use super::error::error_data;
use super::file_links;
use super::reply_room::{ReplyRoom, UNKNOWN_REPLY_BYTES};

/// The URI prefix of agents.
pub(super) const SCHEME: &str = "agent://";
const LOG_PAGE: usize = 100;
const JSON: &str = "application/json";
const MARKDOWN: &str = "text/markdown";
const DIFF: &str = "text/x-diff";

/// Returns the URI templates of agents.
pub(super) fn templates() -> [ResourceTemplate; 4] {
    [
        ("", "agent", JSON, "An agent's status, usage and answer."),
        (
            "/log{?cursor}",
            "agent log",
            JSON,
            "A page of an agent's messages, turns and tool results. `next_cursor` is the `cursor` of the next page.",
        ),
        ("/report", "agent report", MARKDOWN, "An agent's request, summary, changed files, commands and cost."),
        ("/diff", "agent diff", DIFF, "An agent's changes, as a patch for `git apply`."),
    ]
    .map(|(path, name, media_type, description)| {
        ResourceTemplate::new(format!("{SCHEME}{{agent_id}}{path}"), name)
            .with_description(description)
            .with_mime_type(media_type)
    })
}

/// Reads an `agent://` resource.
pub(super) async fn read(
    agents: &Agents,
    caller: &Caller,
    uri: &str,
    room: &mut ReplyRoom,
) -> Result<ReadResourceResult, ErrorData> {
    let not_found = |message| ErrorData::resource_not_found(message, Some(json!({ "uri": uri })));
    let unread = |error: Error| match error.code().http_status() {
        404 => not_found(error.to_string()),
        _ => error_data(&error),
    };
    let text =
        |text: String, media_type| ResourceContents::text(text, uri).with_mime_type(media_type);
    let location = uri.strip_prefix(SCHEME).unwrap_or(uri);
    let (id, part) = location.split_once('/').unwrap_or((location, ""));
    let parameter = part
        .strip_prefix("log?")
        .and_then(|query| query.split('=').next());
    if let Some(removed) = parameter.and_then(|name| RemovedName::field(name, &["cursor"])) {
        return Err(not_found(removed.to_string()));
    }
    let log_after = match part {
        "log" => Some(0),
        _ => part
            .strip_prefix("log?cursor=")
            .and_then(|it| it.parse().ok()),
    };
    if !part.is_empty() {
        room.reserve_resource(UNKNOWN_REPLY_BYTES).await?;
    }
    let contents = match (part, log_after) {
        (_, Some(after)) => {
            let page = agents.log(caller, id, after, LOG_PAGE).await;
            let json = offload::encode_json(&caller.owner, page.map_err(unread)?).await;
            text(String::from_utf8(json).expect("JSON is UTF-8"), JSON)
        }
        ("", _) => {
            let agent = agents.get(caller, id, std::time::Duration::ZERO).await;
            text(json!(agent.map_err(unread)?).to_string(), JSON)
        }
        ("report", _) => text(
            agents
                .report(caller, id)
                .await
                .map_err(unread)?
                .to_markdown(),
            MARKDOWN,
        ),
        ("diff", _) => {
            let patch = agents
                .diff(caller, id, DiffBase::Start)
                .await
                .map_err(unread)?;
            let (bytes, uri) = (patch.len(), uri.to_owned());
            let render = move || file_links::contents(patch.into(), DIFF, &uri);
            offload::run(&caller.owner, bytes, render).await
        }
        _ => return Err(not_found(format!("there is no resource {uri}"))),
    };
    Ok(ReadResourceResult::new(vec![contents])
        .with_ttl_ms(0)
        .with_cache_scope(CacheScope::Private))
}
