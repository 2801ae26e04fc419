//! The tool tools_search, which finds the tools of other MCP servers that code can call.

use rmcp::model::CallToolResult;
use serde_json::json;
use service::tools::{SEARCH_LIMIT_DEFAULT, SEARCH_LIMIT_MAX, ToolMatches, Tools};

use super::arguments::Arguments;
use super::definitions::{Definition, input, integer_schema, read_only_annotations, tool};
use super::{ToolError, reply};

pub(super) const NAME: &str = "tools_search";

pub(super) fn definition() -> Definition {
    tool::<ToolMatches>(
        NAME,
        "Search tools of other servers",
        "Finds the tools that run_js code can call, and returns their TypeScript signatures.",
        input(
            json!({
                "query": { "type": "string", "description": "Keywords, or the name of a server or tool" },
                "limit": integer_schema(SEARCH_LIMIT_DEFAULT as u64, SEARCH_LIMIT_MAX as u64),
            }),
            &["query"],
        ),
        read_only_annotations(),
    )
}

pub(super) async fn call(
    tools: &Tools,
    mut arguments: Arguments,
) -> Result<CallToolResult, ToolError> {
    let query = arguments.required_text("query")?;
    let limit = arguments.number_up_to("limit", SEARCH_LIMIT_MAX as u64)?;
    arguments.finish()?;
    let limit = limit.map_or(SEARCH_LIMIT_DEFAULT, |it| it as usize);
    let matches = tools.search(&arguments.caller, &query, limit).await;
    Ok(reply::of_body(text(&matches), &matches))
}

fn text(matches: &ToolMatches) -> String {
    let mut parts: Vec<_> = matches
        .tools
        .iter()
        .map(|it| it.signature.clone())
        .collect();
    match matches.total - matches.tools.len() {
        0 if parts.is_empty() && !matches.warnings.is_empty() => {
            parts.push(
                "The search is incomplete, because some servers are not ready. Try again shortly."
                    .to_owned(),
            );
        }
        0 if parts.is_empty() => {
            parts.push(
                "No tool matches. Try other words, or read ALL_TOOLS in run_js for all names."
                    .to_owned(),
            );
        }
        0 => {}
        more => parts.push(format!(
            "{more} more match; raise `limit` or use other words."
        )),
    }
    parts.extend(matches.warnings.iter().cloned());
    parts.join("\n\n")
}
