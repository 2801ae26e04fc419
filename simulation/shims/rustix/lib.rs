//! rustix, with a simulated boot clock and a disk of constant size. An item defined here hides the real one.

pub use rustix::*;

/// File systems.
pub mod fs {
    use std::path::Path;

    pub use rustix::fs::*;

    /// The fields of `statvfs` that the node reads.
    pub struct StatVfs {
        /// The size of a block, in bytes.
        pub f_frsize: u64,
        /// The number of free blocks.
        pub f_bavail: u64,
        /// The number of inodes, or 0 if it is not fixed.
        pub f_files: u64,
        /// The number of free inodes.
        pub f_favail: u64,
    }

    /// Reports 64 GiB of free space, so that the host's disk has no influence.
    pub fn statvfs(_path: &Path) -> rustix::io::Result<StatVfs> {
        Ok(StatVfs {
            f_frsize: 4096,
            f_bavail: 16 << 20,
            f_files: 0,
            f_favail: 0,
        })
    }
}

/// Clocks.
pub mod time {
    use rustix::time::Timespec;

    /// The clocks that are simulated.
    pub enum ClockId {
        /// The time since boot, including suspensions.
        Boottime,
    }

    /// Reads a clock of the current machine.
    pub fn clock_gettime(ClockId::Boottime: ClockId) -> Timespec {
        let since_boot = machine::current().clock.since_boot();
        since_boot.try_into().expect("a simulation is short")
    }
}
