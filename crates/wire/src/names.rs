//! Refuses requests in which different names would become equal.
//!
//! A lone surrogate in JSON becomes U+FFFD. That costs a text one character, but would give two sessions, files or
//! labels the same name.

use std::collections::{BTreeMap, HashSet};
use std::fmt;

use common::util::json_text::{lone_surrogates, parse, string_end};
use runs::workspace::{FileContents, FilePath};
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// The fields of requests in which every string is a name.
const NAME_FIELDS: [&str; 16] = [
    "cursor",
    "cwd",
    "destination",
    "from",
    "idempotency_key",
    "labels",
    "name",
    "owner",
    "path",
    "project",
    "return_files",
    "session",
    "source",
    "template",
    "to",
    "uri",
];
/// The fields whose keys are names, and whose values are contents.
const NAME_MAPS: [&str; 2] = ["env", "files"];
const QUOTED_BYTES_MAX: usize = 200;

/// Where a JSON document has the fields of a request.
#[derive(Clone, Copy)]
pub enum JsonKind {
    /// Nowhere: it is the user's own value.
    Value,
    /// At the top level.
    Request,
    /// In `params` of a JSON-RPC message, or in a tool's `arguments` there.
    McpMessage,
}

/// A name has a lone surrogate.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the name {literal} has half of a surrogate pair, which UTF-8 cannot encode; cut names between characters, and \
     decode file names with their real encoding"
)]
pub struct MalformedName {
    /// The field of the request that contains the name.
    pub field: Option<String>,
    /// The start of the name, as JSON.
    literal: String,
}

/// An object that contains the scanner's position.
#[derive(Default)]
struct OpenObject {
    key: String,
    /// The keys so far that contain U+FFFD after decoding.
    replaced_keys: HashSet<String>,
}

/// Checks JSON before its lone surrogates are replaced. Syntax errors are left to the parser.
///
/// # Errors
/// A name has a lone surrogate, or two keys of one object would become equal.
pub fn check_names(json: &str, kind: JsonKind) -> Result<(), MalformedName> {
    if lone_surrogates(json).next().is_none() {
        return Ok(());
    }
    let bytes = json.as_bytes();
    let mut objects: Vec<OpenObject> = Vec::new();
    let mut position = 0;
    while let Some(byte) = bytes.get(position) {
        let start = position;
        position += 1;
        match byte {
            b'{' => objects.push(OpenObject::default()),
            b'}' => drop(objects.pop()),
            b'"' => {
                position = string_end(bytes, position).unwrap_or(bytes.len());
                let literal = &json[start..position];
                let is_key = json[position..].trim_ascii_start().starts_with(':');
                let mut is_merged = false;
                if let Some(object) = objects.last_mut().filter(|_| is_key) {
                    object.key = parse(literal).unwrap_or_default();
                    is_merged = object.key.contains(char::REPLACEMENT_CHARACTER)
                        && !object.replaced_keys.insert(object.key.clone());
                }
                let path = kind.request_path(&objects);
                if is_merged || (is_name(path, is_key) && lone_surrogates(literal).next().is_some())
                {
                    return Err(MalformedName {
                        field: path.first().map(|object| object.key.clone()),
                        literal: literal[..literal.floor_char_boundary(QUOTED_BYTES_MAX)]
                            .to_owned(),
                    });
                }
            }
            _ => {}
        }
    }
    Ok(())
}

impl JsonKind {
    /// The open objects from the request's own inwards.
    fn request_path(self, objects: &[OpenObject]) -> &[OpenObject] {
        match self {
            Self::Value => &[],
            Self::Request => objects,
            Self::McpMessage => match objects {
                [message, params, arguments @ ..]
                    if message.key == "params" && params.key == "arguments" =>
                {
                    arguments
                }
                [message, params @ ..] if message.key == "params" => params,
                _ => &[],
            },
        }
    }
}

fn is_name(path: &[OpenObject], is_key: bool) -> bool {
    path.first().is_some_and(|request| {
        let field = request.key.as_str();
        NAME_FIELDS.contains(&field) || (NAME_MAPS.contains(&field) && is_key && path.len() == 2)
    })
}

/// The files of a request. A path has several spellings, such as `a` and `./a`, and a form may repeat one.
#[derive(Default)]
pub struct UniqueFiles(pub BTreeMap<FilePath, FileContents>);

/// A request has different contents for one path.
#[derive(Debug, thiserror::Error)]
#[error("two different files have the path {0:?}; give each its own")]
pub struct DuplicatePath(FilePath);

impl UniqueFiles {
    /// Adds a file.
    ///
    /// # Errors
    /// The path already has other contents.
    pub fn insert(&mut self, path: FilePath, contents: FileContents) -> Result<(), DuplicatePath> {
        let earlier = self.0.get(&path);
        if earlier.is_some_and(|earlier| earlier.as_bytes() != contents.as_bytes()) {
            return Err(DuplicatePath(path));
        }
        self.0.insert(path, contents);
        Ok(())
    }
}

impl<'de> Deserialize<'de> for UniqueFiles {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for UniqueFiles {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some((path, contents)) = entries.next_entry()? {
            self.insert(path, contents).map_err(A::Error::custom)?;
        }
        Ok(self)
    }
}

/// Deserializes the field `files`.
pub(super) fn unique_files<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<FilePath, FileContents>, D::Error> {
    Ok(UniqueFiles::deserialize(deserializer)?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_and_merged_keys_are_refused() {
        for (json, field) in [
            (r#"{"code":"\ud83d","session":"a\ud83d\ude00"}"#, None),
            (r#"{"files":{"a":"\ud83d"},"env":{"A":"\ud83d"}}"#, None),
            (
                r#"{"input":[{"name":"\ud83d"},{"\ud800":1},{"\ud801":1}]}"#,
                None,
            ),
            (
                r#"{"code":"\"session\":{\ud83d","session":"\\ud83d"}"#,
                None,
            ),
            (
                r#"{"input":{"a":{}},"s\u0065ssion" : "\uDCFC"}"#,
                Some("session"),
            ),
            (
                r#"{"files":{"a":{"base64":""},"\udcfc":""}}"#,
                Some("files"),
            ),
            (r#"{"return_files":["a","\udcfc"]}"#, Some("return_files")),
            (r#"{"labels":{"a":"\udcfc"}}"#, Some("labels")),
            (r#"{"input":{"\ud800":1,"\ufffd":2}}"#, Some("input")),
        ] {
            let refusal = check_names(json, JsonKind::Request).err();
            assert_eq!(
                refusal.map(|error| error.field.unwrap()).as_deref(),
                field,
                "{json}"
            );
        }
    }
}
