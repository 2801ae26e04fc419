//! Which packages code may import, and from where.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use url::Url;

use super::npmrc::{Credential, Npmrc};
use super::range::Range;
use super::{Error, Settings};

/// What npm itself reads, and sets for the programs that it starts.
const VARIABLES: [&str; 2] = ["npm_config_registry", "NPM_CONFIG_REGISTRY"];

/// Packages, on a node that allows some.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackagesConfig {
    /// What code may ask for: names, and beginnings of names with `*` behind them.
    pub allowed: Vec<String>,
    /// The registry of all packages whose scope has none. Each registry's path ends with a slash.
    pub registry: Option<Url>,
    /// Registries by their scopes, such as `@acme`.
    pub scopes: BTreeMap<String, Url>,
    /// Who the node is to them.
    pub credentials: Vec<Credential>,
    /// What one run may install, unpacked.
    pub bytes_max: u64,
    /// What the node keeps in memory for later runs.
    pub cache_bytes_max: u64,
    /// What the cluster keeps for all nodes.
    pub kept_bytes_max: u64,
    /// How long one request to a registry may take.
    pub timeout: Duration,
}

/// Why what is said of packages is refused. None of these shows a value, which may have a password in it.
#[derive(Debug, thiserror::Error)]
pub enum PackagesError {
    /// Packages, and no place to get them.
    #[error(
        "--allow-packages needs a registry, and none is built in: add --npm-registry \"$(npm config get registry)\", \
         or --npmrc with a file that names one"
    )]
    NoRegistry,
    /// An entry that no name can match.
    #[error(
        "--allow-packages has {entry:?}: it takes names without versions, such as lodash, beginnings such as \
         @acme/*, or * for all"
    )]
    Entry {
        /// What stands there.
        entry: String,
    },
    /// No registry's address.
    #[error("{place} is no registry: that is a URL with https:// or http://, without ? and #")]
    Registry {
        /// Where it stands.
        place: String,
    },
    /// The file can't be read.
    #[error("can't read --npmrc {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// What went wrong.
        source: std::io::Error,
    },
    /// The file counts on the environment.
    #[error("line {line} of --npmrc needs the variable {name}, which is not set")]
    Variable {
        /// From 1.
        line: usize,
        /// Its name.
        name: String,
    },
    /// What can't be sent in a header.
    #[error(
        "what --npmrc has for {place} can't be sent: a token is visible ASCII, and `_password` is base64"
    )]
    Credential {
        /// The registry.
        place: String,
    },
}

impl PackagesConfig {
    /// None where no package is allowed.
    pub(super) fn new(settings: &Settings) -> Result<Option<Self>, Error> {
        let entries = settings.allow_packages.iter().flatten();
        let allowed = entries.map(|entry| allowed(entry.trim()));
        let allowed = allowed.collect::<Result<Vec<_>, _>>()?;
        if allowed.is_empty() {
            return Ok(None);
        }
        let variable = |name: &str| std::env::var(name).ok().filter(|it| !it.is_empty());
        let mut npmrc = match &settings.npmrc {
            Some(path) => Npmrc::read(path, &variable)?,
            None => Npmrc::default(),
        };
        let flag = settings.npm_registry.clone();
        let named = flag.map(|url| ("--npm-registry", url)).or_else(|| {
            let mut names = VARIABLES.into_iter();
            names.find_map(|name| Some((name, variable(name)?)))
        });
        if let Some((place, url)) = named {
            npmrc.registry = Some(npmrc.address(place, &url)?);
        }
        if npmrc.registry.is_none() && npmrc.scopes.is_empty() {
            return Err(PackagesError::NoRegistry.into());
        }
        let run_mb = settings.packages_mb.unwrap_or(256);
        let cache_mb = settings.packages_cache_mb.unwrap_or(256);
        let kept_mb = settings.packages_kept_mb.unwrap_or(1024);
        let secs = settings.npm_timeout_secs.unwrap_or(20);
        Ok(Some(Self {
            allowed,
            registry: npmrc.registry,
            scopes: npmrc.scopes,
            credentials: npmrc.credentials,
            bytes_max: Range("packages-mb", 1, 4096, "MiB").check(run_mb)? << 20,
            cache_bytes_max: Range("packages-cache-mb", 0, 1 << 20, "MiB").check(cache_mb)? << 20,
            kept_bytes_max: Range("packages-kept-mb", 0, 1 << 20, "MiB").check(kept_mb)? << 20,
            timeout: Duration::from_secs(Range("npm-timeout-secs", 1, 600, "seconds").check(secs)?),
        }))
    }

    /// Whether code may ask for a package.
    pub fn allows(&self, name: &str) -> bool {
        self.allowed
            .iter()
            .any(|entry| match entry.strip_suffix('*') {
                Some(beginning) => name.starts_with(beginning),
                None => name == entry,
            })
    }

    /// The one registry that is asked for a package: a name that it lacks is never looked for in another.
    pub fn registry_of(&self, name: &str) -> Option<&Url> {
        let own = name
            .split_once('/')
            .and_then(|(scope, _)| self.scopes.get(scope));
        own.or(self.registry.as_ref())
    }

    /// All registries.
    pub fn registries(&self) -> impl Iterator<Item = &Url> {
        self.registry.iter().chain(self.scopes.values())
    }
}

/// Whether a package can have this name. One that it can have is safe as a part of a path and of a URL.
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
