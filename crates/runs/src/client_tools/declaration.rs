//! The tools that a request declares, and their validation.

use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, OnceLock};

use common::config::ToolsConfig;
use mcp_client::index::{ToolIndex, names};
use mcp_client::{Catalog, SCHEMA_BYTES_MAX, Schema, Tool};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use worker_protocol::Language;

const TOOLS_MAX: usize = 256;
const DECLARATIONS_BYTES_MAX: usize = SCHEMA_BYTES_MAX;
const NAME_BYTES_MAX: usize = 64;
/// Properties that the `tools` object does not take for tools.
const RESERVED_NAMES: [&str; 10] = [
    "asymmetricMatch",
    "constructor",
    "hasOwnProperty",
    "isPrototypeOf",
    "propertyIsEnumerable",
    "then",
    "toJSON",
    "toLocaleString",
    "toString",
    "valueOf",
];
const RESERVED_PREFIXES: [&str; 2] = ["__", "mcp__"];
/// The keyword with which a client says that it checks a call's arguments itself.
const CLIENT_VALIDATES: &str = "x-client-validates";
/// The keywords with which a schema says which fields an object has.
const FIELD_KEYWORDS: [&str; 6] = [
    "properties",
    "additionalProperties",
    "$ref",
    "allOf",
    "anyOf",
    "oneOf",
];

/// A function of the client, which the code calls as `await tools.NAME({...})`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientTool {
    /// The name. It must differ from those of the configured MCP servers.
    #[schema(pattern = "^[A-Za-z_][A-Za-z0-9_-]{0,63}$")]
    pub name: String,
    /// What the tool does, for `searchTools`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The JSON Schema of the arguments. Default: any object. With the top-level keyword `"x-client-validates": true`,
    /// the node refuses only misspelled fields, unless the call needs approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub input_schema: Option<Schema>,
    /// The JSON Schema of the result, for the tool's signature. Results are not validated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub output_schema: Option<Schema>,
    /// Whether a call may be repeated without a decision if its result is lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub safe: bool,
    /// Whether each call waits for an approver. Only a task can wait.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_approval: bool,
}

/// Why the tools of a request are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeclarationError {
    /// The declarations exceed a limit.
    #[error("a request may declare at most {TOOLS_MAX} tools in {DECLARATIONS_BYTES_MAX} bytes")]
    TooLarge,
    /// A name is malformed.
    #[error(
        "{0:?} is not a valid name; use 1 to {NAME_BYTES_MAX} ASCII letters, digits, `_` and `-`, starting with a letter or `_`"
    )]
    Name(String),
    /// A name has another meaning on the `tools` object.
    #[error("the name {0:?} is reserved; rename the tool")]
    Reserved(String),
    /// Two tools have the same name.
    #[error("{0:?} is declared twice (`-` and `_` count as equal); rename one of the tools")]
    Duplicate(String),
    /// A tool would shadow a server.
    #[error("{0:?} is the name of a configured MCP server; rename the tool")]
    Server(String),
    /// The schema does not describe an object.
    #[error(
        "the `input_schema` of {0:?} must have the type \"object\", because a tool takes named arguments"
    )]
    Schema(String),
    /// The run is a shell script.
    #[error("a `bash` run cannot call tools; omit them")]
    Bash,
}

/// The validated tools of a request.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientTools {
    declared: Vec<ClientTool>,
    #[serde(skip)]
    index: OnceLock<ToolIndex>,
    /// The names of the tools for which the client has a validator.
    #[serde(skip)]
    self_validating: OnceLock<HashSet<String>>,
}

impl fmt::Debug for ClientTools {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.declared).finish()
    }
}

impl ClientTool {
    /// Whether the client has a validator, which may accept more than the JSON Schema can express.
    fn has_own_validator(&self) -> bool {
        let schema = self.input_schema.as_ref().map(Schema::document);
        schema.is_some_and(|schema| {
            let flag = schema.root().get(CLIENT_VALIDATES);
            flag.is_some_and(|flag| flag.text() == "true")
        })
    }

    /// The schema for the signature, which would show no parameter for a tool that takes any object.
    fn explicit_input_schema(&self) -> Schema {
        let Some(schema) = &self.input_schema else {
            return Schema::any_object();
        };
        let document = schema.document();
        let mut keywords = document.root().children();
        if keywords.any(|keyword| FIELD_KEYWORDS.contains(&&*keyword.key())) {
            return schema.clone();
        }
        let mut tree = document.root().approximate();
        tree["type"] = "object".into();
        tree["additionalProperties"] = true.into();
        Schema::of_tree(&tree)
    }

    fn validate(&self) -> Result<(), DeclarationError> {
        let name = self.name.as_str();
        let is_valid = name.len() <= NAME_BYTES_MAX
            && name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-');
        if !is_valid {
            return Err(DeclarationError::Name(
                name.chars().take(2 * NAME_BYTES_MAX).collect(),
            ));
        }
        if RESERVED_NAMES.contains(&name)
            || RESERVED_PREFIXES
                .into_iter()
                .any(|prefix| name.starts_with(prefix))
        {
            return Err(DeclarationError::Reserved(name.to_owned()));
        }
        let schema = self.input_schema.as_ref().map(Schema::document);
        let declared_type = schema
            .as_ref()
            .and_then(|schema| schema.root().get("type")?.string());
        if declared_type.is_some_and(|declared_type| declared_type != "object") {
            return Err(DeclarationError::Schema(name.to_owned()));
        }
        Ok(())
    }
}

impl ClientTools {
    /// Validates the declarations of a request. Returns `None` if there are none.
    ///
    /// # Errors
    /// A declaration is invalid, they exceed a limit, or the language has no tools.
    pub fn validate(
        declared: Vec<ClientTool>,
        language: Language,
    ) -> Result<Option<Arc<Self>>, DeclarationError> {
        if declared.is_empty() {
            return Ok(None);
        }
        if language == Language::Bash {
            return Err(DeclarationError::Bash);
        }
        let json = || serde_json::to_vec(&declared).expect("plain data serializes to JSON");
        if declared.len() > TOOLS_MAX || json().len() > DECLARATIONS_BYTES_MAX {
            return Err(DeclarationError::TooLarge);
        }
        let mut spellings = HashSet::new();
        for tool in &declared {
            tool.validate()?;
            if !spellings.insert(tool.name.replace('-', "_")) {
                return Err(DeclarationError::Duplicate(tool.name.clone()));
            }
        }
        Ok(Self::of(declared))
    }

    /// Tools without schemas, for a run whose calls are answered from a journal.
    pub(crate) fn for_replay(names: Vec<String>) -> Option<Arc<Self>> {
        let declared = names.into_iter().map(|name| ClientTool {
            name,
            ..ClientTool::default()
        });
        Self::of(declared.collect())
    }

    fn of(declared: Vec<ClientTool>) -> Option<Arc<Self>> {
        (!declared.is_empty()).then(|| {
            Arc::new(Self {
                declared,
                index: OnceLock::new(),
                self_validating: OnceLock::new(),
            })
        })
    }

    /// The names of the declared tools.
    pub fn names(&self) -> Vec<String> {
        self.declared.iter().map(|tool| tool.name.clone()).collect()
    }

    /// Finds a tool by any spelling of its name.
    pub(crate) fn get(&self, name: &str) -> Option<&ClientTool> {
        self.declared
            .iter()
            .find(|tool| names::is_same(&tool.name, name))
    }

    /// Whether the client has a validator for the tool with exactly this name.
    pub(crate) fn has_own_validator(&self, name: &str) -> bool {
        let names = self.self_validating.get_or_init(|| {
            let tools = self.declared.iter().filter(|tool| tool.has_own_validator());
            tools.map(|tool| tool.name.clone()).collect()
        });
        names.contains(name)
    }

    /// Whether a tool's declaration or the operator's rules make its calls wait for approval.
    pub fn needs_approval(&self, name: &str, config: &ToolsConfig) -> bool {
        self.get(name).is_some_and(|tool| {
            tool.needs_approval || config.needs_approval(ToolsConfig::CLIENT, &tool.name)
        })
    }

    /// The tools' validators and signatures.
    pub fn index(&self) -> &ToolIndex {
        self.index.get_or_init(|| {
            let tools = self.declared.iter().map(|tool| Tool {
                name: tool.name.clone(),
                description: tool.description.clone().unwrap_or_default(),
                input_schema: tool.explicit_input_schema(),
                output_schema: tool.output_schema.clone(),
                is_read_only: tool.safe,
            });
            ToolIndex::new("", &Catalog::new(tools.collect()))
        })
    }
}
