//! The `[templates]` table and `--preload`.

use base::cluster_settings::TEMPLATE_TEXT_BYTES_MAX;
use schemars::JsonSchema;
use serde::Deserialize;

use super::load::names;
use super::{Error, Settings, is_package_name};

/// The `[templates]` table as it is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct TemplatesTable {
    /// Maximum size of one template, in MiB. Default: 1024.
    size_mb: Option<u64>,
    /// Maximum memory of all template processes on a node, in MiB. Default: the default of `--sessions-warm-mb`.
    warm_mb: Option<u64>,
    /// Maximum number of templates that have a process on a node. Default: 16.
    warm_max: Option<u64>,
}

/// The validated template settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TemplatesConfig {
    /// Maximum memory of one template, in MiB.
    pub size_mb_max: u64,
    /// Maximum memory of the templates that have a process on this node, in MiB.
    pub warm_mb_max: u64,
    /// Maximum number of templates that have a process on this node.
    pub warm_max: u64,
    /// The packages of the default template, each with an optional version range and subpath.
    pub preload: Vec<String>,
}

/// An invalid template setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplatesError {
    /// A number is out of range.
    #[error("`{key}` in the [templates] table of the configuration file must be 1 to {max}")]
    OutOfRange {
        /// The key.
        key: &'static str,
        /// The largest valid value.
        max: u64,
    },
    /// An entry of `--preload` does not start with a package name.
    #[error("--preload: {0:?} is not a package; write entries such as zod, yaml@2 or lodash/fp")]
    Package(String),
    /// The list does not fit in a template's record.
    #[error(
        "--preload is longer than {TEMPLATE_TEXT_BYTES_MAX} bytes; use `mcp-v8 template create` instead"
    )]
    PreloadTooLong,
    /// Templates are heaps, which a stateless node does not have.
    #[error("--preload cannot be combined with --stateless; remove one of them")]
    Stateless,
}

impl Default for TemplatesConfig {
    fn default() -> Self {
        Self {
            size_mb_max: 1024,
            warm_mb_max: 4096,
            warm_max: 16,
            preload: Vec::new(),
        }
    }
}

impl TemplatesConfig {
    pub(super) fn new(settings: &Settings, default_warm_mb: u64) -> Result<Self, Error> {
        let (table, builtin) = (settings.templates.unwrap_or_default(), Self::default());
        let check = |key, value: Option<u64>, default, max| match value {
            Some(value) if value == 0 || value > max => {
                Err(TemplatesError::OutOfRange { key, max })
            }
            value => Ok(value.unwrap_or(default)),
        };
        let preload = names("preload", settings.preload.as_deref())?;
        if preload.join(",").len() > TEMPLATE_TEXT_BYTES_MAX {
            return Err(TemplatesError::PreloadTooLong.into());
        }
        if !preload.is_empty() && settings.stateless == Some(true) {
            return Err(TemplatesError::Stateless.into());
        }
        Ok(Self {
            size_mb_max: check("size-mb", table.size_mb, builtin.size_mb_max, 8192)?,
            warm_mb_max: check("warm-mb", table.warm_mb, default_warm_mb, 1 << 20)?,
            warm_max: check("warm-max", table.warm_max, builtin.warm_max, 1024)?,
            preload,
        })
    }
}

/// Adds the packages of `--preload` to `--allow-packages`.
pub(super) fn allow_preloaded(settings: &mut Settings) -> Result<(), Error> {
    for entry in names("preload", settings.preload.as_deref())? {
        let Some(name) = package_name(&entry) else {
            return Err(TemplatesError::Package(entry).into());
        };
        let allowed = settings.allow_packages.get_or_insert_default();
        if !allowed.iter().any(|it| it == name) {
            allowed.push(name.to_owned());
        }
    }
    Ok(())
}

/// Strips the version range and the subpath from an entry.
fn package_name(entry: &str) -> Option<&str> {
    let in_scope = if entry.starts_with('@') { 2 } else { 0 };
    let end = entry.match_indices(['@', '/']).nth(in_scope);
    let name = end.map_or(entry, |(at, _)| &entry[..at]);
    is_package_name(name).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preloaded_packages_are_allowed_by_name() {
        let mut settings: Settings =
            toml::from_str("preload = ['zod', 'zod/mini', 'yaml@2', '@a/b@^1/c']").unwrap();
        allow_preloaded(&mut settings).unwrap();
        assert_eq!(settings.allow_packages.unwrap(), ["zod", "yaml", "@a/b"]);
        for entry in ["*", "@a", "./x", "node:fs"] {
            assert_eq!(package_name(entry), None, "{entry}");
        }
    }

    #[test]
    fn rejects_invalid_settings() {
        for (text, expected) in [
            ("[templates]\nwarm-mb = 0", "`warm-mb`"),
            ("preload = ['zod']\nstateless = true", "--stateless"),
        ] {
            let error = TemplatesConfig::new(&toml::from_str(text).unwrap(), 1).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
