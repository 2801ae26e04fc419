//! The checkout of a kept sandbox, whose processes change it between runs too. They are paused during every call here.

use std::collections::HashSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use rustix::time::{ClockId, clock_gettime};

use super::conflicts::{CONFLICTS_MAX, Finder, Versions};
use super::index::{Children, has_changed_since};
use super::scan::{self, Inhabitants};
use super::update::Updater;
use super::{
    Changes, Checkout, CheckoutError, ENTRIES_MAX, Job, PackStore, Tree, check_cancelled, moves,
    update,
};

/// What a scan must know about the processes in a checkout.
#[derive(Debug, Default)]
pub struct OpenFiles {
    /// The files that they have mapped.
    pub mapped: MappedFiles,
    /// The paths in the sandbox that exist only to carry its mounts.
    pub mount_points: Vec<String>,
}

/// Files with a shared mapping. A write through one need not change the file's times.
#[derive(Clone, Debug, Default)]
pub struct MappedFiles {
    /// Their inodes.
    pub inodes: HashSet<u64>,
    /// Their names without directories, because an overlay file system may list another inode for a mapping.
    pub names: HashSet<String>,
    /// The mappings of a process could not be read, so any file may be among them.
    pub is_incomplete: bool,
}

impl MappedFiles {
    pub(super) fn may_contain(&self, name: &str, inode: u64) -> bool {
        self.is_incomplete || self.inodes.contains(&inode) || self.names.contains(name)
    }
}

/// A checkout with live processes. Dropping it deletes the directory.
pub struct LiveCheckout {
    checkout: Checkout,
    /// The files that were mapped at the last scan. They may have been written and unmapped since.
    mapped: MappedFiles,
    /// The record before the last scan, which applies again if that scan's run was not committed.
    earlier: Option<Record>,
    /// A worker sends the same renames again after a run that was not committed.
    last_move: u64,
    /// When the command began whose changes have not been read yet.
    command_started_ns: Option<i128>,
}

/// What dead processes have left in their checkout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remains {
    /// Nothing that a commit lacks.
    Nothing,
    /// Their own changes.
    Own,
    /// Their changes, which cannot be told from those of a command that was killed.
    Mixed,
}

/// Lets a scan find changes without storing them.
struct NoPacks;

impl PackStore for NoPacks {
    fn pack_bytes_max(&self) -> usize {
        1 << 20
    }

    fn read(&mut self, _: &str, _: usize, _: usize) -> io::Result<Bytes> {
        Err(io::ErrorKind::NotFound.into())
    }

    fn store_prefix(&mut self, pending: &[u8]) -> io::Result<(String, usize)> {
        Ok((String::new(), pending.len()))
    }

    fn retain(&mut self, _: &str) -> bool {
        true
    }
}

/// A start time before any file's, so that a scan hashes them all. Dead processes have left no list of their mappings.
const BEFORE_ALL_FILES: i128 = i128::MIN;

struct Record {
    /// Whether the scan found anything.
    has_changes: bool,
    token: Option<String>,
    index: Children,
    started_ns: i128,
    mapped: MappedFiles,
}

impl LiveCheckout {
    /// Takes over a checkout that has just been updated for a command.
    pub fn new(checkout: Checkout) -> Self {
        Self {
            checkout,
            mapped: MappedFiles::default(),
            earlier: None,
            last_move: 0,
            command_started_ns: None,
        }
    }

    /// The directories and the index.
    pub fn checkout(&self) -> &Checkout {
        &self.checkout
    }

    /// A directory beside the workspace that commands do not see.
    pub fn private_directory(&self) -> PathBuf {
        self.checkout.storage.path.join(&self.checkout.name)
    }

    /// Continues from one of the states that a worker knows, and returns its token. `None` if it knows none.
    pub fn select(&mut self, tokens: &[String]) -> Option<String> {
        let is_known =
            |token: &Option<String>| token.as_ref().is_some_and(|token| tokens.contains(token));
        if !is_known(&self.checkout.token) {
            let earlier = self.earlier.take_if(|earlier| is_known(&earlier.token))?;
            self.checkout.token = earlier.token;
            self.checkout.index = earlier.index;
            self.checkout.started_ns = earlier.started_ns;
            self.mapped = earlier.mapped;
        }
        self.checkout.token.clone()
    }

    /// Records that later changes may be those of a command, which must not be committed if it is killed. Does not block.
    pub fn begin_command(&mut self) {
        // File times come from this clock.
        let now = clock_gettime(ClockId::RealtimeCoarse);
        self.command_started_ns =
            Some(i128::from(now.tv_sec) * 1_000_000_000 + i128::from(now.tv_nsec));
    }

    /// The first few paths at which [`Self::update`] would undo the work of a process.
    ///
    /// # Errors
    /// As for [`Checkout::update`] and [`Checkout::scan`].
    pub fn conflicts(
        &self,
        (tree, body): (&Tree, &Bytes),
        open: &OpenFiles,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<Vec<String>, CheckoutError> {
        if tree.entries.len().max(tree.moves.len()) > ENTRIES_MAX {
            return Err(CheckoutError::TooManyFiles);
        }
        let checkout = &self.checkout;
        let inhabitants = Inhabitants {
            mapped: &[&self.mapped, &open.mapped],
            mount_points: Some(&open.mount_points),
        };
        let (mut current, _) =
            self.scan_copy(checkout.started_ns, inhabitants, &mut NoPacks, cancelled)?;
        let mut seen = checkout.index.clone();
        let mut conflicts = Vec::new();
        for rename in tree.moves.iter().filter(|it| it.sequence > self.last_move) {
            check_cancelled(cancelled)?;
            conflicts.extend(moves::simulate(&mut seen, &mut current, rename));
            conflicts.truncate(CONFLICTS_MAX);
        }
        let root = checkout.storage.open(&checkout.name)?;
        let mut job = Job {
            settings: &checkout.storage.settings,
            packs,
            cancelled,
        };
        let mut updater = Updater::new(&mut job, &root, (tree, body), true);
        let mut finder = Finder {
            updater: &mut updater,
            path: Vec::new(),
            conflicts,
        };
        let versions = Versions {
            seen: Some(&seen),
            current: Some(&current),
        };
        finder.children(Some(&root), versions, false)?;
        Ok(finder.conflicts)
    }

    /// Scans without changing the record, and returns the index that would result.
    fn scan_copy(
        &self,
        started_ns: i128,
        inhabitants: Inhabitants<'_>,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<(Children, Changes), CheckoutError> {
        let checkout = &self.checkout;
        let root = checkout.storage.open(&checkout.name)?;
        let mut job = Job {
            settings: &checkout.storage.settings,
            packs,
            cancelled,
        };
        let mut index = checkout.index.clone();
        let (changes, _) = scan::scan(&mut job, &root, &mut index, started_ns, inhabitants)?;
        Ok((index, changes))
    }

    /// Whether the dead processes may have written something that no commit has.
    ///
    /// # Errors
    /// As for [`Checkout::scan`].
    pub fn examine_remains(&mut self) -> Result<Remains, CheckoutError> {
        let (index, changes) = self.scan_copy(
            BEFORE_ALL_FILES,
            Inhabitants::default(),
            &mut NoPacks,
            &AtomicBool::new(false),
        )?;
        let is_unconfirmed = (self.earlier.as_ref()).is_some_and(|earlier| earlier.has_changes);
        if !is_unconfirmed && changes.tree.entries.is_empty() {
            return Ok(Remains::Nothing);
        }
        if (self.command_started_ns).is_some_and(|time_ns| has_changed_since(&index, time_ns)) {
            return Ok(Remains::Mixed);
        }
        self.command_started_ns = None;
        Ok(Remains::Own)
    }

    /// Reads what the dead processes have changed. This can be repeated until a run has committed it.
    ///
    /// # Errors
    /// As for [`Checkout::scan`].
    pub fn read_remains(
        &self,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<Changes, CheckoutError> {
        let scanned = self.scan_copy(BEFORE_ALL_FILES, Inhabitants::default(), packs, cancelled);
        Ok(scanned?.1)
    }

    /// Prepares the checkout of dead processes for a command, whose scan then reads their changes too.
    ///
    /// # Errors
    /// As for [`Checkout::update`].
    pub fn reopen(
        self,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<Checkout, CheckoutError> {
        let mut checkout =
            (self.checkout).update(&Tree::default(), &Bytes::new(), packs, cancelled)?;
        checkout.started_ns = BEFORE_ALL_FILES;
        Ok(checkout)
    }

    /// Writes committed changes. They replace what processes have written to the same files, and nothing else.
    /// `token` names the new state; without one, the current token remains valid.
    ///
    /// # Errors
    /// As for [`Checkout::update`].
    pub fn update(
        mut self,
        (tree, body): (&Tree, &Bytes),
        token: Option<String>,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<Self, CheckoutError> {
        if tree.entries.len().max(tree.moves.len()) > ENTRIES_MAX {
            return Err(CheckoutError::TooManyFiles);
        }
        let checkout = &mut self.checkout;
        let root = checkout.storage.open(&checkout.name)?;
        let mut job = Job {
            settings: &checkout.storage.settings,
            packs,
            cancelled,
        };
        for rename in &tree.moves {
            check_cancelled(cancelled)?;
            if rename.sequence > self.last_move {
                moves::apply(&root, &mut checkout.index, rename, job.settings.file_owner)?;
                self.last_move = rename.sequence;
            }
        }
        // `started_ns` stays, because the next scan must also find what processes wrote before this update.
        let outcome = update::update(&mut job, &root, &mut checkout.index, tree, body, true)?;
        checkout.has_pnpm_store_in_home |= outcome.has_pnpm_store_in_home;
        checkout.token = token.or(checkout.token.take());
        self.earlier = None;
        Ok(self)
    }

    /// Reads what has changed since the last scan. With `may_be_discarded`, the current token remains valid.
    ///
    /// # Errors
    /// As for [`Checkout::scan`].
    pub fn scan(
        mut self,
        open: OpenFiles,
        may_be_discarded: bool,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<(Self, Changes), CheckoutError> {
        let checkout = &mut self.checkout;
        self.earlier = may_be_discarded.then(|| Record {
            has_changes: false,
            token: checkout.token.clone(),
            index: checkout.index.clone(),
            started_ns: checkout.started_ns,
            mapped: self.mapped.clone(),
        });
        let root = checkout.storage.open(&checkout.name)?;
        let mut job = Job {
            settings: &checkout.storage.settings,
            packs,
            cancelled,
        };
        let inhabitants = Inhabitants {
            mapped: &[&self.mapped, &open.mapped],
            mount_points: Some(&open.mount_points),
        };
        let (changes, disk_bytes) = scan::scan(
            &mut job,
            &root,
            &mut checkout.index,
            checkout.started_ns,
            inhabitants,
        )?;
        checkout.disk_bytes = disk_bytes;
        checkout.started_ns = root.clock_ns()?;
        checkout.token = Some(checkout.storage.unique_name());
        self.mapped = open.mapped;
        self.command_started_ns = None;
        if let Some(earlier) = &mut self.earlier {
            earlier.has_changes = !changes.tree.entries.is_empty();
        }
        Ok((self, changes))
    }

    /// The last scan, once all processes are dead.
    ///
    /// # Errors
    /// As for [`Checkout::scan`].
    pub fn finish(
        self,
        packs: &mut dyn PackStore,
        cancelled: &AtomicBool,
    ) -> Result<(Checkout, Changes), CheckoutError> {
        let inhabitants = Inhabitants {
            mapped: &[&self.mapped],
            mount_points: None,
        };
        self.checkout.scan_with(inhabitants, packs, cancelled)
    }
}
