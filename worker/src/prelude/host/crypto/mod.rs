//! Cryptography for `crypto.subtle` and `node:crypto`: a single host function that dispatches to operations on plain bytes.
//!
//! The prelude stores keys as bytes, so they are part of a session like any other value. The only stateful parts are
//! the incremental hashes and ciphers (`incremental_bindings`) for Node's `crypto` module.

mod cipher;
mod curve25519;
mod curve448;
mod dsa;
mod elliptic;
mod hash;
mod incremental_bindings;
mod integers;
mod ml_dsa;
mod operations;
mod pair;
pub mod random;
mod rsa;
#[cfg(test)]
mod tests;

use incremental_bindings::{
    authenticate_cipher, cipher_tag, copy_hash, finish_hash, open_cipher, open_hash, step_cipher,
    update_hash,
};
use operations::{Argument, Arguments};

use super::{array_buffer, view_bytes};

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "fillRandom" => fill_random,
        "cryptography" => cryptography,
        "openHash" => open_hash,
        "updateHash" => update_hash,
        "finishHash" => finish_hash,
        "copyHash" => copy_hash,
        "openCipher" => open_cipher,
        "stepCipher" => step_cipher,
        "authenticateCipher" => authenticate_cipher,
        "cipherTag" => cipher_tag,
    });
}

/// `fillRandom(uint8array)`: fills the array with random bytes from the kernel.
pub fn fill_random(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    _result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(view) = v8::Local::<v8::Uint8Array>::try_from(arguments.get(0)) else {
        return;
    };
    if view.byte_length() > 0 {
        // SAFETY: the slice covers exactly the view's bytes, and no JavaScript runs while it exists.
        random::fill(unsafe {
            core::slice::from_raw_parts_mut(view.data().cast(), view.byte_length())
        });
    }
}

/// `cryptography(operation, …)`: returns an array of ArrayBuffers, or `undefined` if the operation fails. The
/// arguments may be typed arrays, strings, numbers or `undefined`.
pub fn cryptography(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let operation = arguments.get(0).to_rust_string_lossy(scope);
    let given = (1..arguments.length()).map(|at| {
        let value = arguments.get(at);
        if let Some(bytes) = view_bytes(value) {
            Argument::Bytes(bytes)
        } else if value.is_string() {
            Argument::Text(value.to_rust_string_lossy(scope))
        } else {
            value
                .is_number()
                .then(|| value.uint32_value(scope))
                .flatten()
                .map_or(Argument::Absent, Argument::Number)
        }
    });
    let given = Arguments(given.collect());
    if let Some(pieces) = operations::run(&operation, &given) {
        let pieces: Vec<v8::Local<v8::Value>> = pieces
            .iter()
            .map(|piece| array_buffer(scope, piece).into())
            .collect();
        result.set(v8::Array::new_with_elements(scope, &pieces).into());
    }
}
