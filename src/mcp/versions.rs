//! Adapts tool results for clients of older protocol versions.

use common::util::escape;
use rmcp::model::{CallToolResult, ContentBlock, ProtocolVersion};

/// Converts a tool result to content that a client of this protocol version accepts.
///
/// Resource links were added in 2025-06-18. A client that validates against an older schema rejects the whole result
/// if it contains one, so older clients get the URI as text.
pub(super) fn adapt_result(
    mut result: CallToolResult,
    version: Option<&ProtocolVersion>,
) -> CallToolResult {
    if version.is_none_or(|version| *version >= ProtocolVersion::V_2025_06_18) {
        return result;
    }
    for block in &mut result.content {
        if let ContentBlock::ResourceLink(link) = block {
            let name = escape::single_line(link.title.as_ref().unwrap_or(&link.name));
            *block = ContentBlock::text(format!("{name}: resources/read {}", link.uri));
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use rmcp::model::Resource;

    use super::*;

    #[test]
    fn older_clients_get_links_as_text() {
        let link = Resource::new("exec://e1/output", "output").with_title("Console output");
        let cut = || {
            let content = vec![
                ContentBlock::text("long"),
                ContentBlock::resource_link(link.clone()),
            ];
            CallToolResult::success(content)
        };
        let old = adapt_result(cut(), Some(&ProtocolVersion::V_2025_03_26));
        assert_eq!(
            old.content[1],
            ContentBlock::text("Console output: resources/read exec://e1/output")
        );
        let new = adapt_result(cut(), Some(&ProtocolVersion::V_2025_06_18));
        assert_eq!(new.content, cut().content);
    }
}
