//! Node's built-in modules, as texts of functions.
//!
//! Each is `(function (exports, require, module, internal, host) { … })` and fills `exports` or sets `module.exports`, as
//! CommonJS does. `internal` and `host` are the prelude's, and no module hands them out. `require` in there is that of the
//! built-in modules: it takes their names with or without `node:`, and those of [`INTERNAL`] as they stand there.

/// The text of a file as that of a function. It begins on the first line, so that lines are off by none.
///
/// A session can declare names such as `crypto` or `Map` as its own, and has begun to when `const crypto =
/// require("crypto")` runs. So the global object is asked for them, and not the scope.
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
            include_str!($path),
            "\n})(globalThis)"
        )
    };
}

macro_rules! modules {
    (public: $($name:literal)*; internal: $($file:literal)*;) => {
        /// All names, without `node:`.
        pub const NAMES: &[&str] = &[$($name),*];

        /// Files that built-in modules share, and that no user code can require.
        pub const INTERNAL: &[&str] = &[$(concat!("internal:", $file)),*];

        /// The text of a built-in module as that of a function, by its name without `node:` (such as `fs/promises`), or by
        /// that of a file in [`INTERNAL`].
        pub fn source(name: &str) -> Option<&'static str> {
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

modules! {
    public:
    "_http_agent" "_http_client" "_http_common" "_http_incoming" "_http_outgoing" "_http_server" "_stream_duplex"
    "_stream_passthrough" "_stream_readable" "_stream_transform" "_stream_wrap" "_stream_writable" "_tls_common"
    "_tls_wrap" "assert" "assert/strict" "async_hooks" "buffer" "child_process" "cluster" "console" "constants"
    "crypto" "dgram" "diagnostics_channel" "dns" "dns/promises" "domain" "events" "fs" "fs/promises" "http" "http2"
    "https" "inspector" "inspector/promises" "module" "net" "os" "path" "path/posix" "path/win32" "perf_hooks"
    "process" "punycode" "querystring" "readline" "readline/promises" "repl" "sea" "sqlite" "stream" "stream/consumers"
    "stream/promises" "stream/web" "string_decoder" "sys" "test" "test/reporters" "timers" "timers/promises" "tls"
    "trace_events" "tty" "url" "util" "util/types" "v8" "vm" "wasi" "worker_threads" "zlib";
    internal:
    "abort_listener" "ask" "assert_throws" "assertion_error" "async_context" "buffer_numbers" "buffer_search" "buffer_text"
    "char_codes" "comparisons" "crypto_bytes" "crypto_cipher" "crypto_derive" "crypto_hash" "crypto_random"
    "crypto_sign" "cwd" "der" "emitter_resource" "errors" "events_wait" "format" "fs/arguments" "fs/calls"
    "fs/constants" "fs/contents" "fs/copy" "fs/dir" "fs/directories" "fs/errors" "fs/file_handle" "fs/forms" "fs/glob"
    "fs/names" "fs/patterns" "fs/remove" "fs/stats" "fs/streams" "http_agent" "http_client" "http_incoming"
    "http_outgoing" "inspect" "inspect_colors" "inspect_entries" "inspect_errors" "inspect_layout" "inspect_names"
    "inspect_text" "inspect_value" "key_object" "mime" "missing" "modules/commonjs" "modules/files"
    "modules/installed" "modules/prepare" "modules/prepared" "modules/registry"
    "modules/load" "modules/packages" "modules/read" "modules/records" "modules/resolve" "os_constants" "parse_args" "parse_args_options"
    "parse_env" "path_common" "path_posix" "path_win32" "querystring" "queue" "readline_question" "stdio"
    "sqlite/arguments" "sqlite/backup" "sqlite/changes" "sqlite/connection" "sqlite/database" "sqlite/files"
    "sqlite/functions" "sqlite/statement" "sqlite/tag_store"
    "streams/add-abort-signal" "streams/compose" "streams/destroy" "streams/duplex" "streams/duplexify"
    "streams/duplexpair" "streams/end-of-stream" "streams/from" "streams/legacy" "streams/operators"
    "streams/passthrough" "streams/pipeline" "streams/readable" "streams/readable_flow" "streams/readable_pipe"
    "streams/readable_state" "streams/state" "streams/transform" "streams/utils" "streams/web" "streams/writable"
    "streams/writable_flow" "streams/writable_state" "test_mocks" "ticks" "url_files" "url_parse" "url_resolve" "util"
    "validators" "versions" "warnings" "workspace" "workspace/changes" "workspace/contents" "workspace/descriptors"
    "workspace/extents" "workspace/failures" "workspace/findings" "workspace/limits" "workspace/mounts" "workspace/nodes"
    "workspace/packs" "workspace/paths" "workspace/tree" "zlib_codec";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_has_a_text_that_v8_can_read_in_place() {
        for name in NAMES.iter().chain(INTERNAL) {
            assert!(source(name).is_some_and(str::is_ascii), "{name}");
        }
        assert!(source("internal:").is_none() && source("errors").is_none());
    }
}
