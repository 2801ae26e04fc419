//! Host functions with which `calls/calls.js` sends host calls to the node.

use worker_protocol::{AbandonedCall, BodyChunk, Call, ChunkRequest, Close, from_worker};

use super::view_bytes;
use crate::channel;

type Arguments<'a> = v8::FunctionCallbackArguments<'a>;

/// `callNode(id, operation, request, body, origin)`: starts a host call. `request` is JSON. `body` is a Uint8Array,
/// `true` if the body follows in chunks, or `undefined`.
pub fn call_node(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let body = arguments.get(3);
    channel::send(from_worker::Frame::Call(Call {
        id: id(scope, &arguments),
        operation: arguments.get(1).int32_value(scope).unwrap_or_default(),
        request: arguments.get(2).to_rust_string_lossy(scope),
        body: view_bytes(body),
        sends_pieces: body.is_true(),
        origin: arguments.get(4).int32_value(scope).unwrap_or_default(),
    }));
}

/// `sendPiece(id, piece, end, origin)`: sends a chunk of a call's body. `piece` is a Uint8Array, a string or
/// `undefined`. `end` is JSON and is passed only with the last chunk.
pub fn send_piece(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let [piece, end] = [1, 2].map(|index| arguments.get(index));
    let is_text = piece.is_string();
    let bytes = match is_text {
        true => piece.to_rust_string_lossy(scope).into_bytes(),
        false => view_bytes(piece).unwrap_or_default(),
    };
    let end = end.is_string().then(|| end.to_rust_string_lossy(scope));
    channel::send(from_worker::Frame::Piece(BodyChunk {
        id: id(scope, &arguments),
        bytes,
        is_text,
        end,
        origin: arguments.get(3).int32_value(scope).unwrap_or_default(),
    }));
}

/// `wantPiece(id)`: requests the next chunk of a call's response.
pub fn want_piece(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let id = id(scope, &arguments);
    channel::send(from_worker::Frame::Want(ChunkRequest { id }));
}

/// `closeCall(id, isAborted)`: closes a host call.
pub fn close_call(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let id = id(scope, &arguments);
    let is_aborted = arguments.get(1).is_true();
    channel::send(from_worker::Frame::Close(Close { id, is_aborted }));
}

/// `abandonCall(id)`: reports that nothing waits for a host call any more.
pub fn abandon_call(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let id = id(scope, &arguments);
    channel::send(from_worker::Frame::Abandoned(AbandonedCall { id }));
}

fn id(scope: &mut v8::PinScope<'_, '_>, arguments: &Arguments<'_>) -> u32 {
    arguments.get(0).uint32_value(scope).unwrap_or_default()
}
