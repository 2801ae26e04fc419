//! Python's dependency specifications (PEP 508), such as `httpx[http2] >=0.27`.

use std::fmt;

use pep440_rs::{Operator, Version, VersionSpecifiers};

const NAME_BYTES_MAX: usize = 100;
const TEXT_BYTES_MAX: usize = 1000;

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
        let text =
            Some(text.trim()).filter(|text| text.len() <= TEXT_BYTES_MAX && text.is_ascii())?;
        let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
        let (name, rest) = text.split_at(text.bytes().take_while(is_name).count());
        let (extras, rest) = match rest.trim_start().strip_prefix('[') {
            Some(list) => list.split_once(']')?,
            None => ("", rest),
        };
        let extras = extras
            .split(',')
            .map(str::trim)
            .filter(|extra| !extra.is_empty());
        Some(Self {
            name: python_package_name(name)?,
            extras: extras.map(python_package_name).collect::<Option<_>>()?,
            specifiers: rest.trim_matches(['(', ')', ' ', ',']).parse().ok()?,
        })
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
