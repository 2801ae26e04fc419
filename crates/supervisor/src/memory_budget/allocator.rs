//! Gives the node's largest allocations back to the kernel as soon as they are freed.

use std::alloc::{GlobalAlloc, Layout, System};

/// From this size on, the C library maps each allocation separately.
const MAPPED_BYTES_MIN: usize = 32 << 20;

/// Uses the system's allocator for large allocations, such as deltas, and `A` for all others.
///
/// A caching allocator keeps freed memory until it is used again, and the budget would stop runs to make up for it.
pub struct ReleasingAllocator<A>(pub A);

impl<A: GlobalAlloc> ReleasingAllocator<A> {
    fn owner(&self, bytes: usize) -> &dyn GlobalAlloc {
        if bytes >= MAPPED_BYTES_MIN {
            &System
        } else {
            &self.0
        }
    }
}

// SAFETY: The size of a block selects its allocator, and the caller passes the same size whenever it refers to the block.
unsafe impl<A: GlobalAlloc> GlobalAlloc for ReleasingAllocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller's guarantees are passed on.
        unsafe { self.owner(layout.size()).alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller's guarantees are passed on.
        unsafe { self.owner(layout.size()).alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: A block of this size came from this allocator.
        unsafe { self.owner(layout.size()).dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        if (layout.size() >= MAPPED_BYTES_MIN) == (new_size >= MAPPED_BYTES_MIN) {
            // SAFETY: The block came from this allocator, and stays with it.
            return unsafe { self.owner(new_size).realloc(block, layout, new_size) };
        }
        // SAFETY: The caller guarantees that the new size is valid with this alignment. The blocks are distinct, and
        // both hold the copied bytes.
        unsafe {
            let moved = self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, layout.size().min(new_size));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[derive(Default)]
    struct CountingAllocator(AtomicUsize);

    // SAFETY: Both methods delegate to the system's allocator.
    unsafe impl GlobalAlloc for CountingAllocator {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            self.0.fetch_add(layout.size(), Ordering::Relaxed);
            // SAFETY: The caller's guarantees are passed on.
            unsafe { System.alloc(layout) }
        }

        unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
            self.0.fetch_sub(layout.size(), Ordering::Relaxed);
            // SAFETY: The caller's guarantees are passed on.
            unsafe { System.dealloc(block, layout) }
        }
    }

    #[test]
    fn a_block_keeps_its_contents_when_it_changes_allocators() {
        let allocator = ReleasingAllocator(CountingAllocator::default());
        let cached_bytes = || allocator.0.0.load(Ordering::Relaxed);
        let mut layout = Layout::new::<u64>();
        // SAFETY: Each call gets the current block and its layout, and the block always holds a `u64`.
        unsafe {
            let mut block = allocator.alloc_zeroed(layout);
            block.write(42);
            for (size, expected) in [
                (64, 64),
                (MAPPED_BYTES_MIN, 0),
                (2 * MAPPED_BYTES_MIN, 0),
                (16, 16),
            ] {
                block = allocator.realloc(block, layout, size);
                layout = Layout::from_size_align(size, layout.align()).unwrap();
                assert_eq!((block.read(), cached_bytes()), (42, expected));
            }
            allocator.dealloc(block, layout);
        }
        assert_eq!(cached_bytes(), 0);
    }
}
