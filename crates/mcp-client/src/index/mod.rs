//! The tools of one server as code sees them: lookup by name, argument validation, TypeScript signatures and search.
//!
//! Everything here comes from a server that the node does not trust, so each result is bounded in size and time.

mod arguments;
mod check;
mod defaults;
mod effort;
mod integers;
pub mod names;
mod pattern;
mod rules;
mod search;
mod signature;
mod simplify;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use common::util::json_document::Document;
use tokio_util::sync::CancellationToken;

use self::arguments::ArgumentValidator;
use self::effort::{Effort, Interruption};
pub use self::pattern::Patterns;
use self::search::Terms;
pub use self::search::search;
use crate::{Arguments, Catalog, Tool};

/// Maximum work of a validation: a few seconds. Ordinary schemas take one to five steps for each byte.
const STEPS_MAX: usize = 128 << 20;
/// The work and the arguments that take well below a millisecond.
const QUICK_STEPS_MAX: usize = 16 << 10;
const QUICK_BYTES_MAX: usize = 16 << 10;
/// Maximum memory of the validators that an index retains. Further ones are compiled for each call.
const VALIDATORS_BYTES_MAX: usize = 16 << 20;

/// The tools of one server. Validators and search terms are built when they are first needed.
pub struct ToolIndex {
    tools: Vec<Arc<IndexedTool>>,
}

/// One tool of a server.
pub struct IndexedTool {
    server: String,
    tool: Tool,
    is_ambiguous: bool,
    validator: OnceLock<Arc<ArgumentValidator>>,
    /// The memory of the retained validators of all tools in the index.
    validators_bytes: Arc<AtomicUsize>,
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
        let validators_bytes = Arc::new(AtomicUsize::new(0));
        let index = |tool: &Tool| {
            Arc::new(IndexedTool {
                server: server.to_owned(),
                tool: tool.clone(),
                is_ambiguous: ambiguous.contains(&tool.name),
                validator: OnceLock::new(),
                validators_bytes: Arc::clone(&validators_bytes),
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

    /// Returns the arguments if they are valid, and if finding that out is quick enough for an async task. The first
    /// validation is not, because it compiles the schema.
    pub fn quick_arguments(&self, json: &str, checks: Checks) -> Option<Arguments> {
        let validator = self.validator.get()?;
        if json.len() > QUICK_BYTES_MAX || integers::may_apply(json) {
            return None;
        }
        let document = Document::parse(json).ok()?;
        let arguments = Arguments::of(&document).ok()?;
        let never = CancellationToken::new();
        let mut effort = Effort::new(QUICK_STEPS_MAX, &never);
        let problem = validator.problem(document.root(), checks, &mut effort);
        (problem == Ok(None)).then_some(arguments)
    }

    /// Parses and validates arguments, which can take seconds unless the caller cancels `abandoned`. A string that
    /// spells a large integer becomes one where the schema demands it.
    ///
    /// # Errors
    /// The text is not JSON, or it fails the checks. The reason names the nearest valid name for each unknown field.
    pub fn arguments(
        &self,
        json: &str,
        checks: Checks,
        abandoned: &CancellationToken,
    ) -> Result<Arguments, String> {
        self.arguments_within(json, checks, STEPS_MAX, abandoned)
    }

    fn arguments_within(
        &self,
        json: &str,
        checks: Checks,
        steps_max: usize,
        abandoned: &CancellationToken,
    ) -> Result<Arguments, String> {
        let parse = |json: &str| Document::parse(json).map_err(|error| error.to_string());
        let mut document = parse(json)?;
        if let Some(converted) = integers::unquote(&self.tool.input_schema, &document, abandoned) {
            drop(document);
            document = parse(&converted)?;
        }
        let arguments = Arguments::of(&document)?;
        let mut effort = Effort::new(steps_max, abandoned);
        match self.validator().problem(document.root(), checks, &mut effort) {
            Ok(None) => Ok(arguments),
            Ok(Some(problem)) => Err(problem),
            Err(Interruption::TooComplex) if self.is_validated_again() => Ok(arguments),
            Err(Interruption::TooComplex) => Err(
                "checking them against the tool's schema takes too long; pass less in one call, or simplify the schema"
                    .to_owned(),
            ),
            Err(Interruption::Abandoned) => Err("the call was cancelled".to_owned()),
        }
    }

    fn validator(&self) -> Arc<ArgumentValidator> {
        if let Some(validator) = self.validator.get() {
            return Arc::clone(validator);
        }
        let schema = self.tool.input_schema.tree();
        let validator = Arc::new(ArgumentValidator::new(&schema, self.is_validated_again()));
        let retained_bytes = self.validators_bytes.load(Ordering::Relaxed);
        if retained_bytes + validator.bytes <= VALIDATORS_BYTES_MAX
            && self.validator.set(Arc::clone(&validator)).is_ok()
        {
            self.validators_bytes
                .fetch_add(validator.bytes, Ordering::Relaxed);
        }
        validator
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
        signature::of_tool(&self.expression(), &self.tool, self.is_validated_again())
    }

    /// A server validates its arguments again and fills in defaults, but a client's function may rely on its schema.
    fn is_validated_again(&self) -> bool {
        !self.server.is_empty()
    }

    fn terms(&self) -> &Terms {
        self.terms
            .get_or_init(|| Terms::of(&self.server, &self.tool))
    }
}
