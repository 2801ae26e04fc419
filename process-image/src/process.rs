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
/// Regions that the kernel tells in one call.
const REGIONS: usize = 512;
/// Entries of the page map that are read at once.
const ENTRIES: u64 = 4096;
/// Entries of the page map that are read at once around pages that are there.
const WINDOW: u64 = 512;
/// So many entries that nobody asked for take as long as another call.
const ENTRIES_BETWEEN_MAX: u64 = 64;
/// Pages between two mappings that are not scanned in one call: 64 GiB.
const GAP_MAX: u64 = 1 << 24;
/// Pages that are read at once.
const READ_PAGES: u64 = 64;

/// The memory of another process, read while that process waits.
///
/// Its files are opened once: a process that takes the number later is another one to them. Reading
/// asks for the rights of a debugger (`ptrace_access`): the same user, and with Yama's
/// `ptrace_scope=1` an ancestor.
#[derive(Debug)]
pub struct ProcessMemory {
    pid: libc::pid_t,
    pagemap: File,
    memory: File,
}

/// Which pages a process has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scan {
    /// Pages with contents of their own. A page that maps the kernel's page of zeros is none.
    pub present: PageSet,
    /// Those among them that may differ from the parent's: mapped by this process alone, or swapped
    /// out, when nobody can tell.
    pub unshared: PageSet,
}

/// Why a process could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ScanError {
    /// The kernel refuses.
    #[error("can't read the process")]
    Io(#[from] io::Error),
    /// Pages of a file, or shared with processes that are no forks: neither is the process's own.
    #[error("the {pages} pages at {start:#x} are of a file, or shared")]
    NotPrivate {
        /// The address of the first one.
        start: u64,
        /// How many.
        pages: u64,
    },
    /// More pages than allowed.
    #[error("more than {pages_max} pages")]
    TooManyPages {
        /// The limit.
        pages_max: u64,
    },
    /// It takes too long.
    #[error("the deadline has passed")]
    Deadline,
}

/// As in `linux/fs.h`.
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

/// As in `linux/fs.h`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Region {
    start: u64,
    end: u64,
    categories: u64,
}

impl Region {
    /// The pages of it that lie in sorted ranges.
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

/// Bits of an entry of the page map.
const EXCLUSIVE: u64 = 1 << 56;
const FRAME: u64 = (1 << 55) - 1;
const OF_FILE: u64 = 1 << 61;
const SWAPPED: u64 = 1 << 62;
const PRESENT: u64 = 1 << 63;

impl ProcessMemory {
    /// Takes hold of a process's memory.
    ///
    /// # Errors
    /// When there is no such process, or it may not be read.
    pub fn open(pid: u32) -> io::Result<Self> {
        Ok(Self {
            pid: pid as libc::pid_t,
            pagemap: File::open(format!("/proc/{pid}/pagemap"))?,
            memory: File::open(format!("/proc/{pid}/mem"))?,
        })
    }

    /// Which pages there are in the mappings of `table`. What is mapped elsewhere is not looked at.
    ///
    /// An absent page counts as zeros, which holds for private anonymous memory alone: a file's page
    /// that is absent reads as the file. So all of a table's memory must be anonymous, the program's
    /// variables too; [`Self::scan_backed`] is for other processes.
    ///
    /// Where the kernel has no `PAGEMAP_SCAN` (Linux before 6.7) this is [`Self::scan_by_pagemap`].
    ///
    /// # Errors
    /// When the kernel refuses, when a page is of a file or shared, when there are more than
    /// `pages_max`, or past the deadline.
    pub fn scan(
        &self,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<Scan, ScanError> {
        Ok(self
            .scan_beside(&PageSet::new(), table, pages_max, deadline)?
            .0)
    }

    /// The anonymous pages, and apart from them the pages of a file that are there, which may lie in `mapped` alone.
    fn scan_beside(
        &self,
        mapped: &PageSet,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<(Scan, PageSet), ScanError> {
        let (mut scan, mut read, mut count) = (Scan::default(), PageSet::new(), 0);
        // To be told whether pages are a file's takes a third of the whole call.
        let more = if mapped.is_empty() { 0 } else { IS_FILE };
        let mut regions = [Region::default(); REGIONS];
        let all = table.pages();
        // One call for all that lies close together: the kernel passes over what is not there.
        for near in all.chunk_by(|range, next| next.start - range.end < GAP_MAX) {
            let mut start = near[0].start * PAGE_BYTES;
            let end = near[near.len() - 1].end * PAGE_BYTES;
            while start < end {
                if Instant::now() >= deadline {
                    return Err(ScanError::Deadline);
                }
                let Some((found, next)) = self.regions(start..end, more, &mut regions)? else {
                    return self.scan_by_pagemap_beside(mapped, table, pages_max, deadline);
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
                // The kernel goes on at least one page each time.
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

    /// The same as [`Self::scan`] with the page map alone, on any kernel.
    ///
    /// The page map does not tell the kernel's page of zeros from a page that is shared with the
    /// parent, and a process that gave a page up and then only read it has one where its parent has
    /// data. So each page that is not the process's own is read, and those of zeros count as not there:
    /// this costs as much as copying the process. Whatever is read counts against `pages_max`.
    ///
    /// # Errors
    /// As [`Self::scan`].
    pub fn scan_by_pagemap(
        &self,
        table: &MappingTable,
        pages_max: u64,
        deadline: Instant,
    ) -> Result<Scan, ScanError> {
        Ok(self
            .scan_by_pagemap_beside(&PageSet::new(), table, pages_max, deadline)?
            .0)
    }

    fn scan_by_pagemap_beside(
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
        // The kernel puts its page of zeros into no mapping of a file.
        self.read(&shared.difference(mapped), deadline, |page, bytes| {
            if *bytes == [0; PAGE] {
                zeros.push(page);
            }
        })?;
        let present = there.difference(&zeros);
        Ok((Scan { present, unshared }, read))
    }

    /// The regions with pages, as many as fit, and where to go on; nothing where the kernel lacks the
    /// call.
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

    /// Gives each page with its entry of the page map. Those that lie close to each other are read at once: the
    /// pages of a process are in many short ranges.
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

    /// Those of `pages` for which the process has an entry.
    pub(crate) fn present_among(&self, pages: &PageSet) -> io::Result<PageSet> {
        let mut present = PageSet::new();
        self.entries(pages, |page, entry| {
            if entry & (PRESENT | SWAPPED) != 0 {
                present.push(page);
            }
        })?;
        Ok(present)
    }

    /// Those of `pages` that are one page of the machine's memory in both processes, as far as the kernel tells.
    pub(crate) fn same_frames(&self, other: &Self, pages: &PageSet) -> io::Result<PageSet> {
        let mut frames = Vec::with_capacity(pages.count() as usize);
        let frame_of = |entry: u64| match entry & PRESENT {
            0 => 0,
            _ => entry & FRAME,
        };
        self.entries(pages, |_, entry| frames.push(frame_of(entry)))?;
        let (mut frames, mut same) = (frames.into_iter(), PageSet::new());
        other.entries(pages, |page, entry| {
            let ours = frames.next().expect("one for each page");
            if ours != 0 && ours == frame_of(entry) {
                same.push(page);
            }
        })?;
        Ok(same)
    }

    /// Reads bytes from an address on.
    pub(crate) fn read_at(&self, bytes: &mut [u8], address: u64) -> io::Result<()> {
        self.memory.read_exact_at(bytes, address)
    }

    /// Reads pages, ascending, and gives each with its number.
    ///
    /// Other processes may have them too: see [`Self::read_own`] for others.
    ///
    /// # Errors
    /// When one can't be read, or past the deadline.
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
