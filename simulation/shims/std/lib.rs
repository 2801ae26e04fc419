//! The standard library, with simulated threads, files and wall clock. An item defined here hides the real one.

pub use std::*;

/// Files whose unsynced writes can be lost.
pub mod fs {
    pub use std::fs::*;

    pub use machine::file::{File, OpenOptions, remove_dir_all, remove_file, rename, write};
}

/// Threads that are coroutines. A scoped thread is real, which is deterministic only if its parent just joins it.
pub mod thread {
    pub use std::thread::{Result, panicking, scope};

    pub use machine::threads::{Builder, JoinHandle, sleep};
}

/// Locks that suspend a coroutine.
pub mod sync {
    pub use std::sync::*;

    pub use machine::locks::{Condvar, Mutex, MutexGuard, WaitTimeoutResult};

    /// Atomics.
    pub mod atomic {
        pub use std::sync::atomic::*;

        /// A static variable with a separate value in each simulated process, as `base::clock` needs for its epoch.
        pub struct AtomicI64 {
            initial: i64,
        }

        impl AtomicI64 {
            /// Creates the variable.
            pub const fn new(initial: i64) -> Self {
                Self { initial }
            }

            /// Returns the current process's value.
            pub fn load(&'static self, _: Ordering) -> i64 {
                let machine = machine::current();
                let statics = machine.statics.borrow();
                statics
                    .get(&self.address())
                    .map_or(self.initial, |value| *value)
            }

            /// Sets the current process's value.
            pub fn store(&'static self, value: i64, _: Ordering) {
                let machine = machine::current();
                machine.statics.borrow_mut().insert(self.address(), value);
            }

            fn address(&self) -> usize {
                std::ptr::from_ref(self).addr()
            }
        }
    }
}

/// The wall clock of the current machine. `Instant` needs no replacement, because mad-turmoil redirects it to tokio's.
pub mod time {
    pub use std::time::*;

    /// Provides only the constructor that reads the clock.
    pub enum SystemTime {}

    impl SystemTime {
        /// The time on the current machine's wall clock.
        pub fn now() -> std::time::SystemTime {
            UNIX_EPOCH + machine::current().clock.since_epoch()
        }
    }
}
