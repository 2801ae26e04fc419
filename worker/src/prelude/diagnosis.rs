//! Calls into `js/modules/diagnosis.js`, which explains the failures and delays of packages.

use super::{Prelude, host};

impl Prelude {
    /// The hint for an error that a package or a mistyped file name has caused, or an empty string.
    pub fn package_hint<'s>(
        scope: &mut v8::PinScope<'s, '_>,
        thrown: v8::Local<'s, v8::Value>,
        stack: &str,
    ) -> String {
        v8::String::new(scope, stack)
            .and_then(|stack| text_from(scope, "packageHint", &[thrown, stack.into()]))
            .unwrap_or_default()
    }

    /// Adds a warning if only the timers of packages keep the run alive.
    pub fn review_package_timers(scope: &mut v8::PinScope<'_, '_>) {
        Self::is_true(scope, "reviewPackageTimers");
    }

    /// Lists a module's exports, for the end of a message. Returns `None` if they are unknown until it has run.
    pub fn describe_exports(scope: &mut v8::PinScope<'_, '_>, address: &str) -> Option<String> {
        let address = v8::String::new(scope, address)?;
        text_from(scope, "describeExports", &[address.into()])
    }
}

fn text_from<'s>(
    scope: &mut v8::PinScope<'s, '_>,
    function: &str,
    arguments: &[v8::Local<'s, v8::Value>],
) -> Option<String> {
    let text = host::call_internal_caught(scope, function, arguments)?;
    text.is_string().then(|| text.to_rust_string_lossy(scope))
}
