//! The files that the mount of the projects omits, because their project ignores them.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use super::stamp::Stamp;
use super::{Protection, names};
use crate::git::repository;
use crate::git::scope::{Scope, parse};

const SCOPES_MAX: usize = 20_000;

/// The rules of a directory, and the files that they were read from.
#[derive(Clone)]
pub(super) struct Rules {
    scope: Arc<Scope>,
    parent: Option<Arc<Scope>>,
    pub stamps: Arc<[Stamp]>,
}

#[derive(Default)]
pub(super) struct ScopeCache(Mutex<HashMap<PathBuf, Rules>>);

impl ScopeCache {
    pub fn enter(&self, directory: &Path, parent: Option<&Rules>) -> io::Result<Rules> {
        let parent = parent.map(|parent| Arc::clone(&parent.scope));
        let cached = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = cached().get(directory).cloned();
        if let Some(known) = known
            && known.parent.as_ref().map(Arc::as_ptr) == parent.as_ref().map(Arc::as_ptr)
            && known.stamps.iter().all(Stamp::is_current)
        {
            return Ok(known);
        }
        let mut files = vec![directory.join(".gitignore"), directory.join(".git")];
        if let Some(private) = repository::git_directory(directory) {
            let common = repository::common_directory(&private);
            files.extend([private.join("index"), common.join("info/exclude")]);
        }
        if parent.is_none() {
            files.extend(repository::user_file(None, "git/ignore"));
        }
        let stamps = files.into_iter().map(Stamp::of).collect();
        // Git does not follow a `.gitignore` that is a link.
        let read = |file: &Path| match file.is_symlink() {
            true => Vec::new(),
            false => parse(&repository::read_optional(file)),
        };
        let rules = Rules {
            scope: Arc::new(Scope::enter(directory, parent.clone(), true, read)?),
            parent,
            stamps,
        };
        let mut cached = cached();
        if cached.len() >= SCOPES_MAX {
            cached.clear();
        }
        cached.insert(directory.to_owned(), rules.clone());
        Ok(rules)
    }
}

impl Protection {
    /// The rules at the top of a project. It may be a directory of a larger repository, unless that one ignores it.
    pub(super) fn project_rules(&self, project: &Path) -> io::Result<Rules> {
        let is_top = |tree: &Path| tree.join(".git").exists();
        if let Some(depth) = project.ancestors().position(is_top) {
            let directories: Vec<_> = project.ancestors().take(depth + 1).collect();
            let mut rules = None;
            for directory in directories.into_iter().rev() {
                rules = Some(self.cache.scopes.enter(directory, rules.as_ref())?);
            }
            if let Some(rules) = rules.filter(|rules| !rules.scope.is_ignored) {
                return Ok(rules);
            }
        }
        self.cache.scopes.enter(project, None)
    }

    /// Whether an entry of the directory of `rules` is ignored, and neither is nor contains a path that the mount names.
    pub(super) fn is_ignored(&self, rules: &Rules, path: &Path, is_directory: bool) -> bool {
        let relative = self.relative(path);
        let mut allowed = self.mount.allowed.iter();
        !rules.scope.includes(path, is_directory)
            && !allowed.any(|named| named.starts_with(relative) || relative.starts_with(named))
    }

    /// The outermost ignored entry at or above `path`. `is_directory` describes `path` itself.
    pub(super) fn ignored_ancestor(
        &self,
        path: &Path,
        is_directory: bool,
        spares_dependencies: bool,
    ) -> io::Result<Option<PathBuf>> {
        let mut parts = self.relative(path).iter().peekable();
        let project = parts.next().filter(|_| self.mount.holds_projects());
        let Some(project) = project.filter(|_| parts.peek().is_some()) else {
            return Ok(None);
        };
        let mut current = self.root.join(project);
        let mut rules = self.project_rules(&current)?;
        while let Some(name) = parts.next() {
            current.push(name);
            let is_last = parts.peek().is_none();
            if names::is_dot_git(name) {
                break;
            }
            if self.is_ignored(&rules, &current, is_directory || !is_last) {
                let is_spared = spares_dependencies && holds_dependencies(&current);
                return Ok((!is_spared).then_some(current));
            }
            if !is_last {
                rules = self.cache.scopes.enter(&current, Some(&rules))?;
            }
        }
        Ok(None)
    }
}

/// Whether a directory holds installed packages. Agents' workspaces link to those instead of copying large ones.
pub(super) fn holds_dependencies(directory: &Path) -> bool {
    directory.ends_with("node_modules")
        || directory.ends_with(".venv")
        || directory.join("pyvenv.cfg").is_file()
}
