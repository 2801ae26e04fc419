//! Lists every protected path of a mount, so that a sandbox can cover them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ffi::OsString;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{
    CWD, Gid, Mode, OFlags, ResolveFlags, Uid, fchmod, fchown, mkdirat, openat, openat2,
};
use supervisor::namespaces::CoverKind;

use super::ignored::holds_dependencies;
use super::settings::{Role, Setting, resolve};
use super::stamp::{Identity, Stamp, identity};
use super::tree::{Tree, is_gone};
use super::{Protection, names};
use crate::git::repository::INDEX_BYTES_MAX;

/// The protected paths of a mount at one moment.
#[derive(Default)]
pub(crate) struct Survey {
    /// A directory precedes its entries.
    pub covers: BTreeMap<PathBuf, CoverKind>,
    /// The paths that are named like `.env` files and cannot be read.
    pub secrets: Vec<PathBuf>,
    pub(super) secret_versions: HashSet<Version>,
    /// The hooks and settings that exist.
    pub(super) settings: BTreeMap<Place, FoundSetting>,
    /// The paths at which git would obey a new file.
    pub(super) absent_settings: BTreeSet<PathBuf>,
}

/// A directory and a name in it. Moving the directory does not change it, and neither does replacing the file.
pub(super) type Place = (Identity, OsString);
/// A file and its modification time, because the inode of a deleted file is soon reused.
pub(super) type Version = (Identity, i64, i64);

pub(super) fn version(metadata: &Metadata) -> Version {
    (identity(metadata), metadata.mtime(), metadata.mtime_nsec())
}

pub(super) struct FoundSetting {
    pub path: PathBuf,
    pub role: Role,
    /// Whether it is an entry of a git directory.
    pub is_entry: bool,
}

/// The covers that one project's ignore rules call for.
#[derive(Default)]
struct IgnoredPaths {
    covers: Vec<(PathBuf, CoverKind)>,
    stamps: Vec<Stamp>,
}

/// Surveys one mount repeatedly.
pub(crate) struct Surveyor {
    pub(super) protection: Protection,
    pub(super) tree: Tree,
    ignored: HashMap<OsString, IgnoredPaths>,
    /// All names of each `.env` file that has several, and the number of its links when they were searched.
    hard_links: HashMap<Identity, (u64, Vec<PathBuf>)>,
    /// Whether git tracks a `.env` file, as of a state of its index.
    tracked: HashMap<PathBuf, (Stamp, bool)>,
}

impl Surveyor {
    pub fn new(protection: Protection) -> Self {
        Self {
            tree: Tree::new(protection.root.clone()),
            protection,
            ignored: HashMap::new(),
            hard_links: HashMap::new(),
            tracked: HashMap::new(),
        }
    }

    pub fn survey(&mut self) -> io::Result<Survey> {
        let mut survey = Survey::default();
        if self.protection.is_allowed(&self.protection.root) {
            return Ok(survey);
        }
        self.tree.refresh()?;
        let protection = &self.protection;
        let mut linked = HashMap::new();
        for (directory, findings) in &self.tree.findings {
            if findings.is_unlisted && !protection.is_allowed(directory) {
                survey.cover(directory, CoverKind::Unreadable);
            }
            for name in &findings.secrets {
                linked.extend(survey.add_secret(protection, directory.join(name)));
            }
            for name in &findings.dot_gits {
                let pointer = directory.join(name);
                let is_directory = pointer.symlink_metadata().is_ok_and(|found| found.is_dir());
                if protection.mount.is_writable && !is_directory && !protection.is_allowed(&pointer)
                {
                    survey.cover(&pointer, CoverKind::ReadOnly);
                }
            }
            // The settings of a working tree include those of its `.git`.
            let has_tree = directory.ends_with(".git") && *directory != protection.root;
            if !findings.dot_gits.is_empty() || (findings.is_git_directory && !has_tree) {
                survey.add_repository(protection, directory);
            }
        }
        for top in protection.root.ancestors().skip(1) {
            survey.add_repository(protection, top);
        }
        self.add_hard_links(&mut survey, linked);
        self.add_ignored(&mut survey)?;
        survey.remove_needless_covers();
        self.tracked
            .retain(|path, _| survey.covers.contains_key(path));
        Ok(survey)
    }

    /// Whether the index of a working tree seems to have a file. Searching it is much faster than decoding it.
    pub fn is_tracked(&mut self, file: &Path, tree: &Path, git_directory: &Path) -> bool {
        if let Some((stamp, is_tracked)) = self.tracked.get(file)
            && stamp.is_current()
        {
            return *is_tracked;
        }
        let index = git_directory.join("index");
        let stamp = Stamp::of(index.clone());
        let name = file.strip_prefix(tree).unwrap_or(file).as_os_str();
        let entry = [name.as_encoded_bytes(), &[0]].concat();
        let is_small = |found: Metadata| found.is_file() && found.len() <= INDEX_BYTES_MAX;
        let is_tracked = index.metadata().is_ok_and(is_small)
            && std::fs::read(&index).is_ok_and(|bytes| {
                // The length of the name precedes it, and rules out a file in a subdirectory.
                let mut starts = memchr::memmem::find_iter(&bytes, &entry);
                starts.any(|start| start > 0 && usize::from(bytes[start - 1]) == name.len() % 256)
            });
        self.tracked.insert(file.to_owned(), (stamp, is_tracked));
        is_tracked
    }

    /// `linked` has the number of links of each `.env` file with more than one.
    fn add_hard_links(&mut self, survey: &mut Survey, linked: HashMap<Identity, u64>) {
        let is_at = |file: Identity, path: &Path| {
            let found = path.symlink_metadata();
            found.is_ok_and(|found| identity(&found) == file)
        };
        self.hard_links.retain(|file, (count, paths)| {
            linked.get(file) == Some(&*count) && paths.iter().all(|path| is_at(*file, path))
        });
        for (file, count) in linked {
            let (_, paths) = self.hard_links.entry(file).or_insert_with(|| {
                let listings = self.tree.paths().flat_map(|path| path.read_dir());
                let entries = listings.flatten().flatten();
                let candidates = entries.filter(|entry| entry.ino() == file.1);
                let paths = candidates.map(|entry| entry.path());
                (count, paths.filter(|path| is_at(file, path)).collect())
            });
            for path in paths.iter() {
                if !self.protection.is_allowed(path) {
                    survey.cover(path, CoverKind::Unreadable);
                }
            }
        }
    }

    fn add_ignored(&mut self, survey: &mut Survey) -> io::Result<()> {
        let changed = std::mem::take(&mut self.tree.changed_tops);
        if !self.protection.mount.holds_projects() {
            return Ok(());
        }
        self.ignored.retain(|name, known| {
            !changed.contains(name) && known.stamps.iter().all(Stamp::is_current)
        });
        for entry in self.protection.root.read_dir()? {
            let entry = entry?;
            let name = entry.file_name();
            if !entry.file_type()?.is_dir() || names::is_dot_git(&name) {
                continue;
            }
            let ignored = self.ignored.entry(name).or_insert_with(|| {
                // Nobody can tell what a damaged project ignores.
                list_ignored(&self.protection, &entry.path()).unwrap_or_else(|_| IgnoredPaths {
                    covers: vec![(entry.path(), CoverKind::Unreadable)],
                    stamps: vec![Stamp::of(entry.path())],
                })
            });
            for (path, kind) in &ignored.covers {
                survey.cover(path, *kind);
            }
        }
        Ok(())
    }
}

fn list_ignored(protection: &Protection, project: &Path) -> io::Result<IgnoredPaths> {
    let mut ignored = IgnoredPaths::default();
    let mut directories = vec![(project.to_owned(), protection.project_rules(project)?)];
    while let Some((directory, rules)) = directories.pop() {
        // The tree notices a new file of rules.
        let stamps = rules.stamps.iter().filter(|stamp| stamp.exists());
        ignored.stamps.extend(stamps.cloned());
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            let (name, path) = (entry.file_name(), entry.path());
            let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
            let is_dot_git = names::is_dot_git(&name);
            if !is_dot_git && protection.is_ignored(&rules, &path, is_directory) {
                // A link is no secret, and its target is judged by itself.
                if !holds_dependencies(&path) && !path.is_symlink() {
                    ignored.covers.push((path, CoverKind::Unreadable));
                }
            } else if is_dot_git || name == ".gitignore" {
                if protection.mount.is_writable && !protection.is_allowed(&path) {
                    ignored.covers.push((path, CoverKind::ReadOnly));
                }
            } else if is_directory {
                let inner = protection.cache.scopes.enter(&path, Some(&rules))?;
                directories.push((path, inner));
            }
        }
    }
    Ok(ignored)
}

impl Survey {
    fn cover(&mut self, path: &Path, kind: CoverKind) {
        let known = self.covers.entry(path.to_owned()).or_insert(kind);
        *known = kind.max(*known);
    }

    /// Keeps the directories between `path` and `anchor` in place, because `anchor` refers to it by their names.
    fn pin_way(&mut self, protection: &Protection, path: &Path, anchor: &Path) {
        for directory in path.ancestors().skip(1) {
            if anchor.starts_with(directory) || protection.root.starts_with(directory) {
                break;
            }
            self.cover(directory, CoverKind::Pinned);
        }
    }

    /// Returns the file and the number of its links, if it has several.
    fn add_secret(&mut self, protection: &Protection, path: PathBuf) -> Option<(Identity, u64)> {
        if !protection.is_secret_path(&path) {
            return None;
        }
        let metadata = match path.metadata() {
            Ok(metadata) => metadata,
            Err(error) => {
                // Its directory is closed at the moment, but a command could open it again.
                if !is_gone(&error) && !path.is_symlink() {
                    self.cover(&path, CoverKind::Unreadable);
                }
                return None;
            }
        };
        let file = protection.secret_file(&path)?;
        self.cover(&file, CoverKind::Unreadable);
        if file == path {
            self.secret_versions.insert(version(&metadata));
        } else if protection.mount.is_writable {
            let links = resolve(&path).1;
            for link in &links {
                if link.starts_with(&protection.root) {
                    self.cover(link, CoverKind::ReadOnly);
                    self.pin_way(protection, link, &path);
                }
            }
            self.pin_way(protection, &file, &path);
            if !protection.is_secret_path(&file) {
                self.pin_way(protection, &path, &file);
            }
        }
        self.secrets.push(path);
        (metadata.nlink() > 1).then(|| (identity(&metadata), metadata.nlink()))
    }

    fn add_repository(&mut self, protection: &Protection, top: &Path) {
        let settings: Vec<_> = protection.cache.settings.at(top).collect();
        for setting in settings.iter().flat_map(|settings| &settings.all) {
            let named = setting.entry.as_ref().unwrap_or(&setting.path);
            let file = &setting.path;
            // In a writable mount, the file has a cover anyway, which must hide what the host adds later.
            let may_mask = setting.has_credentials
                || (protection.mount.is_writable
                    && setting.role == Role::Configuration
                    && file.is_file());
            let is_allowed = protection.is_allowed(named) || protection.is_allowed(file);
            if may_mask && file.starts_with(&protection.root) && !is_allowed {
                self.cover(file, CoverKind::Masked);
            }
            if !protection.mount.is_writable {
                continue;
            }
            if protection.root.starts_with(named) {
                self.cover(&protection.root, CoverKind::ReadOnly);
            } else if !protection.is_allowed(named) {
                self.add_setting(protection, top, setting);
            }
        }
    }

    fn add_setting(&mut self, protection: &Protection, top: &Path, setting: &Setting) {
        let root = &protection.root;
        if let Some(entry) = &setting.entry
            && let Some(directory) = entry.parent().filter(|parent| parent.starts_with(root))
            && directory.is_dir()
        {
            if directory != root {
                self.cover(directory, CoverKind::Pinned);
            }
            let is_missing = setting.role == Role::Hooks && entry.symlink_metadata().is_err();
            if is_missing && directory.join("objects").is_dir() {
                // A cover needs something to cover. If this fails, the sweep finds new hooks.
                let _ = create_hooks_directory(directory);
            }
        }
        for path in setting.links.iter().chain([&setting.path]) {
            if !path.starts_with(root) || protection.is_allowed(path) {
                continue;
            }
            let metadata = path.symlink_metadata();
            if metadata.as_ref().is_err_and(is_gone) {
                self.absent_settings.insert(path.clone());
                continue;
            }
            self.cover(path, CoverKind::ReadOnly);
            let is_entry = setting.entry.as_ref() == Some(path);
            if !is_entry {
                self.pin_way(protection, path, top);
            }
            if let Some(parent) = path.parent().and_then(|parent| parent.metadata().ok()) {
                let name = path.file_name().unwrap_or_default().to_owned();
                let found = FoundSetting {
                    path: path.clone(),
                    role: setting.role,
                    is_entry,
                };
                self.settings.insert((identity(&parent), name), found);
            }
        }
    }

    /// Removes the covers beneath one that is at least as strict.
    fn remove_needless_covers(&mut self) {
        let mut above: Vec<(PathBuf, CoverKind)> = Vec::new();
        self.covers.retain(|path, kind| {
            above.retain(|(directory, _)| path.starts_with(directory));
            let is_needed = above.iter().all(|(_, outer)| *outer < *kind);
            if is_needed && *kind != CoverKind::Pinned {
                above.push((path.clone(), *kind));
            }
            is_needed
        });
    }
}

/// Creates an empty `hooks` with the owner and the mode of its git directory.
fn create_hooks_directory(git_directory: &Path) -> io::Result<()> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let rules = ResolveFlags::NO_SYMLINKS;
    let parent = openat2(CWD, git_directory, flags, Mode::empty(), rules)?;
    let like = rustix::fs::fstat(&parent)?;
    mkdirat(&parent, "hooks", Mode::RWXU)?;
    let hooks = openat(&parent, "hooks", flags, Mode::empty())?;
    fchmod(&hooks, Mode::from_raw_mode(like.st_mode))?;
    let (user, group) = (Uid::from_raw(like.st_uid), Gid::from_raw(like.st_gid));
    Ok(fchown(&hooks, Some(user), Some(group))?)
}
