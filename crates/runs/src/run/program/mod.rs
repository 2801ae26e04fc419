//! Runs *durable programs*: tasks whose code may wait or make external calls.
//!
//! A program runs in *slices*. After each slice, its process is captured and committed as a *step* (a checkpoint),
//! together with its pending calls. A call with side effects is sent only after the step that contains it is committed.
//! Its response, like a signal, is committed to the task's *inbox* before the program receives it. Another node
//! therefore needs only the last step and the inbox to resume the program.
//!
//! * `drive`: the loop over slices; `slice`: the host interface of one slice; `step`: the stored checkpoint.
//! * `pending_calls`: the pending calls, which outlive a slice; `call_task`: performs one call.
//! * `inbox`: reads and writes the inbox; `recover`: resolves calls that were in flight when a node was lost.
//! * `recover_connections`: decides about writes to connections that resuming may repeat.
//! * `signal_request`: parses a wait for a signal; `schema`: validates a signal; `delivery`: matches signals to waits.
//! * `cancellation`: guards the calls that follow a cancellation.
//! * `history`: reads the steps of a task; `timeline`: records its calls and waits for people to read.
//! * `fuzzing`: entry points for the fuzz targets.

mod call_task;
mod cancellation;
mod delivery;
mod drive;
pub(super) mod fuzzing;
mod history;
mod inbox;
mod pending_calls;
mod recover;
mod recover_connections;
mod schema;
mod signal_request;
mod slice;
mod step;
pub mod timeline;

pub(super) use drive::drive;
pub use history::{CommittedStep, load_step, output_page};
pub use inbox::inbox_message;
pub use recover::OUTCOME_SIGNAL;
pub use step::client_answer;
pub use step::{LOSSES_MAX, ProgramStart, Step, is_state_discarded};
