//! A durable program between two slices.

use std::borrow::Cow;
use std::collections::VecDeque;

use worker_protocol::to_worker;

use super::Cleanup;

/// The Rust-side state of a paused program.
pub struct PausedProgram {
    /// The promise of the code that is being evaluated.
    pub evaluation: Option<v8::Global<v8::Promise>>,
    /// The result, once the code has produced it.
    pub result: Option<v8::Global<v8::Value>>,
    /// The code that has not been evaluated yet.
    pub rest: Option<String>,
    /// Whether the code uses a top-level `await`.
    pub is_top_level_async: bool,
    /// Whether the code is Python.
    pub is_python: bool,
    /// The name of the program's scripts.
    pub script_name: Cow<'static, str>,
    /// The progress of its clean-up.
    pub cleanup: Cleanup,
    /// Frames from the node that the program had not handled before it paused.
    pub words: VecDeque<to_worker::Frame>,
    /// The monotonic and real-time clock readings at the pause.
    pub monotonic_ns: i64,
    pub realtime_ns: i64,
}
