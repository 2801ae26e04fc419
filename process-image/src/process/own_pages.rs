//! Many short pieces of another process in one call.

use std::io;
use std::time::Instant;

use super::{PAGE_BYTES, ProcessMemory, ScanError};
use crate::layout::PAGE;
use crate::page_set::PageSet;

/// Pages that are read at once, so also the most pieces: far fewer than the kernel takes (`IOV_MAX`).
const PAGES: usize = 64;

impl ProcessMemory {
    /// The bytes of pages that no other process has: twice as quick as [`Self::read`] where they lie in many places.
    ///
    /// `process_vm_readv` pins what it reads, so the kernel would first copy each page that is shared.
    ///
    /// # Errors
    /// When one can't be read, or past the deadline.
    pub fn read_own(&self, pages: &PageSet, deadline: Instant) -> Result<Vec<u8>, ScanError> {
        self.read_own_into(Vec::new(), pages, deadline)
    }

    /// The same in a buffer that was used before: fresh memory costs more than to fill it.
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
                let range = range.expect("there is room for no more than all");
                let end = range.end.min(range.start + room);
                room -= end - range.start;
                cut = (end < range.end).then_some(end..range.end);
                pieces.push(range.start..end);
            }
            if Instant::now() >= deadline {
                return Err(ScanError::Deadline);
            }
            match self.read_pieces(&pieces, count * PAGE, &mut bytes) {
                Ok(()) => left -= count,
                // Some sandboxes around a node know the other way only, and only that reads what is protected.
                Err(error) if is_refusal(&error) => {
                    return self.read_all(pages, deadline);
                }
                Err(error) => return Err(error.into()),
            }
        }
        // These calls go by the number alone, which is another process's once this one is gone.
        if let Some(first) = pages.ranges().first() {
            self.read_at(&mut [0], first.start * PAGE_BYTES)?;
        }
        Ok(bytes)
    }

    /// Writes bytes from each of these pages on, up to 1,024 pieces, where the process could write itself. It goes by
    /// the number of the process, which must not have been reaped.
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
        // SAFETY: the kernel only reads the pieces here, which outlive the call, and checks the other addresses itself.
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

    /// Appends the bytes of these pages, which are so many, to `all`, where there is room for them.
    fn read_pieces(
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
        // SAFETY: the kernel writes at most `count` bytes to `room`, and checks the addresses of the other process itself.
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
                // SAFETY: all of `room`, which follows the bytes that there were, has been written.
                unsafe { all.set_len(all.len() + count) };
                Ok(())
            }
            Ok(_) => Err(io::ErrorKind::UnexpectedEof.into()),
            Err(_) => Err(io::Error::last_os_error()),
        }
    }
}

fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::UnexpectedEof
        || matches!(
            error.raw_os_error(),
            Some(libc::EPERM | libc::ENOSYS | libc::EFAULT)
        )
}
