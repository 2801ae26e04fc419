//! Allows a global name to be redeclared with a different kind of declaration.
//!
//! In REPL mode, V8 allows redeclaring `let` as `let` and `const` as `const`. The binding keeps its slot, so functions
//! from earlier runs see the new value. This module extends that to all combinations. V8 calls
//! `ScriptContextTable::Lookup` to learn how a name was declared, and the linker redirects those calls to [`lookup`],
//! which reports the new kind instead.

use core::ffi::{c_int, c_void};
use core::ptr::NonNull;
use std::cell::{Cell, RefCell};

use super::shadowing;
use crate::source::declarations::Mode;

/// Mirrors V8's `VariableLookupResult`.
#[repr(C)]
struct VariableLookupResult {
    context_index: i32,
    slot_index: i32,
    is_repl_mode: bool,
    is_static: bool,
    mode: u8,
    initialization: u8,
    maybe_assigned: u8,
}

/// A V8 handle: a pointer to the slot that holds an object's address.
pub type Handle = NonNull<*const c_void>;

/// A value of V8's `PropertyAttributes`.
const DONT_ENUM: c_int = 2;

// In the C++ ABI, a handle is passed as the single pointer that it wraps.
unsafe extern "C" {
    /// The original `ScriptContextTable::Lookup`. `build.rs` has the linker provide it under this name.
    #[link_name = "__real__ZN2v88internal18ScriptContextTable6LookupENS0_12DirectHandleINS0_6StringEEEPNS0_20VariableLookupResultE"]
    fn real_lookup(table: *const c_void, name: Handle, found: *mut VariableLookupResult) -> bool;

    /// The original `Runtime_StoreGlobalNoHoleCheckForReplLetOrConst`.
    #[link_name = "__real__ZN2v88internal47Runtime_StoreGlobalNoHoleCheckForReplLetOrConstEiPmPNS0_7IsolateE"]
    fn real_initialize(count: c_int, arguments: *mut usize, isolate: *mut c_void) -> usize;

    /// `JSObject::SetOwnPropertyIgnoreAttributes`
    #[link_name = "_ZN2v88internal8JSObject30SetOwnPropertyIgnoreAttributesENS0_12DirectHandleIS1_EENS2_INS0_4NameEEENS2_INS0_6ObjectEEENS0_18PropertyAttributesE"]
    fn set_own_property(
        object: *const v8::Object,
        name: *const v8::String,
        value: *const v8::Value,
        attributes: c_int,
    ) -> *const c_void;
}

thread_local! {
    /// The redeclared names and their new modes. The handles are V8 global handles that are never released.
    static DECLARED_ANEW: RefCell<Vec<(Handle, Mode)>> = const { RefCell::new(Vec::new()) };
    /// Whether [`initialize`] is running. It looks up one name and runs no JavaScript.
    static IS_INITIALIZING: Cell<bool> = const { Cell::new(false) };
}

/// Has V8 initialize a top-level `const` as it does a `let`, by storing the value in a context cell.
///
/// Optimized code treats a cell's value as a constant, and is discarded when the value changes. V8 stores a `const`
/// without a cell, so loops would reload it, and a `const` that replaces a `let` would leave optimized code with the old
/// value. All reads of a REPL script's variables handle cells, whatever the kind of declaration.
#[unsafe(export_name = "__wrap__ZN2v88internal47Runtime_StoreGlobalNoHoleCheckForReplLetOrConstEiPmPNS0_7IsolateE")]
#[unsafe(link_section = ".wrap.initialize")]
unsafe extern "C" fn initialize(
    count: c_int,
    arguments: *mut usize,
    isolate: *mut c_void,
) -> usize {
    IS_INITIALIZING.set(true);
    // SAFETY: the caller's arguments are passed on unchanged.
    let value = unsafe { real_initialize(count, arguments, isolate) };
    IS_INITIALIZING.set(false);
    value
}

/// Wraps `ScriptContextTable::Lookup`. Overrides the mode of redeclared names, and hides shadowing ones.
#[unsafe(export_name = "__wrap__ZN2v88internal18ScriptContextTable6LookupENS0_12DirectHandleINS0_6StringEEEPNS0_20VariableLookupResultE")]
#[unsafe(link_section = ".wrap.lookup")]
unsafe extern "C" fn lookup(
    table: *const c_void,
    name: Handle,
    found: *mut VariableLookupResult,
) -> bool {
    // SAFETY: the caller's arguments are passed on unchanged.
    let is_found = unsafe { real_lookup(table, name, found) };
    if is_found && IS_INITIALIZING.get() {
        // SAFETY: V8 has just initialized `*found`.
        unsafe { (*found).mode = Mode::Let as u8 };
    } else if is_found {
        // SAFETY: V8 has just initialized `*found`, and it is V8 that has called this function with `name`.
        if unsafe { (*found).is_repl_mode && shadowing::is_hidden_in_table(name) } {
            return false;
        }
        DECLARED_ANEW.with_borrow(|declared| {
            // SAFETY: both handles are live. Names are internalized, so equal names are the same object.
            let is_it = |known: &Handle| unsafe { known.read() == name.read() };
            if let Some((_, mode)) = declared.iter().find(|(known, _)| is_it(known)) {
                // SAFETY: V8 has just initialized `*found`.
                unsafe { (*found).mode = *mode as u8 };
            }
        });
    }
    is_found
}

/// Allows `name`, previously declared with `let`, `const`, `class` or `using`, to be redeclared as `mode`.
pub fn allow_redeclaration(scope: &mut v8::PinScope<'_, '_>, name: &str, mode: Mode) {
    let Some(name) = internalized(scope, name) else {
        return;
    };
    let name: Handle = v8::Global::new(scope, name).into_raw().cast();
    DECLARED_ANEW.with_borrow_mut(|declared| {
        // SAFETY: both handles are live.
        let is_it = |known: &Handle| unsafe { known.read() == name.read() };
        match declared.iter_mut().find(|(known, _)| is_it(known)) {
            Some((_, known)) => *known = mode,
            None => declared.push((name, mode)),
        }
    });
}

/// Allows a name created by `var` or `function` to be redeclared with `let`, `const` or `class`. The only obstacle is
/// that the global property is non-configurable, so this makes it configurable. Read-only properties are left alone.
pub fn make_configurable(scope: &mut v8::PinScope<'_, '_>, name: &str) {
    v8::scope!(let scope, scope);
    let Some(name) = internalized(scope, name) else {
        return;
    };
    let global = scope.get_current_context().global(scope);
    let Some(descriptor) = global
        .get_own_property_descriptor(scope, name.into())
        .and_then(|descriptor| v8::Local::<v8::Object>::try_from(descriptor).ok())
    else {
        return;
    };
    // Read only own fields: an accessor's descriptor must not inherit them from a modified `Object.prototype`.
    let field = |field: &str| {
        let field = v8::String::new(scope, field)?;
        let has_it = descriptor.has_own_property(scope, field.into())?;
        has_it.then(|| descriptor.get(scope, field.into()))?
    };
    let is = |name: &str| field(name).is_some_and(|value| value.is_true());
    let Some(value) = field("value") else { return };
    if is("configurable") || !is("writable") {
        return;
    }
    let attributes = if is("enumerable") { 0 } else { DONT_ENUM };
    // SAFETY: the handles belong to this scope, and the property is an own, writable data property.
    unsafe {
        set_own_property(
            &raw const *global,
            &raw const *name,
            &raw const *value,
            attributes,
        )
    };
}

pub fn internalized<'s>(
    scope: &v8::PinScope<'s, '_>,
    name: &str,
) -> Option<v8::Local<'s, v8::String>> {
    v8::String::new_from_utf8(scope, name.as_bytes(), v8::NewStringType::Internalized)
}
