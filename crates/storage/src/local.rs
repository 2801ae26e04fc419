//! A blob store in a local directory. A blob is written to a temporary file, synced and renamed, and then the directory
//! is synced. A file under its final name was therefore written completely and durably.

use std::collections::{BTreeSet, HashMap};
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use base::erased::spawn_blocking;
use base::files::{create_directory, is_number, remove_own_entries, sync_directory};
use bytes::Bytes;

use super::hashed_read::read_hashed;
use super::{BlobError, BlobId, BlobStore, StoredBlob};

/// Longer than any write takes from storing a blob to recording it.
const RECENT_WRITE_AGE_MAX: Duration = Duration::from_secs(600);

/// When blobs were last stored. A step of the system clock makes a new file look old, but does not affect these times.
#[derive(Debug, Default)]
struct RecentWrites(HashMap<BlobId, Instant>);

impl RecentWrites {
    fn note(&mut self, id: BlobId) {
        if self.0.len() == self.0.capacity() {
            self.0
                .retain(|_, stored| stored.elapsed() < RECENT_WRITE_AGE_MAX);
            self.0.reserve(self.0.len());
        }
        self.0.insert(id, Instant::now());
    }
}

/// A blob store in a directory on this node. The `*_blocking` methods block, while those of [`BlobStore`] do not.
#[derive(Debug)]
pub struct LocalBlobs {
    directory: PathBuf,
    temporary: PathBuf,
    damaged: PathBuf,
    next: AtomicU64,
    /// Held while a file is refreshed, replaced, quarantined or removed for its age, so that these cannot interleave.
    ages: Mutex<RecentWrites>,
    /// The directory that the node used before this one. Its blobs stay there until they are removed.
    earlier: Option<Box<Self>>,
}

impl LocalBlobs {
    /// Opens or creates the directory, and deletes partial writes left by the previous process.
    ///
    /// # Errors
    /// Fails if a directory cannot be created or cleared.
    pub fn open(directory: &Path) -> Result<Self, BlobError> {
        let blobs = Self {
            temporary: directory.join("unfinished"),
            damaged: directory.join("damaged"),
            directory: directory.to_owned(),
            next: AtomicU64::new(0),
            ages: Mutex::default(),
            earlier: None,
        };
        remove_own_entries(&blobs.temporary, is_number).map_err(at(&blobs.temporary))?;
        for made in [&blobs.directory, &blobs.temporary, &blobs.damaged] {
            create_directory(made).map_err(at(made))?;
        }
        Ok(blobs)
    }

    /// Also serves the blobs in `directory`. They are not moved, because a cache may not survive a restart.
    ///
    /// # Errors
    /// Fails if `directory` exists and cannot be opened.
    pub fn with_earlier(mut self, directory: &Path) -> Result<Self, BlobError> {
        if directory.exists() && directory.canonicalize().ok() != self.directory.canonicalize().ok()
        {
            self.earlier = Some(Box::new(Self::open(directory)?));
        }
        Ok(self)
    }

    fn earlier_holder(&self, id: &BlobId) -> Option<&Self> {
        self.earlier
            .as_deref()
            .filter(|earlier| earlier.contains(id))
    }

    /// Stores `bytes` under `id`, and replaces a damaged copy. The blob is on disk when this returns.
    ///
    /// # Errors
    /// Fails if the file cannot be written, synced or renamed.
    pub fn put_blocking(&self, id: &BlobId, bytes: &[u8]) -> Result<(), BlobError> {
        if let Some(earlier) = self.earlier_holder(id) {
            return earlier.put_blocking(id, bytes);
        }
        let path = self.path(id);
        self.ages
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .note(*id);
        if has_contents(&path, bytes).unwrap_or(false) {
            let _ages = self.ages.lock().unwrap_or_else(PoisonError::into_inner);
            if let Ok(known) = File::options().append(true).open(&path) {
                // The blob already exists and is needed again, so reset its age.
                return known.set_modified(SystemTime::now()).map_err(at(&path));
            }
        }
        let directory = path.parent().expect("a blob path has a parent");
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let temporary = self.temporary.join(number.to_string());
        let written = (|| {
            let mut file = File::create(&temporary)?;
            file.write_all(bytes)?;
            file.sync_all()
        })()
        .map_err(at(&temporary))
        .and_then(|()| {
            if !directory.exists() {
                create_directory(directory).map_err(at(directory))?;
            }
            let _ages = self.ages.lock().unwrap_or_else(PoisonError::into_inner);
            fs::rename(&temporary, &path).map_err(at(&path))
        });
        if let Err(error) = written {
            // Remove the partial file, because the disk may be full and an erasure would not find it.
            let _ = fs::remove_file(&temporary);
            return Err(error);
        }
        sync_directory(directory).map_err(at(directory))
    }

    /// Reads a blob and verifies its hash. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is damaged. A damaged file is quarantined, so later reads return `None`.
    pub fn get_blocking(&self, id: &BlobId) -> Result<Option<Vec<u8>>, BlobError> {
        if let Some(earlier) = self.earlier_holder(id) {
            return earlier.get_blocking(id);
        }
        let path = self.path(id);
        let (found, bytes) = match File::open(&path).and_then(read_hashed) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(at(&path))?,
        };
        if found == *id {
            return Ok(Some(bytes));
        }
        let moved_to = self.damaged.join(id.to_string());
        let _ages = self.ages.lock().unwrap_or_else(PoisonError::into_inner);
        // Another thread may have quarantined or replaced the file while this one read it.
        if has_contents(&path, &bytes).unwrap_or(false) {
            fs::rename(&path, &moved_to).map_err(at(&path))?;
        }
        Err(BlobError::Damaged {
            id: *id,
            bytes: bytes.len(),
            moved_to,
        })
    }

    /// Returns whether the blob exists, without verifying its contents.
    pub fn contains(&self, id: &BlobId) -> bool {
        self.path(id).exists() || self.earlier_holder(id).is_some()
    }

    /// Marks a blob as used. A full cache evicts the least recently used blobs first.
    pub fn touch(&self, id: &BlobId) {
        let file = File::options().append(true).open(self.path(id));
        // Ignore errors: the blob may have been removed in the meantime.
        let _ = file.and_then(|file| file.set_modified(SystemTime::now()));
    }

    /// Counts the quarantined files.
    ///
    /// # Errors
    /// Fails if the quarantine directory cannot be read.
    pub async fn damaged(&self) -> Result<u64, BlobError> {
        let path = self.damaged.clone();
        let counted = spawn_blocking(move || {
            let entries = fs::read_dir(&path).map_err(at(&path))?;
            Ok(entries.flatten().filter(is_blob).count() as u64)
        });
        counted.await.expect("reading a directory does not panic")
    }

    /// Deletes the quarantined files and returns their total size in bytes.
    ///
    /// # Errors
    /// Fails if the quarantine directory cannot be read or a file cannot be deleted.
    pub async fn remove_damaged(&self) -> Result<u64, BlobError> {
        let path = self.damaged.clone();
        let removed = spawn_blocking(move || {
            let mut bytes = 0;
            for entry in fs::read_dir(&path)
                .map_err(at(&path))?
                .flatten()
                .filter(is_blob)
            {
                bytes += entry.metadata().map_or(0, |file| file.len());
                fs::remove_file(entry.path()).map_err(at(&path))?;
            }
            Ok(bytes)
        });
        removed.await.expect("removing files does not panic")
    }

    /// Lists all blobs.
    ///
    /// # Errors
    /// Fails if a directory cannot be read.
    pub fn list_blocking(&self) -> Result<Vec<StoredBlob>, BlobError> {
        self.list_matching(None)
    }

    fn list_matching(&self, shard: Option<u8>) -> Result<Vec<StoredBlob>, BlobError> {
        let mut found = self
            .earlier
            .as_deref()
            .map_or(Ok(Vec::new()), |earlier| earlier.list_matching(shard))?;
        let wanted = shard.map(|shard| format!("{shard:02x}"));
        let entries = fs::read_dir(&self.directory).map_err(at(&self.directory))?;
        for entry in entries
            .flatten()
            .filter(|entry| {
                wanted
                    .as_ref()
                    .is_none_or(|name| entry.file_name() == name.as_str())
            })
            .filter(|entry| entry.file_name().len() == 2 && entry.path().is_dir())
        {
            let path = entry.path();
            for blob in fs::read_dir(&path).map_err(at(&path))?.flatten() {
                let name = blob.file_name();
                let named = name
                    .to_str()
                    .and_then(|name| name.parse().ok())
                    .filter(|id| self.path(id) == blob.path());
                let (Some(id), Ok(metadata)) = (named, blob.metadata()) else {
                    continue;
                };
                // A modification time in the future, after the clock was set back, counts as age zero.
                let age = metadata
                    .modified()
                    .map(|at| at.elapsed().unwrap_or_default());
                found.push(StoredBlob {
                    id,
                    bytes: metadata.len(),
                    age: age.unwrap_or_default(),
                    is_cold: false,
                });
            }
        }
        Ok(found)
    }

    /// Removes a blob. Succeeds if it does not exist.
    ///
    /// # Errors
    /// Fails if the file cannot be deleted.
    pub fn remove_blocking(&self, id: &BlobId) -> Result<(), BlobError> {
        if let Some(earlier) = self.earlier_holder(id) {
            return earlier.remove_blocking(id);
        }
        let path = self.path(id);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(at(&path)(error)),
            _ => Ok(()),
        }
    }

    /// Removes a blob unless it was stored or touched within `age_min`. Returns whether the blob is gone.
    ///
    /// # Errors
    /// Fails if the file cannot be deleted.
    pub fn remove_aged_blocking(&self, id: &BlobId, age_min: Duration) -> Result<bool, BlobError> {
        if let Some(earlier) = self.earlier_holder(id) {
            return earlier.remove_aged_blocking(id, age_min);
        }
        let recent = self.ages.lock().unwrap_or_else(PoisonError::into_inner);
        if recent
            .0
            .get(id)
            .is_some_and(|stored| stored.elapsed() < age_min)
        {
            return Ok(false);
        }
        let path = self.path(id);
        let modified = fs::metadata(&path).and_then(|file| file.modified());
        // A modification time in the future counts as age zero. A missing file counts as expired.
        let age = modified.map(|at| at.elapsed().unwrap_or_default());
        if age.is_ok_and(|age| age < age_min) {
            return Ok(false);
        }
        self.remove_blocking(id)?;
        Ok(true)
    }

    /// Lists the blobs that have a quarantined file.
    ///
    /// # Errors
    /// Fails if a directory cannot be read.
    pub fn list_damaged_blocking(&self) -> Result<BTreeSet<BlobId>, BlobError> {
        let mut ids = BTreeSet::new();
        for entry in fs::read_dir(&self.damaged).map_err(at(&self.damaged))? {
            let name = entry.map_err(at(&self.damaged))?.file_name();
            ids.extend(name.to_str().and_then(|name| name.parse::<BlobId>().ok()));
        }
        if let Some(earlier) = &self.earlier {
            ids.extend(earlier.list_damaged_blocking()?);
        }
        Ok(ids)
    }

    /// Durably removes blobs and their quarantined files, except those that were stored since `mark`. Returns the
    /// blobs that are gone.
    ///
    /// # Errors
    /// Fails if a file cannot be deleted or a directory cannot be synced.
    pub fn erase_blocking(&self, ids: &[BlobId], mark: Instant) -> Result<Vec<BlobId>, BlobError> {
        let mut erased = Vec::new();
        let mut directories = BTreeSet::new();
        for id in ids {
            let recent = self.ages.lock().unwrap_or_else(PoisonError::into_inner);
            let may_be_forgotten = mark.elapsed() >= RECENT_WRITE_AGE_MAX;
            if may_be_forgotten || recent.0.get(id).is_some_and(|stored| *stored >= mark) {
                continue;
            }
            for path in [self.path(id), self.damaged.join(id.to_string())] {
                match fs::remove_file(&path) {
                    Ok(()) => directories.extend(path.parent().map(Path::to_owned)),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => return Err(at(&path)(error)),
                }
            }
            erased.push(*id);
        }
        for directory in &directories {
            sync_directory(directory).map_err(at(directory))?;
        }
        match &self.earlier {
            Some(earlier) => earlier.erase_blocking(&erased, mark),
            None => Ok(erased),
        }
    }

    /// Shards blobs by the first two hex digits, because some file systems are slow with a million files in one
    /// directory.
    fn path(&self, id: &BlobId) -> PathBuf {
        let name = id.to_string();
        self.directory.join(&name[..2]).join(&name)
    }
}

impl BlobStore for Arc<LocalBlobs> {
    async fn put(&self, id: BlobId, bytes: Bytes) -> Result<(), BlobError> {
        let local = Self::clone(self);
        spawn_blocking(move || local.put_blocking(&id, &bytes))
            .await
            .expect("storing a blob does not panic")
    }

    async fn get(&self, id: BlobId) -> Result<Option<Bytes>, BlobError> {
        let local = Self::clone(self);
        let read = spawn_blocking(move || local.get_blocking(&id)).await;
        let read = read.expect("reading a blob does not panic")?;
        Ok(read.map(Bytes::from))
    }

    async fn remove(&self, id: BlobId) -> Result<(), BlobError> {
        let local = Self::clone(self);
        spawn_blocking(move || local.remove_blocking(&id))
            .await
            .expect("removing a blob does not panic")
    }

    async fn remove_aged(&self, id: BlobId, age_min: Duration) -> Result<bool, BlobError> {
        let local = Self::clone(self);
        spawn_blocking(move || local.remove_aged_blocking(&id, age_min))
            .await
            .expect("removing a blob does not panic")
    }

    async fn list(&self) -> Result<Vec<StoredBlob>, BlobError> {
        let local = Self::clone(self);
        spawn_blocking(move || local.list_blocking())
            .await
            .expect("listing blobs does not panic")
    }

    async fn list_shard(&self, shard: u8) -> Result<Vec<StoredBlob>, BlobError> {
        let local = Self::clone(self);
        spawn_blocking(move || local.list_matching(Some(shard)))
            .await
            .expect("listing blobs does not panic")
    }
}

fn is_blob(entry: &fs::DirEntry) -> bool {
    entry
        .file_name()
        .to_str()
        .is_some_and(|name| name.parse::<BlobId>().is_ok())
}

fn has_contents(path: &Path, bytes: &[u8]) -> io::Result<bool> {
    let mut file = File::open(path)?;
    if file.metadata()?.len() != bytes.len() as u64 {
        return Ok(false);
    }
    let mut buffer = vec![0; 64 << 10];
    for expected in bytes.chunks(buffer.len()) {
        let found = &mut buffer[..expected.len()];
        file.read_exact(found)?;
        if found != expected {
            return Ok(false);
        }
    }
    Ok(true)
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> BlobError {
    let path = path.to_owned();
    move |source| BlobError::Io { path, source }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite;

    fn blobs() -> (tempfile::TempDir, LocalBlobs) {
        let directory = tempfile::tempdir().expect("a directory");
        let blobs = LocalBlobs::open(&directory.path().join("blobs")).expect("opened");
        (directory, blobs)
    }

    #[tokio::test]
    async fn passes_blob_store_suite() {
        let (directory, blobs) = blobs();
        suite::blob_store(&Arc::new(blobs)).await;
        let again = LocalBlobs::open(&directory.path().join("blobs")).expect("opened");
        suite::after_a_restart(&Arc::new(again)).await;
    }

    #[test]
    fn damaged_blob_is_reported_once_and_quarantined() {
        let (_directory, blobs) = blobs();
        let id = BlobId::of(b"bytes");
        blobs.put_blocking(&id, b"bytes").expect("stored");
        fs::write(blobs.path(&id), b"bytez").expect("written");
        let error = blobs.get_blocking(&id).expect_err("damaged");
        assert!(matches!(&error, BlobError::Damaged { moved_to, .. } if moved_to.exists()));
        assert_eq!(blobs.get_blocking(&id).expect("read"), None);
        // A valid copy can replace the damaged one.
        blobs.put_blocking(&id, b"bytes").expect("stored");
        assert!(blobs.get_blocking(&id).expect("read").is_some());
    }

    #[test]
    fn put_replaces_a_damaged_copy_that_was_never_read() {
        let (_directory, blobs) = blobs();
        let id = BlobId::of(b"bytes");
        blobs.put_blocking(&id, b"bytes").unwrap();
        fs::write(blobs.path(&id), b"bytez").unwrap();
        blobs.put_blocking(&id, b"bytes").unwrap();
        assert_eq!(blobs.get_blocking(&id).unwrap().unwrap(), b"bytes");
    }

    #[test]
    fn a_new_blob_that_looks_old_is_not_removed() {
        let (_directory, blobs) = blobs();
        let id = BlobId::of(b"bytes");
        blobs.put_blocking(&id, b"bytes").unwrap();
        File::open(blobs.path(&id))
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH)
            .unwrap();
        assert!(
            !blobs
                .remove_aged_blocking(&id, Duration::from_secs(3600))
                .unwrap()
        );
        assert!(blobs.contains(&id));
    }

    #[test]
    fn erasure_removes_quarantined_files_and_spares_a_blob_that_is_stored_again() {
        let (_directory, blobs) = blobs();
        let ids = [b"a", b"b", b"c"].map(|bytes| {
            blobs.put_blocking(&BlobId::of(bytes), bytes).unwrap();
            BlobId::of(bytes)
        });
        fs::write(blobs.path(&ids[1]), b"damaged").unwrap();
        blobs.get_blocking(&ids[1]).unwrap_err();
        assert_eq!(
            blobs.list_damaged_blocking().unwrap(),
            BTreeSet::from([ids[1]])
        );
        let mark = Instant::now();
        blobs.put_blocking(&ids[2], b"c").unwrap();
        assert_eq!(blobs.erase_blocking(&ids, mark).unwrap(), ids[..2]);
        assert_eq!(blobs.list_damaged_blocking().unwrap(), BTreeSet::new());
        let remaining = blobs.list_blocking().unwrap();
        assert_eq!(
            Vec::from_iter(remaining.iter().map(|blob| blob.id)),
            [ids[2]]
        );
    }

    #[test]
    fn open_removes_partial_writes() {
        let (directory, blobs) = blobs();
        fs::write(blobs.temporary.join("7"), b"by").expect("written");
        drop(blobs);
        let path = directory.path().join("blobs");
        let again = LocalBlobs::open(&path).expect("opened");
        let left = fs::read_dir(&again.temporary).expect("read").count();
        assert_eq!(left, 0);
    }
}
