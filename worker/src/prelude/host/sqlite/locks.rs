//! The file locks and write-ahead log index that connections to one file share. All connections are in this process, so
//! both are plain memory. Unlike a `-shm` file, that memory cannot be modified by user code.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};

use libsqlite3_sys::{
    SQLITE_LOCK_EXCLUSIVE as EXCLUSIVE, SQLITE_LOCK_PENDING as PENDING,
    SQLITE_LOCK_RESERVED as RESERVED, SQLITE_LOCK_SHARED as SHARED,
};

/// The size of the two copies of the header at the start of the WAL index.
const INDEX_HEADER_BYTES: usize = 96;

/// The locks that one connection holds on a file.
#[derive(Default)]
struct HeldLocks {
    level: c_int,
    uses_index: bool,
    /// The shared and exclusive locks on the WAL index, with one bit per lock.
    reading: u32,
    writing: u32,
}

#[derive(Default)]
struct SharedFileState {
    holdings: BTreeMap<usize, HeldLocks>,
    index: Vec<Vec<Cell<u64>>>,
}

thread_local! {
    static FILES: RefCell<BTreeMap<i64, SharedFileState>> = const { RefCell::new(BTreeMap::new()) };
}

/// Identifies one connection's use of an open file.
#[derive(Clone, Copy)]
pub struct Holder {
    /// The file's identity, which is independent of the path that opened it.
    pub file: i64,
    /// A number that is unique among holders.
    pub number: usize,
}

impl Holder {
    /// Calls `body` with this holder's locks and with the file's shared state, which lists only the other holders.
    fn with<T>(self, body: impl FnOnce(&mut HeldLocks, &mut SharedFileState) -> T) -> T {
        FILES.with_borrow_mut(|files| {
            let shared = files.entry(self.file).or_default();
            let mut own = shared.holdings.remove(&self.number).unwrap_or_default();
            let result = body(&mut own, shared);
            shared.holdings.insert(self.number, own);
            result
        })
    }

    /// Tries to raise the file lock to `level`. Returns whether the holder now has it.
    pub fn lock(self, level: c_int) -> bool {
        self.with(|own, others| {
            let highest = others
                .holdings
                .values()
                .map(|other| other.level)
                .max()
                .unwrap_or(0);
            let reached = match level {
                SHARED if highest < PENDING => SHARED,
                _ if highest >= RESERVED => own.level,
                // A pending lock waits for the current readers and blocks new ones.
                EXCLUSIVE if highest == SHARED && own.level == RESERVED => PENDING,
                EXCLUSIVE if highest == SHARED => own.level,
                _ => level,
            };
            own.level = own.level.max(reached);
            own.level >= level
        })
    }

    pub fn unlock(self, level: c_int) {
        self.with(|own, _| own.level = own.level.min(level));
    }

    /// Returns whether any holder has a lock of at least `level`.
    pub fn is_locked(self, level: c_int) -> bool {
        self.with(|own, others| {
            others
                .holdings
                .values()
                .chain([&*own])
                .any(|any| any.level >= level)
        })
    }

    /// Returns a region of the WAL index, or null if it does not exist and `may_make` is false. Its address is stable
    /// until all holders have left the index.
    pub fn region(self, number: usize, bytes: usize, may_make: bool) -> *mut c_void {
        self.with(|own, SharedFileState { index, .. }| {
            own.uses_index = true;
            if may_make && index.len() <= number {
                index.resize_with(number + 1, || vec![Cell::new(0); bytes.div_ceil(8)]);
            }
            index.get(number).map_or(core::ptr::null_mut(), |region| {
                region.as_ptr().cast_mut().cast()
            })
        })
    }

    /// Acquires all the WAL index locks in the mask `locks`, or none of them. Returns whether it succeeded.
    pub fn lock_index(self, locks: u32, is_writing: bool) -> bool {
        self.with(|own, others| {
            let in_the_way =
                |other: &HeldLocks| other.writing | if is_writing { other.reading } else { 0 };
            let is_free = others
                .holdings
                .values()
                .all(|other| in_the_way(other) & locks == 0);
            if is_free && is_writing {
                own.writing |= locks;
            } else if is_free {
                own.reading |= locks;
            }
            is_free
        })
    }

    /// Returns whether no holder has a lock on the WAL index, which means that none is in a transaction.
    pub fn is_index_unlocked(self) -> bool {
        self.with(|own, others| {
            others
                .holdings
                .values()
                .chain([&*own])
                .all(|held| held.reading == 0 && held.writing == 0)
        })
    }

    /// Clears the header of the WAL index. SQLite checks it after taking a lock, and then rebuilds the index from the log.
    pub fn invalidate_index(self) {
        self.with(|_, shared| {
            for word in shared
                .index
                .iter()
                .flatten()
                .take(INDEX_HEADER_BYTES / size_of::<u64>())
            {
                word.set(0);
            }
        });
    }

    pub fn unlock_index(self, locks: u32) {
        self.with(|own, _| {
            own.reading &= !locks;
            own.writing &= !locks;
        });
    }

    /// Stops using the WAL index. It is freed when its last user leaves, and the next user rebuilds it from the log.
    pub fn leave_index(self) {
        self.with(|own, others| {
            *own = HeldLocks {
                level: own.level,
                ..HeldLocks::default()
            };
            if !others.holdings.values().any(|other| other.uses_index) {
                others.index.clear();
            }
        });
    }

    pub fn leave(self) {
        FILES.with_borrow_mut(|files| {
            if let Some(shared) = files.get_mut(&self.file) {
                shared.holdings.remove(&self.number);
                if shared.holdings.is_empty() {
                    files.remove(&self.file);
                }
            }
        });
    }
}
