//! Creates contexts, and implements the V8 callbacks whose behavior depends on the context.

use super::super::{internal_function, modules};
use super::interceptors;

/// The private property that marks a context in which WebAssembly must not be compiled.
const FORBIDS_WASM: &str = "vm.forbidsWasm";

/// `createVmContext(sandbox, allowsStrings, allowsWasm, hasOwnMicrotasks)`: returns the new context's
/// `[globalThis, Math, Atomics]`. Without a `sandbox`, the global object is an ordinary one.
///
/// The caller must leave enough stack for V8, which cannot report a failure here.
pub fn create<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    arguments: v8::FunctionCallbackArguments<'s>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let sandbox = v8::Local::<v8::Object>::try_from(arguments.get(0)).ok();
    let [allows_strings, allows_wasm, has_own_microtasks] =
        [1, 2, 3].map(|index| arguments.get(index).is_true());
    // The context keeps its queue alive after this handle is dropped.
    let queue =
        has_own_microtasks.then(|| v8::MicrotaskQueue::new(scope, v8::MicrotasksPolicy::Explicit));
    let options = v8::ContextOptions {
        global_template: sandbox.map(|sandbox| interceptors::global_template(scope, sandbox)),
        global_object: None,
        microtask_queue: queue.as_deref().map(|it| std::ptr::from_ref(it).cast_mut()),
    };
    let context = interceptors::suspended(|| v8::Context::new(scope, options));
    // With different tokens, V8 would deny each context access to the other's global object.
    context.set_security_token(scope.get_current_context().get_security_token(scope));
    context.set_allow_generation_from_strings(allows_strings);
    if !allows_wasm {
        let (mark, yes) = (forbids_wasm_key(scope), v8::Boolean::new(scope, true));
        let extras = context.get_extras_binding_object(scope);
        extras.set_private(scope, mark, yes.into());
    }
    route_imports(scope);

    let global = context.global(scope);
    // The sandbox may hide these built-ins from JavaScript.
    let [math, atomics] = ["Math", "Atomics"].map(|name| {
        let name = v8::String::new(scope, name).expect("a short name");
        let value = global.get_real_named_property(scope, name.into());
        value.unwrap_or_else(|| v8::undefined(scope).into())
    });
    result.set(v8::Array::new_with_elements(scope, &[global.into(), math, atomics]).into());
}

/// Returns the context of a global object, or the current context for `undefined`.
pub fn of_global<'s>(
    scope: &v8::PinScope<'s, '_>,
    global: v8::Local<'s, v8::Value>,
) -> v8::Local<'s, v8::Context> {
    let global = v8::Local::<v8::Object>::try_from(global).ok();
    let context = global.and_then(|global| global.get_creation_context(scope));
    context.unwrap_or_else(|| scope.get_current_context())
}

fn forbids_wasm_key<'s>(scope: &v8::PinScope<'s, '_>) -> v8::Local<'s, v8::Private> {
    v8::Private::for_api(scope, v8::String::new(scope, FORBIDS_WASM))
}

/// V8 calls this before it compiles any WebAssembly module.
pub unsafe extern "C" fn may_compile_wasm(
    context: v8::Local<'_, v8::Context>,
    _source: v8::Local<'_, v8::String>,
) -> bool {
    v8::callback_scope!(unsafe scope, context);
    v8::scope!(let scope, scope);
    crate::run_state::State::current()
        .has_compiled_wasm
        .set(true);
    let extras = context.get_extras_binding_object(scope);
    extras.has_private(scope, forbids_wasm_key(scope)) == Some(false)
}

/// Replaces the isolate's `import()` callback with one that also knows about `node:vm`.
pub fn route_imports(isolate: &mut v8::Isolate) {
    isolate.set_host_import_module_dynamically_callback(on_import);
}

/// Passes `import()` to `node:vm` if the script has its own import callback or runs in another context.
fn on_import<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    options: v8::Local<'s, v8::Data>,
    resource: v8::Local<'s, v8::Value>,
    specifier: v8::Local<'s, v8::String>,
    attributes: v8::Local<'s, v8::FixedArray>,
) -> Option<v8::Local<'s, v8::Promise>> {
    let import = internal_function(scope, "importInVm")?;
    let context = scope.get_current_context();
    let key = import_key(scope, options);
    if key.is_none() && import.get_creation_context(scope) == Some(context) {
        return modules::on_import(scope, options, resource, specifier, attributes);
    }
    let attributes: Vec<v8::Local<v8::Value>> = (0..attributes.length())
        .filter_map(|index| attributes.get(scope, index)?.try_into().ok())
        .collect();
    let undefined = v8::undefined(scope).into();
    let arguments = [
        specifier.into(),
        v8::Array::new_with_elements(scope, &attributes).into(),
        resource,
        key.map_or(undefined, Into::into),
        context.global(scope).into(),
    ];
    import.call(scope, undefined, &arguments)?.try_into().ok()
}

/// Returns the symbol that identifies a script's import callback. Only `node:vm` gives scripts host-defined options.
fn import_key<'s>(
    scope: &v8::PinScope<'s, '_>,
    options: v8::Local<'s, v8::Data>,
) -> Option<v8::Local<'s, v8::Symbol>> {
    let options = v8::Local::<v8::FixedArray>::try_from(options).ok()?;
    options.get(scope, 0)?.try_into().ok()
}
