//! Live test processes: forks of the test binary that modify inherited memory and then wait.

use std::time::{Duration, Instant};

use super::bounds;
use crate::layout::{PAGE, REGION_START};
use crate::{Mapping, MappingTable, ProcessMemory, Protection, Scan};

/// Number of pages reserved for each test.
pub const PAGES: usize = 64;

pub fn test_deadline() -> Instant {
    Instant::now() + Duration::from_secs(30)
}

/// A test's private memory at a fixed address in the region. Every even page initially holds one non-zero byte.
pub struct Memory {
    pub start: u64,
}

impl Memory {
    pub fn new(slot: u64) -> Self {
        let start = REGION_START + slot * 2 * (PAGES * PAGE) as u64;
        let memory = Self { start };
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
        // SAFETY: nothing else in the test binary uses these addresses.
        let mapped = unsafe {
            let protection = libc::PROT_READ | libc::PROT_WRITE;
            libc::mmap(start as *mut _, PAGES * PAGE, protection, flags, -1, 0)
        };
        assert!(
            mapped as u64 == start,
            "{}",
            std::io::Error::last_os_error()
        );
        (0..PAGES)
            .step_by(2)
            .for_each(|page| memory.write(page, page as u8 + 1));
        memory
    }

    pub fn address(&self, page: usize) -> u64 {
        self.start + (page * PAGE) as u64
    }

    pub fn number(&self, page: usize) -> u64 {
        self.address(page) / PAGE as u64
    }

    /// Writes one byte at offset 99 of a page.
    pub fn write(&self, page: usize, byte: u8) {
        // SAFETY: the page is mapped and owned by this test.
        unsafe { ((self.address(page) + 99) as *mut u8).write_volatile(byte) };
    }

    pub fn read(&self, page: usize) -> u8 {
        // SAFETY: the page is mapped and owned by this test.
        unsafe { ((self.address(page) + 99) as *const u8).read_volatile() }
    }

    pub fn advise(&self, page: usize, advice: i32) -> i32 {
        // SAFETY: this test owns the page.
        unsafe { libc::madvise(self.address(page) as *mut _, PAGE, advice) }
    }

    pub fn make_inaccessible(&self, page: usize) {
        // SAFETY: this test owns the page.
        unsafe { libc::mprotect(self.address(page) as *mut _, PAGE, libc::PROT_NONE) };
    }

    pub fn unmap(&self, page: usize) {
        // SAFETY: this test owns the page.
        unsafe { libc::munmap(self.address(page) as *mut _, PAGE) };
    }

    /// Returns a table with one read-write mapping for `pages`.
    pub fn table_of(&self, pages: std::ops::Range<usize>) -> MappingTable {
        self.table(std::slice::from_ref(&pages))
    }

    /// Returns a table with one read-write mapping for each range.
    pub fn table(&self, ranges: &[std::ops::Range<usize>]) -> MappingTable {
        let mapping = |range: &std::ops::Range<usize>| Mapping {
            start: self.address(range.start),
            end: self.address(range.end),
            protection: Protection::READ_WRITE,
        };
        let mappings = ranges.iter().map(mapping).collect();
        MappingTable::check(mappings, &bounds()).expect("good mappings")
    }

    /// Forks a child and returns once it has run `work`. The child then waits until it is killed.
    pub fn fork(&self, work: impl FnOnce(&Self)) -> ForkedChild {
        let mut ends = [0; 2];
        // SAFETY: the array has room for two descriptors.
        assert_eq!(unsafe { libc::pipe(ends.as_mut_ptr()) }, 0);
        // SAFETY: the child only makes system calls and writes to its own memory. It takes no lock that another thread
        // might have held at the time of the fork.
        let pid = unsafe { libc::fork() };
        if pid == 0 {
            // SAFETY: this system call takes no pointers and no locks.
            unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) };
            work(self);
            loop {
                // SAFETY: `write` reads one byte from a constant, and neither call takes a lock.
                unsafe {
                    libc::write(ends[1], [1_u8].as_ptr().cast(), 1);
                    libc::pause();
                }
            }
        }
        assert!(pid > 0);
        let mut byte = [0_u8];
        // SAFETY: this reads one byte into a one-byte array, then closes descriptors that this function owns.
        let read = unsafe {
            let read = libc::read(ends[0], byte.as_mut_ptr().cast(), 1);
            libc::close(ends[0]);
            libc::close(ends[1]);
            read
        };
        assert_eq!(read, 1);
        ForkedChild { pid }
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        // SAFETY: this test owns the mapping.
        unsafe { libc::munmap(self.start as *mut _, PAGES * PAGE) };
    }
}

/// A forked child that is killed and reaped on drop.
pub struct ForkedChild {
    pid: i32,
}

impl ForkedChild {
    pub fn memory(&self) -> ProcessMemory {
        ProcessMemory::open(self.pid as u32).expect("a child can be read")
    }

    pub fn scan(&self, table: &MappingTable) -> Scan {
        self.memory()
            .scan(table, 1000, test_deadline())
            .expect("a child can be read")
    }
}

impl Drop for ForkedChild {
    fn drop(&mut self) {
        // SAFETY: the child has not been reaped, so the pid still refers to it.
        unsafe {
            libc::kill(self.pid, libc::SIGKILL);
            libc::waitpid(self.pid, std::ptr::null_mut(), 0);
        }
    }
}

/// Opens the test process's own memory, which serves as the unchanged parent of its forks.
pub fn this_process() -> ProcessMemory {
    ProcessMemory::open(std::process::id()).expect("its own memory")
}
