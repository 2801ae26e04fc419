//! Checks the stored rows against the state hash.
//!
//! sled answers from its cache, which hides damage to its file until the next start fails. The check therefore opens a
//! copy of the files, as that start would.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use super::{Base, Header, OpenError, Store, StoreError};
use crate::state::hash::StateHash;

/// The result of a check of the rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowVerdict {
    Intact,
    Damaged(&'static str),
}

/// Deletes a directory when it is dropped.
struct ScratchDirectory(PathBuf);

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        // Anything left behind is deleted at the next start.
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl Store {
    /// Reads all rows, from a copy if the disk has space for one. An error means that the check could not be made.
    pub fn verify(self: &Arc<Self>, may_copy: bool) -> Result<RowVerdict, StoreError> {
        let _replacing = self.lock_replacement();
        let mut verdict = self.verify_once(may_copy)?;
        if verdict != RowVerdict::Intact {
            // sled also writes when it is only read, so one copy can be torn.
            verdict = self.verify_once(may_copy)?;
        }
        // Only the files can clear an earlier finding.
        if may_copy || verdict != RowVerdict::Intact {
            self.set_verdict(verdict);
        }
        Ok(verdict)
    }

    /// What the last check found in the active database.
    pub fn verdict(&self) -> RowVerdict {
        *self.verdict.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_verdict(&self, verdict: RowVerdict) {
        *self.verdict.lock().unwrap_or_else(PoisonError::into_inner) = verdict;
    }

    fn verify_once(self: &Arc<Self>, may_copy: bool) -> Result<RowVerdict, StoreError> {
        let paused = self.pause()?;
        let expected = paused.header.clone();
        if !may_copy {
            return Ok(compare(&paused.base, &expected));
        }
        let copy = ScratchDirectory(self.directory.database(self.directory.create_next()?));
        match copy_files(paused.base.path(), &copy.0) {
            Err(error)
                if rustix::io::Errno::from_io_error(&error) == Some(rustix::io::Errno::IO) =>
            {
                return Ok(RowVerdict::Damaged("the disk cannot read its files"));
            }
            copied => copied?,
        }
        drop(paused);
        match Base::open(&copy.0) {
            Ok((base, _)) => Ok(compare(&base, &expected)),
            Err(OpenError::Store(error)) => Err(error),
            Err(_) => Ok(RowVerdict::Damaged("its files cannot be opened again")),
        }
    }
}

fn copy_files(from: &Path, to: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            fs::copy(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}

fn compare(base: &Base, expected: &Header) -> RowVerdict {
    // sled panics on some kinds of corruption.
    let hashed = std::thread::scope(|scope| scope.spawn(|| hash_rows(base, expected)).join());
    match hashed {
        Ok(Ok(hash)) if hash == expected.hash => RowVerdict::Intact,
        Ok(Ok(_)) => RowVerdict::Damaged("its rows do not match the state hash"),
        Ok(Err(_)) | Err(_) => RowVerdict::Damaged("some of its rows cannot be read"),
    }
}

fn hash_rows(base: &Base, header: &Header) -> Result<StateHash, StoreError> {
    let mut hash = StateHash::default();
    for (key, value) in &header.answers {
        hash.add(key, value);
    }
    for row in base.rows() {
        let (key, value) = row?;
        hash.add(&key, &value);
    }
    Ok(hash)
}
