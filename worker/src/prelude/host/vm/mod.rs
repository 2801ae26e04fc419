//! Host functions for `node:vm`: contexts, and scripts that run in them.
//!
//! JavaScript refers to a context by its global object and to a script by an opaque object. Rust keeps no handle to
//! either, so both are garbage collected like any other value.

mod context;
mod interceptors;
mod script;
mod timeout;

pub use context::may_compile_wasm;

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "createVmContext" => context::create,
        "compileVmScript" => script::compile_script,
        "compileVmFunction" => script::compile_function,
        "runVmScript" => script::run,
    });
}
