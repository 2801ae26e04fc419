//! Host functions that read the state which JavaScript hides, for `js/run/contents_hash.js`. They run no user code.

use core::ffi::{c_int, c_void};

use sha2::{Digest as _, Sha256};

use super::buffer_text::hex_digits;
use super::bytes::with_input_bytes;
use super::native_handle;
use super::promise_graph::Tagged;

type Arguments<'a> = v8::FunctionCallbackArguments<'a>;

/// `PropertyFilter::PRIVATE_NAMES_ONLY`, which V8's API passes on but does not name.
const PRIVATE_NAMES_ONLY: u32 = 32;
/// `Context::MIN_CONTEXT_SLOTS`: the slot of the first of [`Tagged::variables`].
const FIRST_VARIABLE_SLOT: usize = 2;

// In the C++ ABI, a handle is passed and returned as the single pointer that it wraps.
unsafe extern "C" {
    /// `v8::debug::GetInternalProperties`
    #[link_name = "_ZN2v85debug21GetInternalPropertiesEPNS_7IsolateENS_5LocalINS_5ValueEEE"]
    fn get_internal_properties(isolate: *mut c_void, value: *const v8::Value) -> *const v8::Value;

    /// `v8::internal::Context::Get`, which also reads a variable that is kept in a cell.
    #[link_name = "_ZN2v88internal7Context3GetENS0_12DirectHandleIS1_EEiPNS0_7IsolateE"]
    fn get_slot(context: *const Tagged, slot: c_int, isolate: *mut c_void) -> *const v8::Data;
}

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "capturedValues" => captured_values,
        "chainHash" => chain_hash,
        "hasSameLayout" => has_same_layout,
        "internalProperties" => internal_properties,
        "isNativeHandle" => is_native_handle,
        "privateValues" => private_values,
    });
}

/// `chainHash(previous, data)`: returns the SHA-256 of two strings or views, in hex.
fn chain_hash(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let mut hasher = Sha256::new();
    for index in 0..2 {
        with_input_bytes(scope, arguments.get(index), |bytes| hasher.update(bytes));
    }
    let digits: Vec<u8> = hasher
        .finalize()
        .iter()
        .copied()
        .flat_map(hex_digits)
        .collect();
    if let Some(text) = v8::String::new_from_utf8(scope, &digits, v8::NewStringType::Normal) {
        result.set(text.into());
    }
}

/// `hasSameLayout(object, sample)`: whether both have the same internal slots.
fn has_same_layout(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let [object, sample] = [0, 1].map(|index| Tagged::of(arguments.get(index)).instance_type());
    result.set_bool(object == sample);
}

/// `isNativeHandle(value)`: whether an ArrayBuffer holds a Rust value.
fn is_native_handle(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    result.set_bool(native_handle::is_handle(scope, arguments.get(0)));
}

/// `internalProperties(value)`: returns the names and values, in turn, that a debugger shows in double brackets.
fn internal_properties(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let value = arguments.get(0);
    // SAFETY: the isolate is entered. The returned pointer is null or a handle, which matches `Option<Local>`.
    let properties: Option<v8::Local<'_, v8::Value>> = unsafe {
        let isolate: *mut c_void = core::mem::transmute(scope.as_raw_isolate_ptr());
        core::mem::transmute(get_internal_properties(isolate, &raw const *value))
    };
    if let Some(properties) = properties {
        result.set(properties);
    }
}

/// `privateValues(object)`: returns the values of an object's `#fields`, or `undefined` if it has none.
fn private_values(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(object) = v8::Local::<v8::Object>::try_from(arguments.get(0)) else {
        return;
    };
    // SAFETY: the filter is a `repr(C)` wrapper of this integer.
    let filter = unsafe { core::mem::transmute::<u32, v8::PropertyFilter>(PRIVATE_NAMES_ONLY) };
    let wanted = v8::GetPropertyNamesArgsBuilder::new()
        .mode(v8::KeyCollectionMode::OwnOnly)
        .property_filter(filter)
        .index_filter(v8::IndexFilter::SkipIndices)
        .build();
    let Some(names) = object.get_property_names(scope, wanted) else {
        return;
    };
    let mut values = Vec::new();
    for index in 0..names.length() {
        let name = names.get_index(scope, index);
        let value = name.and_then(|name| object.get(scope, name));
        // The brand of a class with private methods holds a context, which JavaScript must not see.
        values.extend(value.filter(|value| value.is_value()));
    }
    if !values.is_empty() {
        result.set(v8::Array::new_with_elements(scope, &values).into());
    }
}

/// The contexts around a function, innermost first, without those of top-level declarations. V8 must not allocate while
/// they are in use.
///
/// # Safety
/// The function has a script.
unsafe fn contexts_of(function: v8::Local<'_, v8::Value>) -> Vec<Tagged> {
    // SAFETY: guaranteed by the caller.
    let innermost = unsafe { Tagged::of(function).function_context() };
    let mut contexts: Vec<_> =
        std::iter::successors(Some(innermost), |context| context.outer_context()).collect();
    // In V8's instance types, `SCRIPT_CONTEXT_TYPE` follows `NATIVE_CONTEXT_TYPE`.
    let native_type = contexts.pop().and_then(Tagged::instance_type);
    let script_type = native_type.map(|native| native + 1);
    contexts.retain(|context| context.instance_type() != script_type);
    contexts
}

fn has_script(scope: &v8::PinScope<'_, '_>, value: v8::Local<'_, v8::Value>) -> bool {
    v8::Local::<v8::Function>::try_from(value)
        .is_ok_and(|function| function.get_script_origin(scope).resource_name().is_some())
}

/// `capturedValues(fn, known)`: returns the variables of the scopes around a function, or `undefined` if
/// it has no script. The list ends before a scope that is also around a function in the array `known`.
fn captured_values(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let function = arguments.get(0);
    let Ok(known) = v8::Local::<v8::Array>::try_from(arguments.get(1)) else {
        return;
    };
    if !has_script(scope, function) {
        return;
    }
    let mut others = Vec::new();
    for index in 0..known.length() {
        let other = known.get_index(scope, index);
        others.extend(other.filter(|other| has_script(scope, *other)));
    }
    // SAFETY: all these functions have scripts.
    let contexts = |function| unsafe { contexts_of(function) };
    let shared: Vec<_> = others.into_iter().flat_map(contexts).collect();
    let lengths: Vec<_> = contexts(function)
        .iter()
        .take_while(|context| !shared.contains(context))
        .map(|context| context.variables().len())
        .collect();
    let mut values: Vec<v8::Local<'_, v8::Value>> = Vec::new();
    for (depth, length) in lengths.into_iter().enumerate() {
        for index in 0..length {
            // Reading a number can allocate, and so move the context.
            let context = contexts(function)[depth];
            let slot = (FIRST_VARIABLE_SLOT + index) as c_int;
            // SAFETY: the context has this slot, and V8 reads it before it allocates. It returns a handle.
            let data: v8::Local<'_, v8::Data> = unsafe {
                let isolate: *mut c_void = core::mem::transmute(scope.as_raw_isolate_ptr());
                core::mem::transmute(get_slot(&raw const context, slot, isolate))
            };
            // The variables that a module exports are outside its context.
            let value = match v8::Local::<v8::Module>::try_from(data) {
                Ok(module) => Some(module.get_module_namespace()),
                Err(_) => v8::Local::<v8::Value>::try_from(data).ok(),
            };
            values.push(value.unwrap_or_else(|| v8::undefined(scope).into()));
        }
    }
    result.set(v8::Array::new_with_elements(scope, &values).into());
}
