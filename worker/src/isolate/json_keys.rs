//! Keeps `JSON.parse` from mistaking a key that has an escape sequence for another key.
//!
//! To skip decoding a key, V8 compares its source text, cut to the decoded length, with the keys of objects that it has
//! built before. Once an object has had the key `a\`, the source text `a\n` therefore yields `a\` as well
//! (<https://issues.chromium.org/issues/521080746>). The cut text always includes the first backslash, so the wrappers
//! report no match for text with a backslash. V8 then decodes the key and looks it up.

use core::ffi::c_void;
use core::ptr;

/// Mirrors `base::Vector<const Char>`.
#[repr(C)]
struct KeyText<Char> {
    start: *const Char,
    length: usize,
}

/// Mirrors `std::pair<Handle<String>, Handle<Map>>`. Both handles are null if no key matches.
#[repr(C)]
struct Transition {
    key: *const c_void,
    target: *const c_void,
}

/// An instance of the template `TransitionsAccessor::ExpectedTransition`.
type Lookup<Char> = unsafe extern "C" fn(*mut c_void, KeyText<Char>) -> Transition;

unsafe extern "C" {
    #[link_name = "__real__ZN2v88internal19TransitionsAccessor18ExpectedTransitionIhEENSt4__Cr4pairINS0_6HandleINS0_6StringEEENS5_INS0_3MapEEEEENS_4base6VectorIKT_EE"]
    fn real_one_byte_key(accessor: *mut c_void, text: KeyText<u8>) -> Transition;

    #[link_name = "__real__ZN2v88internal19TransitionsAccessor18ExpectedTransitionItEENSt4__Cr4pairINS0_6HandleINS0_6StringEEENS5_INS0_3MapEEEEENS_4base6VectorIKT_EE"]
    fn real_two_byte_key(accessor: *mut c_void, text: KeyText<u16>) -> Transition;
}

#[unsafe(export_name = "__wrap__ZN2v88internal19TransitionsAccessor18ExpectedTransitionIhEENSt4__Cr4pairINS0_6HandleINS0_6StringEEENS5_INS0_3MapEEEEENS_4base6VectorIKT_EE")]
#[unsafe(link_section = ".wrap.one_byte_key")]
unsafe extern "C" fn one_byte_key(accessor: *mut c_void, text: KeyText<u8>) -> Transition {
    // SAFETY: the caller's arguments are passed on unchanged.
    unsafe { look_up_unless_escaped(real_one_byte_key, accessor, text) }
}

#[unsafe(export_name = "__wrap__ZN2v88internal19TransitionsAccessor18ExpectedTransitionItEENSt4__Cr4pairINS0_6HandleINS0_6StringEEENS5_INS0_3MapEEEEENS_4base6VectorIKT_EE")]
#[unsafe(link_section = ".wrap.two_byte_key")]
unsafe extern "C" fn two_byte_key(accessor: *mut c_void, text: KeyText<u16>) -> Transition {
    // SAFETY: the caller's arguments are passed on unchanged.
    unsafe { look_up_unless_escaped(real_two_byte_key, accessor, text) }
}

/// # Safety
///
/// `accessor` and `text` must be valid arguments for `lookup`.
unsafe fn look_up_unless_escaped<Char: From<u8> + PartialEq>(
    lookup: Lookup<Char>,
    accessor: *mut c_void,
    text: KeyText<Char>,
) -> Transition {
    // SAFETY: the index is within the text. V8's deserializer also calls this, with text that may be unaligned.
    let character_at = |index| unsafe { text.start.add(index).read_unaligned() };
    if (0..text.length).any(|index| character_at(index) == Char::from(b'\\')) {
        return Transition {
            key: ptr::null(),
            target: ptr::null(),
        };
    }
    // SAFETY: the caller guarantees that the arguments are valid.
    unsafe { lookup(accessor, text) }
}
