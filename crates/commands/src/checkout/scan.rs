//! Finds what a command has changed in a checkout, and stores the new contents. The checkout is not trusted.

use std::collections::HashMap;
use std::ffi::CString;
use std::sync::atomic::AtomicBool;

use rustix::fs::FileType;

use super::contents::{PackWriter, read_data};
use super::directory::Directory;
use super::index::{Children, Indexed, IndexedDirectory, IndexedFile, Status};
use super::tree::{DEPTH_MAX, ENTRIES_MAX, Entry, EntryKind, FILE_BYTES_MAX, FileEntry, Tree};
use super::{Changes, CheckoutError, CheckoutSettings, HOME, Job, check_cancelled};

/// Maximum number of omitted files that are named.
const NAMED_OMISSIONS_MAX: usize = 10;
/// A cache with more names than this is dropped, because measuring it would slow down every command.
const CACHE_ENTRIES_MAX: usize = 1_000_000;

struct Scanner<'a> {
    settings: &'a CheckoutSettings,
    cancelled: &'a AtomicBool,
    started_ns: i128,
    packs: PackWriter<'a>,
    changes: Changes,
    /// The path of the current directory, relative to the root of the file system that the command saw.
    path: String,
    /// The link group and the index entry of each changed file that has several names, by inode.
    link_groups: HashMap<u64, (u64, IndexedFile)>,
    entry_count: usize,
    stored_bytes: u64,
    disk_bytes: u64,
}

/// Compares the checkout in `root` with `index`, and updates the index. Also returns the checkout's size on disk.
pub(super) fn scan(
    job: &mut Job<'_>,
    root: &Directory,
    index: &mut Children,
    started_ns: i128,
) -> Result<(Changes, u64), CheckoutError> {
    let mut scanner = Scanner {
        settings: job.settings,
        cancelled: job.cancelled,
        started_ns,
        packs: PackWriter::new(&mut *job.packs),
        changes: Changes::default(),
        path: String::new(),
        link_groups: HashMap::new(),
        entry_count: 0,
        stored_bytes: 0,
        disk_bytes: 0,
    };
    for (name, known) in index {
        scanner.entry(root, name, 0, known)?;
    }
    let tree = Tree {
        packs: scanner.packs.finish()?,
        entries: scanner.changes.tree.entries,
    };
    let changes = Changes {
        tree,
        ..scanner.changes
    };
    Ok((changes, scanner.disk_bytes))
}

impl Scanner<'_> {
    fn entry(
        &mut self,
        parent: &Directory,
        name: &str,
        depth: usize,
        known: &mut Indexed,
    ) -> Result<(), CheckoutError> {
        check_cancelled(self.cancelled)?;
        let is_tracked = !matches!(known, Indexed::Absent | Indexed::Cache);
        let Some(status) = parent.status(name)? else {
            self.forget(name, depth, known);
            return Ok(());
        };
        self.count_entry()?;
        if depth > DEPTH_MAX {
            return Err(CheckoutError::TooDeep);
        }
        self.disk_bytes += status.disk_bytes;
        match status.kind {
            FileType::Directory
                if !is_tracked && self.settings.caches.iter().any(|it| it == name) =>
            {
                *known = self.cache(parent, name, status)?;
            }
            FileType::Directory => {
                let mut indexed = match std::mem::take(known) {
                    Indexed::Directory(indexed) => indexed,
                    _ => IndexedDirectory::default(),
                };
                self.directory(parent, name, depth, status, &mut indexed)?;
                *known = Indexed::Directory(indexed);
            }
            FileType::RegularFile => match known {
                Indexed::File(file) if status.is_unchanged_since(&file.status, self.started_ns) => {
                }
                Indexed::File(file) => {
                    *file = self.file(parent, name, depth, status, Some(file))?
                }
                _ => *known = Indexed::File(self.file(parent, name, depth, status, None)?),
            },
            FileType::Symlink => match parent.read_link(name)?.into_string() {
                Ok(found) if matches!(known, Indexed::Symlink { target } if *target == found) => {}
                Ok(target) => {
                    *known = Indexed::Symlink {
                        target: target.clone(),
                    };
                    self.push(name, depth, EntryKind::Symlink { target });
                }
                Err(_) => {
                    parent.remove(name)?;
                    self.omit(name, "its target is not UTF-8");
                    self.forget(name, depth, known);
                }
            },
            _ => {
                parent.remove(name)?;
                self.omit(name, "it is a pipe, a socket or a device");
                self.forget(name, depth, known);
            }
        }
        Ok(())
    }

    fn directory(
        &mut self,
        parent: &Directory,
        name: &str,
        depth: usize,
        status: Status,
        indexed: &mut IndexedDirectory,
    ) -> Result<(), CheckoutError> {
        let directory = parent.open_directory(name, status.mode)?;
        let parent_path_bytes = self.path.len();
        if depth == 0 && name == HOME {
            self.path.push_str(crate::sandbox::HOME);
        } else {
            self.path.extend(["/", name]);
        }
        let kind = EntryKind::Directory {
            mode: status.mode,
            is_complete: false,
        };
        self.push(name, depth, kind);
        let entries_before = self.changes.tree.entries.len();
        let listed = indexed.listed.replace(status);
        if !listed.is_some_and(|listed| status.is_unchanged_since(&listed, self.started_ns)) {
            let names = directory.names(ENTRIES_MAX + 1)?;
            self.add_names(&directory, names, &mut indexed.children)?;
        }
        for (name, child) in &mut indexed.children {
            self.entry(&directory, name, depth + 1, child)?;
        }
        indexed
            .children
            .retain(|_, child| !matches!(child, Indexed::Absent));
        let has_same_mode = indexed.mode.replace(status.mode) == Some(status.mode);
        if has_same_mode && self.changes.tree.entries.len() == entries_before {
            self.changes.tree.entries.pop();
        }
        self.path.truncate(parent_path_bytes);
        Ok(())
    }

    fn add_names(
        &mut self,
        directory: &Directory,
        names: Vec<CString>,
        children: &mut Children,
    ) -> Result<(), CheckoutError> {
        if names.len() > ENTRIES_MAX {
            return Err(CheckoutError::TooManyFiles);
        }
        for name in names {
            match name.into_string() {
                Ok(name) => {
                    children.entry(name).or_default();
                }
                Err(error) => {
                    let name = error.into_cstring();
                    self.count_entry()?;
                    directory.remove(&name)?;
                    self.omit(&name.to_string_lossy(), "its name is not UTF-8");
                }
            }
        }
        Ok(())
    }

    /// Records a file that is new or whose status has changed. Its contents are stored only if they differ.
    fn file(
        &mut self,
        parent: &Directory,
        name: &str,
        depth: usize,
        status: Status,
        known: Option<&IndexedFile>,
    ) -> Result<IndexedFile, CheckoutError> {
        if let Some((group, indexed)) = self.link_groups.get(&status.inode).cloned() {
            self.push(name, depth, EntryKind::HardLink { group });
            return Ok(indexed);
        }
        if status.size > FILE_BYTES_MAX {
            return Err(self.settings.too_large());
        }
        let file = parent.open_file(name, status.mode)?;
        // A file that has left its hard links needs contents of its own in the workspace, even if they are equal.
        let candidate = known.filter(|known| {
            known.status.size == status.size
                && (known.status.inode == status.inode || !known.status.has_other_names)
        });
        let mut same = None;
        if let Some(known) = candidate
            && read_data(&file, status.size, |_, _| check_cancelled(self.cancelled))? == known.tag
        {
            same = Some(known);
        }
        let mut extents = Vec::new();
        let tag = match same {
            Some(known) => known.tag.clone(),
            None => read_data(&file, status.size, |start, bytes| {
                check_cancelled(self.cancelled)?;
                self.stored_bytes += bytes.len() as u64;
                if self.stored_bytes > self.settings.workspace_bytes_max {
                    return Err(self.settings.too_large());
                }
                Ok(self.packs.write(start, bytes, &mut extents)?)
            })?,
        };
        let indexed = IndexedFile {
            // Opening an unreadable file changes its status.
            status: parent.status(name)?.unwrap_or(status),
            tag,
        };
        let link_group = status
            .has_other_names
            .then_some(self.link_groups.len() as u64);
        self.link_groups
            .extend(link_group.map(|group| (status.inode, (group, indexed.clone()))));
        let attributes = |status: &Status| (status.mode, status.modified_ms);
        if link_group.is_some()
            || same.is_none_or(|known| attributes(&known.status) != attributes(&status))
        {
            let entry = FileEntry {
                mode: status.mode,
                modified_ms: status.modified_ms,
                size: status.size,
                tag: Some(indexed.tag.clone()),
                extents: same.is_none().then_some(extents),
                link_group,
            };
            self.push(name, depth, EntryKind::File(entry));
        }
        Ok(indexed)
    }

    /// Measures a cache, or removes it if it is too large or too deep to measure.
    fn cache(
        &mut self,
        parent: &Directory,
        name: &str,
        status: Status,
    ) -> Result<Indexed, CheckoutError> {
        let mut entries_left = CACHE_ENTRIES_MAX;
        let directory = parent.open_directory(name, status.mode)?;
        match self.measure(&directory, 0, &mut entries_left) {
            Ok(bytes) => {
                self.disk_bytes += bytes;
                Ok(Indexed::Cache)
            }
            Err(CheckoutError::TooDeep | CheckoutError::TooManyFiles) => {
                drop(directory);
                parent.remove(name)?;
                Ok(Indexed::Absent)
            }
            Err(error) => Err(error),
        }
    }

    fn measure(
        &self,
        directory: &Directory,
        depth: usize,
        entries_left: &mut usize,
    ) -> Result<u64, CheckoutError> {
        check_cancelled(self.cancelled)?;
        if depth > DEPTH_MAX {
            return Err(CheckoutError::TooDeep);
        }
        let names = directory.names(*entries_left + 1)?;
        *entries_left = entries_left
            .checked_sub(names.len())
            .ok_or(CheckoutError::TooManyFiles)?;
        let mut bytes = 0;
        for name in &names {
            let Some(status) = directory.status(name)? else {
                continue;
            };
            bytes += status.disk_bytes;
            if status.kind == FileType::Directory {
                bytes += self.measure(
                    &directory.open_directory(name, status.mode)?,
                    depth + 1,
                    entries_left,
                )?;
            }
        }
        Ok(bytes)
    }

    fn count_entry(&mut self) -> Result<(), CheckoutError> {
        self.entry_count += 1;
        match self.entry_count > ENTRIES_MAX {
            true => Err(CheckoutError::TooManyFiles),
            false => Ok(()),
        }
    }

    /// Records that a name no longer exists.
    fn forget(&mut self, name: &str, depth: usize, known: &mut Indexed) {
        if !matches!(std::mem::take(known), Indexed::Absent | Indexed::Cache) {
            self.push(name, depth, EntryKind::Removed {});
        }
    }

    fn omit(&mut self, name: &str, reason: &str) {
        self.changes.omitted_count += 1;
        if self.changes.omitted.len() < NAMED_OMISSIONS_MAX {
            let path = format!("{}/{name}", self.path);
            self.changes.omitted.push(format!("{path:?} ({reason})"));
        }
    }

    fn push(&mut self, name: &str, depth: usize, kind: EntryKind) {
        let name = name.to_owned();
        self.changes.tree.entries.push(Entry { depth, name, kind });
    }
}
