//! Backs an in-memory file with huge pages. Allocating and freeing small pages one by one takes four times as long as
//! filling them. Huge pages also let a process that maps the file create and remove page table entries in batches.
//!
//! Where huge pages are unavailable (before Linux 6.1, or for a file on disk), this module has no effect.

use std::convert::Infallible;
use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::cores;
use crate::image::ImageHeader;
use crate::layout::PAGE;
use crate::page_set::PageSet;

const HUGE: usize = 2 << 20;
/// Minimum number of pages in a 2 MiB chunk for it to get a huge page. Sparser chunks keep their holes.
const PAGES_MIN: usize = HUGE / PAGE * 3 / 4;

/// An empty file mapped at a huge-page-aligned address, which the kernel requires for requesting huge pages.
pub struct HugePages {
    reserved: usize,
    /// For each 2 MiB chunk, whether it is dense enough for a huge page.
    dense: Vec<bool>,
    is_refused: AtomicBool,
}

impl HugePages {
    /// Maps a file that will hold the pages of `header` except `holes`. Returns `None` if no chunk needs a huge page or
    /// the file cannot be mapped.
    pub fn of(file: &File, header: &ImageHeader, holes: &PageSet) -> Option<Self> {
        if header.mapped().is_empty() {
            return None;
        }
        let mut counts = vec![0; (header.file_bytes() as usize).div_ceil(HUGE)];
        for page in header.present().difference(holes).pages() {
            counts[header.offset_of(page)? as usize / HUGE] += 1;
        }
        let dense: Vec<bool> = counts.iter().map(|it| *it >= PAGES_MIN).collect();
        let pieces = dense.iter().rposition(|it| *it)? + 1;
        file.set_len((pieces * HUGE) as u64).ok()?;
        let (bytes, none) = (dense.len() * HUGE, std::ptr::null_mut());
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        // SAFETY: this reserves a new, inaccessible address range and replaces no existing mapping.
        let reserved = unsafe { libc::mmap(none, bytes + HUGE, libc::PROT_NONE, flags, -1, 0) };
        let huge = (reserved != libc::MAP_FAILED).then(|| Self {
            reserved: reserved as usize,
            dense,
            is_refused: AtomicBool::new(false),
        })?;
        let (start, flags) = (huge.start(0), libc::MAP_SHARED | libc::MAP_FIXED);
        // SAFETY: this replaces part of the range reserved above, and only the kernel accesses it.
        let mapped =
            unsafe { libc::mmap(start, bytes, libc::PROT_READ, flags, file.as_raw_fd(), 0) };
        (mapped == start).then_some(huge)
    }

    /// Allocates huge pages for the whole file, in parallel.
    pub fn allocate_all(self) {
        let each = |(): &mut (), piece| {
            self.allocate(piece);
            Ok::<_, Infallible>(())
        };
        let Ok(_) = cores::map(self.dense.len(), each);
    }

    /// Allocates huge pages for the chunks that start within a byte range of the file.
    pub fn allocate_within(&self, bytes: std::ops::Range<u64>) {
        let piece = |offset: u64| (offset as usize).div_ceil(HUGE);
        (piece(bytes.start)..piece(bytes.end)).for_each(|piece| self.allocate(piece));
    }

    fn allocate(&self, piece: usize) {
        if !self.dense[piece] || self.is_refused.load(Relaxed) {
            return;
        }
        let start = self.start(piece);
        // SAFETY: neither call changes the file's contents. The kernel only collapses a chunk that has a small page.
        let is_got = unsafe {
            libc::madvise(start, PAGE, libc::MADV_POPULATE_READ) == 0
                && libc::madvise(start, HUGE, libc::MADV_COLLAPSE) == 0
        };
        // If memory is fragmented, further attempts would be slow and fail too. `EAGAIN` only means that a page is
        // busy.
        if !is_got && std::io::Error::last_os_error().raw_os_error() != Some(libc::EAGAIN) {
            self.is_refused.store(true, Relaxed);
        }
    }

    fn start(&self, piece: usize) -> *mut libc::c_void {
        (self.reserved.next_multiple_of(HUGE) + piece * HUGE) as *mut _
    }
}

impl Drop for HugePages {
    fn drop(&mut self) {
        // SAFETY: this unmaps the range that `self` reserved, and there are no references into it.
        unsafe { libc::munmap(self.reserved as *mut _, (self.dense.len() + 1) * HUGE) };
    }
}
