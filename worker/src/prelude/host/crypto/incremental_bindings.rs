//! Host functions for incremental hashes and ciphers.

use super::cipher::{self, Cipher, Direction, Parameters};
use super::hash::{self, Hasher};
use crate::prelude::host::buffer_text::BufferEncoding;
use crate::prelude::host::bytes::with_input_bytes;
use crate::prelude::host::native_handle::{borrow_handle, create_handle};
use crate::prelude::host::{array_buffer, uint8_array, view_bytes};

type Arguments<'a> = v8::FunctionCallbackArguments<'a>;

/// The state behind a handle. One type serves all handles, so that `state_of` cannot confuse them.
enum IncrementalState {
    Hash(Box<dyn Hasher>),
    Cipher(Box<dyn Cipher>),
}

fn state_of<'a>(
    scope: &v8::PinScope<'_, '_>,
    handle: v8::Local<'a, v8::Value>,
) -> Option<&'a mut IncrementalState> {
    // SAFETY: the built-in modules pass only handles from this file and never expose them to user code.
    unsafe { borrow_handle::<IncrementalState, 0>(scope, handle) }
}

fn length(value: v8::Local<'_, v8::Value>) -> usize {
    v8::Local::<v8::Uint32>::try_from(value).map_or(0, |number| number.value() as usize)
}

/// `openHash(name, hmacKey?)`: returns a handle, or `undefined` for an unknown hash function.
pub fn open_hash(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let name = arguments.get(0).to_rust_string_lossy(scope);
    let hash = match view_bytes(arguments.get(1)) {
        Some(key) => hash::hmac_hasher(&name, &key),
        None => hash::hasher(&name),
    };
    if let Some(hash) = hash {
        result.set(create_handle::<_, 0>(scope, IncrementalState::Hash(hash)).into());
    }
}

/// `updateHash(handle, data)`: adds a view's bytes or a string's UTF-8 to the hash.
pub fn update_hash(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Some(IncrementalState::Hash(hash)) = state_of(scope, arguments.get(0)) {
        with_input_bytes(scope, arguments.get(1), |data| hash.absorb(data));
    }
}

/// Returns a string if `encoding` is the id of one, or else an ArrayBuffer.
fn digest_value<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    digest: &[u8],
    encoding: v8::Local<'_, v8::Value>,
) -> v8::Local<'s, v8::Value> {
    match BufferEncoding::from_id(encoding).and_then(|encoding| encoding.read(scope, digest)) {
        Some(text) => text.into(),
        None => array_buffer(scope, digest).into(),
    }
}

/// `hashOnce(name, data, outputBytes, encoding?)`: combines `openHash`, `updateHash` and `finishHash`.
pub fn hash_once(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Some(mut hash) = hash::hasher(&arguments.get(0).to_rust_string_lossy(scope)) {
        with_input_bytes(scope, arguments.get(1), |data| hash.absorb(data));
        let digest = hash.output(length(arguments.get(2)));
        result.set(digest_value(scope, &digest, arguments.get(3)));
    }
}

/// `finishHash(handle, outputBytes, encoding?)`: returns the digest. Only SHAKE uses `outputBytes`.
pub fn finish_hash(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let output_bytes = length(arguments.get(1));
    if let Some(IncrementalState::Hash(hash)) = state_of(scope, arguments.get(0)) {
        result.set(digest_value(
            scope,
            &hash.output(output_bytes),
            arguments.get(2),
        ));
    }
}

/// `copyHash(handle)`: returns a new handle with a copy of the hash's state.
pub fn copy_hash(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Some(IncrementalState::Hash(hash)) = state_of(scope, arguments.get(0)) {
        let copy = IncrementalState::Hash(hash.duplicate());
        result.set(create_handle::<_, 0>(scope, copy).into());
    }
}

/// `openCipher(algorithm, mode, key, iv, tagBytes, isDecrypting)`: returns a handle, or `undefined` if a name or a
/// length is invalid.
pub fn open_cipher(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let [algorithm, mode] = [0, 1].map(|at| arguments.get(at).to_rust_string_lossy(scope));
    let [key, iv] = [2, 3].map(|at| view_bytes(arguments.get(at)).unwrap_or_default());
    let parameters = Parameters {
        algorithm: &algorithm,
        mode: &mode,
        key: &key,
        iv: &iv,
        tag_bytes: length(arguments.get(4)),
    };
    let direction = match arguments.get(5).is_true() {
        true => Direction::Decrypt,
        false => Direction::Encrypt,
    };
    if let Some(cipher) = cipher::create(&parameters, direction) {
        let cipher = IncrementalState::Cipher(cipher);
        result.set(create_handle::<_, 0>(scope, cipher).into());
    }
}

/// `stepCipher(handle, bytes)`: returns output of the same length. See `Cipher::step`.
pub fn step_cipher(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if let (Some(IncrementalState::Cipher(cipher)), Some(mut data)) = (
        state_of(scope, arguments.get(0)),
        view_bytes(arguments.get(1)),
    ) && cipher.step(&mut data).is_some()
    {
        result.set(uint8_array(scope, &data).into());
    }
}

/// `authenticateCipher(handle, bytes)`: adds additional authenticated data. Must precede any `stepCipher`.
pub fn authenticate_cipher(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    if let (Some(IncrementalState::Cipher(cipher)), Some(data)) = (
        state_of(scope, arguments.get(0)),
        view_bytes(arguments.get(1)),
    ) {
        cipher.authenticate(&data);
    }
}

/// `cipherTag(handle)`: returns the 16-byte authentication tag.
pub fn cipher_tag(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Some(IncrementalState::Cipher(cipher)) = state_of(scope, arguments.get(0))
        && let Some(tag) = cipher.tag()
    {
        result.set(uint8_array(scope, &tag).into());
    }
}
