//! Calls into `js/run/python.js`, which loads and drives the Python interpreter.

use worker_protocol::{Done, ErrorKind, PICTURES_MAX, Run, ScriptError};

use super::{Prelude, element, flag, host, text};

/// Where the user's Python code is executing or waiting.
#[derive(Default)]
pub struct PythonLocation {
    /// The user's frames, as text.
    pub stack: String,
    /// The line in the submitted code, starting at 1, or 0 if it is unknown.
    pub line: u32,
}

impl Prelude {
    /// Starts a Python run, after loading the interpreter if necessary. Returns a promise of the value for
    /// [`Self::render_python`], or `None` if the stack or memory is exhausted.
    pub fn start_python<'s>(
        scope: &mut v8::PinScope<'s, '_>,
        source: &str,
        run: &Run,
        is_last_run: bool,
    ) -> Option<v8::Local<'s, v8::Promise>> {
        let limits = run.limits.as_ref()?;
        let input = match &run.input_json {
            Some(json) => v8::String::new(scope, json)?.into(),
            None => v8::undefined(scope).into(),
        };
        let arguments = [
            v8::String::new(scope, source)?.into(),
            input,
            v8::Number::new(scope, limits.result_bytes as f64).into(),
            v8::Number::new(scope, limits.memory_bytes as f64).into(),
            v8::Boolean::new(scope, is_last_run).into(),
        ];
        let promise = host::call_internal_caught(scope, "runPython", &arguments)?;
        promise.try_into().ok()
    }

    /// Says whether the heap is discarded after the program that is about to resume. A fork into a session keeps it.
    pub fn set_last_python_run(scope: &mut v8::PinScope<'_, '_>, is_last_run: bool) {
        let is_last_run = v8::Boolean::new(scope, is_last_run).into();
        host::call_internal_caught(scope, "setLastPythonRun", &[is_last_run]);
    }

    /// Stores the result of a Python run in `done`.
    pub fn render_python<'s>(
        scope: &mut v8::PinScope<'s, '_>,
        result: v8::Local<'s, v8::Value>,
        done: &mut Done,
    ) {
        done.result_json = element(scope, result, 0)
            .filter(|json| json.is_string())
            .map(|json| json.to_rust_string_lossy(scope));
        done.result_text = text(scope, result, 1);
        done.result_truncated = flag(scope, result, 2);
        done.result_text_bytes = u64::from(integer(scope, result, 3));
        attach(scope, element(scope, result, 4), done);
    }

    /// Describes `thrown` and adds its warnings and images to `done`, if it stands for a Python exception.
    pub fn describe_python_error<'s>(
        scope: &mut v8::PinScope<'s, '_>,
        thrown: v8::Local<'s, v8::Value>,
        done: &mut Done,
    ) -> Option<ScriptError> {
        let fields = host::call_internal_caught(scope, "describePythonError", &[thrown])
            .filter(|fields| fields.is_array())?;
        let kind = if flag(scope, fields, 0) {
            ErrorKind::Syntax
        } else {
            ErrorKind::Thrown
        };
        attach(scope, element(scope, fields, 6), done);
        Some(ScriptError {
            hint: String::new(),
            kind: kind as i32,
            name: text(scope, fields, 1),
            message: text(scope, fields, 2),
            stack: text(scope, fields, 3),
            line: integer(scope, fields, 4),
            column: integer(scope, fields, 5),
        })
    }

    /// Asks the interpreter where the user's code is.
    pub fn python_location(scope: &mut v8::PinScope<'_, '_>) -> PythonLocation {
        v8::scope!(let scope, scope);
        let Some(fields) = host::call_internal_caught(scope, "pythonLocation", &[]) else {
            return PythonLocation::default();
        };
        PythonLocation {
            stack: text(scope, fields, 0),
            line: integer(scope, fields, 1),
        }
    }
}

/// Stores the result of `attachmentsOf` in `done`.
fn attach<'s>(
    scope: &v8::PinScope<'s, '_>,
    attachments: Option<v8::Local<'s, v8::Value>>,
    done: &mut Done,
) {
    let field = |index| element(scope, attachments?, index);
    done.warnings.extend(texts(scope, field(0)));
    if let Some(picture) = field(1).and_then(host::view_bytes) {
        done.handed.get_or_insert_default().picture = Some(picture);
    }
    if let Some(figures) = field(2).filter(|figures| figures.is_array()) {
        let figure = |index| element(scope, figures, index).and_then(host::view_bytes);
        done.handed.get_or_insert_default().figures =
            (0..).map_while(figure).take(PICTURES_MAX).collect();
    }
}

fn integer<'s>(scope: &v8::PinScope<'s, '_>, array: v8::Local<'s, v8::Value>, index: u32) -> u32 {
    element(scope, array, index)
        .and_then(|value| value.uint32_value(scope))
        .unwrap_or(0)
}

fn texts<'s>(scope: &v8::PinScope<'s, '_>, list: Option<v8::Local<'s, v8::Value>>) -> Vec<String> {
    let Some(Ok(array)) = list.map(v8::Local::<v8::Array>::try_from) else {
        return Vec::new();
    };
    (0..array.length())
        .map(|index| text(scope, array.into(), index))
        .collect()
}
