//! JSON bodies for reading, writing and listing tags.

use std::sync::Arc;

use common::util::raw_json;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::tags::{NewTag, Tag, TagPage};
use utoipa::ToSchema;

use super::{ValidationError, rfc3339};

/// A tag.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({
    "name": "plan/step",
    "value": {"step": 3},
    "version": 42,
    "changed_at": "2026-01-02T03:04:05.678Z"
}))]
pub struct TagBody {
    /// The tag name.
    pub name: String,
    /// The owner. Absent for `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub belongs_to: Option<String>,
    /// Any JSON value.
    #[schemars(with = "serde_json::Value")]
    #[schema(value_type = serde_json::Value)]
    pub value: Box<RawValue>,
    /// The heap that the tag points to and keeps alive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// Increases with every write, even if the tag was deleted in between.
    pub version: u64,
    /// When it was written (RFC 3339, UTC).
    #[schema(format = DateTime)]
    pub changed_at: String,
}

/// A tag to write.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"value": {"step": 3}, "if_version": 41}))]
pub struct PutTagBody {
    /// Any JSON value, up to 65,536 bytes. With `heap`, optional and null by default.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "serde_json::Value")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub value: Option<Arc<RawValue>>,
    /// The heap to point to, as 64 hex digits. It is retained while the tag points to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// Write only if the tag has this version; 0 means it must not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_version: Option<u64>,
}

/// The result of a write or delete.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schema(example = json!({"name": "plan/step", "version": 42}))]
pub struct TagVersionBody {
    /// The tag name.
    pub name: String,
    /// The new version, or the last version of a deleted tag.
    pub version: u64,
}

/// A page of tags, sorted bytewise by name. Admins see their own first, then those of other owners.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct TagListBody {
    /// The tags.
    pub tags: Vec<TagBody>,
    /// Pass as `cursor` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

impl PutTagBody {
    /// Validates the body and converts it into a tag named `name`.
    ///
    /// # Errors
    /// Fails if neither `value` nor `heap` is set, or if the heap id is malformed.
    pub fn into_tag(self, name: String) -> Result<NewTag, ValidationError> {
        if self.value.is_none() && self.heap.is_none() {
            return Err(ValidationError::Neither {
                field: "value",
                other: "heap",
            });
        }
        let heap = self.heap.as_deref().map(str::parse).transpose()?;
        Ok(NewTag {
            name,
            value: self.value,
            heap,
            if_version: self.if_version,
        })
    }
}

impl From<Tag> for TagBody {
    fn from(tag: Tag) -> Self {
        Self {
            name: tag.name,
            belongs_to: tag.belongs_to.non_admin_name(),
            value: tag.value,
            heap: tag.heap.map(|heap| heap.to_string()),
            version: tag.version,
            changed_at: rfc3339(tag.changed_ms),
        }
    }
}

impl From<TagPage> for TagListBody {
    fn from(page: TagPage) -> Self {
        Self {
            next_cursor: page.next,
            tags: page.tags.into_iter().map(TagBody::from).collect(),
        }
    }
}
