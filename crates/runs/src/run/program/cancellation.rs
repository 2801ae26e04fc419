//! Guards and reports the calls with side effects that a program makes after its cancellation.
//!
//! The node cannot tell clean-up from code that has missed its cancellation. It refuses such calls only if the heap is
//! too old to pass a cancellation through a construct that the program's source uses.

use serde::{Deserialize, Serialize};
use worker_protocol::Done;

/// The first revision of the Python glue that cancels the top-level code, rather than only its waits.
const PROPAGATING_GLUE_REVISION: u32 = 2;
/// The constructs that take a cancelled wait for a finished one in older heaps.
const ABSORBING_PYTHON: [&str; 4] = [
    "TaskGroup",
    "return_exceptions",
    "asyncio.wait(",
    "await wait(",
];
const ABSORBING_JAVASCRIPT: [&str; 2] = ["allSettled", "Promise.any"];
/// Maximum number of calls that a warning names.
const CALLS_NAMED_MAX: usize = 5;

/// The error message of a refused call.
pub(super) const REFUSAL: &str = "nothing was sent: the task is cancelled, and its session or heap began in mcp-v8 \
    0.6.0 or earlier, where this code can miss a cancellation and continue";

/// What a step stores about the program's cancellation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct CancellationGuard {
    /// Whether the heap passes a cancellation through every construct. The steps of older nodes lack this field.
    heap_propagates: bool,
    /// The first calls after the cancellation that were accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    accepted: Vec<String>,
    /// The first calls after the cancellation that were refused.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    refused: Vec<String>,
}

/// Whether source text uses a construct through which an older heap loses a cancellation.
pub(super) fn can_absorb_cancellation(code: &str, is_python: bool) -> bool {
    let constructs: &[&str] = if is_python {
        &ABSORBING_PYTHON
    } else {
        &ABSORBING_JAVASCRIPT
    };
    constructs.iter().any(|construct| code.contains(construct))
}

impl CancellationGuard {
    /// Learns the heap's abilities from the end of a slice.
    pub fn observe(&mut self, done: &Done, is_python: bool) {
        self.heap_propagates = if is_python {
            done.python_glue_revision >= PROPAGATING_GLUE_REVISION
        } else {
            let paused = done.paused.as_ref();
            paused.is_some_and(|paused| paused.propagates_cancellation)
        };
    }

    /// Records a call that the cancelled program makes, and returns whether it may be sent.
    pub fn admit(&mut self, call: &str, can_absorb: bool) -> bool {
        let is_admitted = self.heap_propagates || !can_absorb;
        let calls = if is_admitted {
            &mut self.accepted
        } else {
            &mut self.refused
        };
        if calls.len() < CALLS_NAMED_MAX && !calls.iter().any(|known| known == call) {
            calls.push(call.to_owned());
        }
        is_admitted
    }

    /// The warning for the program's report. `has_completed` means that the code ended without an error.
    pub fn warning(&self, has_completed: bool) -> Option<String> {
        if !self.refused.is_empty() {
            return Some(format!(
                "these calls came after the cancellation and were not sent: {}. The task's session or heap began in \
                 mcp-v8 0.6.0 or earlier, where this code can miss a cancellation. If they are clean-up, make them \
                 yourself, and use a new session for later tasks",
                self.refused.join(", ")
            ));
        }
        if self.accepted.is_empty() {
            return None;
        }
        let calls = self.accepted.join(", ");
        // Code that has missed its cancellation can still end with an error, so those calls are reported too.
        Some(if has_completed {
            format!(
                "the code caught its cancellation, continued, and made calls with side effects, starting with: {calls}. \
                 To stop after the clean-up, throw the error again"
            )
        } else {
            format!(
                "after the cancellation, the code made calls with side effects, starting with: {calls}. That is expected \
                 if they are its clean-up"
            )
        })
    }
}
