//! Writes changes to a locked project, all or nothing, and recovers from a crash at any point. See `DESIGN.md`. All
//! functions block.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use cluster::proto::ApplyManifest;
use common::util::hex;
use prost::Message as _;
use runs::diff::{FileChange, FileVersion};
use sha2::{Digest as _, Sha256};
use stored_data::blobs::BLOB_BYTES_MAX;

use super::directory::{self, Occupant, is_absent, is_plain_path, parents};
use super::history::ApplyHistory;
use super::lock::{LOCK_DIRECTORY, ProjectLock};
use super::slot::Slot;
use super::{Error, merge};

/// The manifest's name before and after the commit.
const PREPARED: &str = "manifest";
const COMMITTED: &str = "committed";
const MANIFEST_BYTES_MAX: u64 = 2 * BLOB_BYTES_MAX as u64;
/// How often a rollback retries a file that is being edited.
const RESTORE_ATTEMPTS_MAX: usize = 16;

pub(super) struct Transaction {
    pub manifest: ApplyManifest,
    writes: Vec<FileChange>,
}

impl Transaction {
    /// Makes the writes of `history`. After success, the caller records the manifest and then calls [`Self::finish`].
    pub fn commit(
        lock: &ProjectLock,
        agent_id: String,
        number: u64,
        history: ApplyHistory,
    ) -> Result<Self, Error> {
        let added = history
            .written
            .iter()
            .filter(|write| write.before.is_none());
        let mut directories: BTreeSet<_> = added.flat_map(|write| parents(&write.path)).collect();
        directories.retain(|path| !matches!(lock.project.read(path, 0), Ok(Occupant::Directory)));
        let manifest = ApplyManifest {
            agent_id,
            number,
            history: history.encode(),
            new_directories: directories.into_iter().map(str::to_owned).collect(),
        };
        if manifest.history.len() > BLOB_BYTES_MAX {
            return Err(Error::TooLarge {
                what: "the old and new versions of the changed files",
                bytes_max: BLOB_BYTES_MAX as u64,
            });
        }
        let transaction = Self {
            manifest,
            writes: history.written,
        };
        let Err(cause) = transaction
            .prepare(lock)
            .and_then(|()| transaction.write(lock))
        else {
            return Ok(transaction);
        };
        match Self::recover(lock) {
            // The new holder rolls back.
            _ if !lock.is_held() => Err(Error::Busy),
            Ok(_) => Err(cause),
            Err(error) => {
                tracing::warn!(project = lock.project.name, %cause, "cannot write to a project");
                Err(error)
            }
        }
    }

    /// Rolls back what a previous holder of the lock left uncommitted. Returns a transaction that it had committed.
    pub fn recover(lock: &ProjectLock) -> Result<Option<Self>, Error> {
        let recover = || -> io::Result<Option<Self>> {
            if let Some(committed) = Self::read(lock, COMMITTED)? {
                return Ok(Some(committed));
            }
            if let Some(prepared) = Self::read(lock, PREPARED)? {
                prepared.roll_back(lock)?;
            }
            clear(lock).map(|()| None)
        };
        recover().map_err(|source| {
            if lock.is_held() {
                Error::PartlyWritten { source }
            } else {
                Error::Busy
            }
        })
    }

    /// Deletes the displaced files of a committed transaction, and the directories that it has left empty.
    pub fn finish(&self, lock: &ProjectLock) -> io::Result<()> {
        for (slot, write) in self.slots(lock) {
            let displaced = slot.staged()?;
            // A program that had the file open has written to it since.
            if displaced != Occupant::Nothing && !displaced.is(&write.before) {
                slot.rescue()?;
            }
            if write.after.is_none() && lock.is_held() {
                for path in parents(&write.path).rev() {
                    lock.project.remove_if_empty(path);
                }
            }
        }
        clear(lock)
    }

    fn read(lock: &ProjectLock, name: &str) -> io::Result<Option<Self>> {
        let malformed = || io::Error::other("the manifest is malformed");
        let bytes = match directory::read(&lock.directory, &lock.path(name), MANIFEST_BYTES_MAX)? {
            Occupant::Nothing => return Ok(None),
            Occupant::File(file) => file.bytes,
            Occupant::Directory | Occupant::Other => return Err(malformed()),
        };
        let manifest = ApplyManifest::decode(bytes).map_err(|_| malformed())?;
        if !manifest
            .new_directories
            .iter()
            .all(|path| is_plain_path(path))
        {
            return Err(malformed());
        }
        let writes = ApplyHistory::decode(manifest.history.clone())
            .ok_or_else(malformed)?
            .written;
        Ok(Some(Self { manifest, writes }))
    }

    fn slots<'a>(
        &'a self,
        lock: &'a ProjectLock,
    ) -> impl DoubleEndedIterator<Item = (Slot<'a>, &'a FileChange)> {
        self.writes.iter().enumerate().map(move |(number, write)| {
            let slot = Slot {
                lock,
                name: number.to_string(),
                path: &write.path,
                bytes_max: write.bytes().max(merge::TEXT_BYTES_MAX),
            };
            (slot, write)
        })
    }

    fn prepare(&self, lock: &ProjectLock) -> Result<(), Error> {
        // A renamed file keeps its permissions, which may be what keeps it private.
        let renames = merge::renames(&self.writes).into_iter();
        let origins: BTreeMap<_, _> = renames.map(|(from, to)| (to, from)).collect();
        for (number, (slot, write)) in self.slots(lock).enumerate() {
            if let Some(version) = &write.after {
                let like = &self.writes[*origins.get(&number).unwrap_or(&number)].path;
                slot.fill(version, like)
                    .map_err(|error| Error::io(&write.path, error))?;
            }
        }
        lock.sync()
            .and_then(|()| lock.write(PREPARED, &self.manifest.encode_to_vec(), None))
            .and_then(|()| lock.sync())
            .map_err(|error| Error::io(LOCK_DIRECTORY, error))
    }

    fn write(&self, lock: &ProjectLock) -> Result<(), Error> {
        let require = |write: &FileChange, holds: io::Result<bool>| match holds {
            Ok(true) => Ok(()),
            Ok(false) => Err(Error::Contested {
                path: write.path.clone(),
            }),
            Err(error) => Err(Error::io(&write.path, error)),
        };
        for (slot, write) in self.slots(lock) {
            require(write, replace(&slot, &write.before))?;
        }
        self.sync(lock).map_err(|error| Error::io(".", error))?;
        // A program that had a file open still writes to the displaced one.
        for (slot, write) in self.slots(lock) {
            require(
                write,
                slot.staged().map(|displaced| displaced.is(&write.before)),
            )?;
        }
        lock.rename(PREPARED, COMMITTED)
            .map_err(|errno| Error::io(LOCK_DIRECTORY, errno))
    }

    fn sync(&self, lock: &ProjectLock) -> io::Result<()> {
        let directories: BTreeSet<_> = self
            .writes
            .iter()
            .flat_map(|write| parents(&write.path))
            .collect();
        for path in directories {
            match lock.project.open_directory(path) {
                Ok(opened) => directory::sync(&opened)?,
                Err(errno) if is_absent(errno) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        lock.sync()
    }

    fn roll_back(&self, lock: &ProjectLock) -> io::Result<()> {
        let staged: BTreeSet<_> = lock.staged()?.into_iter().collect();
        for (slot, write) in self.slots(lock).rev() {
            let prefix = format!("{}-", slot.name);
            let spares = staged
                .range(prefix.clone()..)
                .take_while(|name| name.starts_with(&prefix));
            for name in spares {
                let name = name
                    .split_once('.')
                    .map_or(&name[..], |(stem, _)| stem)
                    .to_owned();
                discard_spare(&Slot { name, ..slot })?;
            }
            restore(&slot, write)
                .map_err(|error| io::Error::other(format!("{:?}: {error}", write.path)))?;
        }
        self.sync(lock)?;
        for path in self.manifest.new_directories.iter().rev() {
            lock.project.remove_if_empty(path);
        }
        Ok(())
    }
}

/// Deletes all staged files. The manifest goes first, because with it a missing file would look like a finished swap.
fn clear(lock: &ProjectLock) -> io::Result<()> {
    let names = lock.staged()?;
    if !names.is_empty() {
        lock.remove(PREPARED)?;
        lock.remove(COMMITTED)?;
        lock.sync()?;
    }
    names.iter().try_for_each(|name| lock.remove(name))
}

/// Swaps a slot with its path, and returns whether that displaced `expected`. If not, the slot may hold a person's file.
fn replace(slot: &Slot<'_>, expected: &Option<FileVersion>) -> io::Result<bool> {
    let mut current = slot.current()?;
    if current == Occupant::Directory && expected.is_none() && slot.lock.is_held() {
        slot.lock.project.remove_empty_tree(slot.path);
        current = slot.current()?;
    }
    Ok(current.is(expected) && slot.swap(expected.is_some())? && slot.staged()?.is(expected))
}

/// Takes one write back, and preserves the edits that were made before and after it.
fn restore(slot: &Slot<'_>, write: &FileChange) -> io::Result<()> {
    for _ in 0..RESTORE_ATTEMPTS_MAX {
        slot.settle()?;
        let displaced = slot.staged()?;
        let is_cleared = displaced == Occupant::Nothing && write.before.is_some();
        if is_cleared || displaced.is(&write.after) || replace(slot, &write.after)? {
            return Ok(());
        }
        slot.settle()?;
        // The attempt may have displaced a newer file. The merge is symmetric, so it needs no swap back.
        let displaced = slot.staged()?;
        let (Occupant::File(old), Occupant::File(new)) = (&displaced, slot.current()?) else {
            break;
        };
        let current = Some(new.clone());
        let Ok(Some(merged)) = merge::file(&write.after, &current, &Some(old.clone())) else {
            break;
        };
        // The name identifies the two contents that a recovery may delete.
        let name = format!("{}-{}-{}", slot.name, digest(&new), digest(&merged));
        let spare = Slot { name, ..*slot };
        spare.fill(&merged, slot.path)?;
        let is_replaced = replace(&spare, &current)?;
        discard_spare(&spare)?;
        if is_replaced {
            return slot.clear();
        }
    }
    let displaced = slot.staged()?;
    // A later edit that overlaps the write stands, and supersedes the version that was meant to be replaced.
    if displaced == Occupant::Nothing || (displaced.is(&write.before) && write.after.is_some()) {
        slot.clear()
    } else {
        slot.rescue()
    }
}

fn digest(version: &FileVersion) -> String {
    hex::encode(&Sha256::digest(&version.bytes))
}

fn discard_spare(spare: &Slot<'_>) -> io::Result<()> {
    spare.settle()?;
    match spare.staged()? {
        Occupant::Nothing => Ok(()),
        Occupant::File(version) if spare.name.contains(&digest(&version)) => spare.clear(),
        _ => spare.rescue(),
    }
}
