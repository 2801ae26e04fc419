//! Owner-qualified names of sessions and tags, which give each owner a separate namespace.
//!
//! Names owned by `admin` are stored unchanged. Other names are prefixed with their owner, delimited by a byte that no
//! name may contain: 0x01 OWNER 0x01 NAME.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Maximum length of a tag, session or setting name, in bytes.
pub const NAME_BYTES_MAX: usize = 256;
/// Maximum length of an owner name, in bytes.
pub const OWNER_BYTES_MAX: usize = 200;

const OWNER_DELIMITER: char = '\u{1}';

/// Validates a user-chosen name: not empty, not too long, and without control characters.
///
/// The state machine applies this rule, so a change needs a feature level.
pub fn is_name(text: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control)
}

/// Returns whether `text` is a valid, non-empty owner name. (`admin` is stored as the empty string.)
pub fn is_owner(text: &str) -> bool {
    text.len() <= OWNER_BYTES_MAX && is_name(text)
}

/// The author of a write. Both fields are empty for the cluster's internal writes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Writer<'a> {
    /// The authenticated caller.
    pub principal: &'a str,
    /// The owner of any object that the write creates; empty means `admin`.
    pub owner: &'a str,
}

/// A name qualified by its owner. It is serialized in its stored form.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Name(String);

impl Name {
    /// Qualifies `name` with `owner`, where the empty owner is `admin`. For a search, `name` may be a prefix.
    pub fn new(owner: &str, name: &str) -> Self {
        match owner {
            "" => Self(name.to_owned()),
            _ => Self(format!("{OWNER_DELIMITER}{owner}{OWNER_DELIMITER}{name}")),
        }
    }

    /// Wraps a name in its stored form.
    pub fn from_stored(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// Returns the stored form, including the owner prefix.
    pub fn as_stored(&self) -> &str {
        &self.0
    }

    fn parts(&self) -> (&str, &str) {
        let marked = self.0.strip_prefix(OWNER_DELIMITER);
        marked
            .and_then(|rest| rest.split_once(OWNER_DELIMITER))
            .unwrap_or(("", &self.0))
    }

    /// Returns the owner. Empty means `admin`.
    pub fn owner(&self) -> &str {
        self.parts().0
    }

    /// Returns the name without its owner.
    pub fn plain(&self) -> &str {
        self.parts().1
    }

    /// Formats the name for listings across owners: includes the owner unless that is `admin`.
    pub fn display_with_owner(&self) -> String {
        match self.parts() {
            ("", name) => name.to_owned(),
            (owner, name) => format!("{name} of {owner}"),
        }
    }

    /// Returns whether this is a valid name in `owner`'s namespace.
    pub fn is_valid_for(&self, owner: &str) -> bool {
        self.owner() == owner && (owner.is_empty() || is_owner(owner)) && is_name(self.plain())
    }

    /// Returns a cursor that sorts before all of `admin`'s names and after those of all other owners.
    pub fn admin_start_cursor() -> Self {
        Self('\u{2}'.to_string())
    }

    /// Returns the prefix shared by the names of all owners except `admin`.
    pub fn non_admin_prefix() -> Self {
        Self(OWNER_DELIMITER.to_string())
    }
}

/// Displays the name without its owner.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.plain())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_have_separate_namespaces() {
        let (alice, bob) = (Name::new("alice", "demo"), Name::new("bob", "demo"));
        assert_ne!(alice, bob);
        for (name, owner) in [(&alice, "alice"), (&bob, "bob")] {
            let read = Name::from_stored(name.as_stored());
            assert_eq!((read.owner(), read.plain()), (owner, "demo"));
            assert!(read.is_valid_for(owner) && !read.is_valid_for(""));
        }
        assert!(!alice.is_valid_for("bob"));
    }

    #[test]
    fn admin_names_have_no_prefix() {
        let name = Name::new("", "demo");
        assert_eq!(name.as_stored(), "demo");
        assert_eq!((name.owner(), name.plain()), ("", "demo"));
        assert!(
            Name::non_admin_prefix() < Name::admin_start_cursor()
                && Name::admin_start_cursor() < name
        );
    }

    #[test]
    fn rejects_forged_owner_prefix() {
        let spelled = Name::new("", Name::new("bob", "demo").as_stored());
        assert!(!spelled.is_valid_for(""));
        let inside = Name::new("alice", Name::new("bob", "demo").as_stored());
        assert_eq!(inside.owner(), "alice");
        assert!(!inside.is_valid_for("alice"));
        assert!(!Name::new("a\u{1}b", "demo").is_valid_for("a\u{1}b"));
    }
}
