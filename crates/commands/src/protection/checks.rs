//! Judges one path by the directories above it, and by the links that `links` has found.

use std::fs::{File, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::names::{self, GIT_MARKERS};
use super::settings::{Role, resolve};
use super::stamp::identity;
use super::{Denial, Protection, Reason, credentials};

/// Maximum number of entries that are searched before a directory is moved. A larger one is refused.
const SEARCHED_ENTRIES_MAX: usize = 100_000;

impl Protection {
    /// Whether a path is a protected `.env` file, or a link with such a name.
    pub fn is_secret(&self, path: &Path) -> bool {
        self.secret_file(path).is_some()
    }

    /// Whether listings omit an entry. A `.env` file is listed even if it is ignored.
    pub fn is_omitted(&self, path: &Path, is_directory: bool) -> bool {
        let is_in_dependencies = || self.check_visible(path, is_directory).is_ok();
        match self.ignored_ancestor(path, is_directory, false) {
            Ok(None) => false,
            Ok(Some(ignored)) if ignored == path => !self.is_secret(path),
            _ => !is_in_dependencies(),
        }
    }

    /// Checks that a path is not ignored by its project.
    ///
    /// # Errors
    /// It is, or the project's rules cannot be read.
    pub fn check_visible(&self, path: &Path, is_directory: bool) -> Result<(), Denial> {
        match self.ignored_ancestor(path, is_directory, true) {
            Ok(None) => Ok(()),
            Ok(Some(ignored)) if ignored == path && self.is_secret(path) => Ok(()),
            Err(_) if self.is_allowed(path) => Ok(()),
            _ => Err(self.denial(path, Reason::Ignored)),
        }
    }

    /// Checks that the contents of a visible file may be read.
    ///
    /// # Errors
    /// It is a `.env` file, possibly under another name.
    pub fn check_read(&self, path: &Path, metadata: &Metadata) -> Result<(), Denial> {
        if self.is_secret_path(path) && metadata.is_file() {
            return Err(self.denial(path, Reason::Secret));
        }
        let is_same = |secret: &PathBuf| {
            let found = secret.metadata();
            found.is_ok_and(|found| identity(&found) == identity(metadata))
                && self.is_secret(secret)
        };
        let has_hard_links = metadata.is_file() && metadata.nlink() > 1;
        match self
            .linked_secrets(has_hard_links)
            .into_iter()
            .find(is_same)
        {
            Some(secret) => Err(self.denial(&secret, Reason::Secret)),
            None => Ok(()),
        }
    }

    /// What code reads instead of `file`, which is at `path`, if that is a setting of git with credentials.
    pub fn masked_settings(&self, path: &Path, file: &File) -> Option<Vec<u8>> {
        if self.is_allowed(path) || !credentials::may_be_configuration(file) {
            return None;
        }
        let tops = path.ancestors().skip(1);
        let mut repositories = tops.flat_map(|top| self.cache.settings.at(top));
        let is_setting = repositories.any(|settings| {
            let mut all = settings.all.iter();
            all.any(|setting| {
                setting.role == Role::Configuration
                    && !setting
                        .entry
                        .as_ref()
                        .is_some_and(|entry| self.is_allowed(entry))
                    && starts_with(path, &setting.path)
                    && starts_with(&setting.path, path)
            })
        });
        is_setting.then(|| credentials::masked(file)).flatten()
    }

    /// Checks that a path may be created, or its contents or status changed.
    ///
    /// # Errors
    /// It is protected.
    pub fn check_write(&self, path: &Path, is_directory: bool) -> Result<(), Denial> {
        if self.is_allowed(path) && !self.is_secret_path(path) {
            return Ok(());
        }
        self.check_visible(path, is_directory)?;
        let metadata = path.symlink_metadata().ok();
        if self.is_secret_path(path) && !is_directory {
            return Err(self.denial(path, Reason::Secret));
        }
        if let Some(metadata) = &metadata {
            self.check_read(path, metadata)?;
        }
        let name = path.file_name().unwrap_or_default();
        let is_in_git = self.relative(path).iter().any(names::is_dot_git);
        if self.mount.holds_projects() && (is_in_git || names::fold(name) == ".gitignore") {
            return Err(self.denial(path, Reason::IgnoreRules));
        }
        let is_pointer = names::is_dot_git(name) && !path.is_dir();
        if is_pointer || (metadata.is_none() && is_decisive_marker(path)) {
            return Err(self.denial(path, Reason::Git));
        }
        match self.setting_at(path, |setting| starts_with(path, setting)) {
            Some(setting) => Err(self.denial(&setting, Reason::Git)),
            None => Ok(()),
        }
    }

    /// Checks that a name may be deleted, moved away or replaced.
    ///
    /// # Errors
    /// It is protected, or it is on the way to something that is.
    pub fn check_name(&self, path: &Path, is_directory: bool) -> Result<(), Denial> {
        self.check_write(path, is_directory)?;
        if self.is_allowed(path) {
            return Ok(());
        }
        if names::is_git_directory(path) || is_decisive_marker(path) {
            return Err(self.denial(path, Reason::Git));
        }
        if let Some(setting) = self.setting_at(path, |setting| starts_with(setting, path)) {
            return Err(self.denial(&setting, Reason::Git));
        }
        // A link protects its target only while the whole way to it stays in place.
        let leads_here = |secret: &PathBuf| {
            let (file, links) = resolve(secret);
            let mut way = links.iter().chain([&file]);
            way.any(|step| step.starts_with(path))
                && !self.is_secret_path(&file)
                && self.is_secret(secret)
        };
        match self.linked_secrets(false).into_iter().find(leads_here) {
            Some(secret) => Err(self.denial(&secret, Reason::Secret)),
            None => Ok(()),
        }
    }

    /// Checks a rename.
    ///
    /// # Errors
    /// One of the names is protected, or a protected file would become readable.
    pub fn check_move(&self, from: &Path, to: &Path) -> Result<(), Denial> {
        let is_directory = from.symlink_metadata().is_ok_and(|found| found.is_dir());
        self.check_name(from, is_directory)?;
        self.check_name(to, is_directory)?;
        let relative = self.relative(to);
        let mut allowed = self.mount.allowed.iter();
        let may_expose = self.mount.holds_projects()
            || names::is_in_packages(relative)
            || allowed.any(|named| named.starts_with(relative) || relative.starts_with(named));
        if is_directory && may_expose && self.holds_unreadable(from) {
            return Err(self.denial(from, Reason::Contents));
        }
        Ok(())
    }

    fn holds_unreadable(&self, top: &Path) -> bool {
        if self.is_allowed(top) || names::is_in_packages(self.relative(top)) {
            return false;
        }
        let (mut directories, mut count) = (vec![top.to_owned()], 0);
        while let Some(directory) = directories.pop() {
            let Ok(entries) = directory.read_dir() else {
                return true;
            };
            for entry in entries.flatten() {
                let path = entry.path();
                let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
                count += 1;
                if count > SEARCHED_ENTRIES_MAX
                    || self.is_secret(&path)
                    || self.check_visible(&path, is_directory).is_err()
                {
                    return true;
                }
                directories.extend(is_directory.then_some(path));
            }
        }
        false
    }

    fn linked_secrets(&self, includes_files: bool) -> Vec<PathBuf> {
        match self.is_allowed(&self.root) {
            true => Vec::new(),
            false => self.cache.links.secrets(&self.root, includes_files),
        }
    }

    /// A protected hook or setting of the repositories around `path` that `is_affected`, or to which such a link leads.
    fn setting_at(&self, path: &Path, is_affected: impl Fn(&Path) -> bool) -> Option<PathBuf> {
        for top in path.ancestors().skip(1) {
            for settings in self.cache.settings.at(top) {
                for setting in &settings.all {
                    let named = setting.entry.as_ref().unwrap_or(&setting.path);
                    let mut paths = setting.links.iter().chain([&setting.path]);
                    let found = paths.find(|protected| is_affected(protected));
                    // The mount cannot name a path outside it.
                    let is_allowed = |found: &Path| {
                        self.is_allowed(found)
                            || (named.starts_with(&self.root) && self.is_allowed(named))
                    };
                    if let Some(found) = found.filter(|found| !is_allowed(found)) {
                        return Some(found.clone());
                    }
                }
            }
        }
        None
    }
}

/// Like [`Path::starts_with`], for any spelling.
fn starts_with(path: &Path, base: &Path) -> bool {
    let mut parts = path.iter();
    base.iter().all(|expected| {
        let part = parts.next();
        part.is_some_and(|part| part == expected || names::fold(part) == names::fold(expected))
    })
}

/// Whether creating or deleting this entry decides if git accepts its directory as a repository.
fn is_decisive_marker(path: &Path) -> bool {
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
        return false;
    };
    let name = names::fold(name);
    let has_other = |marker: &str| {
        !marker.eq_ignore_ascii_case(&name) && directory.join(marker).symlink_metadata().is_ok()
    };
    (GIT_MARKERS.contains(&name.as_str()) || name == "commondir")
        && names::has_git_markers(|marker| marker.eq_ignore_ascii_case(&name) || has_other(marker))
        && !names::has_git_markers(has_other)
}
