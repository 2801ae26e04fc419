//! A tool's JSON Schema, retained as text. Its tree can be a hundred times as large, so it exists only while it is used.

use std::sync::Arc;

use common::util::bounded::{Extent, TREE_DEPTH_MAX};
use common::util::json_document::{Document, Node};
use common::util::reserved_key;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use serde_json::value::RawValue;

/// Maximum size of a schema that is deserialized, without white space.
pub const SCHEMA_BYTES_MAX: usize = 512 << 10;
/// The keyword with which a server asks for an argument in an HTTP header too.
pub(crate) const HEADER_KEYWORD: &str = "x-mcp-header";

/// A JSON object that describes arguments or a result. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Schema(Arc<RawValue>);

impl Schema {
    /// The schema of any object.
    pub fn any_object() -> Self {
        Self::of_text(r#"{"type":"object","additionalProperties":true}"#.to_owned())
    }

    /// Converts a tree, which must be an object.
    pub fn of_tree(keywords: &Value) -> Self {
        Self::of_text(keywords.to_string())
    }

    /// Returns `None` unless the value is an object.
    pub(crate) fn of_node(node: Node<'_>) -> Option<Self> {
        node.is_object()
            .then(|| Self::of_text(reserved_key::replace(node.text()).into_owned()))
    }

    fn of_text(json: String) -> Self {
        Self(
            RawValue::from_string(json)
                .expect("the text is JSON")
                .into(),
        )
    }

    /// The JSON text, which has no white space.
    pub fn json(&self) -> &str {
        self.0.get()
    }

    /// Whether the server may want some arguments in HTTP headers too.
    pub(crate) fn has_header_parameters(&self) -> bool {
        self.json().contains(HEADER_KEYWORD)
    }

    /// Indexes the text, for reading a few keywords.
    pub fn document(&self) -> Document {
        Document::parse(self.json()).expect("the text is JSON")
    }

    /// Builds the tree.
    pub fn tree(&self) -> Value {
        self.document().root().approximate()
    }
}

impl PartialEq for Schema {
    fn eq(&self, other: &Self) -> bool {
        self.json() == other.json()
    }
}

impl Serialize for Schema {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Schema {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        let extent = Extent::of(raw.get().as_bytes());
        let too_large = || {
            D::Error::custom(format!(
                "a tool's schema may have at most {SCHEMA_BYTES_MAX} bytes and {TREE_DEPTH_MAX} levels"
            ))
        };
        // The limit applies after the escapes, of six bytes each, have been decoded.
        if extent.compact_bytes > 6 * SCHEMA_BYTES_MAX || extent.depth > TREE_DEPTH_MAX {
            return Err(too_large());
        }
        let document = Document::parse(raw.get()).map_err(D::Error::custom)?;
        if document.root().text().len() > SCHEMA_BYTES_MAX {
            return Err(too_large());
        }
        if !document.root().is_object() {
            return Err(D::Error::custom("a tool's schema must be an object"));
        }
        // Idempotency keys store a hash of the declarations, in the form in which a tree prints them.
        let tree = document.root().approximate_to(TREE_DEPTH_MAX + 1);
        Ok(Self::of_text(tree.to_string()))
    }
}
