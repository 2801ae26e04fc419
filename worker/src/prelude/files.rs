//! The prelude's source files in load order. Each file can use what earlier files have added to `internal`.

/// Pairs each file name with its source, wrapped in a function. The wrapper adds no line, so line numbers are exact.
macro_rules! files {
    ($($name:literal)*) => {
        &[$((
            $name,
            concat!(
                r#"(function (host, internal) { "use strict"; "#,
                include_str!(concat!("js/", $name, ".js")),
                "\n})"
            ),
        )),*]
    };
}

pub static FILES: &[(&str, &str)] = files! {
    "base/primordials" "base/dom_exception" "run/origin"
    "console/text" "console/inspect_basics" "console/inspect_entries" "console/inspect_errors" "console/inspect"
    "console/format" "console/table" "console/console"
    "time/ticks" "time/timers" "time/immediates" "time/wait_async"
    "text/encoding" "text/base64" "text/url_search_params" "text/url" "text/locale"
    "events/listeners" "events/events" "events/abort" "events/global_scope"
    "time/performance" "messages/transfer" "base/functions"
    "messages/tasks" "run/lifetime" "messages/handlers" "messages/message_event" "messages/message_port"
    "crypto/secrets" "crypto/bytes" "crypto/algorithms" "crypto/keys" "crypto/jwk" "crypto/key_pairs" "crypto/secret_keys" "crypto/curves"
    "crypto/rsa" "crypto/derivation" "crypto/modern" "crypto/subtle" "crypto/crypto"
    "calls/races" "calls/calls"
    "streams/basics" "streams/strategies" "streams/readable_state" "streams/source" "streams/default_controller"
    "streams/byte_queue" "streams/byte_controller" "streams/byte_interfaces" "streams/readers" "streams/tee"
    "streams/byte_tee" "streams/readable_stream" "streams/writable_state" "streams/writable_controller"
    "streams/writable_stream" "streams/pipe" "streams/iterate" "streams/transform" "streams/transform_stream"
    "streams/iso_2022_jp" "streams/text_streams" "streams/compression" "streams/inside"
    "messages/move_streams"
    "fetch/bytes" "fetch/mime" "fetch/headers" "fetch/blob" "fetch/file" "fetch/form_data" "fetch/multipart"
    "fetch/object_urls" "fetch/failure" "fetch/incoming" "fetch/body" "fetch/body_init" "fetch/body_members"
    "fetch/request_init" "fetch/request" "fetch/response" "fetch/data_url" "fetch/local" "fetch/referrer"
    "fetch/outgoing" "fetch/http_call" "fetch/redirect" "fetch/ports" "fetch/integrity" "fetch/fetch"
    "fetch/rehearsal"
    "run/process_env" "url_pattern/pattern_tokens" "url_pattern/pattern_parts" "url_pattern/pattern_components"
    "url_pattern/pattern_address" "url_pattern/url_pattern" "fetch/web_assembly" "sockets/failure_event"
    "sockets/close_event" "sockets/address" "sockets/outbox" "sockets/connection" "sockets/web_socket"
    "sockets/event_parser" "sockets/event_connection" "sockets/event_source"
    "modules/resolve" "modules/builtins" "modules/require" "modules/import" "modules/commonjs"
    "modules/diagnosis" "modules/node_globals" "modules/preload"
    "run/random" "run/start" "run/features" "run/files" "time/durations" "run/program" "run/signals"
    "run/combinators" "run/nested_bytes" "run/disposal" "run/json" "run/render" "run/describe_error"
    "run/contents_hash" "run/globals" "run/waits"
    "run/connections" "run/shadowing" "run/python" "run/warm_up" "run/warm_up_tools"
};
