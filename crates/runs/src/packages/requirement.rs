//! Package identifiers and version requirements.

use std::fmt;

use common::config::is_package_name;
use nodejs_semver::{Range, Version};

use super::error::Error;

const ID_BYTES_MAX: usize = 512;
const RANGE_BYTES_MAX: usize = 1024;

/// One version of a package, written as `name@version`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    pub name: String,
    pub version: Version,
    /// Counts the further copies of this version that have other dependencies. They are written as `name@version_1`.
    pub copy: u16,
}

impl Id {
    pub fn parse(text: &str) -> Option<Self> {
        let (name, version) = text
            .rsplit_once('@')
            .filter(|_| text.len() <= ID_BYTES_MAX)?;
        let (version, copy) = version.split_once('_').unwrap_or((version, "0"));
        Some(Self {
            name: name.to_owned(),
            version: Version::parse(version).ok()?,
            copy: copy.parse().ok()?,
        })
    }

    pub fn with_copy(&self, copy: u16) -> Self {
        Self {
            copy,
            ..self.clone()
        }
    }

    pub fn is_same_version(&self, other: &Self) -> bool {
        self.name == other.name && self.version == other.version
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.version)?;
        match self.copy {
            0 => Ok(()),
            copy => write!(f, "_{copy}"),
        }
    }
}

/// Splits `name@range`, whose name may have a scope. The range is empty if there is none.
pub fn split_specifier(text: &str) -> (&str, &str) {
    match text.match_indices('@').find(|&(position, _)| position > 0) {
        Some((position, _)) => (&text[..position], &text[position + 1..]),
        None => (text, ""),
    }
}

/// Whether the text after `npm:` is a range, as Yarn writes it, and not the name of another package.
fn starts_like_range(text: &str) -> bool {
    let major = text.split('.').next().unwrap_or_default();
    text.starts_with(['^', '~', '<', '>', '=', '*']) || major.parse::<u64>().is_ok()
}

/// A package and the versions of it that are acceptable.
#[derive(Clone, Debug)]
pub struct Requirement {
    /// The package's name in the registry, even if it was requested through an alias.
    pub name: String,
    /// The version requirement as it was written.
    pub text: String,
    pub versions: Versions,
    /// Whether it is from a project's override.
    pub is_override: bool,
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
            Some(own) if !own.contains('@') && starts_like_range(own) => (name, own),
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
            is_override: false,
        })
    }

    /// Accepts only the version of `id`.
    pub fn exactly(id: &Id) -> Result<Self, Error> {
        Self::parse(&id.name, &id.version.to_string())
    }

    /// Whether a package that is already chosen will do. As in npm, any version satisfies a tag.
    pub fn admits(&self, id: &Id) -> bool {
        id.name == self.name
            && (matches!(self.versions, Versions::Tag) || self.accepts(&id.version))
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
