//! Python's dependency specifications (PEP 508), such as `httpx[http2] >=0.27; python_version > "3.9"`.

use std::fmt;

use pep440_rs::{Operator, Version, VersionSpecifiers};
use pep508_rs::{MarkerEnvironment, MarkerTree, VersionOrUrl};
use url::Url;

const NAME_BYTES_MAX: usize = 100;
const TEXT_BYTES_MAX: usize = 1000;
/// The parser recurses for each parenthesis, and its decision diagram can grow exponentially with the comparisons.
const MARKER_PUNCTUATION_MAX: usize = 64;

/// A package and the versions of it that are acceptable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PythonRequirement {
    /// The normalized name.
    pub name: String,
    /// The normalized names of the optional features.
    pub extras: Vec<String>,
    /// Empty if any version will do.
    pub specifiers: VersionSpecifiers,
}

impl PythonRequirement {
    /// Requires any version of the package with this normalized name.
    pub fn any_version(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            extras: Vec::new(),
            specifiers: VersionSpecifiers::empty(),
        }
    }

    /// Returns `None` if the text is invalid, names a URL or has a marker.
    pub fn parse(text: &str) -> Option<Self> {
        // pep508_rs panics on a name or an extra that ends with punctuation.
        let names = text.split(['<', '>', '=', '!', '~', '(']).next()?;
        let has_valid_names = names
            .split(['[', ']', ',', ' ', '\t'])
            .all(|name| name.is_empty() || python_package_name(name).is_some());
        if !has_valid_names || text.len() > TEXT_BYTES_MAX || text.contains(';') || !text.is_ascii()
        {
            return None;
        }
        let parsed: pep508_rs::Requirement<Url> = text.parse().ok()?;
        Some(Self {
            name: parsed.name.to_string(),
            extras: parsed.extras.iter().map(ToString::to_string).collect(),
            specifiers: match parsed.version_or_url {
                None => VersionSpecifiers::empty(),
                Some(VersionOrUrl::VersionSpecifier(specifiers)) => specifiers,
                Some(VersionOrUrl::Url(_)) => return None,
            },
        })
    }

    /// Parses the `Requires-Dist` values that apply to an extra, which may be empty.
    ///
    /// # Errors
    /// Returns the first invalid value.
    pub fn applicable<'a>(
        lines: &'a [String],
        environment: &MarkerEnvironment,
        extra: &str,
    ) -> Result<Vec<Self>, &'a String> {
        let extra = extra.parse().ok();
        let mut requirements = Vec::new();
        for line in lines {
            let (text, marker) = match line.split_once(';') {
                Some((text, marker)) => (text, parse_marker(marker).ok_or(line)?),
                None => (line.as_str(), MarkerTree::TRUE),
            };
            if marker.evaluate(environment, extra.as_slice()) {
                requirements.push(Self::parse(text).ok_or(line)?);
            }
        }
        Ok(requirements)
    }

    /// Whether the specifiers match this version.
    pub fn accepts(&self, version: &str) -> bool {
        self.specifiers.is_empty()
            || version
                .parse::<Version>()
                .is_ok_and(|version| self.specifiers.contains(&version))
    }

    /// Whether a specifier names exactly one version.
    pub fn is_pinned(&self) -> bool {
        self.specifiers
            .iter()
            .any(|specifier| matches!(specifier.operator(), Operator::Equal | Operator::ExactEqual))
    }
}

impl fmt::Display for PythonRequirement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)?;
        if !self.extras.is_empty() {
            write!(formatter, "[{}]", self.extras.join(","))?;
        }
        formatter.write_str(&self.specifiers.to_string().replace(' ', ""))
    }
}

fn parse_marker(text: &str) -> Option<MarkerTree> {
    let is_simple = text.len() <= TEXT_BYTES_MAX
        && text.is_ascii()
        && text.matches(['(', '"', '\'']).count() <= MARKER_PUNCTUATION_MAX;
    is_simple.then(|| text.parse().ok())?
}

/// Normalizes the name of a Python package as indexes do, or returns `None` if it is invalid. The result is safe to use
/// in file paths and URLs.
pub fn python_package_name(name: &str) -> Option<String> {
    let is_alphanumeric = |character: char| character.is_ascii_alphanumeric();
    let words: Vec<_> = name
        .split(['-', '_', '.'])
        .filter(|word| !word.is_empty())
        .collect();
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.starts_with(is_alphanumeric)
        && name.ends_with(is_alphanumeric)
        && words.iter().all(|word| word.chars().all(is_alphanumeric));
    is_valid.then(|| words.join("-").to_ascii_lowercase())
}
