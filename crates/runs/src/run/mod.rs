//! Executions on this node: a bounded queue in front of the workers, a bounded registry behind them.
//!
//! [`Runs`] is the handle (`runs`). A request meets these modules in order:
//!
//! 1. `types`, `request_wire`, `routing_state`, `handover`: the request, and its way from another node.
//! 2. `accept` validates it. `limits` resolves its limits, and `python` adds the rules of Python runs.
//! 3. `feature` gives it its parts, such as `connections` and `commands`. `context` holds them.
//! 4. `key`, `id`, `registry`: finds an earlier execution, or inserts a `record` for a new one.
//! 5. `admission` decides when it gets a run slot, which `slot_holder` tracks.
//! 6. `drive` runs it without a session, also from a `template`. `stateful` runs it in a session or heap, after any
//!    `engine_move`, and `program` runs a durable program slice by slice.
//! 7. `marker` and `side_effects` record its first side effect. `transcript` collects its output and warnings.
//! 8. `reply` turns the worker's outcome into a reply.
//! 9. `commit` stores that together with the new state.
//! 10. `record::end` finishes it, whatever the outcome, and `registry` decides how long it is retained.
//! 11. `execution`, `events`, `client`: what its caller reads. `error`: why it may get nothing.
//!
//! These modules are not on that path:
//!
//! * `parse`: checks syntax without running; `file_script`: runs a built-in script on one file.
//! * `replay_packs`: checks the packs of a replay; `erase`: removes the executions of an erased owner, session or task.
//! * `fuzzing`: entry points for the fuzz targets.
//!
//! A file here imports an item from the module that defines it. The re-exports below are for other modules.

mod accept;
mod admission;
mod client;
mod commands;
mod commit;
mod connections;
mod context;
mod drive;
mod engine_move;
mod erase;
mod error;
mod events;
mod execution;
mod feature;
mod file_script;
#[doc(hidden)]
pub mod fuzzing;
#[cfg(test)]
mod golden_requests;
#[cfg(test)]
mod golden_test;
mod handover;
mod id;
mod key;
mod limits;
mod marker;
mod parse;
pub mod program;
mod python;
mod record;
mod registry;
mod replay_packs;
mod reply;
mod request_wire;
mod routing_state;
mod runs;
mod side_effects;
mod slot_holder;
mod stateful;
mod template;
mod transcript;
mod types;

pub(crate) use self::commands::CommandsError;
pub use self::commands::{COMMIT_FILES_CODE, KeptProcess, PortConnection, PortError};
pub use self::commands::{
    CommandSetup, Commands, ScriptOptions, ScriptOptionsError, discarded_warning,
};
pub use self::commands::{DEPENDENCY_DIRECTORIES, ORIGINAL_LINK, VENV_MARKER, project_locations};
pub use self::limits::largest_limits;
pub(crate) use admission::ExpectedRun;
pub use client::ClientEvent;
pub use engine_move::SessionMover;
pub use error::Error;
pub use execution::{Execution, RequestSummary};
pub(crate) use feature::part::RunPart;
pub(crate) use feature::{FeatureProvider, RunFeatures, RunScope, ToolAvailability};
pub(crate) use handover::Destination;
pub use id::{ExecutionId, MalformedId};
pub use key::is_idempotency_key;
pub(crate) use key::{Key, request_digest};
pub use limits::default_limits;
pub(crate) use marker::Marker;
pub use python::local_template::{LocalTemplate, LocalTemplates};
pub use python::progress::{ProgressStep, PythonProgress};
pub use python::python_defaults;
pub use python::{PYTHON_PRELOAD_CODE, PYTHON_SETUP_CODE};
pub(crate) use reply::RunInputs;
pub use reply::StoredReply;
pub use reply::cleanup::{CleanupSyntax, SKIPPED_CLEANUP_WARNING};
pub use reply::execution_error::{ExecutionError, NOT_REPEATED, task_failure};
pub use reply::outcome::is_permanent_error;
pub use reply::outcome::with_commit_hint;
pub use request_wire::RequestWire;
pub use routing_state::RoutingState;
pub use runs::{Runs, RunsParts};
pub use sessions::allowlists::{Allowlists, ToolListError};
pub(crate) use template::TemplateStart;
pub use transcript::output::{OutputPage, OutputQuery, prefix as level_prefix};
pub use types::*;
