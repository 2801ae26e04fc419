//! The `[python]` table and `--python`.

use std::fmt;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, Deserializer, MapAccess, Unexpected, Visitor};
use url::Url;

use super::python_availability::LocalPackages;
use super::python_packages::PACKAGES_MAX;
use super::{Error, PackagesConfig, PythonPackages, Settings};

/// The version of the npm package `pyodide` that new Python heaps load.
pub const PYODIDE_VERSION: &str = "314.0.3";
const DEFAULT_INDEX: &str = "https://pypi.org/simple/";

/// The `[python]` table as it is written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct PythonTable {
    /// Whether this table turns Python on. `--python` overrides it. Default: true.
    enabled: Option<bool>,
    /// The packages that code may import, with their dependencies: requirements such as `rich>=14` or `httpx[http2]`,
    /// prefixes such as `acme-*`, `*` for all, and `@default` for the default set. `--python-packages` replaces it.
    packages: Option<Vec<String>>,
    /// A directory with Pyodide and its wheels, which replaces the download.
    runtime: Option<PathBuf>,
    /// The URL of the directory that has the wheels of Pyodide's lock file.
    /// Default: Pyodide's CDN, or none with `runtime`.
    wheels_url: Option<String>,
    /// The URL of a simple package index, for packages that Pyodide lacks. Default: PyPI, or none with `runtime`.
    index: Option<String>,
}

/// The key `python` of the configuration file, which is either the value of the flag or the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PythonSetting(PythonTable);

/// The validated settings of a node that runs Python.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PythonConfig {
    /// The packages that code may import.
    pub packages: PythonPackages,
    /// The packages of `packages.on_demand` that no source had at startup.
    pub unavailable: Vec<&'static str>,
    /// The directory that replaces the download.
    pub runtime: Option<PathBuf>,
    /// Where the wheels of Pyodide's lock file are. The path ends with a slash.
    pub wheels_url: Option<Url>,
    /// The simple index for other packages. The path ends with a slash.
    pub index: Option<Url>,
    /// The registries, credentials and limits of the downloads. It allows code no npm package.
    pub downloads: PackagesConfig,
}

/// An invalid Python setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PythonError {
    /// An entry of `packages` is invalid.
    #[error(
        "--python-packages or `packages` in the [python] table: {0:?} is not valid; write entries such as requests, reportlab<5, \
         httpx[http2], acme-*, * or @default"
    )]
    Package(String),
    /// Two entries of `packages` have the same name.
    #[error(
        "--python-packages or `packages` in the [python] table lists {0} twice; remove one entry"
    )]
    Duplicate(String),
    /// `packages` is too long.
    #[error(
        "--python-packages or `packages` in the [python] table has more than {PACKAGES_MAX} entries; remove some"
    )]
    TooManyPackages,
}

impl PythonConfig {
    /// Returns `None` if Python is off.
    pub(super) fn new(settings: &Settings) -> Result<Option<Self>, Error> {
        let table = settings.python_table.as_ref().map(|setting| &setting.0);
        let is_on_in_file = table.is_some_and(|table| table.enabled != Some(false));
        if !settings.python.unwrap_or(is_on_in_file) {
            return Ok(None);
        }
        let table = table.cloned().unwrap_or_default();
        let packages = match settings
            .python_packages
            .as_ref()
            .or(table.packages.as_ref())
        {
            Some(entries) => PythonPackages::parse(entries)?,
            None => PythonPackages::default_set(),
        };
        let mut downloads = PackagesConfig::for_python(settings)?;
        // An operator who supplies the runtime does not expect the node to contact public hosts.
        let mut source = |key: &str, url: Option<&str>, default: &str| {
            url.or(table.runtime.is_none().then_some(default))
                .map(|url| downloads.add_source(&format!("`{key}` in the [python] table"), url))
                .transpose()
        };
        let cdn = format!("https://cdn.jsdelivr.net/pyodide/v{PYODIDE_VERSION}/full/");
        let wheels_url = source("wheels-url", table.wheels_url.as_deref(), &cdn)?;
        let index = source("index", table.index.as_deref(), DEFAULT_INDEX)?;
        // Only a request could tell what an index has.
        let only_source = table.runtime.as_deref().filter(|_| index.is_none());
        let local = only_source.and_then(|path| LocalPackages::read(path, wheels_url.is_some()));
        let unavailable = packages
            .on_demand
            .iter()
            .map(|(name, _)| *name)
            .filter(|name| local.as_ref().is_some_and(|local| !local.can_supply(name)))
            .collect();
        Ok(Some(Self {
            packages,
            unavailable,
            wheels_url,
            index,
            runtime: table.runtime,
            downloads,
        }))
    }

    /// The part of `packages` that the sources can supply, which is what callers are told.
    pub fn offered_packages(&self) -> PythonPackages {
        let mut offered = self.packages.clone();
        offered
            .on_demand
            .retain(|(name, _)| !self.unavailable.contains(name));
        if self.index.is_none() {
            offered.prefixes.clear();
        }
        offered
    }
}

impl<'de> Deserialize<'de> for PythonSetting {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(SettingVisitor).map(Self)
    }
}

struct SettingVisitor;

impl<'de> Visitor<'de> for SettingVisitor {
    type Value = PythonTable;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("true, false or a table")
    }

    fn visit_bool<E: de::Error>(self, is_enabled: bool) -> Result<PythonTable, E> {
        Ok(PythonTable {
            enabled: Some(is_enabled),
            ..PythonTable::default()
        })
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<PythonTable, E> {
        match text.parse() {
            Ok(is_enabled) => self.visit_bool(is_enabled),
            Err(_) => Err(E::invalid_value(Unexpected::Str(text), &self)),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<PythonTable, A::Error> {
        PythonTable::deserialize(MapAccessDeserializer::new(table))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(flag: Option<bool>, file: &str) -> Result<Option<PythonConfig>, Error> {
        PythonConfig::new(&Settings {
            python: flag,
            ..toml::from_str(file).unwrap()
        })
    }

    #[test]
    fn the_flag_overrides_the_file() {
        for (flag, file, is_on) in [
            (None, "", false),
            (Some(true), "", true),
            (None, "python = true", true),
            (None, "python = 'false'", false),
            (None, "[python]", true),
            (None, "[python]\nenabled = false", false),
            (Some(true), "[python]\nenabled = false", true),
            (Some(false), "[python]", false),
        ] {
            assert_eq!(load(flag, file).unwrap().is_some(), is_on, "{file}");
        }
    }

    #[test]
    fn the_flag_replaces_the_packages() {
        let file = "python-packages = ['rich']\n[python]\npackages = ['httpx']";
        let config = load(None, file).unwrap().unwrap();
        assert_eq!(config.packages.preloaded_entries(), ["rich"]);
    }

    #[test]
    fn a_local_runtime_has_no_default_sources() {
        let file = "[python]\nruntime = 'x'\npackages = ['Scikit_Learn', 'a.b == 1.0']";
        let config = load(None, file).unwrap().unwrap();
        assert_eq!(
            config.packages.preloaded_entries(),
            ["scikit-learn", "a-b==1.0"]
        );
        assert_eq!((config.wheels_url, config.index), (None, None));
    }

    #[test]
    fn rejects_invalid_settings() {
        for (line, expected) in [
            ("packages = ['numpy=>2']", "is not valid"),
            ("packages = ['a*b']", "is not valid"),
            ("packages = ['/*']", "is not valid"),
            ("packages = ['a; os_name==\"nt\"']", "is not valid"),
            ("packages = ['../x']", "is not valid"),
            ("packages = ['a==']", "is not valid"),
            ("packages = ['a_b', 'A-B==1']", "lists a-b twice"),
            ("index = 'ftp://a.example'", "`index`"),
        ] {
            let error = load(None, &format!("[python]\n{line}")).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
