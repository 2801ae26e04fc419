//! Host functions that access bytes in place, for `Buffer`.

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "compareBytes" => compare_bytes,
        "copyBytes" => copy_bytes,
        "findBytes" => find_bytes,
        "isAscii" => is_ascii,
    });
}

/// Calls `read` with the bytes of an ArrayBuffer view, without copying a large one. Returns `None` for any other value.
/// `read` must not run JavaScript, which could detach the buffer.
pub fn with_view_bytes<T>(
    value: v8::Local<'_, v8::Value>,
    read: impl FnOnce(&[u8]) -> T,
) -> Option<T> {
    let view: v8::Local<v8::ArrayBufferView> = value.try_into().ok()?;
    let mut storage = [0; v8::TYPED_ARRAY_MAX_SIZE_IN_HEAP];
    Some(read(view.get_contents(&mut storage)))
}

/// Returns the memory of an ArrayBuffer view, or `None` for an empty view or any other value.
fn view_memory(value: v8::Local<'_, v8::Value>) -> Option<*mut [u8]> {
    const { assert!(v8::TYPED_ARRAY_MAX_SIZE_IN_HEAP == 0) };
    let view: v8::Local<v8::ArrayBufferView> = value.try_into().ok()?;
    // SAFETY: V8 needs no storage for a copy, because it keeps no typed array's contents in its heap.
    let (data, length) = unsafe { view.get_contents_raw_parts(&mut []) };
    (length > 0).then(|| core::ptr::slice_from_raw_parts_mut(data, length))
}

/// Calls `write` with the bytes of an ArrayBuffer view. Any other value counts as empty.
///
/// # Safety
/// `write` must not run JavaScript or access another view, which could overlap this one.
pub unsafe fn with_view_bytes_mut<T>(
    value: v8::Local<'_, v8::Value>,
    write: impl FnOnce(&mut [u8]) -> T,
) -> T {
    match view_memory(value) {
        // SAFETY: the handle keeps the memory alive, and the caller guarantees exclusive access.
        Some(memory) => write(unsafe { &mut *memory }),
        None => write(&mut []),
    }
}

/// Calls `read` with the bytes of a view, or with a string's UTF-8. `read` must not call V8.
pub fn with_input_bytes<T>(
    isolate: &mut v8::Isolate,
    value: v8::Local<'_, v8::Value>,
    read: impl FnOnce(&[u8]) -> T,
) -> Option<T> {
    match v8::Local::<v8::String>::try_from(value) {
        Ok(text) => Some(read(
            v8::ValueView::new(isolate, text).to_cow_lossy().as_bytes(),
        )),
        Err(_) => with_view_bytes(value, read),
    }
}

/// Converts a number to an index, saturating at both ends. Runs no JavaScript.
pub fn to_index(value: v8::Local<'_, v8::Value>) -> Option<usize> {
    Some(v8::Local::<v8::Number>::try_from(value).ok()?.value() as usize)
}

/// Reads an optional start and end from two adjacent arguments, and clamps them to `length`.
pub fn range_argument(
    arguments: &v8::FunctionCallbackArguments<'_>,
    position: i32,
    length: usize,
) -> core::ops::Range<usize> {
    let end = to_index(arguments.get(position + 1)).map_or(length, |end| end.min(length));
    to_index(arguments.get(position)).map_or(0, |start| start.min(end))..end
}

/// `copyBytes(source, target, targetStart, start?, end?)`: copies as many bytes as fit, and returns their number.
fn copy_bytes(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let (Some(source), Some(target)) =
        (view_memory(arguments.get(0)), view_memory(arguments.get(1)))
    else {
        return result.set_uint32(0);
    };
    let offset = to_index(arguments.get(2)).unwrap_or(0).min(target.len());
    let range = range_argument(&arguments, 3, source.len());
    let count = range.len().min(target.len() - offset);
    // SAFETY: both ranges are clamped to their views, and `copy` allows them to overlap.
    unsafe {
        core::ptr::copy(
            source.cast::<u8>().add(range.start),
            target.cast::<u8>().add(offset),
            count,
        );
    }
    result.set_double(count as f64);
}

/// `findBytes(view, needle, start)`: returns the first index of a view's bytes or a string's UTF-8, or -1.
fn find_bytes(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let start = to_index(arguments.get(2)).unwrap_or(0);
    let index = with_view_bytes(arguments.get(0), |bytes| {
        let rest = &bytes[start.min(bytes.len())..];
        let found = with_input_bytes(scope, arguments.get(1), |needle| {
            // SAFETY: `memmem` reads only the two slices.
            unsafe {
                libc::memmem(
                    rest.as_ptr().cast(),
                    rest.len(),
                    needle.as_ptr().cast(),
                    needle.len(),
                )
            }
        })?;
        (!found.is_null()).then(|| found.addr() - bytes.as_ptr().addr())
    });
    result.set_double(index.flatten().map_or(-1.0, |index| index as f64));
}

/// `compareBytes(a, b)`: returns -1, 0 or 1 for the lexicographic order of two views.
fn compare_bytes(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let order = with_view_bytes(arguments.get(0), |a| {
        with_view_bytes(arguments.get(1), |b| a.cmp(b))
    });
    if let Some(order) = order.flatten() {
        result.set_int32(order as i32);
    }
}

/// `isAscii(view)`: returns whether all bytes are below 128.
fn is_ascii(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    result.set_bool(with_view_bytes(arguments.get(0), <[u8]>::is_ascii) == Some(true));
}
