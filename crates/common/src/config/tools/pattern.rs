//! Patterns that select tools, such as `github.search_*`.

use std::fmt;

use super::spelling::resembles;
use crate::util::wildcard;

/// Selects tools by server and tool name. `*` matches any text, and a pattern without a dot selects whole servers.
///
/// Code may write a hyphen in a name as an underscore, so a pattern treats the two as equal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolPattern {
    server: String,
    tool: String,
}

impl ToolPattern {
    /// Parses `SERVER` or `SERVER.TOOL`. Returns `None` if a part is empty.
    pub fn parse(text: &str) -> Option<Self> {
        let (server, tool) = text.split_once('.').unwrap_or((text, "*"));
        (!server.is_empty() && !tool.is_empty()).then(|| Self {
            server: server.to_owned(),
            tool: tool.to_owned(),
        })
    }

    /// Whether the pattern selects this tool.
    pub fn matches(&self, server: &str, tool: &str) -> bool {
        self.matches_server(server) && glob_matches(&self.tool, tool)
    }

    /// Whether the pattern selects this tool as it is spelled. A server may have both `get-item` and `get_item`, and a
    /// permission for one must not cover the other.
    pub fn matches_exactly(&self, server: &str, tool: &str) -> bool {
        self.matches_server(server) && wildcard::matches(&self.tool, tool)
    }

    /// Whether the pattern can select tools of this server.
    pub fn matches_server(&self, server: &str) -> bool {
        glob_matches(&self.server, server)
    }

    /// Whether the pattern is for this server alone.
    pub(super) fn names_server(&self, server: &str) -> bool {
        normalize(&self.server) == normalize(server)
    }

    pub(super) fn resembles_server(&self, server: &str) -> bool {
        resembles(&self.server, server)
    }

    pub(super) fn tool_glob(&self) -> &str {
        &self.tool
    }
}

impl fmt::Display for ToolPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.server, self.tool)
    }
}

/// Whether the text is a name, with or without `*`. The syntax of shells and regular expressions would match nothing.
pub(super) fn is_glob(text: &str) -> bool {
    let foreign = ['?', '[', '{', '(', '|', '^', '$', '+', '\\', ','];
    text.trim() == text && !text.contains(foreign)
}

/// Replaces hyphens with underscores.
pub(super) fn normalize(name: &str) -> String {
    name.replace('-', "_")
}

/// Like [`wildcard::matches`], but a hyphen equals an underscore.
pub(super) fn glob_matches(glob: &str, name: &str) -> bool {
    wildcard::matches(&normalize(glob), &normalize(name))
}
