//! The checkout of a kept sandbox, whose processes change it between runs too. They are paused during every call here.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;

use super::index::Children;
use super::scan::{self, Inhabitants};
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
}

struct Record {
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
