//! The fields that several bodies have in common.
//!
//! Macros insert them, because `serde(flatten)` supports neither `deny_unknown_fields` nor raw JSON, and would change
//! the shape of the schemas.

/// Invokes another macro with the given tokens and the fields of one group. Each row has a field's name, its type and
/// its attributes.
macro_rules! field_group {
    (code => $make:ident! $given:tt) => {
        $make! { $given
            code [String] {
                /// The source code. Its last expression or a top-level `return` gives the result. Top-level `await` is allowed.
            }
            language [Option<LanguageName>] {
                /// The language. By default, JavaScript with a fallback to TypeScript.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
            input [Option<Arc<RawValue>>] {
                /// Any JSON value, passed to the script as the global `input`.
                #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
                #[schemars(with = "serde_json::Value")]
                #[schema(value_type = Option<serde_json::Value>)]
            }
            files [BTreeMap<FilePath, FileContents>] {
                /// Files to write before the code runs, keyed by workspace path.
                #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
                #[serde(deserialize_with = "super::names::unique_files")]
                #[schemars(with = "BTreeMap<String, FileContents>")]
                #[schema(value_type = BTreeMap<String, FileContents>)]
            }
            return_files [Vec<FilePath>] {
                /// Files and directories to return in `files` after the run; `.` returns all. The run fails if one is missing,
                /// or if together they exceed `result_bytes`.
                #[serde(default, skip_serializing_if = "Vec::is_empty")]
                #[schemars(with = "Vec<String>")]
                #[schema(value_type = Vec<String>)]
            }
            stdin [Option<FileContents>] {
                /// The standard input of a `bash` run.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
            env [Option<BTreeMap<String, String>>] {
                /// Environment variables for this `bash` run only.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
            cwd [Option<String>] {
                /// The working directory for this `bash` run only, absolute or relative to `/workspace`.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
            separate_output [Option<bool>] {
                /// Also return the exact `stdout` and `stderr`. In a task, this requires the language `bash`.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
            keep_processes [Option<bool>] {
                /// The processes that a `bash` run in a session leaves behind continue, and later `bash` runs join them.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
        }
    };
    (starting_state => $make:ident! $given:tt) => {
        $make! { $given
            session_id [Option<String>] {
                /// The id that `session` must have. The request then fails with 404 if that session no longer exists.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                #[schema(pattern = "^[0-9a-f]{32}$")]
            }
            heap [Option<String>] {
                /// The heap to start from, as 64 hex digits. The run belongs to no session. Cannot be combined with `session`.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                #[schema(min_length = 64, max_length = 64)]
            }
            template [Option<String>] {
                /// The template to start from; `""` for none. With `session`, it applies only if the session is new. Defaults
                /// to the template `default`, if there is one. Cannot be combined with `heap`.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
        }
    };
    (result => $make:ident! $given:tt) => {
        $make! { $given
            result [Option<Arc<RawValue>>] {
                /// The last expression's value as JSON. Absent if it has no JSON form, such as `undefined`, a function or a
                /// circular object.
                #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
                #[schemars(with = "serde_json::Value")]
                #[schema(value_type = Option<serde_json::Value>)]
            }
            result_text [Option<Arc<str>>] {
                /// The value as a console would print it.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                #[schema(value_type = Option<String>)]
            }
        }
    };
    (command_output => $make:ident! $given:tt) => {
        $make! { $given
            exit_code [Option<i32>] {
                /// The exit code of a `bash` run.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
            stdout [Option<FileContents>] {
                /// With `separate_output`, the exact standard output: a string, or base64 unless it is UTF-8 without NUL.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
            stderr [Option<FileContents>] {
                /// With `separate_output`, the exact standard error.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
            streams_truncated [bool] {
                /// Whether `stdout` or `stderr` is incomplete. Each is limited to its first `output_bytes` bytes.
                #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            }
            processes [Vec<KeptProcess>] {
                /// Up to 50 background processes that continue after a `bash` run.
                #[serde(default, skip_serializing_if = "Vec::is_empty")]
                #[schemars(skip)]
            }
        }
    };
    (calls_and_files => $make:ident! $given:tt) => {
        $make! { $given
            calls [Vec<CallRecord>] {
                /// Up to 100 external calls that the code made. Their effects remain even if the run is not committed.
                #[serde(default, skip_serializing_if = "Vec::is_empty")]
            }
            files [BTreeMap<String, FileContents>] {
                /// The files requested by `return_files`, by path, and a result that is a `File`, by name.
                #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
            }
        }
    };
    (pictures_and_changes => $make:ident! $given:tt) => {
        $make! { $given
            pictures [Vec<Picture>] {
                /// Each image separately, if there are several.
                #[serde(default, skip_serializing_if = "Vec::is_empty")]
                #[schemars(skip)]
            }
            changed_files [Vec<ChangedFileBody>] {
                /// Up to 20 files that the code created or changed in a session or heap.
                #[serde(default, skip_serializing_if = "Vec::is_empty")]
                #[schemars(skip)]
            }
            changed_files_omitted [Option<u64>] {
                /// The number of further changed files.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                #[schemars(skip)]
            }
        }
    };
    (times => $make:ident! $given:tt) => {
        $make! { $given
            created_at [String] {
                /// When it was accepted (RFC 3339, UTC).
                #[schema(format = DateTime)]
            }
            started_at [Option<String>] {
                /// When it started running.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                #[schema(format = DateTime)]
            }
            finished_at [Option<String>] {
                /// When it finished.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                #[schema(format = DateTime)]
            }
            duration_ms [Option<f64>] {
                /// Time spent in the worker, in milliseconds.
                #[serde(default, skip_serializing_if = "Option::is_none")]
            }
        }
    };
}

/// Defines a struct from blocks of its own fields and from groups, written as `..group`, in the order of its JSON.
///
/// A struct with a `then` block also gets the run options, as in [`common::with_run_options`].
macro_rules! with_shared_fields {
    ($(#[$meta:meta])* pub struct $name:ident { $($parts:tt)* } $(then $after:tt)?) => {
        with_shared_fields! { @next { [$(#[$meta])* pub struct $name] $($after)? } {} $($parts)* }
    };
    (@next $item:tt { $($fields:tt)* } { $($own:tt)* } $($parts:tt)*) => {
        with_shared_fields! { @next $item { $($fields)* $($own)* } $($parts)* }
    };
    (@next $item:tt $fields:tt ..$group:ident $($parts:tt)*) => {
        field_group! { $group => with_shared_fields! { $item $fields $($parts)* } }
    };
    ({ $item:tt { $($fields:tt)* } $($parts:tt)* } $($name:ident [$($type:tt)*] { $($attributes:tt)* })*) => {
        with_shared_fields! { @next $item { $($fields)* $($($attributes)* pub $name: $($type)*,)* } $($parts)* }
    };
    (@next { [$($head:tt)*] } $fields:tt) => {
        $($head)* $fields
    };
    (@next { [$($head:tt)*] $after:tt } $fields:tt) => {
        with_run_options! { json $($head)* $fields then $after }
    };
}

/// Moves the fields of some groups from one body to another, so that a new field cannot be left behind.
macro_rules! move_shared_fields {
    ({ $from:ident $to:ident } $($name:ident $type:tt $attributes:tt)*) => {
        $($to.$name = $from.$name;)*
    };
    ($($group:ident),*: $from:ident => $to:ident) => {
        $(field_group! { $group => move_shared_fields! { $from $to } })*
    };
}
