//! Finds the images inside a result that is an array or an object, without running getters or proxy traps.

use worker_protocol::{Done, PICTURE_START_BYTES, PICTURES_MAX, picture_type};

use super::host;
use super::workspace::bytes_of;

const DEPTH_MAX: usize = 4;
const VALUES_MAX: usize = 1000;
/// What the console prints for binary data. Results without any are not searched.
const BINARY_LABELS: [&str; 4] = ["File", "Blob", "Buffer", "Uint8Array"];

/// Attaches the images inside `value` to `done`, up to `bytes_max` in total.
pub(super) fn attach<'s>(
    scope: &v8::PinScope<'s, '_>,
    value: v8::Local<'s, v8::Value>,
    bytes_max: u64,
    done: &mut Done,
) {
    if !BINARY_LABELS
        .iter()
        .any(|label| done.result_text.contains(label))
    {
        return;
    }
    let mut search = ImageSearch {
        values_left: VALUES_MAX,
        bytes_left: bytes_max,
        images: Vec::new(),
        omitted: 0,
    };
    search.visit(scope, value, 0);
    if !search.images.is_empty() || search.omitted > 0 {
        let attachments = done.handed.get_or_insert_default();
        attachments.nested_pictures = search.images;
        attachments.omitted_pictures = search.omitted;
    }
}

struct ImageSearch {
    values_left: usize,
    bytes_left: u64,
    images: Vec<Vec<u8>>,
    omitted: u32,
}

impl ImageSearch {
    fn visit<'s>(
        &mut self,
        scope: &v8::PinScope<'s, '_>,
        value: v8::Local<'s, v8::Value>,
        depth: usize,
    ) -> Option<()> {
        let object = v8::Local::<v8::Object>::try_from(value)
            .ok()
            .filter(|_| !value.is_proxy())?;
        if let Some(view) = bytes_of(scope, value) {
            return self.add(view);
        }
        if depth == DEPTH_MAX {
            return None;
        }
        let options = v8::GetPropertyNamesArgsBuilder::new()
            .key_conversion(v8::KeyConversionMode::ConvertToString)
            .build();
        let keys = object.get_own_property_names(scope, options)?;
        for index in 0..keys.length() {
            self.values_left = self.values_left.checked_sub(1)?;
            if let Some(inner) = data_property(scope, object, keys.get_index(scope, index)?) {
                self.visit(scope, inner, depth + 1);
            }
        }
        Some(())
    }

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

/// The value of an own property, unless that is an accessor.
fn data_property<'s>(
    scope: &v8::PinScope<'s, '_>,
    object: v8::Local<'s, v8::Object>,
    key: v8::Local<'s, v8::Value>,
) -> Option<v8::Local<'s, v8::Value>> {
    let descriptor = object.get_own_property_descriptor(scope, key.try_into().ok()?)?;
    let descriptor = v8::Local::<v8::Object>::try_from(descriptor).ok()?;
    let name = v8::String::new(scope, "value")?;
    descriptor
        .has_own_property(scope, name.into())?
        .then(|| descriptor.get(scope, name.into()))?
}
