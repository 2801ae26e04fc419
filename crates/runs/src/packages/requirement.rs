//! Package identifiers and version requirements.

use std::fmt;

use common::config::is_package_name;
use nodejs_semver::{Range, Version};

use super::error::Error;

const RANGE_BYTES_MAX: usize = 1024;

/// One version of a package, written as `name@version`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id {
    pub name: String,
    pub version: Version,
}

impl Id {
    pub fn parse(text: &str) -> Option<Self> {
        let (name, version) = text.rsplit_once('@')?;
        Some(Self {
            name: name.to_owned(),
            version: Version::parse(version).ok()?,
        })
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.version)
    }
}

/// A package and the versions of it that are acceptable.
#[derive(Clone, Debug)]
pub struct Requirement {
    /// The package's name in the registry, even if it was requested through an alias.
    pub name: String,
    /// The version requirement as it was written.
    pub text: String,
    pub versions: Versions,
}

/// The kind of version requirement.
#[derive(Clone, Debug)]
pub enum Versions {
    /// No version was specified.
    Any,
    Range(Box<Range>),
    /// A dist-tag, which the registry resolves to a version.
    Tag,
}

impl Requirement {
    /// Parses an entry of `dependencies`.
    pub fn parse(name: &str, range: &str) -> Result<Self, Error> {
        let (name, text) = match range.strip_prefix("npm:") {
            Some(other) => other
                .rsplit_once('@')
                .filter(|(name, _)| !name.is_empty())
                .unwrap_or((other, "")),
            None => (name, range.trim()),
        };
        let shown = |text: &str| text.chars().take(100).collect();
        if !is_package_name(name) {
            return Err(Error::Name { name: shown(name) });
        }
        let wrong = || Error::Range {
            name: name.to_owned(),
            range: shown(text),
        };
        if text.len() > RANGE_BYTES_MAX || !text.is_ascii() || text.contains([':', '/']) {
            return Err(wrong());
        }
        let versions = match Range::parse(text) {
            _ if matches!(text, "" | "*") => Versions::Any,
            Ok(range) => Versions::Range(Box::new(range)),
            Err(_) if is_package_name(text) => Versions::Tag,
            Err(_) => return Err(wrong()),
        };
        Ok(Self {
            name: name.to_owned(),
            text: text.to_owned(),
            versions,
        })
    }

    /// Returns whether a version satisfies the requirement. A tag never matches, because it needs the registry.
    pub fn accepts(&self, version: &Version) -> bool {
        match &self.versions {
            Versions::Any => true,
            Versions::Range(range) => range.satisfies(version),
            Versions::Tag => false,
        }
    }

    /// Returns the highest of `ids` that satisfies the requirement.
    pub(crate) fn best_of<'a>(&self, ids: impl IntoIterator<Item = &'a Id>) -> Option<&'a Id> {
        ids.into_iter()
            .filter(|id| id.name == self.name && self.accepts(&id.version))
            .max()
    }
}
