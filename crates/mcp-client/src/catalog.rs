//! A server's tools, and the callers that use them.

use common::caller::{Owner, Role};

use crate::Schema;

/// The run on whose behalf a server is used. It selects the connection, and is checked against `roles` and `owners`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolCaller {
    /// The owner of the run.
    pub owner: Owner,
    /// The role of the principal that started the run.
    pub role: Role,
    /// Identifies the run's session, for servers with `per = "session"`. Callers of one owner that pass the same value
    /// share a connection, so a run without a session should pass its own id.
    pub session: Option<String>,
}

/// A tool, as its server describes it. All fields are untrusted data.
#[derive(Clone, Debug, PartialEq)]
pub struct Tool {
    /// The name on the server.
    pub name: String,
    /// The description or, failing that, the title. It may be empty.
    pub description: String,
    /// The JSON Schema of the arguments.
    pub input_schema: Schema,
    /// The JSON Schema of the structured result.
    pub output_schema: Option<Schema>,
    /// The server's `readOnlyHint` annotation.
    pub is_read_only: bool,
}

/// The tools that a server offers, after its include and exclude lists. A connection returns the same `Arc<Catalog>`
/// until the list changes, so pointer equality can key a cache of derived data.
#[derive(Debug, PartialEq)]
pub struct Catalog {
    tools: Vec<Tool>,
}

impl Catalog {
    /// Sorts the tools by name. If several have the same name, the first one is kept.
    pub fn new(mut tools: Vec<Tool>) -> Self {
        tools.sort_by(|a, b| a.name.cmp(&b.name));
        tools.dedup_by(|a, b| a.name == b.name);
        Self { tools }
    }

    /// All tools, sorted by name.
    pub fn tools(&self) -> &[Tool] {
        &self.tools
    }

    /// The tool with exactly this name.
    pub fn get(&self, name: &str) -> Option<&Tool> {
        let index = self.tools.binary_search_by(|it| it.name.as_str().cmp(name));
        self.tools.get(index.ok()?)
    }
}
