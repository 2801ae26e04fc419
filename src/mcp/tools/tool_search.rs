//! The tool tools_search, which finds the tools of other MCP servers that code can call.

use agents::code_tool::bounded_list;
use rmcp::model::CallToolResult;
use runs::tools::{SEARCH_LIMIT_DEFAULT, SEARCH_LIMIT_MAX, ToolMatches, Tools};
use serde_json::json;

use super::arguments::Arguments;
use super::definitions::{Definition, input, integer_schema, tool};
use super::{ToolError, reply};

pub(super) const NAME: &str = "tools_search";
/// Approximate maximum length of the list of further matches.
const NAMES_BYTES_MAX: usize = 2000;

pub(super) fn definition() -> Definition {
    tool::<ToolMatches>(
        NAME,
        "Search tools of other servers",
        "Finds the tools that code can call, and returns their TypeScript signatures.",
        input(
            json!({
                "query": { "type": "string", "description": "Keywords, or the name of a server or tool" },
                "limit": integer_schema(SEARCH_LIMIT_DEFAULT as u64, SEARCH_LIMIT_MAX as u64),
            }),
            &["query"],
        ),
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
    let advice = advice(&matches);
    let parts: Vec<_> = std::iter::once(&matches.listing)
        .filter(|listing| !listing.is_empty())
        .chain(&advice)
        .chain(&matches.warnings)
        .map(String::as_str)
        .collect();
    Ok(reply::with_notes(parts.join("\n\n"), &matches, advice))
}

fn advice(matches: &ToolMatches) -> Option<String> {
    Some(match matches.total - matches.tools.len() {
        0 if !matches.tools.is_empty() => return None,
        0 if matches.warnings.is_empty() => {
            "No tool matches. Try other words, or read ALL_TOOLS in code for all names.".to_owned()
        }
        0 => "The search is incomplete, because some servers are not ready. Try again shortly."
            .to_owned(),
        more => format!(
            "{more} more match: {}. Search for a name to get its signature, or raise `limit`.",
            bounded_list(matches.other_names.iter().cloned(), NAMES_BYTES_MAX)
        ),
    })
}
