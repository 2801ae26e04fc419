//! Scans and reads the memory of another process through `/proc`.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::time::Instant;

use crate::layout::PAGE;
use crate::mapping_table::MappingTable;
use crate::page_set::PageSet;

mod backing;
mod own_pages;

pub use backing::Backing;

const PAGE_BYTES: u64 = PAGE as u64;
/// Maximum number of regions returned by one `PAGEMAP_SCAN` call.
const REGIONS: usize = 512;
/// Number of pagemap entries per read in the fallback scan.
const ENTRIES: u64 = 4096;
/// Maximum number of pagemap entries per read when looking up specific pages.
const WINDOW: u64 = 512;
/// Largest gap in the pagemap to read through. Reading this many unneeded entries costs as much as another system call.
const ENTRIES_BETWEEN_MAX: u64 = 64;
/// Mappings at least this many pages apart (64 GiB) are scanned in separate calls.
const GAP_MAX: u64 = 1 << 24;
/// Maximum number of pages per read.
const READ_PAGES: u64 = 64;

/// A handle for reading the memory of another process while that process is idle.
///
/// The `/proc` files are opened once, so they never refer to a later process that reuses the pid. Reading requires
/// ptrace access: the reader must have the same user and, with Yama's `ptrace_scope=1`, be an ancestor.
#[derive(Debug)]
pub struct ProcessMemory {
    pid: libc::pid_t,
    pagemap: File,
    memory: File,
}

/// The pages that a scan found in a process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scan {
    /// Pages that have contents. Excludes pages that map the kernel's shared zero page.
    pub present: PageSet,
    /// Present pages that may differ from the parent's: those mapped only by this process, and swapped-out pages, whose
    /// sharing is unknown.
    pub unshared: PageSet,
}

/// An error while scanning or reading a process.
#[derive(Debug, thiserror::Error)]
pub enum ScanError {
    /// A system call failed.
    #[error("cannot read the process's memory")]
    Io(#[from] io::Error),
    /// The pages are unexpectedly file-backed or part of a shared mapping, so they are not private to the process.
    #[error("the {pages} pages at {start:#x} are file-backed or shared")]
    NotPrivate {
        /// The address of the first page.
        start: u64,
        /// The number of pages.
        pages: u64,
    },
    /// The process has more pages than the limit allows.
    #[error("more than {pages_max} pages")]
    TooManyPages {
        /// The limit.
        pages_max: u64,
    },
    /// The deadline passed.
    #[error("timed out reading the process's memory")]
    Deadline,
}

/// `struct pm_scan_arg` from `linux/fs.h`.
#[repr(C)]
struct ScanArguments {
    size: u64,
    flags: u64,
    start: u64,
    end: u64,
    walk_end: u64,
    regions: u64,
    regions_len: u64,
    max_pages: u64,
    category_inverted: u64,
    category_mask: u64,
    category_anyof_mask: u64,
    return_mask: u64,
}

/// `struct page_region` from `linux/fs.h`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Region {
    start: u64,
    end: u64,
    categories: u64,
}

impl Region {
    /// Returns the region's pages that lie within the sorted `ranges`.
    fn within<'a>(&self, ranges: &'a [Range<u64>]) -> impl Iterator<Item = Range<u64>> + use<'a> {
        let (start, end) = (self.start / PAGE_BYTES, self.end / PAGE_BYTES);
        let first = ranges.partition_point(|range| range.end <= start);
        let ranges = ranges[first..]
            .iter()
            .take_while(move |range| range.start < end);
        ranges.map(move |range| range.start.max(start)..range.end.min(end))
    }
}

/// `_IOWR('f', 16, struct pm_scan_arg)`.
const PAGEMAP_SCAN: libc::c_ulong = 0xc060_6610;
const IS_FILE: u64 = 1 << 2;
const IS_PRESENT: u64 = 1 << 3;
const IS_SWAPPED: u64 = 1 << 4;
const IS_ZERO: u64 = 1 << 5;

/// The pagemap entry bit for an exclusively mapped page. The constants below are the entry's other fields.
const EXCLUSIVE: u64 = 1 << 56;
const FRAME: u64 = (1 << 55) - 1;
const OF_FILE: u64 = 1 << 61;
const SWAPPED: u64 = 1 << 62;
const PRESENT: u64 = 1 << 63;

impl ProcessMemory {
    /// Opens the memory of the process `pid`.
    ///
    /// # Errors
    /// Fails if the process does not exist or access is denied.
    pub fn open(pid: u32) -> io::Result<Self> {
        Ok(Self {
            pid: pid as libc::pid_t,
            pagemap: File::open(format!("/proc/{pid}/pagemap"))?,
            memory: File::open(format!("/proc/{pid}/mem"))?,
        })
    }

    /// Finds the present pages in the mappings of `table`. Other mappings are ignored.
    ///
    /// An absent page is taken to be zeros, which is only true of private anonymous memory: in a file mapping, it has
    /// the file's contents. All memory in `table`, including the global variables, must therefore be anonymous. Use
    /// [`Self::scan_backed`] for a process that has file mappings.
    ///
    /// Falls back to [`Self::scan_by_pagemap`] on kernels without `PAGEMAP_SCAN` (before Linux 6.7).
    ///
    /// # Errors
    /// Fails if a system call fails, a page is file-backed or shared, there are more than `pages_max` pages, or the
    /// deadline passes.
    pub fn scan(
        &self,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<Scan, ScanError> {
        Ok(self
            .scan_with_mapped(&PageSet::new(), table, pages_max, deadline)?
            .0)
    }

    /// Returns the anonymous pages and, separately, the resident file-backed pages, which are only allowed in `mapped`.
    fn scan_with_mapped(
        &self,
        mapped: &PageSet,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<(Scan, PageSet), ScanError> {
        let (mut scan, mut read, mut count) = (Scan::default(), PageSet::new(), 0);
        // Asking whether pages are file-backed takes a third of the call's time, so only ask when needed.
        let more = if mapped.is_empty() { 0 } else { IS_FILE };
        let mut regions = [Region::default(); REGIONS];
        let all = table.pages();
        // Scan nearby mappings in one call. The kernel skips the unmapped gaps.
        for near in all.chunk_by(|range, next| next.start - range.end < GAP_MAX) {
            let mut start = near[0].start * PAGE_BYTES;
            let end = near[near.len() - 1].end * PAGE_BYTES;
            while start < end {
                if Instant::now() >= deadline {
                    return Err(ScanError::Deadline);
                }
                let Some((found, next)) = self.regions(start..end, more, &mut regions)? else {
                    return self.scan_by_pagemap_with_mapped(mapped, table, pages_max, deadline);
                };
                for region in found.iter().filter(|it| it.categories & IS_FILE != 0) {
                    region.within(near).for_each(|pages| read.push_range(pages));
                }
                let data = found.iter().filter(|it| it.categories & IS_ZERO == 0);
                let data = data.filter(|it| it.categories & IS_FILE == 0);
                let data = data.flat_map(|region| region.within(near));
                for pages in data {
                    count += pages.end - pages.start;
                    if count > pages_max {
                        return Err(ScanError::TooManyPages { pages_max });
                    }
                    scan.present.push_range(pages);
                }
                // The kernel advances by at least one page per call.
                start = next.max(start + PAGE_BYTES);
            }
        }
        let mut of_file = read.difference(mapped).pages().next();
        self.entries(&scan.present, |page, entry| {
            if entry & OF_FILE != 0 {
                of_file = of_file.or(Some(page));
            }
            if entry & (EXCLUSIVE | SWAPPED) != 0 {
                scan.unshared.push(page);
            }
        })?;
        match of_file {
            Some(page) => Err(ScanError::NotPrivate {
                start: page * PAGE_BYTES,
                pages: 1,
            }),
            None => Ok((scan, read)),
        }
    }

    /// Like [`Self::scan`], but uses only the pagemap, so it works on any kernel.
    ///
    /// The pagemap does not distinguish the kernel's zero page from a page shared with the parent. A process that
    /// dropped a page and then only read it maps the zero page where its parent has data. This method therefore reads
    /// every shared page and treats all-zero pages as absent, which costs as much as copying the process. Every page
    /// that it reads counts against `pages_max`.
    ///
    /// # Errors
    /// Fails if a system call fails, a page is file-backed or shared, there are more than `pages_max` pages, or the
    /// deadline passes.
    pub fn scan_by_pagemap(
        &self,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<Scan, ScanError> {
        Ok(self
            .scan_by_pagemap_with_mapped(&PageSet::new(), table, pages_max, deadline)?
            .0)
    }

    fn scan_by_pagemap_with_mapped(
        &self,
        mapped: &PageSet,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<(Scan, PageSet), ScanError> {
        let mut read = PageSet::new();
        let (mut there, mut shared, mut unshared) =
            (PageSet::new(), PageSet::new(), PageSet::new());
        let mut count = 0;
        let mut entries = vec![0; (ENTRIES * 8) as usize];
        for range in table.pages() {
            let mut start = range.start;
            while start < range.end {
                if Instant::now() >= deadline {
                    return Err(ScanError::Deadline);
                }
                let block = (range.end - start).min(ENTRIES);
                let bytes = &mut entries[..(block * 8) as usize];
                self.pagemap.read_exact_at(bytes, start * 8)?;
                for (page, entry) in (start..).zip(bytes.as_chunks::<8>().0) {
                    let entry = u64::from_le_bytes(*entry);
                    if entry & (PRESENT | SWAPPED) == 0 {
                        continue;
                    }
                    if entry & OF_FILE != 0 {
                        if mapped.contains(page) {
                            read.push(page);
                            continue;
                        }
                        let start = page * PAGE_BYTES;
                        return Err(ScanError::NotPrivate { start, pages: 1 });
                    }
                    count += 1;
                    if count > pages_max {
                        return Err(ScanError::TooManyPages { pages_max });
                    }
                    there.push(page);
                    match entry & (EXCLUSIVE | SWAPPED) {
                        0 => shared.push(page),
                        _ => unshared.push(page),
                    }
                }
                start += block;
            }
        }
        let mut zeros = PageSet::new();
        // The kernel never uses its zero page in a file mapping.
        self.read(&shared.difference(mapped), deadline, |page, bytes| {
            if *bytes == [0; PAGE] {
                zeros.push(page);
            }
        })?;
        let present = there.difference(&zeros);
        Ok((Scan { present, unshared }, read))
    }

    /// Calls `PAGEMAP_SCAN` and returns as many populated regions as fit, with the address to resume from. Returns
    /// `None` if the kernel does not support the call.
    fn regions<'a>(
        &self,
        range: Range<u64>,
        more_categories: u64,
        regions: &'a mut [Region; REGIONS],
    ) -> Result<Option<(&'a [Region], u64)>, ScanError> {
        let mut arguments = ScanArguments {
            size: size_of::<ScanArguments>() as u64,
            flags: 0,
            start: range.start,
            end: range.end,
            walk_end: 0,
            regions: regions.as_mut_ptr() as u64,
            regions_len: REGIONS as u64,
            max_pages: 0,
            category_inverted: 0,
            category_mask: 0,
            category_anyof_mask: IS_PRESENT | IS_SWAPPED,
            return_mask: IS_PRESENT | IS_SWAPPED | IS_ZERO | more_categories,
        };
        // SAFETY: the kernel reads and writes one `pm_scan_arg` and at most `regions_len` regions,
        // and both live until the call returns.
        let found =
            unsafe { libc::ioctl(self.pagemap.as_raw_fd(), PAGEMAP_SCAN, &raw mut arguments) };
        if found < 0 {
            let error = io::Error::last_os_error();
            return match error.raw_os_error() {
                Some(libc::ENOTTY) => Ok(None),
                _ => Err(error.into()),
            };
        }
        Ok(Some((&regions[..found as usize], arguments.walk_end)))
    }

    /// Calls `each` with every page and its pagemap entry. Nearby entries are read together, because a process's pages
    /// form many short ranges.
    fn entries(&self, pages: &PageSet, mut each: impl FnMut(u64, u64)) -> io::Result<()> {
        let mut buffer = [0; (WINDOW * 8) as usize];
        let is_near =
            |range: &Range<u64>, next: &Range<u64>| next.start - range.end <= ENTRIES_BETWEEN_MAX;
        for near in pages.ranges().chunk_by(is_near) {
            let end = near[near.len() - 1].end;
            let mut read = 0..0;
            for page in near.iter().cloned().flatten() {
                if !read.contains(&page) {
                    read = page..end.min(page + WINDOW);
                    let bytes = &mut buffer[..(read.end - read.start) as usize * 8];
                    self.pagemap.read_exact_at(bytes, page * 8)?;
                }
                let at = (page - read.start) as usize;
                each(page, u64::from_le_bytes(buffer.as_chunks::<8>().0[at]));
            }
        }
        Ok(())
    }

    /// Returns the subset of `pages` that is resident or swapped out.
    pub(crate) fn present_among(&self, pages: &PageSet) -> io::Result<PageSet> {
        let mut present = PageSet::new();
        self.entries(pages, |page, entry| {
            if entry & (PRESENT | SWAPPED) != 0 {
                present.push(page);
            }
        })?;
        Ok(present)
    }

    /// Returns the subset of `pages` that maps the same physical frame in both processes, if the kernel exposes frames.
    pub(crate) fn same_frames(&self, other: &Self, pages: &PageSet) -> io::Result<PageSet> {
        let mut frames = Vec::with_capacity(pages.count() as usize);
        let frame_of = |entry: u64| match entry & PRESENT {
            0 => 0,
            _ => entry & FRAME,
        };
        self.entries(pages, |_, entry| frames.push(frame_of(entry)))?;
        let (mut frames, mut same) = (frames.into_iter(), PageSet::new());
        other.entries(pages, |page, entry| {
            let ours = frames.next().expect("there is one frame per page");
            if ours != 0 && ours == frame_of(entry) {
                same.push(page);
            }
        })?;
        Ok(same)
    }

    /// Fills `bytes` from the process's memory at `address`.
    pub(crate) fn read_at(&self, bytes: &mut [u8], address: u64) -> io::Result<()> {
        self.memory.read_exact_at(bytes, address)
    }

    /// Reads pages in ascending order and calls `each` with the number and contents of each page.
    ///
    /// This is suitable for shared pages. [`Self::read_own`] is faster for unshared ones.
    ///
    /// # Errors
    /// Fails if a page cannot be read or the deadline passes.
    pub fn read(
        &self,
        pages: &PageSet,
        deadline: Instant,
        mut each: impl FnMut(u64, &[u8; PAGE]),
    ) -> Result<(), ScanError> {
        let longest = pages.ranges().iter().map(|range| range.end - range.start);
        let longest = longest.max().unwrap_or(0).min(READ_PAGES);
        let mut buffer = vec![0; longest as usize * PAGE];
        for range in pages.ranges() {
            let mut start = range.start;
            while start < range.end {
                if Instant::now() >= deadline {
                    return Err(ScanError::Deadline);
                }
                let count = (range.end - start).min(READ_PAGES);
                let bytes = &mut buffer[..count as usize * PAGE];
                self.memory.read_exact_at(bytes, start * PAGE_BYTES)?;
                for (page, bytes) in (start..).zip(bytes.as_chunks().0) {
                    each(page, bytes);
                }
                start += count;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
