//! Calls into `js/run/shadowing.js`.

use super::{Prelude, host};

impl Prelude {
    /// Whether the global object has a property that a lexical declaration may shadow.
    pub fn is_configurable_global(scope: &mut v8::PinScope<'_, '_>, name: &str) -> bool {
        call(scope, "isConfigurableGlobal", name)
    }

    /// Remembers a property of the global object.
    pub fn save_global(scope: &mut v8::PinScope<'_, '_>, name: &str) {
        call(scope, "saveGlobal", name);
    }

    /// Puts back what [`Self::save_global`] has remembered.
    pub fn restore_global(scope: &mut v8::PinScope<'_, '_>, name: &str) {
        call(scope, "restoreGlobal", name);
    }
}

fn call(scope: &mut v8::PinScope<'_, '_>, function: &str, name: &str) -> bool {
    v8::String::new(scope, name)
        .and_then(|name| host::call_internal_caught(scope, function, &[name.into()]))
        .is_some_and(|result| result.is_true())
}
