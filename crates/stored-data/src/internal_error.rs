//! The two failures that no caller can cause: a record that cannot be decoded, and a broken invariant.

use std::fmt;

use common::util::{hex, reserved_key, shorten};
use serde::de::DeserializeOwned;

/// Maximum length of a key or a cause. A decoder's message may quote a value of any size.
const TEXT_BYTES_MAX: usize = 300;

/// A field of a record has a form that this version cannot read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode `{field}` of {key}: {cause}")]
pub struct RecordError {
    /// The kind of the record and its id.
    pub key: Box<str>,
    /// The field's name in the record.
    pub field: &'static str,
    /// What is wrong with the field's value.
    pub cause: Box<str>,
}

/// A situation that the code rules out has occurred. It does not mean that stored data is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}; this is a bug in mcp-v8, please report it")]
pub struct BrokenInvariant(pub &'static str);

/// Identifies the record that is being decoded. It is formatted only after a failure.
#[derive(Clone, Copy)]
pub enum RecordKey<'a> {
    /// An agent, by its id.
    Agent(&'a str),
    /// A blob, by its hash.
    Blob(&'a [u8]),
    /// A commit, by its heap.
    Commit(&'a [u8]),
    /// An engine, by its id.
    Engine(&'a [u8]),
    /// The commit or the marker that is recorded under an idempotency key.
    Idempotency(&'a str),
    /// An image, by its heap.
    Image(&'a [u8]),
    /// The request or the reply of an inspection on another node.
    Inspection,
    /// A reflog entry, by its log index.
    Reflog(u64),
    /// A session, by its id.
    Session(&'a [u8]),
    /// A task, by its id.
    Task(&'a str),
    /// A template, by its name.
    Template(&'a str),
}

impl RecordKey<'_> {
    /// The error for a field whose value cannot be decoded.
    pub fn invalid(self, field: &'static str, cause: impl fmt::Display) -> RecordError {
        RecordError {
            key: bounded_text(&self),
            field,
            cause: bounded_text(&cause),
        }
    }

    /// The error for a required field that has no value.
    pub fn missing(self, field: &'static str) -> RecordError {
        self.invalid(field, "the value is missing")
    }

    /// Decodes a field that holds an id of `N` bytes.
    pub fn id<const N: usize>(
        self,
        field: &'static str,
        bytes: &[u8],
    ) -> Result<[u8; N], RecordError> {
        bytes
            .try_into()
            .map_err(|_| self.invalid(field, format!("expected {N} bytes, found {}", bytes.len())))
    }

    /// Decodes a field that holds JSON.
    pub fn json<T: DeserializeOwned>(
        self,
        field: &'static str,
        bytes: &[u8],
    ) -> Result<T, RecordError> {
        reserved_key::parse_stored(bytes).map_err(|cause| self.invalid(field, cause))
    }
}

impl fmt::Display for RecordKey<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Agent(id) => write!(f, "agent {id}"),
            Self::Blob(id) => write!(f, "blob {}", hex::encode(id)),
            Self::Commit(heap) => write!(f, "commit {}", hex::encode(heap)),
            Self::Engine(id) => write!(f, "engine {}", hex::encode(id)),
            Self::Idempotency(key) => write!(f, "idempotency key {key:?}"),
            Self::Image(heap) => write!(f, "image {}", hex::encode(heap)),
            Self::Inspection => f.write_str("another node's inspection message"),
            Self::Reflog(index) => write!(f, "reflog entry {index}"),
            Self::Session(id) => write!(f, "session {}", hex::encode(id)),
            Self::Task(id) => write!(f, "task {id}"),
            Self::Template(name) => write!(f, "template {name:?}"),
        }
    }
}

fn bounded_text(value: &dyn fmt::Display) -> Box<str> {
    shorten::first_bytes(&value.to_string(), TEXT_BYTES_MAX).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_does_not_quote_a_large_value() {
        let json = format!("{:?}", "é".repeat(10_000));
        let error = RecordKey::Task("t")
            .json::<u64>("options", json.as_bytes())
            .unwrap_err();
        assert!(error.cause.starts_with("invalid type: string"), "{error}");
        assert!(error.cause.len() <= TEXT_BYTES_MAX);
    }
}
