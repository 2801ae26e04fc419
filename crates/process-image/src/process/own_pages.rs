//! Reads and writes many short ranges of another process's memory in one system call.

use std::io;
use std::time::Instant;

use super::{PAGE_BYTES, ProcessMemory, ScanError};
use crate::layout::PAGE;
use crate::page_set::PageSet;

/// Maximum number of pages, and thus of ranges, per read. This is far below the kernel's limit (`IOV_MAX`).
const PAGES: usize = 64;

impl ProcessMemory {
    /// Reads unshared pages. For scattered pages this is twice as fast as [`Self::read`].
    ///
    /// `process_vm_readv` pins what it reads, so the kernel first copies any page that is still shared. That is acceptable
    /// for the pages of a parent that its child has overwritten, because the parent is about to exit or to receive them.
    ///
    /// # Errors
    /// Fails if a page cannot be read or the deadline passes.
    pub fn read_own(&self, pages: &PageSet, deadline: Instant) -> Result<Vec<u8>, ScanError> {
        self.read_own_into(Vec::new(), pages, deadline)
    }

    /// Like [`Self::read_own`], but reuses a buffer, because allocating fresh memory costs more than filling it.
    pub(crate) fn read_own_into(
        &self,
        mut bytes: Vec<u8>,
        pages: &PageSet,
        deadline: Instant,
    ) -> Result<Vec<u8>, ScanError> {
        let mut left = pages.count() as usize;
        bytes.clear();
        bytes.reserve_exact(left * PAGE);
        let mut rest = pages.ranges().iter().cloned();
        let mut cut = None;
        while left > 0 {
            let count = left.min(PAGES);
            let (mut pieces, mut room) = (Vec::with_capacity(count), count as u64);
            while room > 0 {
                let range = cut.take().or_else(|| rest.next());
                let range = range.expect("a batch never exceeds the remaining pages");
                let end = range.end.min(range.start + room);
                room -= end - range.start;
                cut = (end < range.end).then_some(end..range.end);
                pieces.push(range.start..end);
            }
            if Instant::now() >= deadline {
                return Err(ScanError::Deadline);
            }
            match self.read_ranges(&pieces, count * PAGE, &mut bytes) {
                Ok(()) => left -= count,
                // Fall back to `/proc/PID/mem`: some sandboxes allow nothing else, and only it can read protected
                // pages.
                Err(error) if needs_fallback(&error) => {
                    return self.read_all(pages, deadline);
                }
                Err(error) => return Err(error.into()),
            }
        }
        // `process_vm_readv` uses the pid, which may have been reused. Confirm that the original process still exists.
        if let Some(first) = pages.ranges().first() {
            self.read_at(&mut [0], first.start * PAGE_BYTES)?;
        }
        Ok(bytes)
    }

    /// Writes up to 1,024 buffers, each starting at the given page, to memory that is writable in the process. This
    /// looks the process up by pid, so it must not have been reaped.
    pub(crate) fn write<'a>(
        &self,
        pieces: impl Iterator<Item = (u64, &'a [u8])>,
    ) -> io::Result<()> {
        let both = pieces.map(|(page, bytes)| {
            let at = |iov_base| libc::iovec {
                iov_base,
                iov_len: bytes.len(),
            };
            let there = (page * PAGE_BYTES) as *mut libc::c_void;
            (at(bytes.as_ptr().cast_mut().cast()), at(there))
        });
        let (local, remote): (Vec<_>, Vec<_>) = both.unzip();
        let count = local.len() as libc::c_ulong;
        // SAFETY: the kernel only reads the local buffers, which outlive the call, and validates the remote addresses.
        let written = unsafe {
            libc::process_vm_writev(self.pid, local.as_ptr(), count, remote.as_ptr(), count, 0)
        };
        match usize::try_from(written) {
            Ok(written) if written == local.iter().map(|it| it.iov_len).sum::<usize>() => Ok(()),
            Ok(_) => Err(io::ErrorKind::WriteZero.into()),
            Err(_) => Err(io::Error::last_os_error()),
        }
    }

    fn read_all(&self, pages: &PageSet, deadline: Instant) -> Result<Vec<u8>, ScanError> {
        let mut all = Vec::with_capacity(pages.count() as usize * PAGE);
        self.read(pages, deadline, |_, bytes| all.extend_from_slice(bytes))?;
        Ok(all)
    }

    /// Appends the page ranges, which total `count` bytes, to `all`. `all` must have enough spare capacity.
    fn read_ranges(
        &self,
        pieces: &[std::ops::Range<u64>],
        count: usize,
        all: &mut Vec<u8>,
    ) -> io::Result<()> {
        let room = &mut all.spare_capacity_mut()[..count];
        let local = libc::iovec {
            iov_base: room.as_mut_ptr().cast(),
            iov_len: count,
        };
        let remote = pieces.iter().map(|piece| libc::iovec {
            iov_base: (piece.start * PAGE_BYTES) as *mut libc::c_void,
            iov_len: ((piece.end - piece.start) * PAGE_BYTES) as usize,
        });
        let remote: Vec<libc::iovec> = remote.collect();
        // SAFETY: the kernel writes at most `count` bytes to `room` and validates the remote addresses.
        let read = unsafe {
            libc::process_vm_readv(
                self.pid,
                &raw const local,
                1,
                remote.as_ptr(),
                remote.len() as libc::c_ulong,
                0,
            )
        };
        match usize::try_from(read) {
            Ok(read) if read == count => {
                // SAFETY: the kernel initialized all of `room`, which directly follows the existing contents.
                unsafe { all.set_len(all.len() + count) };
                Ok(())
            }
            Ok(_) => Err(io::ErrorKind::UnexpectedEof.into()),
            Err(_) => Err(io::Error::last_os_error()),
        }
    }
}

fn needs_fallback(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::UnexpectedEof
        || matches!(
            error.raw_os_error(),
            Some(libc::EPERM | libc::ENOSYS | libc::EFAULT)
        )
}
