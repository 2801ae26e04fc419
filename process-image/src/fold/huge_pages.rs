//! Huge pages for a file in memory. To get and give back its pages one by one takes four times as long as to fill them,
//! and a process that maps it gets and loses its entries in batches.
//!
//! Where the kernel has none (before Linux 6.1, or for a file on a disk), all is as it would be without this.

use std::convert::Infallible;
use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::cores;
use crate::image::ImageHeader;
use crate::layout::PAGE;
use crate::page_set::PageSet;

const HUGE: usize = 2 << 20;
/// A piece of the file with fewer pages keeps its holes.
const PAGES_MIN: usize = HUGE / PAGE * 3 / 4;

/// An empty file, as the kernel wants to be told of it: mapped, at a multiple of a huge page.
pub struct HugePages {
    reserved: usize,
    /// For each piece whether it is worth a huge page.
    dense: Vec<bool>,
    is_refused: AtomicBool,
}

impl HugePages {
    /// For a file that is to get the pages of `header` but for its `holes`; nothing where none of it is worth that.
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
        // SAFETY: fresh addresses, at which nothing can be read.
        let reserved = unsafe { libc::mmap(none, bytes + HUGE, libc::PROT_NONE, flags, -1, 0) };
        let huge = (reserved != libc::MAP_FAILED).then(|| Self {
            reserved: reserved as usize,
            dense,
            is_refused: AtomicBool::new(false),
        })?;
        let (start, flags) = (huge.start(0), libc::MAP_SHARED | libc::MAP_FIXED);
        // SAFETY: in the place of what was just reserved; only the kernel looks at it.
        let mapped =
            unsafe { libc::mmap(start, bytes, libc::PROT_READ, flags, file.as_raw_fd(), 0) };
        (mapped == start).then_some(huge)
    }

    /// Gets them for all of the file, on all cores.
    pub fn get_all(self) {
        let each = |(): &mut (), piece| {
            self.get(piece);
            Ok::<_, Infallible>(())
        };
        let Ok(_) = cores::map(self.dense.len(), each);
    }

    /// Gets them for the pieces that begin in a range of the file.
    pub fn get_within(&self, bytes: std::ops::Range<u64>) {
        let piece = |offset: u64| (offset as usize).div_ceil(HUGE);
        (piece(bytes.start)..piece(bytes.end)).for_each(|piece| self.get(piece));
    }

    fn get(&self, piece: usize) {
        if !self.dense[piece] || self.is_refused.load(Relaxed) {
            return;
        }
        let start = self.start(piece);
        // SAFETY: what the file holds stays. The kernel makes a huge page only of a piece that has a small one.
        let is_got = unsafe {
            libc::madvise(start, PAGE, libc::MADV_POPULATE_READ) == 0
                && libc::madvise(start, HUGE, libc::MADV_COLLAPSE) == 0
        };
        // Where memory is in crumbs, each further attempt would be long and in vain. A page that is busy says nothing.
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
        // SAFETY: what was reserved, and nobody has a reference into.
        unsafe { libc::munmap(self.reserved as *mut _, (self.dense.len() + 1) * HUGE) };
    }
}
