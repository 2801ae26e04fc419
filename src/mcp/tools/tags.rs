//! The tag tools. Tags are small values that agents share across the cluster.

use common::offload;
use rmcp::model::CallToolResult;
use serde_json::json;
use serde_json::value::to_raw_value;
use sessions::tags::{Filter, Freshness, Tags};
use wire::{PutTagBody, TagBody, TagListBody, TagVersionBody, ValidationError};

use super::arguments::Arguments;
use super::definitions::{Definition, cursor_schema, input, integer_schema, tool};
use super::{ToolError, reply};

const LIST_DEFAULT: u64 = 20;
const LIST_MAX: u64 = 1000;

/// Returns the tag tools in a fixed order.
pub(super) fn definitions() -> Vec<Definition> {
    let text = || json!({ "type": "string" });
    let version = |description: &str| json!({ "type": "integer", "description": description });
    vec![
        tool::<TagVersionBody>(
            "tag_put",
            "Write a tag",
            "Stores a JSON value of up to 64 KB as a note for later or for other agents.",
            input(
                json!({
                    "name": text(),
                    "value": {},
                    "heap": {
                        "type": "string",
                        "description": "A heap id to retain",
                    },
                    "if_version": version("Required version; 0: must not exist"),
                }),
                &["name"],
            ),
        ),
        tool::<TagBody>(
            "tag_get",
            "Read a tag",
            "Returns a tag's value, version and heap.",
            input(json!({ "name": text() }), &["name"]),
        ),
        tool::<TagListBody>(
            "tag_list",
            "List tags",
            "Lists tags and their values.",
            input(
                json!({
                    "prefix": text(),
                    "heap": text(),
                    "cursor": cursor_schema(),
                    "limit": integer_schema(LIST_DEFAULT, LIST_MAX),
                }),
                &[],
            ),
        ),
        tool::<TagVersionBody>(
            "tag_delete",
            "Delete a tag",
            "Deletes a tag.",
            input(
                json!({ "name": text(), "if_version": version("Required version") }),
                &["name"],
            ),
        ),
    ]
}

/// Writes a tag.
pub(super) async fn put(
    tags: &Tags,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let name = arguments.required_text("name")?;
    let body = PutTagBody {
        value: arguments.json("value").await,
        heap: arguments.text("heap")?,
        if_version: arguments.number("if_version")?,
    };
    arguments.finish()?;
    let new = body.into_tag(name.clone())?;
    let version = tags.put(&arguments.caller, new).await?;
    let text = format!("Wrote tag {name}, version {version}");
    Ok(reply::of_body(text, &TagVersionBody { name, version }))
}

/// Reads a tag.
pub(super) async fn get(
    tags: &Tags,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let name = arguments.required_text("name")?;
    arguments.finish()?;
    let tag = tags.get(&arguments.caller, &name, Freshness::Newest);
    let mut tag = TagBody::from(tag.await?);
    let text = format!(
        "{}\n[{}version {}]",
        tag.value.get(),
        at_heap(&tag),
        tag.version
    );
    quote_unparsable_value(&mut tag);
    Ok(reply::of_body(text, &tag))
}

/// HTTP stores any JSON, such as `1e999` or 200 levels of nesting. Structured content gets such a value as its text.
fn quote_unparsable_value(tag: &mut TagBody) {
    if !reply::is_parsable(&tag.value) {
        tag.value = to_raw_value(tag.value.get()).expect("a string is serializable");
    }
}

/// Returns a page of tags.
pub(super) async fn list(
    tags: &Tags,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let prefix = arguments.text("prefix")?.unwrap_or_default();
    let heap = arguments.text("heap")?;
    let after = arguments.text("cursor")?;
    let limit = arguments.number_up_to("limit", LIST_MAX)?;
    arguments.finish()?;
    let limit = usize::try_from(limit.unwrap_or(LIST_DEFAULT)).unwrap_or(usize::MAX);
    if heap.is_some() && !prefix.is_empty() {
        return Err(ValidationError::Both {
            field: "heap",
            other: "prefix",
        }
        .into());
    }
    let heap = heap.as_deref().map(str::parse).transpose();
    let filter = Filter {
        prefix: &prefix,
        heap: heap.map_err(ValidationError::from)?,
        after: after.as_deref(),
    };
    let page = tags.list(&arguments.caller, filter, limit, Freshness::Newest);
    let body = TagListBody::from(page.await?);
    let bytes = body.tags.iter().map(|tag| tag.value.get().len()).sum();
    Ok(offload::run(&arguments.caller.owner, bytes, move || list_reply(body)).await)
}

fn list_reply(mut body: TagListBody) -> CallToolResult {
    let mut lines: Vec<_> = body
        .tags
        .iter()
        .map(|tag| {
            format!(
                "{} = {} [{}version {}]",
                tag.name,
                tag.value.get(),
                at_heap(tag),
                tag.version
            )
        })
        .collect();
    if lines.is_empty() {
        lines.push("no tags".to_owned());
    }
    if let Some(next) = &body.next_cursor {
        lines.push(format!("[more: cursor {next}]"));
    }
    body.tags.iter_mut().for_each(quote_unparsable_value);
    let text = lines.join("\n");
    drop(lines);
    reply::of_body(text, &body)
}

/// Deletes a tag.
pub(super) async fn delete(
    tags: &Tags,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let name = arguments.required_text("name")?;
    let if_version = arguments.number("if_version")?;
    arguments.finish()?;
    let removed = tags.delete(&arguments.caller, name.clone(), if_version);
    let version = removed.await?;
    let text = format!("Deleted tag {name}; it had version {version}");
    Ok(reply::of_body(text, &TagVersionBody { name, version }))
}

fn at_heap(tag: &TagBody) -> String {
    let heap = tag.heap.as_deref();
    heap.map_or_else(String::new, |heap| format!("heap {heap}, "))
}
