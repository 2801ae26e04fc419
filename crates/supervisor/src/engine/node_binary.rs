//! Locates embedded data in the node's own executable file.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;

use bytes::Bytes;
use process_image::layout::PAGE;

/// Opens the node's executable and returns the offset of `bytes` in it. Returns `None` if the file is unreadable or
/// does not contain them, as when the node was started through the dynamic loader.
pub fn locate(bytes: &'static [u8]) -> Option<(File, u64)> {
    let offset = file_offset(bytes)?;
    let file = File::open("/proc/self/exe").ok()?;
    // An overlay file system reports different inodes for a file and its mapping, so compare the contents.
    let mut first_page = [0; PAGE];
    file.read_exact_at(&mut first_page, offset).ok()?;
    bytes.starts_with(&first_page).then_some((file, offset))
}

/// Unmaps the pages of embedded data that is no longer needed, so that the kernel reclaims them first. They stay
/// readable. Has no effect on other data.
pub fn release(bytes: &'static [u8]) {
    let padding = bytes.as_ptr().align_offset(PAGE).min(bytes.len());
    let pages = bytes[padding..].as_chunks::<PAGE>().0.as_flattened();
    if file_offset(pages).is_some() {
        let start = pages.as_ptr().cast_mut().cast();
        // SAFETY: these are whole pages of a read-only file mapping, and bytes have no relocations, so the next access
        // reads the same contents from the file.
        unsafe { libc::madvise(start, pages.len(), libc::MADV_DONTNEED) };
    }
}

/// Returns `bytes` without copying them, and [releases](release) them when the last clone is dropped.
pub fn release_after_use(bytes: &'static [u8]) -> Bytes {
    Bytes::from_owner(ReleaseGuard(bytes))
}

struct ReleaseGuard(&'static [u8]);

impl AsRef<[u8]> for ReleaseGuard {
    fn as_ref(&self) -> &[u8] {
        self.0
    }
}

impl Drop for ReleaseGuard {
    fn drop(&mut self) {
        release(self.0);
    }
}

/// Returns the offset of `bytes` in their file, if they lie within one read-only file mapping.
fn file_offset(bytes: &[u8]) -> Option<u64> {
    let address = bytes.as_ptr() as u64;
    let hexadecimal = |text| u64::from_str_radix(text, 16).ok();
    let maps = fs::read_to_string("/proc/self/maps").ok()?;
    maps.lines().find_map(|line| {
        let fields: Vec<_> = line.split(' ').take(5).collect();
        let [range, "r--p" | "r-xp", offset, _device, inode] = fields[..] else {
            return None;
        };
        let (start, end) = range.split_once('-')?;
        let distance = address.checked_sub(hexadecimal(start)?)?;
        let is_inside = address + bytes.len() as u64 <= hexadecimal(end)?;
        (is_inside && inode != "0").then_some(hexadecimal(offset)? + distance)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn embedded_data_is_located_and_survives_release() {
        let bytes = &embedded_engine::built().packed_program[7..5 * PAGE];
        let (file, offset) = locate(bytes).expect("the data is embedded");
        let mut stored = vec![0; bytes.len()];
        file.read_exact_at(&mut stored, offset).unwrap();
        drop(release_after_use(bytes));
        assert!(stored == bytes);
    }

    #[test]
    fn heap_data_is_neither_located_nor_released() {
        let bytes: &[u8] = vec![7; 5 * PAGE].leak();
        assert!(locate(bytes).is_none());
        for length in [0, 1, bytes.len()] {
            release(&bytes[..length]);
        }
        assert!(!bytes.contains(&0));
    }
}
