//! The state of a run's clean-up, which outlasts the pauses of a durable program.

use worker_protocol::ScriptError;

/// The progress of disposal and cancellation.
#[derive(Default)]
pub struct Cleanup {
    /// The outcome of the code. It is set while a resource is being disposed of.
    pub outcome: Option<SavedOutcome>,
    /// The task has been cancelled.
    pub is_cancelled: bool,
    /// The cancellation waits for the calls of clean-up that had already begun.
    pub is_cancel_postponed: bool,
    /// The cancellation met a wait that it could not reject.
    pub has_abandoned_wait: bool,
    /// The error that ends a cancelled program once its other functions have cleaned up.
    pub deferred_error: Option<v8::Global<v8::Value>>,
}

/// How the code has ended.
pub enum SavedOutcome {
    Value(v8::Global<v8::Value>),
    Thrown(v8::Global<v8::Value>),
    /// The worker has raised an error.
    Failed(ScriptError),
}
