//! Attaches the images inside a result that is an array, a collection or an object.

use worker_protocol::{Done, PICTURE_START_BYTES, PICTURES_MAX, picture_type};

use super::workspace::bytes_of;
use super::{element, host};

/// Attaches the images inside `value` to `done`, up to `bytes_max` in total.
pub(super) fn attach<'s>(
    scope: &v8::PinScope<'s, '_>,
    value: v8::Local<'s, v8::Value>,
    bytes_max: u64,
    done: &mut Done,
) {
    let Some(found) = host::call_internal(scope, "nestedBytes", &[value]) else {
        return;
    };
    let mut selection = ImageSelection {
        bytes_left: bytes_max,
        images: Vec::new(),
        omitted: 0,
    };
    let count = v8::Local::<v8::Array>::try_from(found).map_or(0, |found| found.length());
    for view in (0..count).filter_map(|index| bytes_of(scope, element(scope, found, index)?)) {
        selection.add(view);
    }
    if !selection.images.is_empty() || selection.omitted > 0 {
        let attachments = done.handed.get_or_insert_default();
        attachments.nested_pictures = selection.images;
        attachments.omitted_pictures = selection.omitted;
    }
}

struct ImageSelection {
    bytes_left: u64,
    images: Vec<Vec<u8>>,
    omitted: u32,
}

impl ImageSelection {
    fn add(&mut self, view: v8::Local<'_, v8::ArrayBufferView>) -> Option<()> {
        let mut start = [0; PICTURE_START_BYTES];
        let length = view.copy_contents(&mut start);
        picture_type(&start[..length])?;
        match self.bytes_left.checked_sub(view.byte_length() as u64) {
            Some(left) if self.images.len() < PICTURES_MAX => {
                self.bytes_left = left;
                self.images.push(host::view_bytes(view.into())?);
            }
            _ => self.omitted += 1,
        }
        Some(())
    }
}
