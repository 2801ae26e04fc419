//! What `node/internal/ask.js` sends, and waits for.

use worker_protocol::Question;

use crate::questions;

/// `askNode(topic, request, parts, target)` gives `[reply, bytes]`. Request and reply are JSON, and `parts` are typed arrays
/// that go along, one after the other. Where `target` has room for what comes back, `bytes` is how much of it was filled.
pub fn ask_node(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let told = questions::ask(Question {
        topic: arguments.get(0).int32_value(scope).unwrap_or_default(),
        request: arguments.get(1).to_rust_string_lossy(scope),
        body: joined(scope, arguments.get(2)),
    });
    let length = told.bytes_following as usize;
    let bytes = match v8::Local::<v8::ArrayBufferView>::try_from(arguments.get(3)) {
        Ok(target) if target.byte_length() >= length => {
            if length > 0 {
                // SAFETY: the view has so many bytes outside of V8's heap, and nothing else runs until they are read.
                let target =
                    unsafe { std::slice::from_raw_parts_mut(target.data().cast(), length) };
                questions::read_following(target);
            }
            v8::Number::new(scope, length as f64).into()
        }
        _ => following(scope, length),
    };
    let reply = v8::String::new(scope, &told.reply).unwrap_or(v8::String::empty(scope));
    result.set(v8::Array::new_with_elements(scope, &[reply.into(), bytes]).into());
}

fn joined(scope: &v8::PinScope<'_, '_>, parts: v8::Local<'_, v8::Value>) -> Vec<u8> {
    let Ok(parts) = v8::Local::<v8::Array>::try_from(parts) else {
        return Vec::new();
    };
    let views: Vec<v8::Local<'_, v8::ArrayBufferView>> = (0..parts.length())
        .filter_map(|index| parts.get_index(scope, index)?.try_into().ok())
        .collect();
    let mut body = vec![0; views.iter().map(|view| view.byte_length()).sum()];
    let mut filled = 0;
    for view in views {
        filled += view.copy_contents(&mut body[filled..]);
    }
    body
}

/// In memory that is not counted among the code's ArrayBuffers: it has to be read, whatever is left of these.
fn following<'s>(scope: &v8::PinScope<'s, '_>, length: usize) -> v8::Local<'s, v8::Value> {
    let mut bytes = vec![0; length];
    questions::read_following(&mut bytes);
    let store = v8::ArrayBuffer::new_backing_store_from_vec(bytes).make_shared();
    let buffer = v8::ArrayBuffer::with_backing_store(scope, &store);
    let view = v8::Uint8Array::new(scope, buffer, 0, length);
    view.expect("a view of a whole buffer").into()
}

/// `dropBytes(view)`: frees all memory under it at once. Left to the garbage collector, it would be committed first.
pub fn drop_bytes(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let view = v8::Local::<v8::ArrayBufferView>::try_from(arguments.get(0));
    if let Some(buffer) = view.ok().and_then(|view| view.buffer(scope)) {
        buffer.detach(None);
    }
}
