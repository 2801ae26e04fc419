//! The tools of one server as code sees them: lookup by name, argument validation, TypeScript signatures and search.
//!
//! Everything here comes from a server that the node does not trust, so each result is bounded in size and time.

mod arguments;
mod defaults;
mod integers;
pub mod names;
mod search;
mod signature;
mod simplify;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use serde_json::Value;

use self::arguments::ArgumentValidator;
use self::search::Terms;
pub use self::search::search;
use crate::json::Document;
use crate::{Arguments, Catalog, Tool};

/// The tools of one server. Validators and search terms are built when they are first needed.
pub struct ToolIndex {
    tools: Vec<Arc<IndexedTool>>,
}

/// One tool of a server.
pub struct IndexedTool {
    server: String,
    tool: Tool,
    is_ambiguous: bool,
    validator: OnceLock<ArgumentValidator>,
    terms: OnceLock<Terms>,
}

/// How much of a tool's schema the node enforces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// The whole schema.
    Schema,
    /// Only that no field is misspelled, because most validators would drop such a field silently.
    Spelling,
}

impl ToolIndex {
    /// Indexes the tools that `server` has listed. With an empty `server`, they are direct members of `tools`.
    pub fn new(server: &str, catalog: &Catalog) -> Self {
        let ambiguous = names::ambiguous(catalog.tools().iter().map(|tool| tool.name.as_str()));
        let index = |tool: &Tool| {
            Arc::new(IndexedTool {
                server: server.to_owned(),
                tool: tool.clone(),
                is_ambiguous: ambiguous.contains(&tool.name),
                validator: OnceLock::new(),
                terms: OnceLock::new(),
            })
        };
        Self {
            tools: catalog.tools().iter().map(index).collect(),
        }
    }

    /// The tools, sorted by name.
    pub fn tools(&self) -> &[Arc<IndexedTool>] {
        &self.tools
    }

    /// Finds a tool by its name within the server, or else by another spelling that fits no other tool.
    pub fn get(&self, name: &str) -> Option<&Arc<IndexedTool>> {
        let exact = self.tools.binary_search_by(|tool| tool.name().cmp(name));
        let exact = exact.ok().map(|index| &self.tools[index]);
        let mut others = self.tools.iter().filter(|tool| !tool.is_ambiguous);
        exact.or_else(|| others.find(|tool| names::is_same(tool.name(), name)))
    }
}

impl IndexedTool {
    /// The name that the server gave the tool.
    pub fn name(&self) -> &str {
        &self.tool.name
    }

    /// Whether the server has another tool whose name differs only in hyphens and underscores.
    pub fn is_ambiguous(&self) -> bool {
        self.is_ambiguous
    }

    /// The name of the tool's server.
    pub fn server(&self) -> &str {
        &self.server
    }

    /// The name as `server.tool`.
    pub fn full_name(&self) -> String {
        if self.server.is_empty() {
            return self.name().to_owned();
        }
        format!("{}.{}", self.server, self.name())
    }

    /// How code refers to the tool, such as `tools.github.search_issues`.
    pub fn expression(&self) -> String {
        if self.server.is_empty() {
            return format!("tools{}", names::accessor(self.name()));
        }
        let (server, tool) = (names::accessor(&self.server), names::accessor(self.name()));
        format!("tools{server}{tool}")
    }

    /// Whether the server claims that the tool changes nothing.
    pub fn has_read_only_hint(&self) -> bool {
        self.tool.is_read_only
    }

    /// Whether validating these arguments is quick enough for an async task. The first validation is not, because
    /// it compiles the schema.
    pub fn validates_quickly(&self, json: &str) -> bool {
        self.validator
            .get()
            .is_some_and(|validator| validator.is_quick(json.len()))
            && !integers::may_apply(json)
    }

    /// Parses and validates arguments. A string that spells a large integer becomes one where the schema demands it.
    ///
    /// # Errors
    /// The text is not JSON, or it fails the checks.
    pub fn arguments(&self, json: &str, checks: Checks) -> Result<Arguments, String> {
        let document = Document::parse(json).map_err(|error| error.to_string())?;
        let arguments = match integers::unquote(&self.tool.input_schema, &document) {
            Some(converted) => Arguments::parse(&converted)?,
            None => Arguments::of(&document)?,
        };
        match checks {
            Checks::Schema => self.validate(&arguments.approximation)?,
            Checks::Spelling => self.validator().check_spelling(&arguments.approximation)?,
        }
        Ok(arguments)
    }

    /// Validates arguments against the tool's schema.
    ///
    /// # Errors
    /// Returns what is wrong, with the nearest valid name for each unknown field.
    pub fn validate(&self, arguments: &Value) -> Result<(), String> {
        self.validator().validate(arguments)
    }

    fn validator(&self) -> &ArgumentValidator {
        let compile = || ArgumentValidator::new(&self.tool.input_schema, self.fills_defaults());
        self.validator.get_or_init(compile)
    }

    /// The tool's TypeScript signature, with its description as a comment.
    pub fn signature(&self) -> String {
        self.signature_parts().text()
    }

    /// The signatures of several tools as one text, which declares a repeated type only once.
    pub fn listing(tools: &[&Self]) -> String {
        let signatures: Vec<_> = tools.iter().map(|tool| tool.signature_parts()).collect();
        signature::listing(&signatures)
    }

    fn signature_parts(&self) -> signature::Signature {
        signature::of_tool(&self.expression(), &self.tool, self.fills_defaults())
    }

    /// A server validates its arguments again, but a client's function may rely on every field that it requires.
    fn fills_defaults(&self) -> bool {
        !self.server.is_empty()
    }

    fn terms(&self) -> &Terms {
        self.terms
            .get_or_init(|| Terms::of(&self.server, &self.tool))
    }
}
