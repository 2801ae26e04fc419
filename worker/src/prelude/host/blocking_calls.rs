//! Host functions with which `node/internal/ask.js` makes blocking calls to the node.

use worker_protocol::{BlockingCall, Topic};

use crate::blocking_calls;
use crate::run_state::State;

/// `askNode(topic, request, parts, target, origin)`: makes a blocking call and returns `[reply, bytes]`. `request` and
/// `reply` are JSON, and the typed arrays in `parts` are concatenated as the request body. If the reply's payload fits
/// into `target`, it is written there and `bytes` is its length. Otherwise `bytes` is a new Uint8Array.
pub fn ask_node(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let topic = arguments.get(0).int32_value(scope).unwrap_or_default();
    // A command may take minutes, and the output so far must not wait for it.
    if topic == Topic::Command as i32 {
        State::current().console.borrow_mut().flush();
    }
    let told = blocking_calls::ask(BlockingCall {
        topic,
        request: arguments.get(1).to_rust_string_lossy(scope),
        body: concatenate_views(scope, arguments.get(2)),
        origin: arguments.get(4).int32_value(scope).unwrap_or_default(),
    });
    let length = told.bytes_following as usize;
    let bytes = match v8::Local::<v8::ArrayBufferView>::try_from(arguments.get(3)) {
        Ok(target) if target.byte_length() >= length => {
            if length > 0 {
                // SAFETY: the view has `length` bytes outside V8's heap, and no JavaScript runs during the read.
                let target =
                    unsafe { std::slice::from_raw_parts_mut(target.data().cast(), length) };
                blocking_calls::read_payload(target);
            }
            v8::Number::new(scope, length as f64).into()
        }
        _ => read_payload_array(scope, length),
    };
    let reply = v8::String::new(scope, &told.reply).unwrap_or(v8::String::empty(scope));
    result.set(v8::Array::new_with_elements(scope, &[reply.into(), bytes]).into());
}

fn concatenate_views(scope: &v8::PinScope<'_, '_>, parts: v8::Local<'_, v8::Value>) -> Vec<u8> {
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

/// Reads a reply's payload into memory that is exempt from the ArrayBuffer limit, because it must always be read.
fn read_payload_array<'s>(scope: &v8::PinScope<'s, '_>, length: usize) -> v8::Local<'s, v8::Value> {
    let mut bytes = vec![0; length];
    blocking_calls::read_payload(&mut bytes);
    let store = v8::ArrayBuffer::new_backing_store_from_vec(bytes).make_shared();
    let buffer = v8::ArrayBuffer::with_backing_store(scope, &store);
    let view = v8::Uint8Array::new(scope, buffer, 0, length);
    view.expect("a view of a whole buffer").into()
}

/// `dropBytes(view)`: frees the view's buffer now. Left to garbage collection, it would be committed with the session.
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
