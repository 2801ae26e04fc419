//! Decides which files of a mount code may not read or change. `DESIGN.md` explains the rules. All functions block.
//!
//! * `names`: what a name alone tells. `settings`: where a repository keeps its hooks and settings.
//! * `ignored`: the ignored files of projects. `stamp`: notices that a cached file has changed.
//! * `credentials`: hides those in git's settings. `links`: finds the other names of `.env` files.
//! * `checks`: judges one path, for JavaScript, Python and the file tools.
//! * `survey`, built on `tree`: lists all protected paths, for shell commands. `sweep`: disables what a command added.

mod checks;
mod credentials;
mod ignored;
mod links;
mod names;
mod settings;
mod stamp;
mod survey;
mod sweep;
mod tree;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use common::config::Mount;

pub(crate) use self::credentials::masked_at;
pub use self::names::is_secret_name;
pub(crate) use self::survey::{Survey, Surveyor};

/// What has been read from mounts and their repositories. Each entry is checked against its files before it is used.
#[derive(Default)]
pub struct GitCache {
    settings: settings::SettingsCache,
    scopes: ignored::ScopeCache,
    links: links::LinkCache,
}

/// The rules of one mount. Its methods take the host's absolute paths, whose directories contain no links.
#[derive(Clone)]
pub struct Protection {
    mount: Mount,
    root: PathBuf,
    cache: Arc<GitCache>,
}

/// Why a path is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// It is a `.env` file.
    Secret,
    /// It is, or leads to, a hook or a setting of git.
    Git,
    /// Its project ignores it.
    Ignored,
    /// It decides what a project ignores.
    IgnoreRules,
    /// It is a directory whose files would lose their protection in the new place.
    Contents,
}

/// A refused access. Its text names the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// The mount's name.
    pub mount: String,
    /// The protected path, relative to the mount.
    pub path: PathBuf,
    /// Why it is protected.
    pub reason: Reason,
}

impl fmt::Display for Denial {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self.reason {
            Reason::Secret => "it may hold secrets",
            Reason::Git => "git's hooks and settings are read-only in a mount",
            Reason::Ignored => "its project ignores it",
            Reason::IgnoreRules => "it decides which files of a project are visible",
            Reason::Contents => "the move would expose its protected files",
        };
        let mount = &self.mount;
        let is_root = self.path.as_os_str().is_empty();
        let path = if is_root {
            Path::new(".")
        } else {
            self.path.as_path()
        };
        let path = path.display();
        write!(
            formatter,
            "/mnt/{mount}/{path} is protected, because {why}. To allow it, an operator can append `:allow={path}` to \
             --mount {mount}=DIRECTORY"
        )
    }
}

impl Protection {
    /// `root` is the canonical path of the mount's directory.
    pub fn new(mount: Mount, root: PathBuf, cache: Arc<GitCache>) -> Self {
        Self { mount, root, cache }
    }

    fn relative<'a>(&self, path: &'a Path) -> &'a Path {
        path.strip_prefix(&self.root).unwrap_or(Path::new(""))
    }

    /// Whether the mount names the path, or a directory above it.
    fn is_allowed(&self, path: &Path) -> bool {
        let relative = self.relative(path);
        let mut allowed = self.mount.allowed.iter();
        allowed.any(|named| relative.starts_with(named))
    }

    /// Whether a file at this path would be a protected `.env` file.
    fn is_secret_path(&self, path: &Path) -> bool {
        let relative = self.relative(path);
        let name = relative.file_name().unwrap_or_default();
        if names::is_displaced_secret(name) {
            let mut allowed = self.mount.allowed.iter();
            return !allowed.any(|named| named == relative || named.as_os_str().is_empty());
        }
        is_secret_name(name) && !self.is_allowed(path) && !names::is_in_packages(relative)
    }

    /// The file behind a protected `.env` path, which may be a link. A link to a template protects nothing.
    fn secret_file(&self, path: &Path) -> Option<PathBuf> {
        if !self.is_secret_path(path) || !path.is_file() {
            return None;
        }
        let file = path.canonicalize().ok()?;
        let is_template = file.file_name().is_some_and(names::is_template_name);
        let is_named = file != path && self.is_allowed(&file);
        (file.starts_with(&self.root) && !is_template && !is_named).then_some(file)
    }

    fn denial(&self, path: &Path, reason: Reason) -> Denial {
        Denial {
            mount: self.mount.name.clone(),
            path: self.relative(path).to_owned(),
            reason,
        }
    }
}
