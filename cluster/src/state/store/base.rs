//! One sled database, which holds the state at one log position.
//!
//! Keys that start with a zero byte belong to no table, and versions without indexes never read past the first of them:
//!
//! | key | value |
//! |---|---|
//! | 0 | the header |
//! | 0, 1, generation, bound | a block of index entries; see `blocks` |
//! | 0, 2, view, row key | an undo row; see `view` |

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, Weak};
use std::time::{Duration, Instant};
use std::{io, thread};

use base::files::sync_directory;
use bytes::Bytes;
use prost::Message as _;

use super::blocks::{self, Block, BlockSource, Update};
use super::cache::{self, LeafSizes, ScannedBytes};
use super::key_filter::KeyFilter;
use super::view::UndoLog;
use super::{OpenError, StoreError};
use crate::proto;
use crate::state::hash::StateHash;
use crate::state::index::IndexState;
use crate::state::index::keys::is_entry;
use crate::state::table::{self, HEADER_KEY, Table};
use crate::types::{LogId, StoredMembership};

/// sled's segment size, in bytes. A tree leaf must stay below a quarter of this, because sled moves a larger leaf to a
/// separate file that it never syncs.
const SEGMENT_BYTES: usize = 8 * 1024 * 1024;
/// The name of sled's main data file, which sled locks.
pub(super) const DATA: &str = "db";
/// Maximum wait for the database lock. A child process holds an inherited lock only until it calls `exec`.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(5);
/// Number of keys loaded into the Bloom filter per batch, which takes a few tens of milliseconds.
const FILTER_BATCH_KEYS: usize = 20_000;
/// The lower bound of all row keys. The header sorts before it.
pub(super) const FIRST_ROW: [u8; 1] = [Table::ALL[0].number()];
/// The exclusive upper bound of all row keys.
pub(super) const ROWS_END: [u8; 1] = [u8::MAX];
const BLOCKS: [u8; 2] = [0, 1];
const UNDO_ROWS: [u8; 2] = [0, 2];
/// A batch deletes at least this many obsolete blocks and undo rows, if there are any.
const LEFTOVERS_PER_BATCH_MIN: usize = 256;
/// The format version of rows and header. All versions up to this one can be read.
const FORMAT: u32 = 2;

/// The state's log position and summary data, available without reading the rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::state) struct Header {
    pub last_applied: Option<LogId>,
    pub membership: StoredMembership,
    pub hash: StateHash,
    /// Row counts by table number.
    pub counts: BTreeMap<u8, u64>,
    /// Unsettled replies that are stored in the header instead of as rows, in key order. See [`super::merge`].
    pub answers: Vec<(Bytes, Bytes)>,
    pub index: IndexState,
}

impl Header {
    /// Returns whether no entry has ever been applied.
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the total number of rows.
    pub fn rows(&self) -> u64 {
        self.counts.values().sum()
    }

    /// Encodes the header. The membership is omitted because it is stored as a row.
    fn encode(&self, generation: u64) -> Vec<u8> {
        proto::StateHeader {
            format: FORMAT,
            index: Some(self.index.encode(generation)),
            last_applied: self.last_applied.as_ref().map(Into::into),
            hash: self.hash.to_bytes().to_vec(),
            counts: self
                .counts
                .iter()
                .map(|(table, count)| (u32::from(*table), *count))
                .collect(),
            answers: self
                .answers
                .iter()
                .map(|(key, value)| proto::StateRow {
                    key: key.to_vec(),
                    value: value.to_vec(),
                })
                .collect(),
        }
        .encode_to_vec()
    }

    /// Updates the hash and the row counts for a changed row.
    pub fn change(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        let table = key
            .first()
            .copied()
            .expect("a key starts with its table number");
        let count = self.counts.entry(table).or_default();
        if let Some(old) = old {
            self.hash.remove(key, old);
            *count -= 1;
        }
        if let Some(new) = new {
            self.hash.add(key, new);
            *count += 1;
        }
    }
}

/// An open sled database. If it is retired, its directory is deleted on drop.
pub(in crate::state) struct Base {
    // `None` only during drop: the database must be closed before its files are deleted.
    database: Option<sled::Db>,
    // sled's flush does not sync, so the data file is synced through this handle.
    file: File,
    path: PathBuf,
    retired: AtomicBool,
    keys: RwLock<KeyFilter>,
    leaf_sizes: LeafSizes,
    /// Distinguishes the blocks of the current indexes from those that are obsolete.
    generation: u64,
    undo_logs: Mutex<Vec<Weak<UndoLog>>>,
    views_started: AtomicU64,
    /// Whether there may be obsolete blocks, or undo rows of views that have ended.
    has_leftovers: AtomicBool,
}

/// Opens the database, retrying while it is locked. A forked child inherits this process's open files until it calls
/// `exec`, so it can briefly hold the lock of a database that was just closed.
fn open_with_retry(config: &sled::Config) -> sled::Result<sled::Db> {
    let deadline = Instant::now() + LOCK_WAIT_MAX;
    loop {
        match config.open() {
            Err(sled::Error::Io(error))
                if error.to_string().starts_with("could not acquire lock")
                    && Instant::now() < deadline =>
            {
                thread::sleep(Duration::from_millis(2));
            }
            opened => return opened,
        }
    }
}

impl Base {
    /// Opens the database in a directory, creating it if necessary.
    pub fn open(path: &Path) -> Result<(Self, Header), OpenError> {
        fs::create_dir_all(path).map_err(StoreError::from)?;
        let corrupt = |source| OpenError::Corrupt {
            path: path.to_owned(),
            source,
        };
        let config = sled::Config::new()
            .path(path)
            .cache_capacity(cache::CAPACITY_BYTES)
            .flush_every_ms(None)
            .segment_size(SEGMENT_BYTES)
            .mode(sled::Mode::HighThroughput);
        remove_torn_snapshots(path).map_err(StoreError::from)?;
        // sled panics on some kinds of corruption. Opening on a separate thread turns the panic into an error.
        let opened = thread::Builder::new()
            .name("state-open".to_owned())
            .spawn(move || open_with_retry(&config))
            .map_err(StoreError::from)?
            .join();
        let database = match opened {
            Err(_panic) => return Err(corrupt(None)),
            Ok(Err(error @ sled::Error::Io(_))) => return Err(StoreError::from(error).into()),
            Ok(Err(error)) => return Err(corrupt(Some(error.into()))),
            Ok(Ok(database)) => database,
        };
        let file = File::open(path.join(DATA)).map_err(StoreError::from)?;
        // sled writes its configuration once and never syncs it, but cannot open without it.
        File::open(path.join("conf"))
            .and_then(|conf| conf.sync_all())
            .map_err(StoreError::from)?;
        let keys = match database.is_empty() {
            true => KeyFilter::for_empty_database(),
            false => KeyFilter::for_existing_database(0, &FIRST_ROW),
        };
        let mut base = Self {
            database: Some(database),
            file,
            path: path.to_owned(),
            retired: AtomicBool::new(false),
            keys: RwLock::new(keys),
            leaf_sizes: LeafSizes::new(),
            generation: 0,
            undo_logs: Mutex::default(),
            views_started: AtomicU64::new(0),
            has_leftovers: AtomicBool::new(true),
        };
        base.sync()?;
        for directory in [path.join("blobs"), path.to_owned()] {
            if directory.is_dir() {
                sync_directory(&directory).map_err(StoreError::from)?;
            }
        }
        base.require_no_blobs()?;
        let header;
        (header, base.generation) = base.header().map_err(|error| corrupt(Some(error)))?;
        if !header.is_unused() {
            base.keys = RwLock::new(KeyFilter::for_existing_database(header.rows(), &FIRST_ROW));
        }
        Ok((base, header))
    }

    /// Returns the database's directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn database(&self) -> &sled::Db {
        self.database
            .as_ref()
            .expect("the database is open until drop")
    }

    /// Returns the header, and the generation of the indexes that it describes.
    fn header(&self) -> Result<(Header, u64), StoreError> {
        let Some(bytes) = self.database().get(HEADER_KEY)? else {
            return Ok((Header::default(), 0));
        };
        let message = proto::StateHeader::decode(&bytes[..])
            .map_err(|source| StoreError::malformed(&HEADER_KEY, source))?;
        if !(1..=FORMAT).contains(&message.format) {
            return Err(StoreError::Format {
                found: message.format,
                known: FORMAT,
            });
        }
        let membership_key = table::membership();
        let membership = match self.get(&membership_key)? {
            None => StoredMembership::default(),
            Some(value) => proto::StoredMembership::decode(value)
                .map_err(|source| StoreError::malformed(&membership_key, source))?
                .try_into()?,
        };
        let last_applied = message.last_applied.map(LogId::try_from).transpose()?;
        let stored = message.index.unwrap_or_default();
        let mut generation = stored.generation;
        let index = match (IndexState::decode(stored), last_applied) {
            (Some(index), _) => index,
            (None, None) => IndexState::default(),
            (None, Some(last)) => {
                // A version without indexes has forgotten the last generation, but has applied an entry since it began.
                generation = (generation + 1).max(last.index + 1);
                IndexState::unbuilt()
            }
        };
        let header = Header {
            last_applied,
            index,
            membership,
            hash: message.hash.as_slice().try_into()?,
            counts: message
                .counts
                .into_iter()
                .filter_map(|(table, count)| Some((u8::try_from(table).ok()?, count)))
                .collect(),
            answers: message
                .answers
                .into_iter()
                .map(|row| (row.key.into(), row.value.into()))
                .collect(),
        };
        Ok((header, generation))
    }

    fn keys(&self) -> RwLockReadGuard<'_, KeyFilter> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Loads another batch of keys into the Bloom filter, after resetting it if stale. `rows` is the total row count.
    pub fn load_filter_keys(&self, rows: u64) -> Result<(), StoreError> {
        if self.keys().is_stale(rows) {
            let mut keys = self.keys.write().unwrap_or_else(PoisonError::into_inner);
            *keys = KeyFilter::for_existing_database(rows, &FIRST_ROW);
        }
        self.keys().load_batch(FILTER_BATCH_KEYS, |from, count| {
            let rows = self.stored_range(from, &ROWS_END).take(count);
            rows.map(|row| Ok(row?.0)).collect()
        })
    }

    /// Returns the value of a row or an index entry.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if is_entry(key) {
            return blocks::get(self, key);
        }
        if self.keys().is_definitely_absent(key) {
            return Ok(None);
        }
        let value = self.database().get(key)?;
        self.account_access(key, value.as_ref().map(|value| value.len()))?;
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    /// Makes sled's cache count the leaf of a key; see `cache`.
    fn account_access(&self, key: &[u8], value_bytes: Option<usize>) -> Result<(), StoreError> {
        self.look_up(key, self.leaf_sizes.lookups_after_access(key, value_bytes))
    }

    fn look_up(&self, key: &[u8], times: usize) -> Result<(), StoreError> {
        for _ in 0..times {
            self.database().get(key)?;
        }
        Ok(())
    }

    /// Iterates over the index entries and rows in the range `from..to`, in key order.
    pub fn range<'a>(
        &'a self,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), StoreError>> + use<'a> {
        let rows = (to > &FIRST_ROW[..]).then(|| self.raw_range(from.max(&FIRST_ROW), to));
        blocks::Range::new(self, from, to).chain(rows.into_iter().flatten())
    }

    /// Iterates over sled's own keys in the range `from..to`.
    pub(super) fn raw_range<'a>(
        &'a self,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), StoreError>> + use<'a> {
        self.stored_range(from, to).map(|row| {
            let (key, value) = row?;
            Ok((Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&value)))
        })
    }

    fn stored_range<'a>(
        &'a self,
        from: &[u8],
        to: &[u8],
    ) -> impl Iterator<Item = Result<(sled::IVec, sled::IVec), StoreError>> + use<'a> {
        // sled panics on a range that ends before it begins.
        let to = to.max(from);
        let mut scanned = None::<ScannedBytes>;
        self.database().range(from..to).map(move |row| {
            let (key, value) = row?;
            match &mut scanned {
                Some(scanned) => self.look_up(&key, scanned.lookups_after_row(value.len()))?,
                // The scan may end here, but has loaded a whole leaf.
                None => self.account_access(&key, Some(value.len()))?,
            }
            scanned.get_or_insert_default();
            Ok((key, value))
        })
    }

    fn block_key(&self, bound: &[u8]) -> Vec<u8> {
        [&BLOCKS[..], &self.generation.to_be_bytes(), bound].concat()
    }

    /// Makes each later batch save the rows that it changes, until the result is dropped.
    pub(super) fn start_undo_log(&self, header: &Header) -> Arc<UndoLog> {
        // Undo rows that an earlier process left under the same prefix describe the same state.
        let index = header.last_applied.map_or(0, |last| last.index + 1);
        let number = self.views_started.fetch_add(1, Ordering::Relaxed);
        let prefix = [&UNDO_ROWS[..], &index.to_be_bytes(), &number.to_be_bytes()].concat();
        let log = Arc::new(UndoLog::new(prefix));
        let mut logs = self
            .undo_logs
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        logs.retain(|log| log.strong_count() > 0);
        logs.push(Arc::downgrade(&log));
        log
    }

    /// Returns the undo rows that the open views need before `rows` change. Without a view, returns deletions of
    /// leftovers instead.
    fn undo_updates(&self, rows: &[Update]) -> Result<Vec<Update>, StoreError> {
        let logs: Vec<_> = {
            let logs = self
                .undo_logs
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            logs.iter().filter_map(Weak::upgrade).collect()
        };
        if logs.is_empty() {
            return self.leftover_deletions(rows.len().max(LEFTOVERS_PER_BATCH_MIN));
        }
        self.has_leftovers.store(true, Ordering::Relaxed);
        let mut updates = Vec::new();
        for log in logs {
            let next_key = log.next_key();
            for (key, _) in rows.iter().filter(|(key, _)| *key >= next_key) {
                let undo_key = log.key(key);
                if self.database().get(&undo_key)?.is_none() {
                    let value = UndoLog::value(self.get(key)?.as_deref());
                    updates.push((undo_key.into(), Some(value.into())));
                }
            }
        }
        Ok(updates)
    }

    fn leftover_deletions(&self, limit: usize) -> Result<Vec<Update>, StoreError> {
        if !self.has_leftovers.load(Ordering::Relaxed) {
            return Ok(Vec::new());
        }
        let earlier = self.stored_range(&BLOCKS, &self.block_key(&[]));
        let later = self.stored_range(&self.block_key(&ROWS_END), &FIRST_ROW);
        let deletions = earlier.chain(later).take(limit);
        let deletions = deletions.map(|row| Ok((Bytes::copy_from_slice(&row?.0), None)));
        let deletions = deletions.collect::<Result<Vec<Update>, StoreError>>()?;
        self.has_leftovers
            .store(deletions.len() == limit, Ordering::Relaxed);
        Ok(deletions)
    }

    fn block_updates(&self, entries: &[Update]) -> Result<Vec<Update>, StoreError> {
        let blocks = blocks::rewrite(self, entries)?.into_iter();
        Ok(blocks
            .map(|(bound, block)| (self.block_key(&bound).into(), block))
            .collect())
    }

    /// Writes index entries, rows and the header atomically. They must be in key order, and `None` deletes one.
    pub fn write<'a>(
        &self,
        changes: impl Iterator<Item = (&'a Bytes, &'a Option<Bytes>)>,
        header: &Header,
    ) -> Result<(), StoreError> {
        let (entries, rows): (Vec<Update>, Vec<Update>) = changes
            .map(|(key, value)| (key.clone(), value.clone()))
            .partition(|(key, _)| is_entry(key));
        let mut updates = self.block_updates(&entries)?;
        updates.append(&mut self.undo_updates(&rows)?);
        let keys = self.keys();
        for (key, _) in rows.iter().filter(|(_, value)| value.is_some()) {
            keys.add(key);
        }
        drop(keys);
        updates.extend(rows);
        let mut batch = sled::Batch::default();
        for (key, value) in &updates {
            match value {
                Some(value) => batch.insert(&key[..], &value[..]),
                None => batch.remove(&key[..]),
            }
        }
        batch.insert(&HEADER_KEY, header.encode(self.generation));
        self.database().apply_batch(batch)?;
        for (key, value) in &updates {
            self.account_access(key, value.as_ref().map(Bytes::len))?;
        }
        free_replaced_nodes(updates.len());
        Ok(())
    }

    /// Writes index entries outside any batch. They must be in key order, and `None` deletes one.
    pub(super) fn put_entries(&self, entries: &[Update]) -> Result<(), StoreError> {
        for (key, block) in self.block_updates(entries)? {
            match block {
                Some(block) => self.database().insert(&key[..], &block[..])?,
                None => self.database().remove(&key[..])?,
            };
        }
        Ok(())
    }

    /// Writes the header outside any batch.
    pub fn put_header(&self, header: &Header) -> Result<(), StoreError> {
        self.put(&HEADER_KEY, &header.encode(self.generation))
            .map(drop)
    }

    /// Writes a single row, outside any batch, and returns its previous value. Rows should arrive in key order.
    pub fn put(&self, key: &[u8], value: &[u8]) -> Result<Option<sled::IVec>, StoreError> {
        self.keys().add(key);
        let previous = self.database().insert(key, value)?;
        self.look_up(key, cache::lookups_for(value.len()))?;
        Ok(previous)
    }

    /// Deletes a single row, outside any batch, and returns its previous value.
    pub fn remove(&self, key: &[u8]) -> Result<Option<sled::IVec>, StoreError> {
        Ok(self.database().remove(key)?)
    }

    /// Makes all previous writes durable.
    pub fn sync(&self) -> Result<(), StoreError> {
        self.database().flush()?;
        Ok(self.file.sync_data()?)
    }

    /// Fails if sled has moved a value to a separate file, which it does not sync.
    pub fn require_no_blobs(&self) -> Result<(), StoreError> {
        let path = self.path.join("blobs");
        let empty = match fs::read_dir(&path) {
            Ok(mut entries) => entries.next().is_none(),
            Err(_) => true,
        };
        if empty {
            Ok(())
        } else {
            Err(StoreError::Unsynced { path })
        }
    }

    /// Returns the database's size on disk, in bytes.
    pub fn bytes(&self) -> Result<u64, StoreError> {
        Ok(self.database().size_on_disk()?)
    }

    /// Undoes `retire`, so that the directory is not deleted on drop.
    pub fn keep(&self) {
        self.retired.store(false, Ordering::Relaxed);
    }

    /// Marks the directory for deletion when the database is dropped.
    pub fn retire(&self) {
        self.retired.store(true, Ordering::Relaxed);
    }
}

impl BlockSource for Base {
    fn block_of(&self, key: &[u8]) -> Result<Option<Block>, StoreError> {
        let from = self.block_key(key);
        let found = self.raw_range(&from, &self.block_key(&ROWS_END)).next();
        let prefix_bytes = from.len() - key.len();
        Ok(found
            .transpose()?
            .map(|(key, block)| (key.slice(prefix_bytes..), block)))
    }
}

/// Frees the tree nodes that a batch of `row_count` rows has replaced.
///
/// sled copies a node for each row and leaves the old one to crossbeam's collector. That collector runs once in 128
/// operations and counts a whole batch as one, so on its own it falls behind by gigabytes under sustained writes.
fn free_replaced_nodes(row_count: usize) {
    /// A pass frees up to 512 objects, and a row leaves only a few.
    const ROWS_PER_PASS: usize = 32;
    /// An object can be freed two epochs after it was replaced, and a pass advances at most one epoch.
    const EPOCH_PASSES: usize = 2;
    for _ in 0..EPOCH_PASSES + row_count.div_ceil(ROWS_PER_PASS) {
        crossbeam_epoch::pin().flush();
    }
}

/// Deletes sled's unfinished startup snapshots. sled refuses to open if power was lost while it wrote one, and it only
/// uses them to start faster.
fn remove_torn_snapshots(path: &Path) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().ends_with(".generating") {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

impl Drop for Base {
    fn drop(&mut self) {
        drop(self.database.take());
        if self.retired.load(Ordering::Relaxed) {
            // Anything left behind is deleted at the next start.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_old_header_format_and_rejects_unknown() {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let (base, _) = Base::open(directory.path()).expect("open an empty database");
        let write = |format| {
            let header = proto::StateHeader {
                format,
                hash: vec![0; 32],
                ..Default::default()
            };
            base.put(&HEADER_KEY, &header.encode_to_vec())
                .expect("write the header");
        };
        write(1);
        assert_eq!(
            base.header().expect("format 1 is supported").0,
            Header::default()
        );
        for unknown in [0, FORMAT + 1] {
            write(unknown);
            let refused = base.header().expect_err("the format is unsupported");
            assert!(matches!(refused, StoreError::Format { found, .. } if found == unknown));
        }
    }
}
