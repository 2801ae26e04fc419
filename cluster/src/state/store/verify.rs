//! Checks the stored rows against the state hash.
//!
//! sled answers from its cache, which hides damage to its file until the next start fails. The check therefore opens a
//! copy of the files, as that start would. The database cannot be written meanwhile, so the copy is abandoned before
//! that would hold up `apply`.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};

use super::base::FIRST_ROW;
use super::{Base, OpenError, Pause, StateView, Store, StoreError, read};
use crate::state::hash::StateHash;

/// The size of the part of a file that is copied between two checks for waiting changes.
const COPY_STEP_BYTES: u64 = 8 << 20;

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
        let mut from_files = self.verify_files(may_copy)?;
        if from_files.is_some_and(|verdict| verdict != RowVerdict::Intact) {
            // sled also writes when it is only read, so one copy can be torn.
            from_files = self.verify_files(may_copy)?;
        }
        let verdict = match from_files {
            Some(verdict) => verdict,
            None => self.compare(self.view()?),
        };
        // Only the files can clear an earlier finding.
        if from_files.is_some() || verdict != RowVerdict::Intact {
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

    /// Returns `None` if no copy could be made.
    fn verify_files(self: &Arc<Self>, may_copy: bool) -> Result<Option<RowVerdict>, StoreError> {
        // Until the indexes are complete, the copy would hold up their build, and be several times too large.
        if !may_copy || self.index_state().cursor.is_some() {
            return Ok(None);
        }
        self.flush()?;
        let pause = Pause::begin(self)?;
        let expected = read(&self.layers).synced.clone();
        let copy = ScratchDirectory(self.directory.database(self.directory.create_next()?));
        match self.copy_files(&copy.0) {
            Ok(true) => {}
            Ok(false) => return Ok(None),
            Err(error)
                if rustix::io::Errno::from_io_error(&error) == Some(rustix::io::Errno::IO) =>
            {
                return Ok(Some(RowVerdict::Damaged("the disk cannot read its files")));
            }
            Err(error) => return Err(error.into()),
        }
        drop(pause);
        match Base::open(&copy.0) {
            Ok((base, _)) => Ok(Some(self.compare(StateView::new(Arc::new(base), expected)))),
            Err(OpenError::Store(error)) => Err(error),
            Err(_) => Ok(Some(RowVerdict::Damaged(
                "its files cannot be opened again",
            ))),
        }
    }

    /// Returns false if it gave up, because the changes in memory approach their limit.
    fn copy_files(&self, to: &Path) -> io::Result<bool> {
        for entry in fs::read_dir(self.database_path())? {
            let entry = entry?;
            if !entry.file_type()?.is_file() {
                continue;
            }
            let source = File::open(entry.path())?;
            let mut target = File::create(to.join(entry.file_name()))?;
            while io::copy(&mut (&source).take(COPY_STEP_BYTES), &mut target)? > 0 {
                if self.bytes() > self.overlay_bytes_max / 4 {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    fn compare(&self, view: StateView) -> RowVerdict {
        let expected = view.header.hash;
        // sled panics on some kinds of corruption.
        let hashed = std::thread::scope(|scope| scope.spawn(|| self.hash_rows(view)).join());
        match hashed {
            Ok(Ok(hash)) if hash == expected => RowVerdict::Intact,
            Ok(Ok(_)) => RowVerdict::Damaged("its rows do not match the state hash"),
            Ok(Err(_)) | Err(_) => RowVerdict::Damaged("some of its rows cannot be read"),
        }
    }

    fn hash_rows(&self, mut view: StateView) -> Result<StateHash, StoreError> {
        let operation = self
            .operations
            .start("checking the state", view.header.rows(), "rows");
        let mut hash = StateHash::default();
        for row in &mut view {
            let (key, value) = row?;
            hash.add(&key, &value);
            operation.advance(1);
        }
        // The hash does not cover the indexes, but sled's checksums do.
        view.base
            .range(&[0], &FIRST_ROW)
            .try_for_each(|entry| entry.map(drop))?;
        Ok(hash)
    }
}
