//! Opaque handles through which the prelude owns Rust values, such as a stream's state. Each value lives in the memory
//! of an ArrayBuffer that user code never sees, and is dropped when that buffer is garbage collected. It is ordinary
//! process memory, so it is preserved in an image.

use core::cell::OnceCell;
use core::ffi::c_void;
use core::mem::MaybeUninit;

#[repr(C)]
struct HandleStorage<T, const ROOM: usize> {
    value: T,
    /// Padding that is never accessed. It makes V8 account for the value's real size and collect it in time.
    _room: MaybeUninit<[u8; ROOM]>,
}

/// Returns a handle that owns `value`. `ROOM` is the approximate size of the value's separate allocations.
pub fn create_handle<'s, T, const ROOM: usize>(
    scope: &mut v8::PinScope<'s, '_>,
    value: T,
) -> v8::Local<'s, v8::ArrayBuffer> {
    let mut held = Box::<HandleStorage<T, ROOM>>::new_uninit();
    // SAFETY: writes `value` into a new allocation. The other field may stay uninitialized.
    let held = unsafe {
        (&raw mut (*held.as_mut_ptr()).value).write(value);
        Box::into_raw(held.assume_init())
    };
    // SAFETY: the buffer owns the memory exclusively until V8 calls `drop_handle_storage`, which happens once.
    let store = unsafe {
        v8::ArrayBuffer::new_backing_store_from_ptr(
            held.cast(),
            size_of::<HandleStorage<T, ROOM>>(),
            drop_handle_storage::<T, ROOM>,
            core::ptr::null_mut(),
        )
    };
    let buffer = v8::ArrayBuffer::with_backing_store(scope, &store.make_shared());
    let (mark, yes) = (mark(scope), v8::Boolean::new(scope, true));
    buffer.set_private(scope, mark, yes.into());
    buffer
}

/// Returns the private symbol that marks handles. JavaScript cannot put it on its own buffers.
fn mark<'s>(scope: &v8::PinScope<'s, '_>) -> v8::Local<'s, v8::Private> {
    thread_local! {
        static MARK: OnceCell<v8::Global<v8::Private>> = const { OnceCell::new() };
    }
    MARK.with(|mark| {
        let mark = mark.get_or_init(|| v8::Global::new(scope, v8::Private::new(scope, None)));
        v8::Local::new(scope, mark)
    })
}

/// Whether `value` came from `create_handle`.
pub fn is_handle(scope: &v8::PinScope<'_, '_>, value: v8::Local<'_, v8::Value>) -> bool {
    v8::Local::<v8::ArrayBuffer>::try_from(value)
        .is_ok_and(|buffer| buffer.has_private(scope, mark(scope)) == Some(true))
}

/// Drops the value. V8 calls this when it frees the buffer.
unsafe extern "C" fn drop_handle_storage<T, const ROOM: usize>(
    held: *mut c_void,
    _bytes: usize,
    _data: *mut c_void,
) {
    // SAFETY: the pointer comes from `Box::into_raw` in `create_handle`.
    drop(unsafe { Box::from_raw(held.cast::<HandleStorage<T, ROOM>>()) });
}

/// Borrows a handle's value for the duration of a host call. Returns `None` if `value` did not come from `create_handle`.
///
/// # Safety
/// A handle must have been created with the same `T` and `ROOM`, and no other reference to its value may exist.
pub unsafe fn borrow_handle<'a, T, const ROOM: usize>(
    scope: &v8::PinScope<'_, '_>,
    value: v8::Local<'a, v8::Value>,
) -> Option<&'a mut T> {
    let buffer = v8::Local::<v8::ArrayBuffer>::try_from(value).ok()?;
    if !buffer.has_private(scope, mark(scope))? {
        return None;
    }
    let data = buffer
        .data()
        .filter(|_| buffer.byte_length() == size_of::<HandleStorage<T, ROOM>>())?;
    // SAFETY: the caller guarantees the type and exclusive access.
    Some(unsafe { &mut (*data.cast::<HandleStorage<T, ROOM>>().as_ptr()).value })
}
