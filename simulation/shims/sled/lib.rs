//! The part of sled's interface that the state uses. Real sled has background threads, which no seed controls.
//!
//! The rows are in a map, and each batch is appended to one file on the simulated disk. As in sled, a batch is atomic,
//! and `flush` writes it without syncing.

mod journal;

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};

use self::journal::Journal;

/// A key or a value.
pub type IVec = Arc<[u8]>;
/// The result of a database operation.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed database operation.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The file cannot be read or written.
    Io(io::Error),
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Io(error) = self;
        error.fmt(formatter)
    }
}

impl Clone for Error {
    fn clone(&self) -> Self {
        let Self::Io(error) = self;
        Self::Io(io::Error::new(error.kind(), error.to_string()))
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// sled's tuning modes.
pub enum Mode {
    /// Prefers speed to space.
    HighThroughput,
    /// Prefers space to speed.
    LowSpace,
}

/// The options of a database. Only the path has an effect.
#[derive(Default)]
pub struct Config {
    path: PathBuf,
}

macro_rules! ignore_options {
    ($($name:ident: $type:ty),*) => {$(
        /// Ignores the option.
        pub fn $name(self, _value: $type) -> Self {
            self
        }
    )*};
}

impl Config {
    ignore_options!(cache_capacity: u64, flush_every_ms: Option<u64>, mode: Mode, segment_size: usize);

    /// Creates the default options.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the database's directory.
    pub fn path(self, path: impl AsRef<Path>) -> Self {
        Self {
            path: path.as_ref().to_owned(),
        }
    }

    /// Opens or creates the database.
    pub fn open(&self) -> Result<Db> {
        std::fs::write(self.path.join("conf"), "")?;
        let (journal, batches) = Journal::open(&self.path.join("db"))?;
        let mut rows = BTreeMap::new();
        for batch in batches {
            batch.apply_to(&mut rows);
        }
        Ok(Db(Arc::new(Mutex::new(Contents { rows, journal }))))
    }
}

/// Changes that are applied atomically. A key without a value is deleted.
#[derive(Default)]
pub struct Batch(Vec<(IVec, Option<IVec>)>);

impl Batch {
    /// Adds a write.
    pub fn insert(&mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        self.0
            .push((key.as_ref().into(), Some(value.as_ref().into())));
    }

    /// Adds a deletion.
    pub fn remove(&mut self, key: impl AsRef<[u8]>) {
        self.0.push((key.as_ref().into(), None));
    }

    fn apply_to(self, rows: &mut BTreeMap<IVec, IVec>) {
        for (key, value) in self.0 {
            match value {
                Some(value) => rows.insert(key, value),
                None => rows.remove(&key),
            };
        }
    }
}

struct Contents {
    rows: BTreeMap<IVec, IVec>,
    journal: Journal,
}

/// An open database. Cheap to clone.
#[derive(Clone)]
pub struct Db(Arc<Mutex<Contents>>);

impl Db {
    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the database has no rows.
    pub fn is_empty(&self) -> bool {
        self.lock().rows.is_empty()
    }

    /// Returns a row's value.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<IVec>> {
        Ok(self.lock().rows.get(key.as_ref()).cloned())
    }

    /// Writes a row, and returns its previous value.
    pub fn insert(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Option<IVec>> {
        let previous = self.get(&key)?;
        let mut batch = Batch::default();
        batch.insert(key, value);
        self.apply_batch(batch).map(|()| previous)
    }

    /// Deletes a row, and returns its previous value.
    pub fn remove(&self, key: impl AsRef<[u8]>) -> Result<Option<IVec>> {
        let previous = self.get(&key)?;
        let mut batch = Batch::default();
        batch.remove(key);
        self.apply_batch(batch).map(|()| previous)
    }

    /// Applies a batch.
    pub fn apply_batch(&self, batch: Batch) -> Result<()> {
        let mut contents = self.lock();
        contents.journal.append(&batch);
        batch.apply_to(&mut contents.rows);
        Ok(())
    }

    /// Iterates over a range of keys. As in sled, the iterator sees concurrent changes.
    pub fn range<Key: AsRef<[u8]>>(&self, range: impl RangeBounds<Key>) -> Iter {
        let owned = |bound: Bound<&Key>| bound.map(|key| IVec::from(key.as_ref()));
        Iter {
            database: self.clone(),
            remaining: (owned(range.start_bound()), owned(range.end_bound())),
        }
    }

    /// Writes the buffered batches to the file, without syncing it.
    pub fn flush(&self) -> Result<()> {
        Ok(self.lock().journal.flush()?)
    }

    /// The length of the file, in bytes.
    pub fn size_on_disk(&self) -> Result<u64> {
        Ok(self.lock().journal.length())
    }
}

/// The rows of a range, in key order.
pub struct Iter {
    database: Db,
    remaining: (Bound<IVec>, Bound<IVec>),
}

impl Iter {
    /// Yields only the keys.
    pub fn keys(self) -> impl Iterator<Item = Result<IVec>> {
        self.map(|row| Ok(row?.0))
    }
}

impl Iterator for Iter {
    type Item = Result<(IVec, IVec)>;

    fn next(&mut self) -> Option<Self::Item> {
        let contents = self.database.lock();
        let (key, value) = contents.rows.range(self.remaining.clone()).next()?;
        self.remaining.0 = Bound::Excluded(Arc::clone(key));
        Some(Ok((Arc::clone(key), Arc::clone(value))))
    }
}
