//! Dependency specifications (PEP 508), such as `httpx[http2] >=0.27; python_version > "3.9"`.

use common::config::python_package_name;

use super::{Platform, Version};

/// A package and the versions of it that are acceptable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    /// The normalized name.
    pub name: String,
    pub extras: Vec<String>,
    /// Comma-separated version specifiers. Empty if any version will do.
    pub specifiers: String,
}

impl Requirement {
    /// Parses a requirement without a marker. Returns `None` if it is invalid or names a URL.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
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
        let specifiers = rest.trim().trim_matches(['(', ')']).replace(' ', "");
        // Checking any version validates all specifiers.
        Version::parse("0")?.satisfies(&specifiers)?;
        Some(Self {
            name: python_package_name(name)?,
            extras: extras.map(python_package_name).collect::<Option<_>>()?,
            specifiers,
        })
    }

    /// Parses the `Requires-Dist` values that apply to an extra, which may be empty. The error is the invalid value.
    pub fn applicable<'a>(
        lines: &'a [String],
        platform: &Platform,
        extra: &str,
    ) -> Result<Vec<Self>, &'a String> {
        let mut requirements = Vec::new();
        for line in lines {
            let (text, applies) = match line.split_once(';') {
                Some((text, marker)) => (text, platform.evaluate(marker, extra).ok_or(line)?),
                None => (line.as_str(), true),
            };
            if applies {
                requirements.push(Self::parse(text).ok_or(line)?);
            }
        }
        Ok(requirements)
    }

    pub fn accepts(&self, version: &str) -> bool {
        self.specifiers.is_empty()
            || Version::parse(version).and_then(|version| version.satisfies(&self.specifiers))
                == Some(true)
    }

    /// Whether a specifier names exactly one version.
    pub(super) fn is_pinned(&self) -> bool {
        self.specifiers
            .split(',')
            .any(|specifier| specifier.starts_with("==") && !specifier.ends_with('*'))
    }
}
