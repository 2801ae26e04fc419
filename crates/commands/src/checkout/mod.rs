//! Checkouts: directories on the node's disk in which commands see a session's files. `DESIGN.md` explains how they
//! stay in step with the tree in the worker's memory.
//!
//! * `cache`: the idle checkouts of a node; `storage`: their directory; `tree`: the format that worker and node exchange.
//! * `update`: from the workspace to a checkout; `scan`: back again; `revert`: after a killed command.
//! * `live`: the checkout of a sandbox whose processes keep running; `moves`: renames in it.
//! * `conflicts`: files that a run and those processes have both changed; `overlap`: the same for two commands.
//! * `index`: the node's record of a checkout; `directory`: file operations that follow no link.
//! * `contents`: reading and hashing files; `pack_writer`: storing them.

mod cache;
mod conflicts;
mod contents;
mod directory;
mod index;
mod live;
mod moves;
mod overlap;
mod pack_writer;
mod revert;
mod scan;
mod storage;
#[cfg(test)]
mod tests;
mod tree;
mod update;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

pub use self::cache::{CheckoutKey, Checkouts};
pub use self::contents::PackStore;
use self::index::Children;
pub use self::live::{LiveCheckout, MappedFiles, OpenFiles, Remains};
pub use self::overlap::ChangedNames;
use self::scan::Inhabitants;
use self::storage::Storage;
pub use self::storage::delete_leftovers;
pub use self::tree::{
    DEPTH_MAX, ENTRIES_MAX, Entry, EntryKind, Extent, FileEntry, Move, Replaced, Tree,
};

/// The name of the directory in a checkout that commands see as `/workspace`.
const WORKSPACE: &str = "workspace";
/// The directories that commands see as `/tmp` and as their home, if the worker has described them.
pub(crate) const TMP: &str = "tmp";
pub(crate) const HOME: &str = "home";
/// The download caches of package managers, which are never read back.
const DOWNLOADS: &str = "downloads";

/// The settings of a node's checkouts.
#[derive(Clone, Debug)]
pub struct CheckoutSettings {
    /// The names of directories that stay in the checkout and are never read back.
    pub caches: Vec<String>,
    /// The user and group that must own the files, if they differ from the node's.
    pub file_owner: Option<(u32, u32)>,
    /// Maximum total size of the files in one workspace.
    pub workspace_bytes_max: u64,
    /// Maximum total size of the idle checkouts.
    pub idle_bytes_max: u64,
}

impl CheckoutSettings {
    fn too_large(&self) -> CheckoutError {
        CheckoutError::TooLarge {
            bytes_max: self.workspace_bytes_max,
        }
    }
}

/// Why a checkout could not be synchronised. The checkout is deleted, and the workspace is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum CheckoutError {
    /// The tree has too many names.
    #[error("the workspace would have more than {ENTRIES_MAX} files, directories and links")]
    TooManyFiles,
    /// The tree has too many levels.
    #[error("the workspace has directories that are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    /// A workspace allows longer names than some file systems, such as fuse-overlayfs.
    #[error(
        "the name {name:?} has {} bytes, but the file system on which this node runs commands allows {bytes_max}; \
         rename it from JavaScript or Python, or delete it",
        name.len()
    )]
    LongName {
        /// The name of the file, directory or link.
        name: String,
        /// The limit of the file system.
        bytes_max: usize,
    },
    /// A workspace holds only names that are text.
    #[error(
        "{path:?} cannot be stored, because its {part} is not valid UTF-8; use a name in UTF-8, or create the file in \
         /dev/shm"
    )]
    NotUtf8 {
        /// The path, with replacement characters.
        path: String,
        /// `name`, or `target` for a symbolic link.
        part: &'static str,
    },
    /// The files are too large.
    #[error("the files exceed the workspace limit of {} MiB (--workspace-mb)", bytes_max >> 20)]
    TooLarge {
        /// The limit.
        bytes_max: u64,
    },
    /// The worker sent an invalid tree.
    #[error("the worker's description of its files is invalid: {0}")]
    Malformed(&'static str),
    /// The run ended first.
    #[error("the run ended while its files were being synchronised")]
    Cancelled,
    /// A file or a pack could not be read or written.
    #[error("cannot synchronise the command's files: {0}")]
    Io(#[from] io::Error),
}

/// What a command has changed.
#[derive(Debug, Default)]
pub struct Changes {
    /// The changed entries and their ancestors.
    pub tree: Tree,
    /// What the entries have replaced. Any other entry is a new name.
    pub replaced: Vec<Replaced>,
    /// The first few pipes, sockets and devices, which a workspace cannot hold. They have been deleted.
    pub omitted: Vec<String>,
    /// The number of such files.
    pub omitted_count: usize,
}

/// What one update or scan works with.
struct Job<'a> {
    settings: &'a CheckoutSettings,
    packs: &'a mut dyn PackStore,
    cancelled: &'a AtomicBool,
}

impl Job<'_> {
    fn check_cancelled(&self) -> Result<(), CheckoutError> {
        check_cancelled(self.cancelled)
    }

    fn check_bytes(&self, bytes: u64) -> Result<(), CheckoutError> {
        match bytes > self.settings.workspace_bytes_max {
            true => Err(self.settings.too_large()),
            false => Ok(()),
        }
    }
}

fn check_cancelled(cancelled: &AtomicBool) -> Result<(), CheckoutError> {
    match cancelled.load(Ordering::Relaxed) {
        true => Err(CheckoutError::Cancelled),
        false => Ok(()),
    }
}

/// One checkout, which at most one command uses at a time. Dropping it deletes the directory.
///
/// The methods that take `self` block, and must not be called while a process of the command is alive.
pub struct Checkout {
    storage: Arc<Storage>,
    name: String,
    index: Children,
    /// Names the state of the files for the worker that has the same state. `None` if no worker has it.
    token: Option<String>,
    /// The file system's time when the last command started.
    started_ns: i128,
    /// The size on disk at the last scan, plus what has been written since.
    disk_bytes: u64,
    has_pnpm_store_in_home: bool,
}

impl Drop for Checkout {
    fn drop(&mut self) {
        self.storage.delete(std::mem::take(&mut self.name));
    }
}

impl Checkout {
    /// The directory that a command sees as `/workspace`.
    pub fn workspace(&self) -> PathBuf {
        self.storage.path.join(&self.name).join(WORKSPACE)
    }

    /// The directory for the download caches of package managers, beside the workspace.
    pub fn downloads(&self) -> PathBuf {
        self.storage.path.join(&self.name).join(DOWNLOADS)
    }

    /// Whether some packages were installed from pnpm's default store. pnpm refuses to continue with another one.
    pub fn has_pnpm_store_in_home(&self) -> bool {
        self.has_pnpm_store_in_home
    }

    /// The checkout's own directory, if it holds `/tmp` and the home directory beside the workspace.
    pub fn persistent_root(&self) -> Option<PathBuf> {
        let has_both = self.index.contains_key(TMP) && self.index.contains_key(HOME);
        has_both.then(|| self.storage.path.join(&self.name))
    }

    /// Whether all top-level directories still exist. A cleaner of temporary files may delete them.
    fn is_present(&self) -> bool {
        let root = self.storage.path.join(&self.name);
        self.workspace().exists() && self.index.keys().all(|name| root.join(name).exists())
    }

    /// Names the checkout's current state. Without a token, the next update needs the whole tree.
    pub fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// The targets of the symbolic links that have one of `names`, at any depth.
    pub fn symlink_targets(&self, names: &[&str]) -> Vec<&str> {
        let mut targets = Vec::new();
        index::find_symlinks(&self.index, names, &mut targets);
        targets
    }

    /// Prepares the checkout for a command. `body` holds the contents that are in no pack.
    ///
    /// # Errors
    /// The tree is invalid or exceeds a limit, a pack or the disk fails, or `cancelled` is set.
    pub fn update(
        mut self,
        tree: &Tree,
        body: &Bytes,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<Self, CheckoutError> {
        if tree.entries.len() > ENTRIES_MAX {
            return Err(CheckoutError::TooManyFiles);
        }
        let root = self.storage.open(&self.name)?;
        let mut job = Job {
            settings: &self.storage.settings,
            packs,
            cancelled,
        };
        let outcome = update::update(&mut job, &root, &mut self.index, tree, body, false)?;
        self.disk_bytes += outcome.written_bytes;
        self.has_pnpm_store_in_home |= outcome.has_pnpm_store_in_home;
        if root.status(DOWNLOADS)?.is_none() {
            root.create_directory(DOWNLOADS)?;
            if let Some(owner) = self.storage.settings.file_owner {
                root.set_owner(DOWNLOADS, owner)?;
            }
        }
        self.started_ns = root.clock_ns()?;
        self.token = Some(self.storage.unique_name());
        Ok(self)
    }

    /// Reads back what a command has changed, and stores the new contents in `packs`.
    ///
    /// # Errors
    /// The files exceed a limit, a pack or the disk fails, or `cancelled` is set.
    pub fn scan(
        self,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<(Self, Changes), CheckoutError> {
        self.scan_with(Inhabitants::default(), packs, cancelled)
    }

    fn scan_with(
        mut self,
        inhabitants: Inhabitants<'_>,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<(Self, Changes), CheckoutError> {
        let root = self.storage.open(&self.name)?;
        let mut job = Job {
            settings: &self.storage.settings,
            packs,
            cancelled,
        };
        let (changes, disk_bytes) = scan::scan(
            &mut job,
            &root,
            &mut self.index,
            self.started_ns,
            inhabitants,
        )?;
        // The index is exact until the next command starts.
        (self.disk_bytes, self.started_ns) = (disk_bytes, i128::MAX);
        self.token = Some(self.storage.unique_name());
        Ok((self, changes))
    }

    /// Discards the caches and whatever a command has changed since the last update.
    fn revert(mut self) -> io::Result<Self> {
        let root = self.storage.open(&self.name)?;
        revert::revert(&root, &mut self.index, self.started_ns)?;
        (self.token, self.started_ns) = (None, i128::MAX);
        Ok(self)
    }
}
