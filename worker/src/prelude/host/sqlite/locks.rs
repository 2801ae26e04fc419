//! What connections to one file share: its locks, and the index of its write-ahead log. All of them are in this process,
//! so both are plain memory, which no code can write to as it could to a `-shm` file.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};

use libsqlite3_sys::{
    SQLITE_LOCK_EXCLUSIVE as EXCLUSIVE, SQLITE_LOCK_PENDING as PENDING,
    SQLITE_LOCK_RESERVED as RESERVED, SQLITE_LOCK_SHARED as SHARED,
};

/// What one connection has of a file.
#[derive(Default)]
struct Holding {
    level: c_int,
    uses_index: bool,
    /// A bit for each of the index's locks.
    reading: u32,
    writing: u32,
}

#[derive(Default)]
struct Shared {
    holdings: BTreeMap<usize, Holding>,
    index: Vec<Vec<Cell<u64>>>,
}

thread_local! {
    static FILES: RefCell<BTreeMap<i64, Shared>> = const { RefCell::new(BTreeMap::new()) };
}

/// One of those that have a file open.
#[derive(Clone, Copy)]
pub struct Holder {
    /// The same by whatever name the file was opened.
    pub file: i64,
    /// No other holder has it.
    pub number: usize,
}

impl Holder {
    /// Gives `body` its own holding, and the file with those of all others.
    fn with<T>(self, body: impl FnOnce(&mut Holding, &mut Shared) -> T) -> T {
        FILES.with_borrow_mut(|files| {
            let shared = files.entry(self.file).or_default();
            let mut own = shared.holdings.remove(&self.number).unwrap_or_default();
            let result = body(&mut own, shared);
            shared.holdings.insert(self.number, own);
            result
        })
    }

    /// Whether it has the file's lock of that level afterwards.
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
                // It waits for those that read, and lets no others begin.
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

    /// Whether anybody is about to write.
    pub fn is_reserved(self) -> bool {
        self.with(|own, others| {
            others
                .holdings
                .values()
                .chain([&*own])
                .any(|any| any.level >= RESERVED)
        })
    }

    /// A region of the index, which stays in its place until all have left; null when it is not there and not to be made.
    pub fn region(self, number: usize, bytes: usize, may_make: bool) -> *mut c_void {
        self.with(|own, Shared { index, .. }| {
            own.uses_index = true;
            if may_make && index.len() <= number {
                index.resize_with(number + 1, || vec![Cell::new(0); bytes.div_ceil(8)]);
            }
            index.get(number).map_or(core::ptr::null_mut(), |region| {
                region.as_ptr().cast_mut().cast()
            })
        })
    }

    /// Takes all of these locks of the index, or none.
    pub fn lock_index(self, locks: u32, is_writing: bool) -> bool {
        self.with(|own, others| {
            let in_the_way =
                |other: &Holding| other.writing | if is_writing { other.reading } else { 0 };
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

    pub fn unlock_index(self, locks: u32) {
        self.with(|own, _| {
            own.reading &= !locks;
            own.writing &= !locks;
        });
    }

    /// The index goes with its last user; the next one makes it anew from the log.
    pub fn leave_index(self) {
        self.with(|own, others| {
            *own = Holding {
                level: own.level,
                ..Holding::default()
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
