//! The prelude: the JavaScript that is loaded before any user code, and its interface to Rust.
//!
//! Each file in `js/` is the body of a function with two parameters. `host` holds the Rust functions from `host/`.
//! `internal` is an object that the files share with each other and with this module. User code can see neither.

mod calls;
mod connections;
mod diagnosis;
mod files;
mod host;
mod imports;
mod lifetime;
mod modules;
mod nested_images;
mod plain;
mod program;
mod python;
mod shadowing;
mod shared;
mod variables;
mod workspace;

use calls::CallCallbacks;
pub use calls::EndedCalls;
use files::FILES;
pub use host::{
    fill_import_meta, map_stack_traces, may_compile_wasm, on_import, wipe_random_buffer,
    with_source_positions,
};
pub use program::ProgramEvent;
use shared::SharedWords;
pub use variables::Variable;

/// Whether a script name belongs to the prelude or a file module rather than to the submitted code.
pub fn is_other_script(name: &str) -> bool {
    let starts = [host::SCRIPT_PREFIX, "file:", "/"];
    starts.into_iter().any(|start| name.starts_with(start))
}

/// Whether a script name belongs to the prelude or a built-in module.
pub fn is_internal_script(name: &str) -> bool {
    name.starts_with(host::SCRIPT_PREFIX)
}

/// Handles to the functions on `internal` that Rust calls.
pub struct Prelude {
    shared: SharedWords,
    ears: CallCallbacks,
    start_run: v8::Global<v8::Function>,
    set_secret_names: v8::Global<v8::Function>,
    set_features: v8::Global<v8::Function>,
    set_hidden_input: v8::Global<v8::Function>,
    warm_up: v8::Global<v8::Function>,
    run_timers: v8::Global<v8::Function>,
    next_timer_ms: v8::Global<v8::Function>,
    tell_rejection: v8::Global<v8::Function>,
    tell_handled: v8::Global<v8::Function>,
    pending: v8::Global<v8::Function>,
    clear_intervals: v8::Global<v8::Function>,
    render: v8::Global<v8::Function>,
    describe_error: v8::Global<v8::Function>,
    set_last_result: v8::Global<v8::Function>,
    begin_common_js: v8::Global<v8::Function>,
    resolve_import: v8::Global<v8::Function>,
    missing_exports: v8::Global<v8::Function>,
    begin_trial: v8::Global<v8::Function>,
    end_trial: v8::Global<v8::Function>,
}

/// The pending work that a run may still have to wait for.
pub struct PendingWork {
    /// An `Atomics.waitAsync` with a timeout is pending.
    pub waiters: bool,
    /// A one-shot timer is set.
    pub timeouts: bool,
    /// A timer of any kind is set.
    pub timers: bool,
    /// An interval is set.
    pub intervals: bool,
    /// A response or a body chunk from the node is outstanding.
    pub calls: bool,
    /// The node may still send events, but they do not keep the run alive.
    pub listeners: bool,
    /// The code is waiting for a signal.
    pub signals: bool,
    /// A `sleep` is pending.
    pub sleeps: bool,
    /// A wait for a signal has begun or was withdrawn since the last step.
    pub asks: bool,
    /// There are waits for signals, active or withdrawn.
    pub signal_waits: bool,
    /// A signal has arrived that a wait can take after the next step.
    pub deliverable_signal: bool,
    /// A network call is open.
    pub connections: bool,
    /// A virtual connection is open, so unreferenced timers that are due soon still fire.
    pub holds_loop: bool,
    /// A built-in module, such as the test runner, has unfinished work.
    pub holds_run: bool,
}

/// A value rendered as JSON and as text.
pub struct RenderedValue {
    /// The JSON form, if the value has one and it fits the limit.
    pub json: Option<String>,
    /// The value as a console would print it.
    pub text: String,
    /// The length of `text` before truncation.
    pub text_bytes: u64,
    /// The text was truncated or the JSON was omitted.
    pub truncated: bool,
    /// Names the value that has no JSON form, or that became `null`.
    pub warning: Option<String>,
    /// `json` is complete, and was made from nothing but arrays, object literals and primitives.
    pub is_plain_data: bool,
}

/// A description of a thrown value.
pub struct ErrorDescription {
    /// The error's name.
    pub name: String,
    /// The error's message.
    pub message: String,
    /// The stack trace, or an empty string.
    pub stack: String,
    /// Whether this is V8's stack overflow error.
    pub is_stack_overflow: bool,
    /// Whether this is V8's error for a failed ArrayBuffer allocation.
    pub is_array_buffer_limit: bool,
}

// A `TryCatch` scope owns no handles, so each one below is nested in a handle scope. Otherwise everything that a run
// touches would stay alive for the lifetime of the process and its forks.
type Call<'s> = Result<v8::Local<'s, v8::Value>, v8::Global<v8::Value>>;

impl Prelude {
    /// Loads and evaluates the prelude's files.
    ///
    /// # Panics
    /// If a file throws, because the worker is then broken and must not start.
    pub fn load(scope: &mut v8::PinScope<'_, '_>) -> Self {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let host = host::object(scope);
        let (shared, words) = SharedWords::new(scope);
        let key = v8::String::new(scope, "shared").expect("a short name");
        host.set(scope, key.into(), words.into());
        let null = v8::null(scope).into();
        let internal = v8::Object::with_prototype_and_properties(scope, null, &[], &[]);
        for (name, text) in FILES {
            let loaded = Self::load_file(scope, host, internal, name, text);
            if loaded.is_none() {
                let error = scope
                    .exception()
                    .map(|error| error.to_rust_string_lossy(scope));
                panic!("the prelude's {name}: {}", error.unwrap_or_default());
            }
        }
        host::set_internal(scope, internal);
        let function = |name: &str| {
            let key = v8::String::new(scope, name).expect("a short name");
            let value = internal.get(scope, key.into());
            let function: Option<v8::Local<v8::Function>> =
                value.and_then(|value| value.try_into().ok());
            let function = function.unwrap_or_else(|| panic!("the prelude lacks {name}"));
            v8::Global::new(scope, function)
        };
        Self {
            shared,
            ears: CallCallbacks::new(function),
            start_run: function("startRun"),
            set_secret_names: function("setSecretNames"),
            set_features: function("setFeatures"),
            set_hidden_input: function("setHiddenInput"),
            warm_up: function("warmUp"),
            run_timers: function("runTimers"),
            next_timer_ms: function("nextTimerMs"),
            tell_rejection: function("tellRejection"),
            tell_handled: function("tellHandled"),
            pending: function("pending"),
            clear_intervals: function("clearIntervals"),
            render: function("render"),
            describe_error: function("describeError"),
            set_last_result: function("setLastResult"),
            begin_common_js: function("beginCommonJs"),
            resolve_import: function("resolveImport"),
            missing_exports: function("missingExports"),
            begin_trial: function("beginTrial"),
            end_trial: function("endTrial"),
        }
    }

    fn load_file<'s>(
        scope: &v8::PinScope<'s, '_>,
        host: v8::Local<'s, v8::Object>,
        internal: v8::Local<'s, v8::Object>,
        name: &str,
        text: &'static str,
    ) -> Option<v8::Local<'s, v8::Value>> {
        let name = format!("{}{name}", host::SCRIPT_PREFIX);
        let function = compile_static(scope, &name, text)?;
        let undefined = v8::undefined(scope).into();
        function.call(scope, undefined, &[host.into(), internal.into()])
    }

    fn call<'s>(
        scope: &v8::PinScope<'s, '_>,
        function: &v8::Global<v8::Function>,
        arguments: &[v8::Local<'s, v8::Value>],
    ) -> Option<v8::Local<'s, v8::Value>> {
        let undefined = v8::undefined(scope).into();
        v8::Local::new(scope, function).call(scope, undefined, arguments)
    }

    /// Calls a function without arguments and returns its result as a number. Returns 0 if it throws, which happens
    /// only when the stack or memory is exhausted.
    fn number(scope: &mut v8::PinScope<'_, '_>, function: &v8::Global<v8::Function>) -> f64 {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        Self::call(scope, function, &[])
            .and_then(|value| value.number_value(scope))
            .unwrap_or(0.0)
    }

    /// Starts a run: clears the previous run's timers and input, seeds `Math.random` and sets `input`. Returns whether
    /// the session's own `input` binding hides the new value.
    pub fn start_run(&self, scope: &mut v8::PinScope<'_, '_>, run: &worker_protocol::Run) -> bool {
        self.shared.begin_run(run);
        host::set_eager_compilation(run.compile_eagerly);
        // The Python interpreter parses its own input.
        let input = run.input_json.as_deref();
        let input = input.filter(|_| run.python_source.is_none());
        if input.is_none() && !self.shared.has_leftovers() {
            return false;
        }
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let has_input = v8::Boolean::new(scope, input.is_some());
        let text = v8::String::new(scope, input.unwrap_or("")).unwrap_or(v8::String::empty(scope));
        let is_hidden = Self::call(scope, &self.start_run, &[has_input.into(), text.into()]);
        self.shared.set_leftovers(input.is_some());
        is_hidden.is_some_and(|is_hidden| is_hidden.is_true())
    }

    /// The state of `Math.random`, which changes with every call.
    pub fn random_state(&self) -> u128 {
        self.shared.random_state()
    }

    /// Puts a placeholder for each secret into `process.env`, unless the names are the same as in the previous run.
    pub fn set_secret_names(&self, scope: &mut v8::PinScope<'_, '_>, names: &[String]) {
        if !self.shared.update_secret_names(names) {
            return;
        }
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let names: Option<Vec<v8::Local<'_, v8::Value>>> = names
            .iter()
            .map(|name| v8::String::new(scope, name).map(Into::into))
            .collect();
        let names = v8::Array::new_with_elements(scope, &names.unwrap_or_default());
        Self::call(scope, &self.set_secret_names, &[names.into()]);
    }

    /// Passes the run's optional features to the prelude, unless they are the same as in the previous run.
    pub fn set_features(&self, scope: &mut v8::PinScope<'_, '_>, json: &str) {
        if !self.shared.update_features(json) {
            return;
        }
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let json = v8::String::new(scope, json).unwrap_or(v8::String::empty(scope));
        Self::call(scope, &self.set_features, &[json.into()]);
    }

    /// Assigns the request's input to the session's own `input` binding, once that has been made writable.
    pub fn set_hidden_input(&self, scope: &mut v8::PinScope<'_, '_>) {
        Self::number(scope, &self.set_hidden_input);
    }

    /// Runs the prelude's warm-up workload.
    pub fn warm_up(&self, scope: &mut v8::PinScope<'_, '_>) {
        Self::call_at_start(scope, &self.warm_up, &[]);
    }

    /// Calls a function during startup, before any user code has run.
    ///
    /// # Panics
    /// If the function throws, because the worker is then broken and must not start.
    fn call_at_start(
        scope: &mut v8::PinScope<'_, '_>,
        function: &v8::Global<v8::Function>,
        arguments: &[v8::Local<'_, v8::Value>],
    ) {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        if Self::call(scope, function, arguments).is_none() {
            let error = scope
                .exception()
                .map(|error| error.to_rust_string_lossy(scope));
            panic!("the prelude's warm-up: {}", error.unwrap_or_default());
        }
    }

    /// Runs the timers that are due.
    pub fn run_timers(&self, scope: &mut v8::PinScope<'_, '_>) {
        Self::number(scope, &self.run_timers);
    }

    /// Milliseconds to the next timer, negative when there is none.
    pub fn next_timer_ms(&self, scope: &mut v8::PinScope<'_, '_>) -> f64 {
        Self::number(scope, &self.next_timer_ms)
    }

    /// Dispatches an unhandled rejection to the global listeners. Returns whether one of them handled it.
    pub fn dispatch_unhandled_rejection(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        promise: v8::Local<'_, v8::Promise>,
        reason: v8::Local<'_, v8::Value>,
    ) -> bool {
        Self::dispatch_promise_event(scope, &self.tell_rejection, promise, reason)
    }

    /// Notifies the global listeners that a previously reported rejection now has a handler.
    pub fn dispatch_rejection_handled(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        promise: v8::Local<'_, v8::Promise>,
    ) {
        let reason = promise.result(scope);
        Self::dispatch_promise_event(scope, &self.tell_handled, promise, reason);
    }

    fn dispatch_promise_event(
        scope: &mut v8::PinScope<'_, '_>,
        function: &v8::Global<v8::Function>,
        promise: v8::Local<'_, v8::Promise>,
        reason: v8::Local<'_, v8::Value>,
    ) -> bool {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let arguments = [promise.into(), reason];
        Self::call(scope, function, &arguments).is_some_and(|answer| answer.is_true())
    }

    /// Returns the run's pending work.
    pub fn pending(&self, scope: &mut v8::PinScope<'_, '_>) -> PendingWork {
        let bits = match self.shared.has_leftovers() {
            true => Self::number(scope, &self.pending) as u32,
            false => 0,
        };
        PendingWork {
            waiters: bits & 1 != 0,
            timeouts: bits & 2 != 0,
            timers: bits & 4 != 0,
            intervals: bits & 8 != 0,
            calls: bits & 16 != 0,
            listeners: bits & 32 != 0,
            signals: bits & 64 != 0,
            sleeps: bits & 128 != 0,
            asks: bits & 256 != 0,
            connections: bits & 512 != 0,
            signal_waits: bits & 1024 != 0,
            deliverable_signal: bits & 2048 != 0,
            holds_loop: bits & 4096 != 0,
            holds_run: bits & 8192 != 0,
        }
    }

    /// Clears all intervals and returns their number.
    pub fn clear_intervals(&self, scope: &mut v8::PinScope<'_, '_>) -> u64 {
        Self::number(scope, &self.clear_intervals) as u64
    }

    /// Renders a value. This can run user code (`toJSON`, getters), whose exception is returned as the error.
    pub fn render(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        value: v8::Local<'_, v8::Value>,
        bytes_max: u64,
    ) -> Result<RenderedValue, v8::Global<v8::Value>> {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        if let Some(rendered) = plain::render(scope, value, bytes_max) {
            return Ok(rendered);
        }
        let bytes_max = v8::Number::new(scope, bytes_max as f64);
        let called = Self::call(scope, &self.render, &[value, bytes_max.into()]);
        let result: Call = called.ok_or_else(|| {
            let thrown = scope
                .exception()
                .unwrap_or_else(|| v8::undefined(scope).into());
            v8::Global::new(scope, thrown)
        });
        let result = result?;
        let json = element(scope, result, 0).filter(|json| json.is_string());
        Ok(RenderedValue {
            json: json.map(|json| replace_lone_surrogates(json.to_rust_string_lossy(scope))),
            text: text(scope, result, 1),
            truncated: flag(scope, result, 2),
            is_plain_data: flag(scope, result, 5),
            warning: element(scope, result, 4)
                .filter(|warning| warning.is_string())
                .map(|warning| warning.to_rust_string_lossy(scope)),
            text_bytes: element(scope, result, 3)
                .and_then(|bytes| bytes.number_value(scope))
                .unwrap_or(0.0) as u64,
        })
    }

    /// Describes any thrown value.
    pub fn describe_error(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        thrown: v8::Local<'_, v8::Value>,
    ) -> ErrorDescription {
        let thrown = v8::Global::new(scope, thrown);
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let thrown = v8::Local::new(scope, thrown);
        match Self::call(scope, &self.describe_error, &[thrown]) {
            Some(result) => ErrorDescription {
                name: text(scope, result, 0),
                message: text(scope, result, 1),
                stack: host::without_prelude_frames(&text(scope, result, 2)),
                is_stack_overflow: flag(scope, result, 4),
                is_array_buffer_limit: flag(scope, result, 5),
            },
            None => ErrorDescription {
                name: "Error".to_owned(),
                message: "an error that can't be described".to_owned(),
                stack: String::new(),
                is_stack_overflow: false,
                is_array_buffer_limit: false,
            },
        }
    }
}

impl Prelude {
    /// Stores the result of a REPL input in `_`.
    pub fn set_last_result(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        value: v8::Local<'_, v8::Value>,
    ) {
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let _ = Self::call(scope, &self.set_last_result, &[value]);
    }
}

/// Compiles embedded source text that evaluates to a function, and returns that function.
fn compile_static<'s>(
    scope: &v8::PinScope<'s, '_>,
    name: &str,
    text: &'static str,
) -> Option<v8::Local<'s, v8::Function>> {
    let text = static_text(scope, text)?;
    let origin = script_origin(scope, name)?;
    let script = v8::Script::compile(scope, text, Some(&origin))?;
    script.run(scope)?.try_into().ok()
}

/// Wraps embedded text as an external string. A copy in V8's heap would be scanned after every run of a session.
fn static_text<'s>(
    scope: &v8::PinScope<'s, '_>,
    text: &'static str,
) -> Option<v8::Local<'s, v8::String>> {
    assert!(text.is_ascii(), "V8 reads it in place, as ASCII: {text}");
    v8::String::new_external_onebyte_static(scope, text.as_bytes())
}

fn script_origin<'s>(scope: &v8::PinScope<'s, '_>, name: &str) -> Option<v8::ScriptOrigin<'s>> {
    let name = v8::String::new(scope, name)?.into();
    Some(v8::ScriptOrigin::new(
        scope, name, 0, 0, false, -1, None, false, false, false, None,
    ))
}

/// Replaces escaped lone surrogates with U+FFFD. JSON allows them, but many parsers reject them. `JSON.stringify`
/// escapes a surrogate only if it is unpaired.
fn replace_lone_surrogates(json: String) -> String {
    if !json.contains("\\ud") {
        return json;
    }
    let mut result = String::with_capacity(json.len());
    let mut rest = json.as_str();
    while let Some(at) = rest.find('\\') {
        result.push_str(&rest[..at]);
        let escape = &rest.as_bytes()[at..];
        let lone = escape.len() >= 6 && escape.starts_with(b"\\ud") && escape[3] > b'7';
        let length = if lone { 6 } else { 2 };
        result.push_str(if lone {
            "\\ufffd"
        } else {
            &rest[at..at + length]
        });
        rest = &rest[at + length..];
    }
    result.push_str(rest);
    result
}

fn element<'s>(
    scope: &v8::PinScope<'s, '_>,
    array: v8::Local<'s, v8::Value>,
    index: u32,
) -> Option<v8::Local<'s, v8::Value>> {
    let array: v8::Local<v8::Array> = array.try_into().ok()?;
    array.get_index(scope, index)
}

fn text<'s>(scope: &v8::PinScope<'s, '_>, array: v8::Local<'s, v8::Value>, index: u32) -> String {
    element(scope, array, index).map_or_else(String::new, |value| value.to_rust_string_lossy(scope))
}

fn flag<'s>(scope: &v8::PinScope<'s, '_>, array: v8::Local<'s, v8::Value>, index: u32) -> bool {
    element(scope, array, index).is_some_and(|value| value.is_true())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lone_surrogates_are_replaced_and_nothing_else() {
        let replaced = |json: &str| replace_lone_surrogates(json.to_owned());
        assert_eq!(replaced(r#""a\\ud800""#), r#""a\\ud800""#);
        assert_eq!(replaced(r#""\\\ud800b""#), r#""\\\ufffdb""#);
        assert_eq!(replaced(r#""\udfff\u0000""#), r#""\ufffd\u0000""#);
    }
}
