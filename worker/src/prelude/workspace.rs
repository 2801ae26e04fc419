//! Calls into `js/run/files.js` for the file operations before and after a run's code.

use worker_protocol::{Done, PICTURE_START_BYTES, ResultFile, Run, RunFileSettings, picture_type};

use super::{Prelude, host};
use crate::blocking_calls;

/// What the console prints for binary data.
const BINARY_LABELS: [&str; 4] = ["File", "Blob", "Buffer", "Uint8Array"];

impl Prelude {
    /// Reads what kept processes have changed, and applies the run's file changes. Returns whether those succeeded, so
    /// that the code may start.
    pub fn begin_files(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        run: &Run,
        done: &mut Done,
    ) -> bool {
        let terms = run.files.as_ref();
        self.shared.set_file_terms(terms);
        // A resumed program has its own line of commits, and a script reads the processes' changes when it ends.
        let resumes = run.program.as_ref().is_some_and(|program| program.resumes);
        let is_script_alone =
            run.shell_script.is_some() && terms.is_none_or(|terms| terms.changes.is_none());
        if self.shared.has_kept_processes() && !resumes && !is_script_alone {
            call_with_text(scope, "refreshFiles", "");
            blocking_calls::take_deferred_frames();
        }
        let Some(changes) = terms.and_then(|terms| terms.changes.as_deref()) else {
            return true;
        };
        let changed = call_with_text(scope, "changeFiles", changes);
        let is_done = changed
            .as_ref()
            .is_some_and(|it| it.starts_with(r#"{"Ok""#));
        done.handed.get_or_insert_default().changed = changed;
        is_done
    }

    /// Runs the script of a `bash` run and stores its outcome in `done`.
    pub fn run_shell_script(scope: &mut v8::PinScope<'_, '_>, script: &str, done: &mut Done) {
        done.handed.get_or_insert_default().script_outcome =
            call_with_text(scope, "runShellScript", script);
    }

    /// Answers the run's file query, and moves contents that should not stay in memory to the node.
    pub fn end_files(
        &self,
        scope: &mut v8::PinScope<'_, '_>,
        terms: Option<&RunFileSettings>,
        done: &mut Done,
    ) {
        if let Some(wanted) = terms.and_then(|terms| terms.wanted.as_deref()) {
            done.handed.get_or_insert_default().found = call_with_text(scope, "findFiles", wanted);
        }
        if self.shared.files_need_cleanup() {
            if let Some(terms) = terms.filter(|it| it.is_temporary && done.paused.is_none()) {
                let wanted = terms.wanted.as_deref().unwrap_or_default();
                let paths = call_with_text(scope, "discardedFiles", wanted).unwrap_or_default();
                if !paths.is_empty() {
                    done.handed.get_or_insert_default().discarded =
                        paths.split('\0').map(str::to_owned).collect();
                }
            }
            if terms.is_some_and(|terms| !terms.is_temporary)
                && let Some(json) = call_with_text(scope, "writtenFiles", "")
                && !json.is_empty()
            {
                done.handed.get_or_insert_default().written = Some(json);
            }
            call_with_text(scope, "tidyFiles", "");
            if self.shared.has_kept_processes() && done.paused.is_none() {
                call_with_text(scope, "publishFiles", "");
            }
            blocking_calls::take_deferred_frames();
        }
    }

    /// Attaches the result's bytes to `done` if the result is an image or a `File`, or else the images inside it, up
    /// to `bytes_max`.
    pub fn attach_result(
        scope: &mut v8::PinScope<'_, '_>,
        value: v8::Local<'_, v8::Value>,
        is_plain_data: bool,
        bytes_max: u64,
        done: &mut Done,
    ) {
        // Searching plain data would slow down most runs. A `toJSON` can hide bytes from JSON, but not from the console.
        let is_printed = |label| done.result_text.contains(label);
        if !value.is_object() || (is_plain_data && !BINARY_LABELS.into_iter().any(is_printed)) {
            return;
        }
        v8::scope!(let scope, scope);
        v8::tc_scope!(let scope, scope);
        let value = v8::Local::new(scope, value);
        let Some(view) = bytes_of(scope, value) else {
            return super::nested_images::attach(scope, value, bytes_max, done);
        };
        let size_bytes = view.byte_length() as u64;
        let contents = || (size_bytes <= bytes_max).then(|| host::view_bytes(view.into()))?;
        let mut start = [0; PICTURE_START_BYTES];
        let length = view.copy_contents(&mut start);
        if let Some(picture) = picture_type(&start[..length]).and_then(|_| contents()) {
            done.handed.get_or_insert_default().picture = Some(picture);
        }
        let label = host::call_internal(scope, "labelOfFile", &[value]).filter(|it| it.is_string());
        let label = label.map(|it| it.to_rust_string_lossy(scope));
        if let Some((media_type, name)) = label.as_ref().and_then(|it| it.split_once('\n')) {
            done.handed.get_or_insert_default().file = Some(ResultFile {
                name: name.to_owned(),
                media_type: media_type.to_owned(),
                size_bytes,
                contents: contents(),
            });
        }
    }
}

/// The bytes of a typed array, an ArrayBuffer or a Blob.
pub(super) fn bytes_of<'s>(
    scope: &v8::PinScope<'s, '_>,
    value: v8::Local<'s, v8::Value>,
) -> Option<v8::Local<'s, v8::ArrayBufferView>> {
    let bytes = match v8::Local::<v8::ArrayBuffer>::try_from(value) {
        Ok(buffer) => v8::Uint8Array::new(scope, buffer, 0, buffer.byte_length())?.into(),
        Err(_) if value.is_array_buffer_view() => value,
        Err(_) if value.is_array() => return None,
        Err(_) => host::call_internal(scope, "bytesOfBlob", &[value])?,
    };
    bytes.try_into().ok()
}

/// Calls a prelude function with a string and returns its string result. Returns `None` if it throws, which can happen
/// because user code can break the modules that it uses.
fn call_with_text(scope: &mut v8::PinScope<'_, '_>, function: &str, text: &str) -> Option<String> {
    v8::scope!(let scope, scope);
    v8::tc_scope!(let scope, scope);
    let text = v8::String::new(scope, text)?;
    let said = host::call_internal(scope, function, &[text.into()])?;
    said.is_string().then(|| said.to_rust_string_lossy(scope))
}
