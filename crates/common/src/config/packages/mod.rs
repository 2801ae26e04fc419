//! Which packages code may import, and from where.

pub(super) mod npmrc;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use url::Url;

use self::npmrc::{Credential, Npmrc, UnsetVariable, Variables};
use super::range::Range;
use super::{Error, HostEntry, HostError, Settings};
use crate::util::wildcard;

/// The environment variables that npm reads for the registry, and sets for its child processes.
const VARIABLES: [&str; 2] = ["npm_config_registry", "NPM_CONFIG_REGISTRY"];
/// npm's own default, used when no registry is configured at all.
const DEFAULT_REGISTRY: &str = "https://registry.npmjs.org/";
const PYTHON_TIMEOUT_MIN: Duration = Duration::from_secs(300);

/// The package configuration of a node that allows packages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackagesConfig {
    /// The allowed packages: exact names, or prefixes followed by `*`.
    pub allowed: Vec<String>,
    /// The registry for packages without a scope-specific one. Every registry path ends with a slash.
    pub registry: Option<Url>,
    /// Registries by scope, such as `@acme`.
    pub scopes: BTreeMap<String, Url>,
    /// Scopes whose registry URL uses an unset environment variable, with the name of that variable.
    unresolved_scopes: BTreeMap<String, String>,
    /// The sources of Python wheels.
    wheel_sources: Vec<Url>,
    /// The credentials at startup. See [`Self::reread_credentials`].
    pub credentials: Vec<Credential>,
    /// The credential in the URL of `--npm-registry` or `npm_config_registry`, if any.
    url_credentials: Vec<Credential>,
    /// The `--npmrc` file.
    npmrc: Option<PathBuf>,
    /// Lines of that file that are ignored, to be logged at startup.
    pub warnings: Vec<String>,
    /// Additional hosts that package downloads may reach.
    pub hosts: Vec<HostEntry>,
    /// Maximum unpacked size of the packages that one run installs.
    pub bytes_max: u64,
    /// Maximum size of this node's in-memory package cache.
    pub cache_bytes_max: u64,
    /// Maximum size of the packages that the cluster stores for all nodes.
    pub kept_bytes_max: u64,
    /// Timeout for one registry request.
    pub timeout: Duration,
}

/// An invalid package setting. The messages never include URLs or tokens as given, since these may contain passwords.
#[derive(Debug, thiserror::Error)]
pub enum PackagesError {
    /// An entry of `--npm-hosts` is invalid.
    #[error("--npm-hosts: {0}")]
    Host(HostError),
    /// An `--allow-packages` entry cannot match any package name.
    #[error(
        "invalid --allow-packages entry {entry:?}: use a name without a version, such as lodash, a prefix such as \
         @acme/*, or * for all"
    )]
    Entry {
        /// The invalid entry.
        entry: String,
    },
    /// A registry URL is invalid.
    #[error(
        "{place} is not a valid registry URL: it must start with https:// or http:// and contain no ? or #"
    )]
    Registry {
        /// Where the URL was configured.
        place: String,
    },
    /// The `--npmrc` file cannot be read.
    #[error("cannot read --npmrc {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The `--npmrc` file uses an unset environment variable.
    #[error("line {line} of --npmrc uses the environment variable {name}, which is not set")]
    Variable {
        /// The line number, starting at 1.
        line: usize,
        /// The variable's name.
        name: String,
    },
    /// The `--npmrc` file restricts versions in a way that the node cannot apply.
    #[error(
        "`{key}` in line {line} of --npmrc is not supported, so other versions would be installed: remove the line, and \
         set that policy in your registry"
    )]
    Choice {
        /// The line number, starting at 1.
        line: usize,
        /// The setting.
        key: &'static str,
    },
    /// A credential is not a valid header value.
    #[error(
        "the --npmrc credential for {place} cannot be sent: use printable ASCII for a token and base64 for `_password`"
    )]
    Credential {
        /// The registry.
        place: String,
    },
}

impl PackagesConfig {
    /// Returns `None` if no packages are allowed.
    pub(super) fn new(settings: &Settings) -> Result<Option<Self>, Error> {
        Self::resolve(settings, &environment_variable)
    }

    fn resolve(settings: &Settings, variable: Variables<'_>) -> Result<Option<Self>, Error> {
        let entries = settings.allow_packages.iter().flatten();
        let allowed = entries.map(|entry| allowed(entry.trim()));
        let allowed = allowed.collect::<Result<Vec<_>, _>>()?;
        if allowed.is_empty() {
            return Ok(None);
        }
        Self::allowing(allowed, settings, variable).map(Some)
    }

    /// The packages of a stdio client on a node with the configuration `node`, whose limits apply. The node's registries
    /// and credentials apply only if the client has the same.
    pub(super) fn for_client(
        settings: &Settings,
        node: Option<&Self>,
        has_same_sources: bool,
    ) -> Result<Option<Self>, Error> {
        let client = Self::resolve(settings, &|_| None)?;
        Ok(client.map(|client| match node {
            Some(node) if has_same_sources => Self {
                allowed: client.allowed,
                hosts: client.hosts,
                ..node.clone()
            },
            Some(node) => Self {
                bytes_max: node.bytes_max,
                cache_bytes_max: node.cache_bytes_max,
                kept_bytes_max: node.kept_bytes_max,
                timeout: node.timeout,
                ..client
            },
            None => client,
        }))
    }

    /// The registries and their credentials, for a digest. Returns `None` if one URL says it all.
    pub(super) fn private_sources(&self) -> Option<Vec<String>> {
        if self.credentials.is_empty()
            && self.scopes.is_empty()
            && self.unresolved_scopes.is_empty()
        {
            return None;
        }
        let registry = self.registry.iter().map(ToString::to_string);
        let scopes = self
            .scopes
            .iter()
            .map(|(scope, url)| format!("{scope} {url}"));
        let credentials = self.credentials.iter().map(|credential| {
            format!("{} {}", credential.place, credential.authorization.reveal())
        });
        Some(
            registry
                .chain(scopes)
                .chain(self.unresolved_scopes.keys().cloned())
                .chain(credentials)
                .collect(),
        )
    }

    /// The configuration for downloading the Python runtime. No run waits for these large files, so they get more time.
    pub(super) fn for_python(settings: &Settings) -> Result<Self, Error> {
        let mut config = Self::allowing(Vec::new(), settings, &environment_variable)?;
        config.timeout = config.timeout.max(PYTHON_TIMEOUT_MIN);
        Ok(config)
    }

    /// Adds a source of Python wheels. Returns its URL without credentials.
    pub(super) fn add_source(&mut self, place: &str, url: &str) -> Result<Url, PackagesError> {
        let mut parsed = Npmrc::default();
        let url = parsed.parse_registry_url(place, url)?;
        self.credentials.extend_from_slice(&parsed.credentials);
        self.url_credentials.extend(parsed.credentials);
        self.wheel_sources.push(url.clone());
        Ok(url)
    }

    fn allowing(
        allowed: Vec<String>,
        settings: &Settings,
        variable: Variables<'_>,
    ) -> Result<Self, Error> {
        let mut npmrc = match &settings.npmrc {
            Some(path) => Npmrc::read(path, variable)?,
            None => Npmrc::default(),
        };
        let flag = settings.npm_registry.clone();
        let named = flag.map(|url| ("--npm-registry", url)).or_else(|| {
            let mut names = VARIABLES.into_iter();
            names.find_map(|name| Some((name, variable(name)?)))
        });
        let file_credentials = npmrc.credentials.len();
        if let Some((place, url)) = named {
            npmrc.registry = Some(npmrc.parse_registry_url(place, &url)?);
        } else if let Some(UnsetVariable { line, name }) = npmrc.unresolved.remove("") {
            return Err(PackagesError::Variable { line, name }.into());
        } else if npmrc.registry.is_none() && npmrc.scopes.is_empty() && npmrc.unresolved.is_empty()
        {
            npmrc.registry =
                Some(npmrc.parse_registry_url("the default registry", DEFAULT_REGISTRY)?);
        }
        let hosts = settings.npm_hosts.as_deref().unwrap_or_default();
        let unresolved = npmrc.unresolved.into_iter();
        let run_mb = settings.packages_mb.unwrap_or(512);
        let cache_mb = settings.packages_cache_mb.unwrap_or(256);
        let kept_mb = settings.packages_kept_mb.unwrap_or(1024);
        let secs = settings.npm_timeout_secs.unwrap_or(20);
        Ok(Self {
            allowed,
            wheel_sources: Vec::new(),
            registry: npmrc.registry,
            scopes: npmrc.scopes,
            unresolved_scopes: unresolved
                .map(|(scope, unset)| (scope, unset.name))
                .collect(),
            url_credentials: npmrc.credentials[file_credentials..].to_vec(),
            credentials: npmrc.credentials,
            npmrc: settings.npmrc.clone(),
            warnings: npmrc.warnings,
            hosts: HostEntry::list(hosts).map_err(PackagesError::Host)?,
            bytes_max: Range("packages-mb", 1, 4096, "MiB").check(run_mb)? << 20,
            cache_bytes_max: Range("packages-cache-mb", 0, 1 << 20, "MiB").check(cache_mb)? << 20,
            kept_bytes_max: Range("packages-kept-mb", 0, 1 << 20, "MiB").check(kept_mb)? << 20,
            timeout: Duration::from_secs(Range("npm-timeout-secs", 1, 600, "seconds").check(secs)?),
        })
    }

    /// Whether code may import the package.
    pub fn allows(&self, name: &str) -> bool {
        self.allowed
            .iter()
            .any(|entry| wildcard::matches(entry, name))
    }

    /// The registry for a package. There is no fallback to another registry if this one lacks the package.
    pub fn registry_of(&self, name: &str) -> Option<&Url> {
        let own = name
            .split_once('/')
            .and_then(|(scope, _)| self.scopes.get(scope));
        own.or(self.registry.as_ref())
            .filter(|_| self.unset_variable_of(name).is_none())
    }

    /// The unset environment variable that leaves a package's scope without a registry.
    pub fn unset_variable_of(&self, name: &str) -> Option<&String> {
        self.unresolved_scopes.get(name.split_once('/')?.0)
    }

    /// Reads the credentials from `--npmrc` again; this blocks. Returns `None` if there is nothing to read: no file is
    /// configured, it is a pipe that startup consumed, or it is empty because it is being rewritten.
    ///
    /// # Errors
    /// The file cannot be read or is invalid.
    pub fn reread_credentials(&self) -> Result<Option<Vec<Credential>>, PackagesError> {
        let Some(path) = &self.npmrc else {
            return Ok(None);
        };
        if path
            .metadata()
            .is_ok_and(|it| !it.is_file() || it.len() == 0)
        {
            return Ok(None);
        }
        let mut credentials = Npmrc::read(path, &environment_variable)?.credentials;
        credentials.extend_from_slice(&self.url_credentials);
        Ok(Some(credentials))
    }

    /// All registries.
    pub fn registries(&self) -> impl Iterator<Item = &Url> {
        self.registry
            .iter()
            .chain(self.scopes.values())
            .chain(&self.wheel_sources)
    }
}

fn environment_variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|it| !it.is_empty())
}

/// Whether `name` is a valid package name. Valid names are safe to use in file paths and URLs.
pub fn is_package_name(name: &str) -> bool {
    let is_part = |part: &str| {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        !part.is_empty() && !part.starts_with('.') && part.bytes().all(is_plain)
    };
    let scoped = name.strip_prefix('@').and_then(|rest| rest.split_once('/'));
    name.len() <= 214
        && scoped.map_or_else(
            || is_part(name),
            |(scope, own)| is_part(scope) && is_part(own),
        )
}

fn allowed(entry: &str) -> Result<String, PackagesError> {
    let example = entry
        .strip_suffix('*')
        .map(|beginning| format!("{beginning}x"));
    let entry = entry.to_owned();
    match is_package_name(example.as_ref().unwrap_or(&entry)) {
        true => Ok(entry),
        false => Err(PackagesError::Entry { entry }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(
        npmrc: Option<&str>,
        registry_variable: Option<&str>,
    ) -> Result<PackagesConfig, Error> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, npmrc.unwrap_or_default()).unwrap();
        let settings = Settings {
            allow_packages: Some(vec!["*".to_owned()]),
            npmrc: npmrc.map(|_| file.path().to_owned()),
            ..Settings::default()
        };
        let variable = |name: &str| {
            registry_variable
                .filter(|_| name == VARIABLES[0])
                .map(str::to_owned)
        };
        PackagesConfig::resolve(&settings, &variable).map(Option::unwrap)
    }

    #[test]
    fn the_default_registry_applies_only_when_none_is_configured() {
        let (default, own) = (
            Some("https://registry.npmjs.org/"),
            Some("https://a.example/"),
        );
        for (npmrc, variable, expected) in [
            (None, None, default),
            (Some("//a.example/:_authToken=t"), None, default),
            (None, own, own),
            (Some("registry=https://a.example/"), None, own),
            (Some("registry=${UNSET}"), own, own),
            (Some("@a:registry=https://a.example/"), None, None),
            (Some("@a:registry=${UNSET}"), None, None),
            (Some("${UNSET}:registry=https://a.example/"), None, None),
        ] {
            let config = resolve(npmrc, variable).unwrap();
            assert_eq!(
                config.registry_of("zod").map(Url::as_str),
                expected,
                "{npmrc:?}"
            );
        }
    }

    #[test]
    fn an_unresolved_registry_never_falls_back_to_another() {
        let error = resolve(Some("registry=${UNSET}"), None)
            .unwrap_err()
            .to_string();
        assert!(error.contains("variable UNSET"), "{error}");
        let config = resolve(Some("@a:registry=${UNSET}"), Some("https://b.example/")).unwrap();
        assert_eq!(config.registry_of("@a/x"), None);
        assert_eq!(config.unset_variable_of("@a/x").unwrap(), "UNSET");
    }
}
