//! Selects the tools and texts that MCP clients are offered.

use serde::{Deserialize, Serialize};

use super::load::names;
use super::{Error, Settings};
use crate::util::{text, wildcard};

/// The tools offered to MCP clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct McpConfig {
    /// Tool names. A trailing `*` matches any suffix, and an empty list selects all tools.
    pub tools: Vec<String>,
    /// Replaces the server instructions.
    pub instructions: Option<String>,
    /// Replaces the description of run_js.
    pub run_js_description: Option<String>,
    /// The form of tool results, if it was chosen.
    pub replies: Option<McpReplies>,
}

/// The form of tool results.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum McpReplies {
    /// Text, images and links, for a model.
    #[default]
    Text,
    /// Also `structuredContent`, for a program.
    Structured,
}

impl McpConfig {
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        let tools = names("mcp-tools", settings.mcp_tools.as_deref())?;
        Ok(Self {
            tools,
            replies: settings.mcp_replies,
            instructions: text_or_file("instructions", settings.instructions.as_deref())?,
            run_js_description: text_or_file(
                "run-js-description",
                settings.run_js_description.as_deref(),
            )?,
        })
    }

    /// Takes each unset value from `defaults`.
    #[must_use]
    pub fn or(self, defaults: Self) -> Self {
        Self {
            tools: if self.tools.is_empty() {
                defaults.tools
            } else {
                self.tools
            },
            instructions: self.instructions.or(defaults.instructions),
            run_js_description: self.run_js_description.or(defaults.run_js_description),
            replies: self.replies.or(defaults.replies),
        }
    }

    /// Whether the named tool is offered.
    pub fn offers(&self, tool: &str) -> bool {
        self.tools.is_empty()
            || self
                .tools
                .iter()
                .any(|wanted| wildcard::matches(wanted, tool))
    }

    /// Checks that every entry matches at least one of `tools`.
    ///
    /// # Errors
    /// An entry matches no tool, probably because of a typo.
    pub fn check(&self, tools: &[String]) -> Result<(), Error> {
        let means_none =
            |wanted: &&String| !tools.iter().any(|tool| wildcard::matches(wanted, tool));
        match self.tools.iter().find(means_none) {
            None => Ok(()),
            Some(wanted) => Err(Error::NoSuchTool {
                wanted: wanted.clone(),
                tools: tools.join(", "),
            }),
        }
    }
}

/// Reads the file if the value is `@FILE`. A leading `@@` stands for `@`.
fn text_or_file(flag: &'static str, value: Option<&str>) -> Result<Option<String>, Error> {
    match value.and_then(|value| value.strip_prefix('@')) {
        None => Ok(value.map(str::to_owned)),
        Some(escaped) if escaped.starts_with('@') => Ok(Some(escaped.to_owned())),
        Some(path) => text::read_file(path.as_ref())
            .map(Some)
            .map_err(|source| Error::TextFile {
                flag,
                path: path.into(),
                source,
            }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_tools_by_name_or_prefix() {
        let offered = |tools: &[&str]| McpConfig {
            tools: tools.iter().map(|&tool| tool.to_owned()).collect(),
            ..McpConfig::default()
        };
        assert!(offered(&[]).offers("tag_put"));
        let some = offered(&["run_js", "session_*"]);
        assert!(some.offers("run_js") && some.offers("session_log"));
        assert!(!some.offers("run_js2") && !some.offers("tag_put"));
        let all = ["run_js".to_owned(), "session_log".to_owned()];
        assert!(some.check(&all).is_ok());
        let slip = offered(&["run_js", "sesion_*"]).check(&all).unwrap_err();
        assert!(slip.to_string().contains("sesion_*"), "{slip}");
    }
}
