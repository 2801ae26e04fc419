//! Scans file-backed memory, where an absent page has the file's contents instead of zeros.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::ops::Range;
use std::time::Instant;

use worker_protocol::layout::{FILE_MAPPING_CHUNK_BYTES, TABLE_START};

use super::{EXCLUSIVE, OF_FILE, PAGE_BYTES, PRESENT, ProcessMemory, Scan, ScanError};
use crate::layout::{REGION_END, REGION_START};
use crate::mapping_table::MappingTable;
use crate::page_set::PageSet;

const CHUNK_PAGES: u64 = FILE_MAPPING_CHUNK_BYTES as u64 / PAGE_BYTES;

/// The part of a process's memory that is a private mapping of an immutable file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backing {
    /// The file-backed pages.
    pub mapped: PageSet,
    /// File-backed pages that have a private copy, because this process or an ancestor wrote to them.
    pub written: PageSet,
    /// Number of anonymous pages in the process, inside and outside the file mappings.
    pub anonymous_pages: u64,
    /// Number of file pages read in chunks that were also written. A fork inherits their page table entries.
    pub carried_pages: u64,
    /// Number of file pages read in unwritten chunks. A fork does not inherit their page table entries.
    pub shed_pages: u64,
    /// The file holds the code of a large program, such as an interpreter. Even its smallest runs read thousands of pages,
    /// so a new process would soon have the same page table entries again.
    pub has_large_program: bool,
}

impl ProcessMemory {
    /// Like [`Self::scan`], for a fork of a process whose backing is `parent`. Also returns the fork's backing. Pages
    /// that are still file-backed count as present, but not against `pages_max`.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::scan`], or if the fork maps a file where its parent does not.
    pub fn scan_backed(
        &self,
        parent: &Backing,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<(Scan, Backing), ScanError> {
        // Ask the kernel, because the worker's table looks the same after a range is unmapped and mapped again.
        let may_differ = !parent.mapped.is_empty() && !self.shares(TABLE_START)?;
        let mapped = match may_differ {
            true => self.file_mappings()?.intersection(&table.page_set()),
            false => parent.mapped.clone(),
        };
        if let Some(range) = mapped.difference(&parent.mapped).ranges().first() {
            let (start, pages) = (range.start * PAGE_BYTES, range.end - range.start);
            return Err(ScanError::NotPrivate { start, pages });
        }
        let (scan, mut backing) =
            self.scan_file_backed(mapped, &parent.written, table, pages_max, deadline)?;
        backing.has_large_program = parent.has_large_program;
        Ok((scan, backing))
    }

    /// Like [`Self::scan_backed`], for a process whose backing is unknown.
    ///
    /// # Errors
    /// Fails if the process cannot be read, has a shared mapping or more than `pages_max` pages, or the deadline
    /// passes.
    pub(crate) fn scan_with_files(
        &self,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<(Scan, Backing), ScanError> {
        let mapped = self.file_mappings()?.intersection(&table.page_set());
        self.scan_file_backed(mapped, &PageSet::new(), table, pages_max, deadline)
    }

    /// Returns whether the page at `address` is certainly still shared with the parent.
    fn shares(&self, address: usize) -> io::Result<bool> {
        let mut is_shared = false;
        let page = PageSet::from_iter([address as u64 / PAGE_BYTES]);
        self.entries(&page, |_, entry| {
            is_shared = entry & (PRESENT | EXCLUSIVE) == PRESENT;
        })?;
        Ok(is_shared)
    }

    fn scan_file_backed(
        &self,
        mapped: PageSet,
        written_before: &PageSet,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<(Scan, Backing), ScanError> {
        let (mut scan, read) = self.scan_with_mapped(&mapped, table, pages_max, deadline)?;
        let mut backing = Backing {
            anonymous_pages: scan.present.count(),
            ..Backing::default()
        };
        if !mapped.is_empty() {
            backing.written = scan.present.intersection(&mapped);
            backing.carried_pages = read
                .intersection(&enclosing_chunks(&backing.written))
                .count();
            backing.shed_pages = read.count() - backing.carried_pages;
            // Dropping a private copy reverts the page to the file's contents, which is a change without a write.
            let reverted = written_before.difference(&backing.written);
            scan.unshared = scan.unshared.union(&reverted.intersection(&mapped));
            scan.present = scan.present.union(&mapped);
            backing.mapped = mapped;
        }
        Ok((scan, backing))
    }

    /// Returns the file-backed pages in the worker's region. This looks the process up by pid, so it must not have been
    /// reaped.
    pub(crate) fn file_mappings(&self) -> io::Result<PageSet> {
        self.file_mappings_from(REGION_START)
    }

    fn file_mappings_from(&self, start: u64) -> io::Result<PageSet> {
        let mut maps = BufReader::new(File::open(format!("/proc/{}/maps", self.pid))?);
        let (mut line, mut pages, mut end) = (Vec::new(), PageSet::new(), start);
        while maps.read_until(b'\n', &mut line)? > 0 {
            let (range, is_file) = mapping(&line).ok_or(io::ErrorKind::InvalidData)?;
            // If the process is running, `maps` can list an address twice.
            if is_file && range.end > end && range.end <= REGION_END {
                pages.push_range(range.start.max(end) / PAGE_BYTES..range.end / PAGE_BYTES);
                end = range.end;
            }
            line.clear();
        }
        Ok(pages)
    }

    /// Counts the pages of the executable and of heap files that only this process has mapped in. The kernel reports
    /// them as private.
    ///
    /// # Errors
    /// Fails if the process cannot be read.
    pub fn file_pages_read_alone(&self) -> io::Result<u64> {
        let mut count = 0;
        self.entries(&self.file_mappings_from(0)?, |_, entry| {
            count += u64::from(entry & OF_FILE != 0 && entry & EXCLUSIVE != 0);
        })?;
        Ok(count)
    }
}

/// Parses a line of `maps` into its address range and whether it is file-backed.
fn mapping(line: &[u8]) -> Option<(Range<u64>, bool)> {
    let mut fields = line.split(u8::is_ascii_whitespace);
    let (start, end) = str::from_utf8(fields.next()?).ok()?.split_once('-')?;
    let number = |text| u64::from_str_radix(text, 16).ok();
    let is_anonymous = (fields.nth(2)?, fields.next()?) == (&b"00:00"[..], &b"0"[..]);
    Some((number(start)?..number(end)?, !is_anonymous))
}

/// Expands `pages` to whole chunks of `CHUNK_PAGES` pages.
fn enclosing_chunks(pages: &PageSet) -> PageSet {
    let (mut pieces, mut end) = (PageSet::new(), 0);
    for range in pages.ranges() {
        if range.end > end {
            let start = end.max(range.start / CHUNK_PAGES * CHUNK_PAGES);
            end = range.end.next_multiple_of(CHUNK_PAGES);
            pieces.push_range(start..end);
        }
    }
    pieces
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::fd::AsRawFd as _;

    use super::*;
    use crate::layout::PAGE;
    use crate::testing::live::{Memory, test_deadline, this_process};

    fn map(memory: &Memory, pages: Range<usize>, flags: i32, file: i32) {
        let (at, bytes) = (memory.address(pages.start), pages.len() * PAGE);
        let flags = flags | libc::MAP_PRIVATE | libc::MAP_FIXED;
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: this only replaces memory that the test owns.
        let mapped = unsafe { libc::mmap(at as *mut _, bytes, protection, flags, file, 0) };
        assert_eq!(mapped as u64, at);
    }

    #[test]
    fn detects_changes_to_file_backed_pages() {
        let memory = Memory::new(50);
        let set = |pages: &[usize]| {
            pages
                .iter()
                .map(|it| memory.number(*it))
                .collect::<PageSet>()
        };
        let mut file = tempfile::tempfile().expect("a file");
        file.write_all(&[7; 6 * PAGE]).expect("write succeeds");
        map(&memory, 0..6, 0, file.as_raw_fd());
        memory.write(0, 1);
        memory.write(1, 1);
        let table = memory.table_of(0..6);
        let mut entered = Backing {
            mapped: set(&[0, 1, 2, 3, 4, 5]),
            ..Backing::default()
        };
        let parent = this_process().scan_backed(&entered, &table, 9, test_deadline());
        let (_, parent) = parent.expect("its own memory");
        assert_eq!(parent.written, set(&[0, 1]));

        let fork = memory.fork(|memory| {
            memory.advise(1, libc::MADV_DONTNEED);
            memory.write(2, 1);
            memory.read(3);
            map(memory, 4..5, libc::MAP_ANONYMOUS, -1);
        });
        let child = fork.memory();
        let (scan, backing) = child
            .scan_backed(&parent, &table, 2, test_deadline())
            .expect("read");
        assert_eq!(scan.present, set(&[0, 1, 2, 3, 5]));
        assert_eq!(scan.unshared, set(&[1, 2]));
        assert_eq!(backing.written, set(&[0, 2]));
        assert!(backing.carried_pages > 0);
        // The fallback for older kernels must give the same result.
        let quick = child.scan_with_mapped(&backing.mapped, &table, 2, test_deadline());
        let slow = child.scan_by_pagemap_with_mapped(&backing.mapped, &table, 2, test_deadline());
        assert_eq!(quick.expect("read"), slow.expect("read"));

        entered.mapped = set(&[0, 1, 2, 3]);
        let foreign = child.scan_backed(&entered, &table, 9, test_deadline());
        assert!(matches!(foreign, Err(ScanError::NotPrivate { .. })));
    }
}
