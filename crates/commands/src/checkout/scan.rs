//! Finds what a command has changed in a checkout, and stores the new contents. The checkout is not trusted.

use std::collections::{HashMap, HashSet};
use std::ffi::CString;
use std::sync::Arc;

use rustix::fs::FileType;

use super::contents::tag_of;
use super::directory::Directory;
use super::index::{Children, Indexed, IndexedDirectory, IndexedFile, Status};
use super::live::MappedFiles;
use super::pack_writer::{Location, PackWriter};
use super::tree::{
    DEPTH_MAX, ENTRIES_MAX, Entry, EntryKind, FILE_BYTES_MAX, FileEntry, Replaced, Tree,
};
use super::{Changes, CheckoutError, DOWNLOADS, HOME, Job};

/// Maximum number of omitted files that are named.
const NAMED_OMISSIONS_MAX: usize = 10;
/// A cache with more names than this is dropped, because measuring it would slow down every command.
const CACHE_ENTRIES_MAX: usize = 1_000_000;

/// The traces of processes that have outlived an earlier scan.
#[derive(Clone, Copy, Default)]
pub(super) struct Inhabitants<'a> {
    /// Files whose status does not show every write.
    pub mapped: &'a [&'a MappedFiles],
    /// The paths that carry the sandbox's mounts. `None` once its processes are dead.
    pub mount_points: Option<&'a [String]>,
}

struct Scanner<'a, 'j> {
    inhabitants: Inhabitants<'a>,
    /// The number of names that were left in place without entering the index.
    skipped_count: usize,
    job: &'a mut Job<'j>,
    started_ns: i128,
    packs: PackWriter,
    /// The new contents of each entry, by the entry's index.
    locations: Vec<(usize, Location)>,
    changes: Changes,
    /// The path of the current directory, relative to the root of the file system that the command saw.
    path: String,
    /// The link group and the index entry of each changed file that has several names, by inode.
    link_groups: HashMap<u64, (u64, IndexedFile)>,
    /// The paths under which those files have been reported.
    linked_paths: HashSet<String>,
    entry_count: usize,
    disk_bytes: u64,
}

/// Compares the checkout in `root` with `index`, and updates the index. Also returns the checkout's size on disk.
pub(super) fn scan(
    job: &mut Job<'_>,
    root: &Directory,
    index: &mut Children,
    started_ns: i128,
    inhabitants: Inhabitants<'_>,
) -> Result<(Changes, u64), CheckoutError> {
    let mut scanner = Scanner {
        inhabitants,
        skipped_count: 0,
        job,
        started_ns,
        packs: PackWriter::default(),
        locations: Vec::new(),
        changes: Changes::default(),
        path: String::new(),
        link_groups: HashMap::new(),
        linked_paths: HashSet::new(),
        entry_count: 0,
        disk_bytes: 0,
    };
    scanner.measure_downloads(root)?;
    scanner.packs.add_earlier_files(index);
    for (name, known) in index.iter_mut() {
        scanner.entry(root, name, 0, known)?;
    }
    if !scanner.link_groups.is_empty() {
        scanner.report_other_names(index, 0);
    }
    scanner.packs.finish(scanner.job)?;
    set_extents(&mut scanner.changes.tree, &scanner.locations);
    Ok((scanner.changes, scanner.disk_bytes))
}

fn set_extents(tree: &mut Tree, locations: &[(usize, Location)]) {
    let mut pack_indexes = HashMap::new();
    for (entry, location) in locations {
        let extents = location
            .get()
            .expect("all packs are complete")
            .iter()
            .map(|extent| {
                let pack = *pack_indexes.entry(&extent.pack).or_insert_with(|| {
                    tree.packs.push(extent.pack.to_string());
                    tree.packs.len() - 1
                });
                (extent.start, extent.length, Some(pack), extent.offset)
            });
        if let EntryKind::File(file) = &mut tree.entries[*entry].kind {
            file.extents = Some(extents.collect());
        }
    }
}

impl Scanner<'_, '_> {
    fn entry(
        &mut self,
        parent: &Directory,
        name: &str,
        depth: usize,
        known: &mut Indexed,
    ) -> Result<(), CheckoutError> {
        let entry = self.changes.tree.entries.len();
        let earlier = match known {
            Indexed::Absent | Indexed::Cache => None,
            Indexed::Directory(directory) => Some((directory.mode, 0)),
            Indexed::File(file) => Some((None, file.status.size)),
            Indexed::Symlink { .. } => Some((None, 0)),
        };
        self.compare(parent, name, depth, known)?;
        if let Some((mode, size)) = earlier.filter(|_| self.changes.tree.entries.len() > entry) {
            self.changes.replaced.push(Replaced { entry, mode, size });
        }
        Ok(())
    }

    fn compare(
        &mut self,
        parent: &Directory,
        name: &str,
        depth: usize,
        known: &mut Indexed,
    ) -> Result<(), CheckoutError> {
        self.job.check_cancelled()?;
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
            _ if self.belongs_to_sandbox(name, status, is_tracked) => {
                self.skipped_count += 1;
                self.forget(name, depth, known);
            }
            FileType::Directory if !is_tracked && self.is_cache(name) => {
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
                Indexed::File(file)
                    if status.is_unchanged_since(&file.status, self.started_ns)
                        && !self.may_be_mapped(name, status) => {}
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
                Err(_) => return Err(self.not_utf8(name, "target")),
            },
            _ => {
                parent.remove(name)?;
                self.omit(name);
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
        let parent_path_bytes = self.enter(name, depth, status.mode);
        let entries_before = self.changes.tree.entries.len();
        let listed = indexed.listed.replace(status);
        if !listed.is_some_and(|listed| status.is_unchanged_since(&listed, self.started_ns)) {
            let names = directory.names(ENTRIES_MAX + 1)?;
            self.add_names(names, &mut indexed.children)?;
        }
        let skipped_before = self.skipped_count;
        for (name, child) in &mut indexed.children {
            self.entry(&directory, name, depth + 1, child)?;
        }
        if self.skipped_count > skipped_before {
            // The last scan must find those names again, to delete them.
            indexed.listed = None;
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

    /// Reports a directory and makes it the current one. Returns the previous length of the path.
    fn enter(&mut self, name: &str, depth: usize, mode: u32) -> usize {
        let parent_path_bytes = self.path.len();
        if depth == 0 && name == HOME {
            self.path.push_str(crate::sandbox::HOME);
        } else {
            self.path.extend(["/", name]);
        }
        let kind = EntryKind::Directory {
            mode,
            is_complete: false,
        };
        self.push(name, depth, kind);
        parent_path_bytes
    }

    /// Reports the remaining names of changed files. Moving a directory changes the status of none of its files, so
    /// their names elsewhere look unchanged.
    fn report_other_names(&mut self, children: &mut Children, depth: usize) {
        for (name, child) in children {
            match child {
                Indexed::Directory(IndexedDirectory {
                    mode: Some(mode),
                    children,
                    ..
                }) => {
                    let parent_path_bytes = self.enter(name, depth, *mode);
                    let entries_before = self.changes.tree.entries.len();
                    self.report_other_names(children, depth + 1);
                    if self.changes.tree.entries.len() == entries_before {
                        self.changes.tree.entries.pop();
                    }
                    self.path.truncate(parent_path_bytes);
                }
                Indexed::File(file) => {
                    if let Some((group, indexed)) =
                        self.link_groups.get(&file.status.inode).cloned()
                        && !self.linked_paths.contains(&format!("{}/{name}", self.path))
                    {
                        self.changes.replaced.push(Replaced {
                            entry: self.changes.tree.entries.len(),
                            mode: None,
                            size: file.status.size,
                        });
                        *file = indexed;
                        self.push(name, depth, EntryKind::HardLink { group });
                    }
                }
                _ => {}
            }
        }
    }

    fn add_names(&self, names: Vec<CString>, children: &mut Children) -> Result<(), CheckoutError> {
        if names.len() > ENTRIES_MAX {
            return Err(CheckoutError::TooManyFiles);
        }
        for name in names {
            let name = name
                .into_string()
                .map_err(|error| self.not_utf8(&error.into_cstring().to_string_lossy(), "name"))?;
            children.entry(name).or_default();
        }
        Ok(())
    }

    fn not_utf8(&self, name: &str, part: &'static str) -> CheckoutError {
        let path = format!("{}/{name}", self.path);
        CheckoutError::NotUtf8 { path, part }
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
        if status.has_other_names {
            self.linked_paths.insert(format!("{}/{name}", self.path));
        }
        if let Some((group, indexed)) = self.link_groups.get(&status.inode).cloned() {
            self.push(name, depth, EntryKind::HardLink { group });
            return Ok(indexed);
        }
        if status.size > FILE_BYTES_MAX {
            return Err(self.job.settings.too_large());
        }
        let file = parent.open_file(name, status.mode)?;
        let tag = tag_of(&file, status.size, self.job.cancelled)?;
        // A file that has left its hard links needs contents of its own in the workspace, even if they are equal.
        let same = known.filter(|known| {
            known.tag == tag
                && (known.status.inode == status.inode || !known.status.has_other_names)
        });
        let location = match same {
            Some(known) => Arc::clone(&known.location),
            None => {
                let location = match self.packs.reuse(self.job, &tag, status.size) {
                    Some(location) => location,
                    None => self.packs.write(self.job, &self.path, &file, status.size)?,
                };
                self.locations
                    .push((self.changes.tree.entries.len(), Arc::clone(&location)));
                location
            }
        };
        let indexed = IndexedFile {
            // Opening an unreadable file changes its status.
            status: parent.status(name)?.unwrap_or(status),
            tag,
            location,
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
                tag: Some(indexed.tag.to_string()),
                extents: None,
                link_group,
            };
            self.push(name, depth, EntryKind::File(entry));
        }
        Ok(indexed)
    }

    /// Whether a name must stay although it cannot be committed: a socket or pipe in use, or a mount point.
    fn belongs_to_sandbox(&self, name: &str, status: Status, is_tracked: bool) -> bool {
        let Some(mount_points) = self.inhabitants.mount_points else {
            return false;
        };
        let is_path = |path: &String| {
            let rest = path.strip_prefix(self.path.as_str());
            rest.and_then(|rest| rest.strip_prefix('/')) == Some(name)
        };
        matches!(status.kind, FileType::Socket | FileType::Fifo)
            || (!is_tracked && mount_points.iter().any(is_path))
    }

    fn may_be_mapped(&self, name: &str, status: Status) -> bool {
        let mut sets = self.inhabitants.mapped.iter();
        sets.any(|mapped| mapped.may_contain(name, status.inode))
    }

    fn is_cache(&self, name: &str) -> bool {
        self.job.settings.caches.iter().any(|cache| cache == name)
            || crate::sandbox::is_tool_cache(&self.path, name)
    }

    /// Removes the download caches before they can put the next command over its disk limit.
    fn measure_downloads(&mut self, root: &Directory) -> Result<(), CheckoutError> {
        let Some(status) = root.status(DOWNLOADS)? else {
            return Ok(());
        };
        let bytes_before = self.disk_bytes;
        self.cache(root, DOWNLOADS, status)?;
        let is_mounted = self.inhabitants.mount_points.is_some();
        if !is_mounted && self.disk_bytes - bytes_before > self.job.settings.workspace_bytes_max / 2
        {
            root.remove(DOWNLOADS)?;
            self.disk_bytes = bytes_before;
        }
        Ok(())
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
        self.job.check_cancelled()?;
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

    fn omit(&mut self, name: &str) {
        self.changes.omitted_count += 1;
        if self.changes.omitted.len() < NAMED_OMISSIONS_MAX {
            let path = format!("{}/{name}", self.path);
            self.changes
                .omitted
                .push(format!("{path:?} (it is a pipe, a socket or a device)"));
        }
    }

    fn push(&mut self, name: &str, depth: usize, kind: EntryKind) {
        let name = name.to_owned();
        self.changes.tree.entries.push(Entry { depth, name, kind });
    }
}
