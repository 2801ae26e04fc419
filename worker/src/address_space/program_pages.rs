//! Makes the executable's read-only pages cheap for forks to use.
//!
//! A fork copies page tables only for anonymous memory. File-backed pages have to be faulted in again, one by one,
//! during every run. Two techniques avoid that:
//!
//! * The text, the relocated constants, and the other constants that runs use are moved into anonymous huge pages
//!   if the kernel provides them. A fork then copies one entry per 2 MiB, takes no faults on them, and needs about
//!   a five-hundredth of the address translations.
//! * Without huge pages, one byte of each segment is overwritten with its own value. The kernel does copy the page
//!   table of a file mapping in which any page was copied on write, so forks then inherit their parent's pages.
//!
//! Addresses and contents stay the same in both cases.

use std::fs::{File, OpenOptions};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU8, Ordering};

use super::layout::{PAGE, pages};
use crate::arch::{HUGE_PAGE, flush_instruction_cache, syscall};

unsafe extern "C" {
    static __ehdr_start: libc::Elf64_Ehdr;
}

const READ: usize = libc::PROT_READ as usize;
const READ_WRITE: usize = (libc::PROT_READ | libc::PROT_WRITE) as usize;
const READ_EXECUTE: usize = (libc::PROT_READ | libc::PROT_EXEC) as usize;

/// Forces a private copy of every page of the executable's variables. A file-backed page can be evicted and read
/// back, and while absent it does not read as zeros, unlike all other worker memory. Must be called before any of
/// these pages is made read-only.
pub fn make_variables_private() {
    for range in initialised_variables() {
        for page in range.step_by(PAGE) {
            // SAFETY: the segment is loaded and writable. The atomic update keeps the value even if others write.
            let byte = unsafe { AtomicU8::from_ptr(page as *mut u8) };
            // Use an exchange, because the compiler would turn an atomic addition of zero into a plain load.
            let same = |byte| Some(byte);
            let written = byte.fetch_update(Ordering::Relaxed, Ordering::Relaxed, same);
            debug_assert!(written.is_ok());
        }
    }
}

/// Returns the pages of the variables that have initial values in the executable file.
fn initialised_variables() -> impl Iterator<Item = Range<usize>> {
    let is_relro = |header: &&libc::Elf64_Phdr| header.p_type == libc::PT_GNU_RELRO;
    let relro = program_headers().iter().find(is_relro).map(range_of);
    program_headers()
        .iter()
        .filter(|header| header.p_type == libc::PT_LOAD && header.p_flags & libc::PF_W != 0)
        .map(|header| {
            let start = header.p_vaddr as usize & !(PAGE - 1);
            start..((header.p_vaddr + header.p_filesz) as usize).next_multiple_of(PAGE)
        })
        .filter(move |range| {
            relro
                .as_ref()
                .is_none_or(|relro| relro.start != range.start)
        })
}

/// Returns the range of the variables that are part of an image: the writable data except relocated constants.
pub fn variables() -> Range<usize> {
    let relro = program_headers()
        .iter()
        .find(|header| header.p_type == libc::PT_GNU_RELRO)
        .map(range_of);
    writable_segments()
        .find(|segment| {
            relro
                .as_ref()
                .is_none_or(|relro| relro.start != segment.start)
        })
        .expect("the executable has a writable segment")
}

/// Returns the addresses of the huge pages of constants that were accessed since `drop_constant_pages`.
pub fn used_constants() -> Vec<u64> {
    let constants = program_headers().iter().filter(|it| is_constants(it));
    let pages = constants.flat_map(|header| huge_pages(&range_of(header)));
    pages
        .filter(is_used)
        .map(|page| page.start as u64)
        .collect()
}

/// Drops the pages of constants, so that those needed only at startup are not counted as used and shared with forks.
pub fn drop_constant_pages() {
    for header in program_headers() {
        if is_constants(header) {
            let range = range_of(header);
            advise(&range, libc::MADV_DONTNEED as usize);
        }
    }
}

/// Lets forks inherit the executable's read-only pages. Of the constants, only the huge pages in `used` are moved.
/// Failures are ignored, because they only make forks slower.
pub fn share_with_forks(used: &[u64]) {
    for header in program_headers() {
        let range = range_of(header);
        let moved = if is_constants(header) {
            huge_pages(&range)
                .filter(|page| used.contains(&(page.start as u64)))
                .all(|page| move_to_huge_pages(page, READ).is_ok())
        } else if is_text(header) {
            move_to_huge_pages(range.clone(), READ_EXECUTE).is_ok()
        } else if header.p_type == libc::PT_GNU_RELRO {
            move_to_huge_pages(range.clone(), READ).is_ok()
        } else {
            continue;
        };
        if !moved {
            inherit(&range);
        }
    }
}

/// Returns the ranges of the executable's writable segments.
pub fn writable_segments() -> impl Iterator<Item = Range<usize>> {
    program_headers()
        .iter()
        .filter(|header| header.p_type == libc::PT_LOAD && header.p_flags & libc::PF_W != 0)
        .map(range_of)
}

fn is_text(header: &libc::Elf64_Phdr) -> bool {
    header.p_type == libc::PT_LOAD && header.p_flags & libc::PF_X != 0
}

fn is_constants(header: &libc::Elf64_Phdr) -> bool {
    header.p_type == libc::PT_LOAD && header.p_flags & (libc::PF_X | libc::PF_W) == 0
}

fn range_of(header: &libc::Elf64_Phdr) -> Range<usize> {
    let start = header.p_vaddr as usize & !(PAGE - 1);
    start..((header.p_vaddr + header.p_memsz) as usize).next_multiple_of(PAGE)
}

/// Splits `range` at huge page boundaries.
fn huge_pages(range: &Range<usize>) -> impl Iterator<Item = Range<usize>> + use<> {
    let Range { start, end } = *range;
    let first = start & !(HUGE_PAGE - 1);
    (first..end)
        .step_by(HUGE_PAGE)
        .map(move |page| page.max(start)..(page + HUGE_PAGE).min(end))
}

/// Returns whether any page of `range` is present. The range must not be longer than a huge page.
fn is_used(range: &Range<usize>) -> bool {
    const ENTRY: usize = size_of::<u64>();
    const PRESENT: u8 = 1 << 7;
    let mut entries = [0; HUGE_PAGE / PAGE * ENTRY];
    let entries = &mut entries[..range.len() / PAGE * ENTRY];
    let Ok(pagemap) = File::open("/proc/self/pagemap") else {
        return false;
    };
    let offset = range.start / PAGE * ENTRY;
    pagemap.read_exact_at(entries, offset as u64).is_ok()
        && entries
            .chunks_exact(ENTRY)
            .any(|entry| entry[ENTRY - 1] & PRESENT != 0)
}

/// Makes the kernel copy the page table of `range` at a fork.
fn inherit(range: &Range<usize>) {
    let Ok(memory) = OpenOptions::new().write(true).open("/proc/self/mem") else {
        return;
    };
    // SAFETY: a byte of a loaded, readable segment.
    let byte = unsafe { (range.start as *const u8).read_volatile() };
    // If the kernel forbids the write, forks are only slower.
    let _ = memory.write_at(&[byte], range.start as u64);
}

/// Replaces `range` with an anonymous copy if huge pages are available. A copy in small pages would be worse than
/// the file mapping. The linker leaves gaps between segments (`build.rs`), so a segment's last huge page fits.
fn move_to_huge_pages(range: Range<usize>, protection: usize) -> Result<(), isize> {
    const ANYWHERE: usize =
        (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE) as usize;
    let target = range.start & !(HUGE_PAGE - 1);
    let bytes = range.end.next_multiple_of(HUGE_PAGE) - target;
    let has_neighbours = program_headers().iter().any(|header| {
        let other = range_of(header);
        let inside = other.start < range.end && range.start < other.end;
        header.p_type == libc::PT_LOAD
            && !inside
            && other.start < target + bytes
            && target < other.end
    });
    if has_neighbours {
        return Err(-(libc::EEXIST as isize));
    }
    let reserved = bytes + HUGE_PAGE;
    let reservation = call(
        libc::SYS_mmap,
        [0, reserved, READ_WRITE, ANYWHERE, usize::MAX, 0],
    )?;
    let copy = reservation.next_multiple_of(HUGE_PAGE);
    // SAFETY: `copy` is in the new reservation, and no other segment overlaps the huge pages of `range`.
    let moved = unsafe { fill_and_move(&range, copy, bytes, protection) };
    // Part of the reservation may have been moved away, which `munmap` does not treat as an error.
    call(libc::SYS_munmap, [reservation, reserved, 0, 0, 0, 0])?;
    moved
}

/// # Safety
/// `copy` must be a mapping of `bytes` that the caller owns, and the huge pages that cover `range` must contain
/// nothing else.
unsafe fn fill_and_move(
    range: &Range<usize>,
    copy: usize,
    bytes: usize,
    protection: usize,
) -> Result<(), isize> {
    const MADV_COLLAPSE: usize = 25;
    let target = range.start & !(HUGE_PAGE - 1);
    let copied = copy..copy + bytes;
    // A kernel without huge pages rejects this advice, and also `MADV_COLLAPSE` below.
    advise(&copied, libc::MADV_HUGEPAGE as usize);
    // SAFETY: both ranges are mapped for the length passed and do not overlap.
    unsafe {
        let to = (copy + range.start - target) as *mut u8;
        core::ptr::copy_nonoverlapping(range.start as *const u8, to, range.len());
    }
    if !advise(&copied, MADV_COLLAPSE) {
        return Err(-(libc::EAGAIN as isize));
    }
    if protection == READ_EXECUTE {
        // SAFETY: the copy is readable.
        unsafe { flush_instruction_cache(copied.start, copied.end) };
    }
    call(libc::SYS_mprotect, [copy, bytes, protection, 0, 0, 0])?;
    let flags = (libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED) as usize;
    call(libc::SYS_mremap, [copy, bytes, bytes, flags, target, 0]).map(drop)
}

fn advise(range: &Range<usize>, advice: usize) -> bool {
    let bytes = pages(range.len()).unwrap_or(0);
    call(libc::SYS_madvise, [range.start, bytes, advice, 0, 0, 0]).is_ok()
}

fn call(number: i64, arguments: [usize; 6]) -> Result<usize, isize> {
    // SAFETY: callers change only their own mappings, and drop or replace the executable's pages only when the
    // contents stay the same.
    match unsafe { syscall(number, arguments) } {
        failed if failed < 0 => Err(failed),
        result => Ok(result as usize),
    }
}

fn program_headers() -> &'static [libc::Elf64_Phdr] {
    // SAFETY: the linker places the ELF header and the program header table in a loaded segment.
    unsafe {
        let elf = &raw const __ehdr_start;
        let table = elf.cast::<u8>().add((*elf).e_phoff as usize).cast();
        core::slice::from_raw_parts(table, (*elf).e_phnum as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the range, protection and checksum of each read-only segment.
    fn read_only_segments() -> Vec<(Range<usize>, String, u64)> {
        let maps = std::fs::read_to_string("/proc/self/maps").expect("readable");
        let protection_at = |address: usize| {
            let line = maps.lines().find(|line| {
                let (range, _) = line.split_once(' ').expect("the line starts with a range");
                let (start, end) = range.split_once('-').expect("a start and an end address");
                let hexadecimal = |end| usize::from_str_radix(end, 16).expect("a number");
                (hexadecimal(start)..hexadecimal(end)).contains(&address)
            });
            let line = line.expect("mapped");
            line.split(' ').nth(1).expect("the protection").to_owned()
        };
        program_headers()
            .iter()
            .filter(|header| {
                is_text(header) || is_constants(header) || header.p_type == libc::PT_GNU_RELRO
            })
            .map(|header| {
                let range = range_of(header);
                // SAFETY: the segment is loaded, readable and never written.
                let bytes =
                    unsafe { core::slice::from_raw_parts(range.start as *const u8, range.len()) };
                let sum = bytes.iter().fold(0_u64, |sum, byte| {
                    sum.wrapping_mul(31).wrapping_add(u64::from(*byte))
                });
                let protection = protection_at(range.start);
                (range, protection, sum)
            })
            .collect()
    }

    #[test]
    fn sharing_preserves_read_only_segments() {
        let before = read_only_segments();
        assert!(before.iter().any(|(_, protection, _)| protection == "r-xp"));
        // Other test threads keep executing from these segments while they are moved.
        drop_constant_pages();
        share_with_forks(&used_constants());
        assert_eq!(read_only_segments(), before);
    }

    #[test]
    fn variable_pages_are_not_file_backed() {
        const PRESENT: u64 = 1 << 63;
        const OF_A_FILE: u64 = 1 << 61;
        make_variables_private();
        let pagemap = File::open("/proc/self/pagemap").expect("readable");
        let mut pages = 0;
        for page in initialised_variables().flat_map(|range| range.step_by(PAGE)) {
            let mut entry = [0; size_of::<u64>()];
            let offset = page / PAGE * entry.len();
            pagemap
                .read_exact_at(&mut entry, offset as u64)
                .expect("mapped");
            let entry = u64::from_ne_bytes(entry);
            assert_eq!(entry & (PRESENT | OF_A_FILE), PRESENT, "{page:#x}");
            pages += 1;
        }
        assert!(pages > 1);
    }

    #[test]
    fn splits_range_at_huge_page_boundaries() {
        let range = HUGE_PAGE - PAGE..3 * HUGE_PAGE + PAGE;
        let cut: Vec<_> = huge_pages(&range).collect();
        assert_eq!(
            cut,
            [
                HUGE_PAGE - PAGE..HUGE_PAGE,
                HUGE_PAGE..2 * HUGE_PAGE,
                2 * HUGE_PAGE..3 * HUGE_PAGE,
                3 * HUGE_PAGE..3 * HUGE_PAGE + PAGE
            ]
        );
    }
}
