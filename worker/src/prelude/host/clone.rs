//! Implements `structuredClone` with V8's value serializer.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeSet;

use v8::{ValueDeserializerHelper, ValueSerializerHelper};

use super::{call_internal, internal_function};

/// State shared by the serializer and the deserializer, including the objects that are passed by index, not as bytes.
#[derive(Default)]
struct CloneState {
    buffers: RefCell<Vec<v8::Global<v8::SharedArrayBuffer>>>,
    modules: RefCell<Vec<v8::Global<v8::WasmModuleObject>>>,
    /// Clones of the platform objects (instances of the prelude's classes).
    platform_objects: RefCell<Vec<v8::Global<v8::Object>>>,
    /// The prelude's `isPlatformObject` function, cached.
    is_platform_object: OnceCell<v8::Global<v8::Function>>,
    /// Prototypes known not to belong to platform objects: that of plain objects, and the most recently checked one.
    prototypes: RefCell<[Option<v8::Global<v8::Value>>; 2]>,
}

impl CloneState {
    fn new(scope: &v8::PinScope<'_, '_>) -> Self {
        let shared = Self::default();
        let plain = v8::Object::new(scope).get_prototype(scope);
        shared.prototypes.borrow_mut()[0] = plain.map(|plain| v8::Global::new(scope, plain));
        shared
    }

    /// Returns whether `object` is a platform object, or `None` if an exception is pending. V8 would clone one as an
    /// empty plain object, because its state is in private fields.
    fn is_platform_object(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        object: v8::Local<'_, v8::Object>,
    ) -> Option<bool> {
        let prototype = object.get_prototype(scope);
        let Some(prototype) = prototype.filter(|prototype| !prototype.is_null()) else {
            return Some(false);
        };
        // Cache by prototype, because calling into JavaScript for each object would take longer than cloning it.
        let mut prototypes = self.prototypes.borrow_mut();
        if prototypes.iter().flatten().any(|known| *known == prototype) {
            return Some(false);
        }
        let function = match self.is_platform_object.get() {
            Some(function) => v8::Local::new(scope, function),
            None => {
                let Some(function) = internal_function(scope, "isPlatformObject") else {
                    return Some(false);
                };
                let _ = self
                    .is_platform_object
                    .set(v8::Global::new(scope, function));
                function
            }
        };
        let undefined = v8::undefined(scope).into();
        let is_one = function.call(scope, undefined, &[object.into()])?.is_true();
        if !is_one {
            prototypes[1] = Some(v8::Global::new(scope, prototype));
        }
        Some(is_one)
    }
}

struct Writer<'a>(&'a CloneState);
struct Reader<'a>(&'a CloneState);

impl v8::ValueSerializerImpl for Writer<'_> {
    fn has_custom_host_object(&self, _isolate: &v8::Isolate) -> bool {
        true
    }

    fn is_host_object<'s>(
        &self,
        scope: &mut v8::PinScope<'s, '_>,
        object: v8::Local<'s, v8::Object>,
    ) -> Option<bool> {
        self.0.is_platform_object(scope, object)
    }

    fn write_host_object<'s>(
        &self,
        scope: &mut v8::PinScope<'s, '_>,
        object: v8::Local<'s, v8::Object>,
        serializer: &dyn v8::ValueSerializerHelper,
    ) -> Option<bool> {
        let copy = call_internal(scope, "clonePlatformObject", &[object.into()])?;
        let Ok(copy) = v8::Local::<v8::Object>::try_from(copy) else {
            let name = object.get_constructor_name().to_rust_string_lossy(scope);
            let message = v8::String::new(scope, &format!("#<{name}> could not be cloned."))?;
            self.throw_data_clone_error(scope, message);
            return None;
        };
        let mut copies = self.0.platform_objects.borrow_mut();
        serializer.write_uint32(copies.len() as u32);
        copies.push(v8::Global::new(scope, copy));
        Some(true)
    }

    fn throw_data_clone_error<'s>(
        &self,
        scope: &mut v8::PinScope<'s, '_>,
        message: v8::Local<'s, v8::String>,
    ) {
        let error = call_internal(scope, "dataCloneError", &[message.into()])
            .unwrap_or_else(|| v8::Exception::error(scope, message));
        scope.throw_exception(error);
    }

    fn get_shared_array_buffer_id<'s>(
        &self,
        scope: &mut v8::PinScope<'s, '_>,
        buffer: v8::Local<'s, v8::SharedArrayBuffer>,
    ) -> Option<u32> {
        let mut buffers = self.0.buffers.borrow_mut();
        buffers.push(v8::Global::new(scope, buffer));
        Some(buffers.len() as u32 - 1)
    }

    fn get_wasm_module_transfer_id(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        module: v8::Local<v8::WasmModuleObject>,
    ) -> Option<u32> {
        let mut modules = self.0.modules.borrow_mut();
        modules.push(v8::Global::new(scope, module));
        Some(modules.len() as u32 - 1)
    }
}

impl v8::ValueDeserializerImpl for Reader<'_> {
    fn read_host_object<'s>(
        &self,
        scope: &mut v8::PinScope<'s, '_>,
        deserializer: &dyn v8::ValueDeserializerHelper,
    ) -> Option<v8::Local<'s, v8::Object>> {
        let mut id = 0;
        if !deserializer.read_uint32(&mut id) {
            return None;
        }
        let copies = self.0.platform_objects.borrow();
        let copy = copies.get(id as usize)?;
        Some(v8::Local::new(scope, copy))
    }

    fn get_shared_array_buffer_from_id<'s>(
        &self,
        scope: &mut v8::PinScope<'s, '_>,
        id: u32,
    ) -> Option<v8::Local<'s, v8::SharedArrayBuffer>> {
        let buffers = self.0.buffers.borrow();
        let buffer = v8::Local::new(scope, buffers.get(id as usize)?);
        // Create a new object that shares the same memory.
        let memory = buffer.get_backing_store();
        Some(v8::SharedArrayBuffer::with_backing_store(scope, &memory))
    }

    fn get_wasm_module_from_id<'s>(
        &self,
        scope: &mut v8::PinScope<'s, '_>,
        id: u32,
    ) -> Option<v8::Local<'s, v8::WasmModuleObject>> {
        let modules = self.0.modules.borrow();
        let module = v8::Local::new(scope, modules.get(id as usize)?);
        // Create a new object that shares the same compiled code.
        v8::WasmModuleObject::from_compiled_module(scope, &module.get_compiled_module())
    }
}

/// `structuredClone(value, transfer?)`: returns the clone, or throws an error made by `internal.dataCloneError`.
pub fn structured_clone(
    scope: &mut v8::PinScope<'_, '_>,
    arguments: v8::FunctionCallbackArguments<'_>,
    mut result: v8::ReturnValue<'_, v8::Value>,
) {
    let transfer = match transfer_list(scope, arguments.get(1)) {
        Ok(transfer) => transfer,
        Err(message) => {
            let message = v8::String::new(scope, message).expect("a short message");
            if let Some(error) = call_internal(scope, "dataCloneError", &[message.into()]) {
                scope.throw_exception(error);
            }
            return;
        }
    };
    let context = scope.get_current_context();
    let shared = CloneState::new(scope);
    let serializer = v8::ValueSerializer::new(scope, Box::new(Writer(&shared)));
    serializer.write_header();
    for (id, buffer) in transfer.iter().enumerate() {
        serializer.transfer_array_buffer(id as u32, *buffer);
    }
    if serializer.write_value(context, arguments.get(0)) != Some(true) {
        return;
    }
    let bytes = serializer.release();
    // Detach only after serialization has succeeded, so that a failure leaves the originals intact.
    let moved: Vec<_> = transfer
        .iter()
        .map(|buffer| {
            let store = buffer.get_backing_store();
            buffer.detach(None);
            v8::ArrayBuffer::with_backing_store(scope, &store)
        })
        .collect();
    let deserializer = v8::ValueDeserializer::new(scope, Box::new(Reader(&shared)), &bytes);
    if deserializer.read_header(context) != Some(true) {
        return;
    }
    for (id, buffer) in moved.iter().enumerate() {
        deserializer.transfer_array_buffer(id as u32, *buffer);
    }
    if let Some(copy) = deserializer.read_value(context) {
        result.set(copy);
    }
}

/// Returns the ArrayBuffers of a transfer list. Fails on other values, duplicates and buffers that cannot be detached.
fn transfer_list<'s>(
    scope: &v8::PinScope<'s, '_>,
    list: v8::Local<'s, v8::Value>,
) -> Result<Vec<v8::Local<'s, v8::ArrayBuffer>>, &'static str> {
    let Ok(list) = v8::Local::<v8::Array>::try_from(list) else {
        return Ok(Vec::new());
    };
    let mut buffers: Vec<v8::Local<v8::ArrayBuffer>> = Vec::new();
    let mut hashes = BTreeSet::new();
    for index in 0..list.length() {
        let item = list.get_index(scope, index);
        let buffer = item.and_then(|item| item.try_into().ok());
        let buffer: v8::Local<v8::ArrayBuffer> =
            buffer.ok_or("a value in the transfer list can't be transferred")?;
        if buffer.was_detached() || !buffer.is_detachable() {
            return Err("an ArrayBuffer in the transfer list is detached already");
        }
        if !hashes.insert(buffer.get_identity_hash()) && buffers.contains(&buffer) {
            return Err("an ArrayBuffer appears twice in the transfer list");
        }
        buffers.push(buffer);
    }
    Ok(buffers)
}
