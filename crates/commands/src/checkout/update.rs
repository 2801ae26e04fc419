//! Brings a checkout up to date with the tree that a worker has described. The worker is not trusted.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::iter::Peekable;
use std::os::unix::fs::FileExt as _;
use std::sync::{Arc, OnceLock};
use std::{io, slice};

use bytes::Bytes;
use rustix::fs::{FileType, Mode};

use super::contents::TagHasher;
use super::directory::Directory;
use super::index::{Children, Indexed, IndexedDirectory, IndexedFile, PERMISSIONS, Status};
use super::pack_writer::{Location, PackedExtent};
use super::tree::{
    DEPTH_MAX, ENTRIES_MAX, Entry, EntryKind, Extent, FILE_BYTES_MAX, FileEntry, Tree,
};
use super::{CheckoutError, HOME, Job, TMP, WORKSPACE};
use crate::pnpm;

/// A sibling of the workspace that briefly holds an extra name for each file with hard links. The other names are
/// created from it, so that no path has to be resolved.
const LINKS_DIRECTORY: &str = "links";

pub(super) struct Updater<'a, 'j> {
    job: &'a mut Job<'j>,
    root: &'a Directory,
    entries: Peekable<slice::Iter<'a, Entry>>,
    packs: Vec<Arc<str>>,
    body: &'a Bytes,
    links: Option<Directory>,
    link_groups: HashMap<u64, IndexedFile>,
    outcome: UpdateOutcome,
    /// Processes have been running since the index was recorded, so any name may differ from it.
    is_live: bool,
}

#[derive(Default)]
pub(super) struct UpdateOutcome {
    pub written_bytes: u64,
    /// A written file says that pnpm's store is in the home directory.
    pub has_pnpm_store_in_home: bool,
}

/// Applies `tree` to the checkout in `root`.
pub(super) fn update(
    job: &mut Job<'_>,
    root: &Directory,
    index: &mut Children,
    tree: &Tree,
    body: &Bytes,
    is_live: bool,
) -> Result<UpdateOutcome, CheckoutError> {
    let is_root = |entry: &Entry| {
        [WORKSPACE, TMP, HOME].contains(&entry.name.as_str())
            && matches!(entry.kind, EntryKind::Directory { .. })
    };
    if tree.entries.iter().any(|it| it.depth == 0 && !is_root(it)) {
        return Err(CheckoutError::Malformed("it has an unknown root"));
    }
    let mut updater = Updater::new(job, root, (tree, body), is_live);
    updater.children(root, index, 0, false)?;
    if updater.entries.next().is_some() || !index.contains_key(WORKSPACE) {
        return Err(CheckoutError::Malformed("an entry has no parent directory"));
    }
    if updater.links.is_some() {
        root.remove(LINKS_DIRECTORY)?;
    }
    Ok(updater.outcome)
}

/// The system's error for a name that is too long states neither the name nor the limit.
fn explain_long_name(error: CheckoutError, directory: &Directory, name: &str) -> CheckoutError {
    match (&error, directory.name_bytes_max()) {
        (CheckoutError::Io(_), Ok(bytes_max)) if name.len() > bytes_max => {
            CheckoutError::LongName {
                name: name.to_owned(),
                bytes_max,
            }
        }
        _ => error,
    }
}

impl<'a, 'j> Updater<'a, 'j> {
    pub fn new(
        job: &'a mut Job<'j>,
        root: &'a Directory,
        (tree, body): (&'a Tree, &'a Bytes),
        is_live: bool,
    ) -> Self {
        Self {
            job,
            root,
            entries: tree.entries.iter().peekable(),
            packs: tree.packs.iter().map(|pack| pack.as_str().into()).collect(),
            body,
            links: None,
            link_groups: HashMap::new(),
            outcome: UpdateOutcome::default(),
            is_live,
        }
    }

    /// The next entry, if it is at `depth`. Its name is safe to use in a directory.
    pub fn next_entry(&mut self, depth: usize) -> Result<Option<&'a Entry>, CheckoutError> {
        let Some(entry) = self.entries.next_if(|entry| entry.depth == depth) else {
            return Ok(None);
        };
        self.job.check_cancelled()?;
        let name = entry.name.as_str();
        if matches!(name, "" | "." | "..") || name.contains(['/', '\0']) {
            return Err(CheckoutError::Malformed("a name is invalid"));
        }
        if depth > DEPTH_MAX {
            return Err(CheckoutError::TooDeep);
        }
        Ok(Some(entry))
    }

    /// Whether an update leaves the contents of the file `known` alone.
    pub fn keeps_contents(
        &mut self,
        file: &FileEntry,
        known: &IndexedFile,
    ) -> Result<bool, CheckoutError> {
        Ok(file.link_group.is_none()
            && !known.status.has_other_names
            && self.has_contents_of(file, known)?)
    }

    fn children(
        &mut self,
        directory: &Directory,
        index: &mut Children,
        depth: usize,
        is_complete: bool,
    ) -> Result<(), CheckoutError> {
        let mut listed = HashSet::new();
        while let Some(entry) = self.next_entry(depth)? {
            let name = entry.name.as_str();
            listed.insert(name);
            let known = index.remove(name).unwrap_or_default();
            let updated = self
                .entry(directory, entry, known)
                .map_err(|error| explain_long_name(error, directory, name))?;
            index.insert(name.to_owned(), updated);
        }
        if is_complete {
            let is_stale = |name: &String, known: &mut Indexed| {
                !matches!(known, Indexed::Cache) && !listed.contains(name.as_str())
            };
            for (name, known) in index.extract_if(.., is_stale) {
                if self.is_live {
                    remove_known(directory, &name, &known, depth)?;
                } else {
                    directory.remove(name.as_str())?;
                }
            }
        }
        Ok(())
    }

    fn entry(
        &mut self,
        parent: &Directory,
        entry: &Entry,
        known: Indexed,
    ) -> Result<Indexed, CheckoutError> {
        let name = entry.name.as_str();
        match (&entry.kind, known) {
            (EntryKind::Unchanged {}, Indexed::Absent | Indexed::Cache)
            | (EntryKind::Removed {}, _) => {
                Err(CheckoutError::Malformed("it does not match the checkout"))
            }
            (EntryKind::Unchanged {}, known) => Ok(known),
            (&EntryKind::Directory { mode, is_complete }, known) => {
                let (mut directory, mut indexed) = match known {
                    known if self.is_live => self.live_directory(parent, name, known)?,
                    Indexed::Directory(indexed) => {
                        let current_mode = status(parent, name)?.mode;
                        (parent.open_directory(name, current_mode)?, indexed)
                    }
                    known => {
                        self.clear(parent, name, &known)?;
                        let directory = parent.create_directory(name)?;
                        self.set_owner(parent, name)?;
                        (directory, IndexedDirectory::default())
                    }
                };
                if indexed.mode.replace(mode & PERMISSIONS) != indexed.mode {
                    // Some programs reject a world-writable `/tmp` that is not sticky.
                    let is_tmp = entry.depth == 0 && name == TMP;
                    let sticky = if is_tmp { Mode::SVTX.bits() } else { 0 };
                    directory.set_final_mode((mode & PERMISSIONS) | sticky);
                }
                if self.is_live {
                    // A directory that `remove_known` spares leaves no trace in its parent's status.
                    indexed.listed = None;
                }
                self.children(
                    &directory,
                    &mut indexed.children,
                    entry.depth + 1,
                    is_complete,
                )?;
                Ok(Indexed::Directory(indexed))
            }
            (EntryKind::File(file), Indexed::File(mut known))
                if self.keeps_contents(file, &known)? =>
            {
                known.location = self.location(file);
                let is_file = |status: Status| status.kind == FileType::RegularFile;
                if self.is_live && !parent.status(name)?.is_some_and(is_file) {
                    // The next scan reports what a process has done to it.
                    return Ok(Indexed::File(known));
                }
                Ok(Indexed::File(update_attributes(parent, name, file, known)?))
            }
            (EntryKind::File(file), known) => {
                // Watchers and open databases follow the inode, not the name.
                let may_rewrite = self.is_live && file.link_group.is_none();
                let opened = match may_rewrite.then(|| parent.rewrite_file(name)).flatten() {
                    Some(opened) => opened,
                    None => {
                        self.clear(parent, name, &known)?;
                        parent.create_file(name)?
                    }
                };
                Ok(Indexed::File(self.write_file(parent, name, &opened, file)?))
            }
            (EntryKind::HardLink { group }, known) => {
                let (Some(links), Some(file)) = (&self.links, self.link_groups.get(group)) else {
                    return Err(CheckoutError::Malformed("a hard link has no file"));
                };
                self.clear(parent, name, &known)?;
                links.link(&group.to_string(), parent, name)?;
                Ok(Indexed::File(file.clone()))
            }
            (EntryKind::Symlink { target }, known) => {
                self.clear(parent, name, &known)?;
                parent.create_symlink(name, target)?;
                self.set_owner(parent, name)?;
                Ok(Indexed::Symlink {
                    target: target.clone(),
                })
            }
        }
    }

    /// In a live checkout, a file without a tag is hashed, because rewriting it would undo a process's writes.
    fn has_contents_of(
        &mut self,
        file: &FileEntry,
        known: &IndexedFile,
    ) -> Result<bool, CheckoutError> {
        let extents = match (&file.tag, &file.extents) {
            (None, Some(extents)) if self.is_live && file.size == known.status.size => extents,
            (tag, _) => return Ok(tag.as_deref() == Some(&known.tag)),
        };
        let mut hasher = TagHasher::default();
        let mut end = 0;
        for extent in extents {
            self.job.check_cancelled()?;
            end = extent_end(extent, end, file.size)?;
            hasher.update(extent.0, &self.read(extent)?);
        }
        Ok(hasher.finish(file.size) == known.tag)
    }

    /// Opens a directory that a process may have created, removed or replaced.
    fn live_directory(
        &self,
        parent: &Directory,
        name: &str,
        known: Indexed,
    ) -> io::Result<(Directory, IndexedDirectory)> {
        let mut indexed = match known {
            Indexed::Directory(indexed) => indexed,
            _ => IndexedDirectory::default(),
        };
        if let Some(status) = parent.status(name)?
            && status.kind == FileType::Directory
        {
            return Ok((parent.open_directory(name, status.mode)?, indexed));
        }
        parent.remove(name)?;
        let directory = parent.create_directory(name)?;
        self.set_owner(parent, name)?;
        indexed.mode = None;
        Ok((directory, indexed))
    }

    fn clear(&self, parent: &Directory, name: &str, known: &Indexed) -> io::Result<()> {
        match known {
            Indexed::Absent if !self.is_live => Ok(()),
            _ => parent.remove(name),
        }
    }

    fn write_file(
        &mut self,
        parent: &Directory,
        name: &str,
        file: &File,
        entry: &FileEntry,
    ) -> Result<IndexedFile, CheckoutError> {
        let extents = entry
            .extents
            .as_ref()
            .filter(|_| entry.size <= FILE_BYTES_MAX);
        let extents = extents.ok_or(CheckoutError::Malformed("a file has no valid contents"))?;
        let mut hasher = TagHasher::default();
        let mut end = 0;
        for extent in extents {
            self.job.check_cancelled()?;
            let &(start, length, ..) = extent;
            end = extent_end(extent, end, entry.size)?;
            self.outcome.written_bytes += length as u64;
            self.job.check_bytes(self.outcome.written_bytes)?;
            let bytes = self.read(extent)?;
            file.write_all_at(&bytes, start)?;
            hasher.update(start, &bytes);
            self.outcome.has_pnpm_store_in_home |=
                name == pnpm::STATE_FILE && pnpm::names_store_in_home(&bytes);
        }
        if end < entry.size {
            file.set_len(entry.size)?;
        }
        rustix::fs::fchmod(file, Mode::from_raw_mode(entry.mode & PERMISSIONS))
            .map_err(io::Error::from)?;
        self.set_owner(parent, name)?;
        parent.set_modified(name, entry.modified_ms)?;
        if let Some(group) = entry.link_group {
            let links = match &self.links {
                Some(links) => links,
                None => self
                    .links
                    .insert(self.root.create_directory(LINKS_DIRECTORY)?),
            };
            parent.link(name, links, &group.to_string())?;
        }
        let indexed = IndexedFile {
            status: status(parent, name)?,
            tag: hasher.finish(entry.size),
            location: self.location(entry),
        };
        self.link_groups
            .extend(entry.link_group.map(|group| (group, indexed.clone())));
        Ok(indexed)
    }

    fn location(&self, file: &FileEntry) -> Location {
        let locate = |&(start, length, pack, offset): &Extent| {
            let pack = Arc::clone(self.packs.get(pack?)?);
            Some(PackedExtent {
                start,
                length,
                pack,
                offset,
            })
        };
        let extents: Option<Box<[_]>> = file
            .extents
            .as_ref()
            .and_then(|extents| extents.iter().map(locate).collect());
        Arc::new(extents.map(OnceLock::from).unwrap_or_default())
    }

    fn read(&mut self, &(_, length, pack, offset): &Extent) -> Result<Bytes, CheckoutError> {
        let bytes = match pack.map(|pack| self.packs.get(pack)) {
            Some(Some(pack)) => Some(self.job.packs.read(pack, offset, length)?),
            Some(None) => None,
            None => (self.body.get(offset..offset.saturating_add(length)))
                .map(|it| self.body.slice_ref(it)),
        };
        (bytes.filter(|bytes| bytes.len() == length))
            .ok_or(CheckoutError::Malformed("an extent is out of range"))
    }

    fn set_owner(&self, parent: &Directory, name: &str) -> io::Result<()> {
        let owner = self.job.settings.file_owner;
        owner.map_or(Ok(()), |owner| parent.set_owner(name, owner))
    }
}

/// Checks that an extent follows the one that ends at `previous_end`, within a file of `size` bytes.
fn extent_end(
    &(start, length, ..): &Extent,
    previous_end: u64,
    size: u64,
) -> Result<u64, CheckoutError> {
    let end = start.saturating_add(length as u64);
    if start < previous_end || end > size {
        return Err(CheckoutError::Malformed("an extent is out of order"));
    }
    Ok(end)
}

/// Removes what the run has seen. A directory stays if a process has since created files in it.
fn remove_known(parent: &Directory, name: &str, known: &Indexed, depth: usize) -> io::Result<()> {
    if let Indexed::Directory(indexed) = known
        && depth < DEPTH_MAX
        && let Some(status) = parent.status(name)?
        && status.kind == FileType::Directory
    {
        let directory = parent.open_directory(name, status.mode)?;
        for (child_name, child) in &indexed.children {
            remove_known(&directory, child_name, child, depth + 1)?;
        }
        for child_name in directory.names(ENTRIES_MAX)? {
            let kind = directory.status(&child_name)?.map(|status| status.kind);
            if !matches!(kind, Some(FileType::Socket | FileType::Fifo)) {
                return Ok(());
            }
        }
    }
    parent.remove(name)
}

fn update_attributes(
    parent: &Directory,
    name: &str,
    entry: &FileEntry,
    mut known: IndexedFile,
) -> io::Result<IndexedFile> {
    let mode = entry.mode & PERMISSIONS;
    if (known.status.mode, known.status.modified_ms) != (mode, entry.modified_ms) {
        parent.set_mode(name, mode)?;
        parent.set_modified(name, entry.modified_ms)?;
        known.status = status(parent, name)?;
    }
    Ok(known)
}

fn status(parent: &Directory, name: &str) -> io::Result<Status> {
    parent.status(name)?.ok_or(io::ErrorKind::NotFound.into())
}
