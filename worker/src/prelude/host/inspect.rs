//! Host functions that inspect a value without running any user code.

type Arguments<'a> = v8::FunctionCallbackArguments<'a>;

/// Adds this module's functions to `host`.
pub fn install<'s>(scope: &mut v8::PinScope<'s, '_>, host: v8::Local<'s, v8::Object>) {
    define!(scope, host, {
        "promiseDetails" => promise_details,
        "isPromiseHandled" => is_promise_handled,
        "proxyDetails" => proxy_details,
        "previewEntries" => preview_entries,
        "hasType" => has_type,
        "typeId" => type_id,
        "typeTag" => type_tag,
        "nonIndexKeys" => non_index_keys,
        "constructorName" => constructor_name,
        "sourcePosition" => source_position,
    });
}

/// `promiseDetails(promise)`: returns `[state, result]`. The state is 0 (pending), 1 (fulfilled) or 2 (rejected).
pub fn promise_details(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(promise) = v8::Local::<v8::Promise>::try_from(arguments.get(0)) else {
        return;
    };
    let (state, value) = match promise.state() {
        v8::PromiseState::Pending => (0, v8::undefined(scope).into()),
        v8::PromiseState::Fulfilled => (1, promise.result(scope)),
        v8::PromiseState::Rejected => (2, promise.result(scope)),
    };
    let state = v8::Integer::new(scope, state);
    result.set(v8::Array::new_with_elements(scope, &[state.into(), value]).into());
}

/// `isPromiseHandled(promise)`: returns whether the promise has a handler.
pub fn is_promise_handled(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let promise = v8::Local::<v8::Promise>::try_from(arguments.get(0));
    result.set_bool(promise.is_ok_and(|promise| promise.has_handler()));
}

/// `proxyDetails(value)`: returns `[target, handler]`, or `undefined` if the value is not a proxy.
pub fn proxy_details(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(proxy) = v8::Local::<v8::Proxy>::try_from(arguments.get(0)) else {
        return;
    };
    let pair = [proxy.get_target(scope), proxy.get_handler(scope)];
    result.set(v8::Array::new_with_elements(scope, &pair).into());
}

/// `previewEntries(object)`: returns `[entries, isKeyValue]`. If `isKeyValue` is true, keys and values alternate.
pub fn preview_entries(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(object) = v8::Local::<v8::Object>::try_from(arguments.get(0)) else {
        return;
    };
    let (Some(entries), is_key_value) = object.preview_entries(scope) else {
        return;
    };
    let is_key_value = v8::Boolean::new(scope, is_key_value);
    let pair = [entries.into(), is_key_value.into()];
    result.set(v8::Array::new_with_elements(scope, &pair).into());
}

/// `nonIndexKeys(object, includeHidden)`: returns the own keys other than array indices, without enumerating the indices.
/// Non-enumerable keys are left out unless `includeHidden` is true. For a proxy, this runs its traps.
pub fn non_index_keys(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let Ok(object) = v8::Local::<v8::Object>::try_from(arguments.get(0)) else {
        return;
    };
    let filter = match arguments.get(1).is_true() {
        true => v8::PropertyFilter::ALL_PROPERTIES,
        false => v8::PropertyFilter::ONLY_ENUMERABLE,
    };
    let wanted = v8::GetPropertyNamesArgsBuilder::new()
        .mode(v8::KeyCollectionMode::OwnOnly)
        .property_filter(filter)
        .index_filter(v8::IndexFilter::SkipIndices)
        .key_conversion(v8::KeyConversionMode::KeepNumbers)
        .build();
    if let Some(keys) = object.get_property_names(scope, wanted) {
        result.set(keys.into());
    }
}

/// `constructorName(object)`: returns the name of the function that created the object, even if it has no prototype.
pub fn constructor_name(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    if let Ok(object) = v8::Local::<v8::Object>::try_from(arguments.get(0)) {
        result.set(object.get_constructor_name().into());
    }
}

/// `sourcePosition(error)`: returns `[sourceLine, column]` for the top frame of an error's stack trace.
pub fn source_position(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let message = v8::Exception::create_message(scope, arguments.get(0));
    let script = message.get_script_resource_name(scope);
    let script = script.map(|name| name.to_rust_string_lossy(scope));
    // If the error has no frames, V8 falls back to the caller's position.
    if script.is_some_and(|name| name.starts_with(super::SCRIPT_PREFIX)) {
        return;
    }
    if let Some(line) = message.get_source_line(scope) {
        let column = v8::Number::new(scope, message.get_start_column() as f64);
        result.set(v8::Array::new_with_elements(scope, &[line.into(), column.into()]).into());
    }
}

/// `typeTag(value)`: returns the object's internal V8 type, or an empty string for a primitive.
pub fn type_tag(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: Arguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let tag = v8::String::new(scope, tag_of(arguments.get(0))).expect("a short name");
    result.set(tag.into());
}

fn tag_of(value: v8::Local<'_, v8::Value>) -> &'static str {
    TYPES
        .iter()
        .find(|(_, test)| test(&value))
        .map_or("", |(tag, _)| tag)
}

/// `typeId(tag)`: returns the number by which `hasType` knows a result of `typeTag`.
fn type_id(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let wanted = arguments.get(0).to_rust_string_lossy(scope);
    if let Some(id) = TYPES.iter().position(|(tag, _)| *tag == wanted) {
        result.set_uint32(id as u32);
    }
}

/// `hasType(value, id)`: runs one of the tests of `typeTag`, which is much faster than running all of them.
fn has_type(
    _scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let row = super::bytes::to_index(arguments.get(1)).and_then(|id| TYPES.get(id));
    result.set_bool(row.is_some_and(|(_, test)| test(&arguments.get(0))));
}

type TypeTest = fn(&v8::Value) -> bool;

/// A value's tag is that of the first test that it passes.
static TYPES: &[(&str, TypeTest)] = &[
    ("Proxy", v8::Value::is_proxy),
    ("Array", v8::Value::is_array),
    ("AsyncFunction", v8::Value::is_async_function),
    ("GeneratorFunction", v8::Value::is_generator_function),
    ("Function", v8::Value::is_function),
    ("Map", v8::Value::is_map),
    ("Set", v8::Value::is_set),
    ("WeakMap", v8::Value::is_weak_map),
    ("WeakSet", v8::Value::is_weak_set),
    ("MapIterator", v8::Value::is_map_iterator),
    ("SetIterator", v8::Value::is_set_iterator),
    ("Promise", v8::Value::is_promise),
    ("Date", v8::Value::is_date),
    ("RegExp", v8::Value::is_reg_exp),
    ("NativeError", v8::Value::is_native_error),
    ("Generator", v8::Value::is_generator_object),
    ("Arguments", v8::Value::is_arguments_object),
    ("BooleanObject", v8::Value::is_boolean_object),
    ("NumberObject", v8::Value::is_number_object),
    ("StringObject", v8::Value::is_string_object),
    ("SymbolObject", v8::Value::is_symbol_object),
    ("BigIntObject", v8::Value::is_big_int_object),
    ("Uint8Array", v8::Value::is_uint8_array),
    ("Uint8ClampedArray", v8::Value::is_uint8_clamped_array),
    ("Uint16Array", v8::Value::is_uint16_array),
    ("Uint32Array", v8::Value::is_uint32_array),
    ("Int8Array", v8::Value::is_int8_array),
    ("Int16Array", v8::Value::is_int16_array),
    ("Int32Array", v8::Value::is_int32_array),
    ("Float32Array", v8::Value::is_float32_array),
    ("Float64Array", v8::Value::is_float64_array),
    ("BigInt64Array", v8::Value::is_big_int64_array),
    ("BigUint64Array", v8::Value::is_big_uint64_array),
    ("Float16Array", v8::Value::is_typed_array),
    ("DataView", v8::Value::is_data_view),
    ("ArrayBuffer", v8::Value::is_array_buffer),
    ("SharedArrayBuffer", v8::Value::is_shared_array_buffer),
    ("ModuleNamespace", v8::Value::is_module_namespace_object),
    ("WasmModuleObject", v8::Value::is_wasm_module_object),
    ("WasmMemoryObject", v8::Value::is_wasm_memory_object),
    ("External", v8::Value::is_external),
    ("Object", v8::Value::is_object),
];
