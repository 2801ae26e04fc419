//! The sources of Node's built-in modules. `README.md` describes how they are organised and loaded.

mod deno;

/// Wraps a file in `function (exports, require, module, internal, host)`, without changing its line numbers.
///
/// The wrapper reads the common globals once, so that a later assignment such as `globalThis.setTimeout = …` does not
/// change a loaded module.
macro_rules! text {
    ($path:expr) => {
        concat!(
            "(({ \
            AbortController, AbortSignal, AggregateError, Array, ArrayBuffer, Atomics, BigInt, BigInt64Array,\
            BigUint64Array, Blob, Boolean, BroadcastChannel, ByteLengthQueuingStrategy, CloseEvent,\
            CompressionStream, CountQueuingStrategy, CryptoKey, DOMException, DataView, Date,\
            DecompressionStream, Error, Event, EventTarget, File, FinalizationRegistry, Float32Array,\
            Float64Array, FormData, Function, Headers, Int16Array, Int32Array, Int8Array, Intl, JSON, Map,\
            Math, MessageChannel, MessageEvent, MessagePort, Number, Object, Promise, Proxy, RangeError,\
            ReadableByteStreamController, ReadableStream, ReadableStreamBYOBReader, ReadableStreamBYOBRequest,\
            ReadableStreamDefaultController, ReadableStreamDefaultReader, ReferenceError, Reflect, RegExp,\
            Request, Response, Set, SharedArrayBuffer, String, Symbol, SyntaxError, TextDecoder,\
            TextDecoderStream, TextEncoder, TextEncoderStream, TransformStream,\
            TransformStreamDefaultController, TypeError, URIError, URL, URLSearchParams, Uint16Array,\
            Uint32Array, Uint8Array, Uint8ClampedArray, WeakMap, WeakRef, WeakSet, WebSocket, WritableStream,\
            WritableStreamDefaultController, WritableStreamDefaultWriter, addEventListener, atob, btoa,\
            clearInterval, clearTimeout, console, crypto, decodeURIComponent, encodeURIComponent, fetch, isNaN,\
            parseFloat, parseInt, performance, queueMicrotask, setInterval, setTimeout, structuredClone,\
            }) => function (exports, require, module, internal, host) { \"use strict\"; ",
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/node/", $path)),
            "\n})(globalThis)"
        )
    };
}

macro_rules! modules {
    (public: $($name:literal)*; internal: $($file:literal)*;) => {
        /// The public modules, without `node:`.
        pub const NAMES: &[&str] = &[$($name),*];

        /// Files that built-in modules share, and that no user code can require.
        pub const INTERNAL: &[&str] = &[$(concat!("internal:", $file)),*];

        /// Returns the script for a name in [`NAMES`] or [`INTERNAL`], or for the `ext:` specifier of a crate's file.
        pub fn source(name: &str) -> Option<&'static str> {
            if name.starts_with("ext:") {
                return deno::source(name);
            }
            if let Some(file) = name.strip_prefix("internal:") {
                return match file {
                    $($file => Some(text!(concat!("internal/", $file, ".js"))),)*
                    _ => None,
                };
            }
            match name {
                $($name => Some(text!(concat!($name, ".js"))),)*
                _ => None,
            }
        }
    };
}

include!(concat!(env!("OUT_DIR"), "/node_modules.rs"));

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_has_a_text_that_v8_can_read_in_place() {
        for name in NAMES.iter().chain(INTERNAL) {
            assert!(source(name).is_some_and(str::is_ascii), "{name}");
        }
        assert!(source("ext:deno_node/stream.ts").is_some_and(str::is_ascii));
        assert!(source("ext:deno_node/fs.ts").is_none());
        assert!(source("internal:").is_none() && source("errors").is_none());
    }
}
