//! Prefaults the pages that a run is likely to write.
//!
//! After a fork, the first write to a page causes a fault and a copy. This happens about forty times in even the
//! smallest run, always on the same pages, and a child has time to copy them all while it waits for its frame. To
//! find the pages, a helper process runs a small script and checks which pages it no longer shares. In a session
//! the set changes after each run, so the node sends the pages that the last run changed ([`PageRun`]).

use std::fs::File;
use std::io::{Read, Write};
use std::ops::Range;
use std::os::fd::FromRawFd;
use std::os::unix::fs::FileExt;

use worker_protocol::PageRun;

use super::layout::{PAGE, STACK_BYTES, STACK_START};
use super::{mappings, program_pages};
use crate::arch::syscall;

/// Maximum number of ranges recorded. A small run writes about thirty.
const RANGES_MAX: usize = 256;

/// Number of page map entries per read.
const ENTRIES: usize = 512;
const ENTRY: usize = size_of::<u64>();

/// Page map bits: the page is present, and only this process maps it.
const PRESENT: u64 = 1 << 63;
const EXCLUSIVE: u64 = 1 << 56;

/// The pages of the base image that runs typically write.
#[derive(Default)]
pub struct TypicalPages {
    /// Those of `1 + 2`.
    pub small_run: WrittenPages,
    /// Those of a script that processes a few thousand objects.
    pub large_run: WrittenPages,
}

/// Ranges of pages, in ascending order.
#[derive(Default)]
pub struct WrittenPages(Vec<Range<usize>>);

impl WrittenPages {
    /// Runs `run` in a helper process and returns the pages it wrote. The result is empty if they cannot be determined.
    pub fn record(run: impl FnOnce()) -> Self {
        let Ok((mut ours, mut theirs)) = pipe() else {
            return Self::default();
        };
        let child = fork();
        if child == 0 {
            run();
            let pages = Self::scan();
            let bytes: Vec<u8> = pages
                .0
                .iter()
                .flat_map(|range| [range.start.to_ne_bytes(), range.end.to_ne_bytes()])
                .flatten()
                .collect();
            let code = usize::from(theirs.write_all(&bytes).is_err());
            crate::channel::exit(code);
        }
        drop(theirs);
        let mut bytes = Vec::new();
        let read = ours.read_to_end(&mut bytes);
        if child > 0 {
            let child = child as usize;
            // SAFETY: reaps the helper. All pointers are null, so nothing is written.
            unsafe { syscall(libc::SYS_wait4, [child, 0, 0, 0, 0, 0]) };
        }
        if read.is_err() {
            return Self::default();
        }
        let words: Vec<usize> = bytes
            .chunks_exact(ENTRY)
            .map(|word| usize::from_ne_bytes(word.try_into().expect("the chunk is one word long")))
            .collect();
        Self(words.chunks_exact(2).map(|ends| ends[0]..ends[1]).collect())
    }

    /// Prefaults the pages for writing, which gives a fork its private copies in advance.
    pub fn fetch(&self) {
        fetch(self.0.iter().cloned());
    }

    /// Finds the writable pages that this process does not share with any other.
    fn scan() -> Self {
        let mut found = Self(Vec::with_capacity(RANGES_MAX));
        let Ok(pagemap) = File::open("/proc/self/pagemap") else {
            return found;
        };
        for range in program_pages::writable_segments() {
            found.add_exclusive(&pagemap, range);
        }
        found.add_exclusive(&pagemap, STACK_START..STACK_START + STACK_BYTES);
        // `found` is preallocated, so nothing allocates while the table is locked.
        mappings::for_each_writable(|range| found.add_exclusive(&pagemap, range));
        found
    }

    fn add_exclusive(&mut self, pagemap: &File, range: Range<usize>) {
        let mut buffer = [0; ENTRIES * ENTRY];
        for start in range.clone().step_by(ENTRIES * PAGE) {
            let pages = (range.end.min(start + ENTRIES * PAGE) - start) / PAGE;
            let entries = &mut buffer[..pages * ENTRY];
            let offset = start / PAGE * ENTRY;
            if pagemap.read_exact_at(entries, offset as u64).is_err() {
                return;
            }
            for (index, entry) in entries.chunks_exact(ENTRY).enumerate() {
                let entry =
                    u64::from_ne_bytes(entry.try_into().expect("the chunk is one entry long"));
                if entry & (PRESENT | EXCLUSIVE) == PRESENT | EXCLUSIVE {
                    self.add(start + index * PAGE);
                }
            }
        }
    }

    fn add(&mut self, page: usize) {
        let full = self.0.len() == RANGES_MAX;
        match self.0.last_mut() {
            Some(last) if last.end == page => last.end += PAGE,
            _ if full => {}
            _ => self.0.push(page..page + PAGE),
        }
    }
}

/// Prefaults the encoded page runs that the node sent, which gives a fork its private copies in advance.
pub fn fetch_runs(runs: &[u64]) {
    let runs = runs.iter().map(|run| PageRun::decode(*run));
    fetch(runs.map(|run| run.start as usize..run.start as usize + run.pages as usize * PAGE));
}

/// Prefaults the whole pages within `range` for writing.
pub fn fetch_inside(range: Range<usize>) {
    let pages = range.start.next_multiple_of(PAGE)..range.end & !(PAGE - 1);
    if !pages.is_empty() {
        fetch(std::iter::once(pages));
    }
}

fn fetch(ranges: impl Iterator<Item = Range<usize>>) {
    for range in ranges {
        let advice = libc::MADV_POPULATE_WRITE as usize;
        // SAFETY: the contents of the pages do not change, and the kernel rejects unmapped ranges.
        let result = unsafe {
            syscall(
                libc::SYS_madvise,
                [range.start, range.len(), advice, 0, 0, 0],
            )
        };
        // `EINVAL` means that the kernel lacks this advice, so stop. Other errors may just mean an unmapped range.
        if result == -(libc::EINVAL as isize) {
            return;
        }
    }
}

fn fork() -> isize {
    // SAFETY: without CLONE_VM this is a fork. It copies the only active thread, and no lock is held.
    let fork = || unsafe { syscall(libc::SYS_clone, [libc::SIGCHLD as usize, 0, 0, 0, 0, 0]) };
    // A test binary has other threads, which may be inside the allocator.
    #[cfg(test)]
    return super::heap::with_allocator_locked(fork);
    #[cfg(not(test))]
    fork()
}

fn pipe() -> std::io::Result<(File, File)> {
    let mut ends = [0; 2];
    // SAFETY: the array holds two descriptors, which are new and have no other owner.
    unsafe {
        if libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC) != 0 {
            return Err(std::io::Error::last_os_error());
        }
        Ok((File::from_raw_fd(ends[0]), File::from_raw_fd(ends[1])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address_space::mappings::{map_anywhere, unmap};

    const PAGES: usize = 16;

    fn pages_of(start: usize, found: &WrittenPages) -> Vec<usize> {
        (0..PAGES)
            .filter(|page| {
                let address = start + page * PAGE;
                found.0.iter().any(|range| range.contains(&address))
            })
            .collect()
    }

    fn write(start: usize, page: usize) {
        // SAFETY: a page of the test's own mapping.
        unsafe { ((start + page * PAGE) as *mut u8).write_volatile(7) };
    }

    #[test]
    fn records_and_prefaults_written_pages() {
        let start = map_anywhere(PAGES * PAGE, (libc::PROT_READ | libc::PROT_WRITE) as usize);
        assert!(start > 0);
        let start = start as usize;
        // Touch the pages before the fork, so that only a write makes them exclusive to the child.
        (0..PAGES).for_each(|page| write(start, page));
        let written =
            WrittenPages::record(|| [3, 4, 11].iter().for_each(|page| write(start, *page)));
        assert_eq!(pages_of(start, &written), [3, 4, 11]);

        let fetched = WrittenPages::record(|| written.fetch());
        assert_eq!(pages_of(start, &fetched), [3, 4, 11]);
        let untouched = WrittenPages::record(|| {});
        assert_eq!(pages_of(start, &untouched), [0; 0]);
        unmap(start, PAGES * PAGE);
    }

    #[test]
    fn merges_adjacent_pages_and_limits_ranges() {
        let mut found = WrittenPages(Vec::with_capacity(RANGES_MAX));
        found.add(PAGE);
        found.add(2 * PAGE);
        assert_eq!(found.0.len(), 1);
        for page in 0..2 * RANGES_MAX {
            found.add((4 + 2 * page) * PAGE);
        }
        assert_eq!(found.0.len(), RANGES_MAX);
        let last = found.0[RANGES_MAX - 1].end;
        found.add(last);
        assert_eq!(found.0[RANGES_MAX - 1].end, last + PAGE);
    }
}
