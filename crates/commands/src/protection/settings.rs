//! Finds the hooks and settings of a repository, wherever its configuration and its links put them.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use super::names::GIT_SETTINGS;
use super::stamp::Stamp;
use crate::git::repository::{self, RULES_BYTES_MAX};

const REPOSITORIES_MAX: usize = 4096;
/// The kernel's limit on the links in one path.
const LINKS_MAX: usize = 40;
/// Maximum number of entries of a directory of hooks that are checked for links.
const HOOKS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Configuration,
    /// The file `commondir`, which makes git use the hooks and settings of another directory.
    Redirection,
    /// A directory of hooks, or the target of a hook that is a link.
    Hooks,
}

/// A file or directory that git obeys. It need not exist.
pub(super) struct Setting {
    pub role: Role,
    /// The entry of the git directory that names it. `None` if the configuration or a hook does.
    pub entry: Option<PathBuf>,
    /// Its path without links.
    pub path: PathBuf,
    /// The links on the way to it.
    pub links: Vec<PathBuf>,
    pub has_credentials: bool,
}

/// The settings of one working tree or git directory.
#[derive(Default)]
pub(super) struct Settings {
    pub all: Vec<Setting>,
    stamps: Vec<Stamp>,
}

#[derive(Default)]
pub(super) struct SettingsCache(Mutex<HashMap<(PathBuf, bool), Arc<Settings>>>);

impl SettingsCache {
    /// The settings of `top` as a working tree with an entry `.git`, and as a git directory. It can be both.
    pub fn at(&self, top: &Path) -> impl Iterator<Item = Arc<Settings>> + use<> {
        let is_tree = top.join(".git").symlink_metadata().is_ok();
        let of_tree = is_tree.then(|| self.get(top, true));
        let own = super::names::is_git_directory(top).then(|| self.get(top, false));
        of_tree.into_iter().chain(own)
    }

    fn get(&self, top: &Path, is_tree: bool) -> Arc<Settings> {
        let key = (top.to_owned(), is_tree);
        let cached = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = cached().get(&key).cloned();
        if let Some(known) = known.filter(|known| known.stamps.iter().all(Stamp::is_current)) {
            return known;
        }
        let settings = Arc::new(Settings::read(top, is_tree));
        let mut cached = cached();
        if cached.len() >= REPOSITORIES_MAX {
            cached.clear();
        }
        cached.insert(key, Arc::clone(&settings));
        settings
    }
}

impl Settings {
    fn read(top: &Path, is_tree: bool) -> Self {
        let mut settings = Self::default();
        let private = if is_tree {
            let pointer = top.join(".git");
            // The directory itself changes with every git command.
            let stamped = [pointer.join("HEAD"), pointer.clone()];
            let count = if pointer.is_dir() { 1 } else { 2 };
            let stamps = stamped.into_iter().take(count).map(Stamp::of);
            settings.stamps.extend(stamps);
            repository::git_directory(top).unwrap_or(pointer)
        } else {
            top.to_owned()
        };
        let private = resolve(&private).0;
        let common = resolve(&repository::common_directory(&private)).0;
        let directories = [Some(&private), (common != private).then_some(&common)];
        for directory in directories.into_iter().flatten() {
            for name in GIT_SETTINGS {
                let role = match name {
                    "hooks" => Role::Hooks,
                    "commondir" => Role::Redirection,
                    _ => Role::Configuration,
                };
                settings.add(role, &directory.join(name), true);
            }
        }
        let is_small = |setting: &Setting| {
            let metadata = setting.path.metadata().ok();
            metadata.is_none_or(|metadata| metadata.len() <= RULES_BYTES_MAX)
        };
        // Git cannot use a repository whose configuration is invalid.
        if settings.all.iter().all(is_small)
            && let Ok(config) = repository::configuration(Some(&private), Some(&common))
        {
            settings.add_configured(top, &config);
        }
        settings
    }

    /// Adds included files and directories of hooks, whether or not they are in effect at the moment.
    fn add_configured(&mut self, top: &Path, config: &gix_config::File) {
        let home = repository::variable("HOME").unwrap_or_default();
        let user_files = [home.join(".gitconfig"), home.join(".config/git/config")];
        self.stamps.extend(user_files.map(Stamp::of));
        let locate = |base: &Path, value: &[u8]| match value.strip_prefix(b"~/") {
            Some(rest) => home.join(OsStr::from_bytes(rest)),
            None => base.join(OsStr::from_bytes(value)),
        };
        for name in ["include", "includeIf"] {
            for section in config.sections_by_name(name).into_iter().flatten() {
                let file = section.meta().path.as_deref();
                let base = file.and_then(Path::parent).unwrap_or(top);
                for value in section.values("path") {
                    self.add(Role::Configuration, &locate(base, value.as_slice()), false);
                }
            }
        }
        // Hooks run at the top of the working tree, and that tree has settings of its own.
        if top.file_name().is_some_and(super::names::is_dot_git) {
            return;
        }
        for value in config.strings("core.hooksPath").into_iter().flatten() {
            let hooks = locate(top, value.as_slice());
            // Husky's hooks in `.husky/_` only call those of the parent directory.
            let parent = hooks.parent().filter(|_| hooks.ends_with("_"));
            for directory in parent.into_iter().chain([hooks.as_path()]) {
                if !top.starts_with(resolve(directory).0) {
                    self.add(Role::Hooks, directory, false);
                }
            }
        }
    }

    fn add(&mut self, role: Role, named: &Path, is_entry: bool) {
        self.stamps.push(Stamp::of(named.to_owned()));
        let (path, links) = resolve(named);
        if role == Role::Hooks {
            let hooks = path.read_dir().into_iter().flatten().flatten();
            for hook in hooks.take(HOOKS_MAX) {
                if hook.file_type().is_ok_and(|kind| kind.is_symlink()) && !hook.path().is_dir() {
                    let (path, links) = resolve(&hook.path());
                    self.all.push(Setting {
                        role,
                        entry: None,
                        path,
                        links,
                        has_credentials: false,
                    });
                }
            }
        }
        self.all.push(Setting {
            role,
            entry: is_entry.then(|| named.to_owned()),
            has_credentials: role == Role::Configuration && super::masked_at(&path).is_some(),
            path,
            links,
        });
    }
}

/// Resolves an absolute path, which need not exist. Also returns the links that it has followed.
pub(super) fn resolve(path: &Path) -> (PathBuf, Vec<PathBuf>) {
    fn follow(resolved: &mut PathBuf, path: &Path, links: &mut Vec<PathBuf>) {
        for component in path.components() {
            if component == Component::ParentDir {
                resolved.pop();
            } else if component != Component::CurDir {
                resolved.push(component);
                if links.len() < LINKS_MAX
                    && let Ok(target) = resolved.read_link()
                {
                    links.push(resolved.clone());
                    resolved.pop();
                    follow(resolved, &target, links);
                }
            }
        }
    }
    let (mut resolved, mut links) = (PathBuf::new(), Vec::new());
    follow(&mut resolved, path, &mut links);
    (resolved, links)
}
