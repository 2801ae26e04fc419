//! JSON bodies for the variables of a session.

use serde::{Deserialize, Serialize};
use sessions::Variables;
use utoipa::ToSchema;

/// The variables at one point in a session's history.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(example = json!({
    "heap": "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
    "variables": [{"name": "notes", "text": "[ 'milk' ]", "bytes": 10}],
    "omitted": 0
}))]
pub struct VariableListBody {
    /// The heap that was inspected. Absent before the first run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// The variables, sorted by name.
    pub variables: Vec<VariableBody>,
    /// The number of further matching variables beyond `limit`.
    pub omitted: usize,
}

/// A variable and its value.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct VariableBody {
    /// The variable's name.
    pub name: String,
    /// The start of the value as a console would print it, or of a function's source text.
    pub text: String,
    /// The length of the whole text, in bytes.
    pub bytes: u64,
}

impl VariableListBody {
    /// Renders up to `limit` variables whose names start with `prefix`, with up to `value_bytes` of each value.
    pub fn new(listed: Variables, prefix: &str, limit: usize, value_bytes: usize) -> Self {
        let mut matching = listed.variables;
        matching.retain(|variable| variable.name.starts_with(prefix));
        let omitted = matching.len().saturating_sub(limit);
        let variables = matching
            .into_iter()
            .take(limit)
            .map(|variable| VariableBody {
                text: variable.text[..variable.text.floor_char_boundary(value_bytes)].to_owned(),
                name: variable.name,
                bytes: variable.bytes,
            });
        Self {
            heap: listed.heap.map(|heap| heap.to_string()),
            variables: variables.collect(),
            omitted,
        }
    }
}
