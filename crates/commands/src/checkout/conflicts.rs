//! Finds the files that a run has changed although the processes of a live checkout have changed or locked them.

use std::collections::HashSet;

use rustix::fs::FileType;
use rustix::process::{FlockType, fcntl_getlk};

use super::CheckoutError;
use super::directory::Directory;
use super::index::{Children, Indexed};
use super::tree::{DEPTH_MAX, Entry, EntryKind, FileEntry};
use super::update::Updater;

/// Maximum number of conflicts that are named.
pub(super) const CONFLICTS_MAX: usize = 8;
/// SQLite keeps the latest transactions of a database in a file with this suffix, so the two count as one.
const LOG_SUFFIX: &str = "-wal";

/// One directory as the run has seen it, and as the processes have left it.
#[derive(Clone, Copy)]
pub(super) struct Versions<'a> {
    pub seen: Option<&'a Children>,
    pub current: Option<&'a Children>,
}

impl<'a> Versions<'a> {
    fn of(self, name: &str) -> (Option<&'a Indexed>, Option<&'a Indexed>) {
        (stored(self.seen, name), stored(self.current, name))
    }

    fn below(self, name: &str) -> Self {
        let (seen, current) = self.of(name);
        Self {
            seen: children(seen),
            current: children(current),
        }
    }

    /// Whether the processes have changed a name, or anything below it.
    pub fn differ(self, name: &str) -> bool {
        match self.of(name) {
            (None, None) => false,
            (Some(Indexed::File(seen)), Some(Indexed::File(current))) => seen.tag != current.tag,
            (Some(Indexed::Symlink { target }), Some(Indexed::Symlink { target: current })) => {
                target != current
            }
            (Some(Indexed::Directory(seen)), Some(Indexed::Directory(current))) => {
                let is_new = |name: &&String| !seen.children.contains_key(*name);
                let new_names = current.children.keys().filter(is_new);
                let mut names = seen.children.keys().chain(new_names);
                names.any(|child| self.below(name).differ(child))
            }
            _ => true,
        }
    }

    /// Whether removing a name would undo a write. An update spares the files that the run has not seen.
    fn loses_writes(self, name: &str) -> bool {
        match self.of(name) {
            (None, _) | (_, None) => false,
            (Some(Indexed::Directory(seen)), Some(Indexed::Directory(_))) => {
                let mut names = seen.children.keys();
                names.any(|child| self.below(name).loses_writes(child))
            }
            _ => self.differ(name),
        }
    }
}

fn stored<'a>(children: Option<&'a Children>, name: &str) -> Option<&'a Indexed> {
    let known = children?.get(name);
    known.filter(|known| !matches!(known, Indexed::Absent | Indexed::Cache))
}

fn children(known: Option<&Indexed>) -> Option<&Children> {
    match known? {
        Indexed::Directory(directory) => Some(&directory.children),
        _ => None,
    }
}

/// Turns a path in a checkout into the one that commands see.
pub(super) fn guest_path(names: &[&str]) -> String {
    match names {
        [super::HOME, rest @ ..] => [&[crate::sandbox::HOME], rest].concat().join("/"),
        _ => format!("/{}", names.join("/")),
    }
}

/// Walks a run's changes without writing them.
pub(super) struct Finder<'u, 'a, 'j> {
    pub updater: &'u mut Updater<'a, 'j>,
    /// The names that lead to the current directory.
    pub path: Vec<&'a str>,
    pub conflicts: Vec<String>,
}

impl<'a> Finder<'_, 'a, '_> {
    /// `directory` is `None` if the disk has none at this path.
    pub fn children(
        &mut self,
        directory: Option<&Directory>,
        versions: Versions<'_>,
        is_complete: bool,
    ) -> Result<(), CheckoutError> {
        let depth = self.path.len();
        if depth > DEPTH_MAX + 1 {
            return Err(CheckoutError::TooDeep);
        }
        let mut listed = HashSet::new();
        while let Some(entry) = self.updater.next_entry(depth)? {
            listed.insert(entry.name.as_str());
            if self.is_conflict(directory, versions, entry)? {
                self.add(&entry.name);
            }
        }
        let seen = versions.seen.filter(|_| is_complete);
        for name in seen.into_iter().flat_map(Children::keys) {
            if !listed.contains(name.as_str()) && versions.loses_writes(name) {
                self.add(name);
            }
        }
        Ok(())
    }

    fn is_conflict(
        &mut self,
        parent: Option<&Directory>,
        versions: Versions<'_>,
        entry: &'a Entry,
    ) -> Result<bool, CheckoutError> {
        let name = entry.name.as_str();
        match &entry.kind {
            EntryKind::Unchanged {} | EntryKind::Removed {} => Ok(false),
            EntryKind::Directory { is_complete, .. } => {
                let directory = parent.and_then(|parent| open_directory(parent, name));
                self.path.push(name);
                self.children(directory.as_ref(), versions.below(name), *is_complete)?;
                self.path.pop();
                let (_, current) = versions.of(name);
                Ok(current.is_some() && children(current).is_none() && versions.differ(name))
            }
            EntryKind::File(file) => self.is_file_conflict(parent, versions, name, file),
            EntryKind::HardLink { .. } | EntryKind::Symlink { .. } => Ok(versions.differ(name)),
        }
    }

    fn is_file_conflict(
        &mut self,
        parent: Option<&Directory>,
        versions: Versions<'_>,
        name: &str,
        file: &FileEntry,
    ) -> Result<bool, CheckoutError> {
        let database = name.strip_suffix(LOG_SUFFIX).unwrap_or(name);
        let is_contested = versions.differ(database)
            || versions.differ(&format!("{database}{LOG_SUFFIX}"))
            || (stored(versions.current, database).is_some()
                && parent.is_some_and(|parent| is_locked(parent, database)));
        match versions.of(name) {
            // A change of its mode or its name leaves the contents alone.
            (Some(Indexed::File(seen)), _) if is_contested => {
                Ok(!self.updater.keeps_contents(file, seen)?)
            }
            _ => Ok(is_contested),
        }
    }

    fn add(&mut self, name: &str) {
        if self.conflicts.len() < CONFLICTS_MAX {
            let names = [self.path.as_slice(), &[name]].concat();
            self.conflicts.push(guest_path(&names));
        }
    }
}

fn open_directory(parent: &Directory, name: &str) -> Option<Directory> {
    let status = parent.status(name).ok()??;
    let is_directory = status.kind == FileType::Directory;
    is_directory.then(|| parent.open_directory(name, status.mode).ok())?
}

/// A process with a record lock, such as an open SQLite database, relies on nobody else writing the file.
fn is_locked(parent: &Directory, name: &str) -> bool {
    let status = parent.status(name).ok().flatten();
    status
        .filter(|status| status.kind == FileType::RegularFile)
        .and_then(|status| parent.open_file(name, status.mode).ok())
        .is_some_and(|file| {
            matches!(
                fcntl_getlk(&file, &FlockType::WriteLock.into()),
                Ok(Some(_))
            )
        })
}
