//! The layout of `std::vector` in V8's own C++ library (`_LIBCPP_ABI_VECTOR_LAYOUT_SIZE_BASED`).

use core::{ptr, slice};

/// A vector that only V8 changes. Dropping it frees its buffer, but runs no destructor of an element.
#[repr(C)]
pub struct CppVector<T> {
    start: *mut T,
    length: usize,
    capacity: usize,
}

impl<T> CppVector<T> {
    pub const fn empty() -> Self {
        Self {
            start: ptr::null_mut(),
            length: 0,
            capacity: 0,
        }
    }

    pub fn as_slice(&self) -> &[T] {
        if self.start.is_null() {
            return &[];
        }
        // SAFETY: V8 has initialized the first `length` elements.
        unsafe { slice::from_raw_parts(self.start, self.length) }
    }
}

impl<T> Drop for CppVector<T> {
    fn drop(&mut self) {
        // SAFETY: the pointer is null, or V8 allocated it with `malloc`.
        unsafe { libc::free(self.start.cast()) };
    }
}
