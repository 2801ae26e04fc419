//! Executions on this node: a bounded queue in front of the workers, a bounded registry behind them.
//!
//! [`Runs`] is the handle. An execution passes through these modules in order:
//!
//! * `accept`: validates the request, and builds the context and the record.
//! * `admission`: decides which execution gets the next run slot.
//! * `drive`: runs a stateless execution; `stateful`: runs one in a session or heap, and commits it.
//! * `outcome`: turns the worker's outcome into a reply.
//! * `registry`: decides which finished executions are retained, and for how long.
//!
//! These modules support them:
//!
//! * `record`: the state of one execution; `output`: its console output; `streams`: its separate output streams.
//! * `restarts`: the attempts of a run that lacked memory.
//! * `key`, `marker`: idempotency keys, and the replicated record of a keyed run's side effects.
//! * `routing_state`, `request_wire`: what accompanies a request between nodes, and their serialized form.
//! * `cleanup`: warnings about `finally` blocks and disposals that could not run.
//! * `python`: the limits and preconditions of Python runs; `python_build`: the run that builds their template.
//! * `local_template`: the Python template of a process without sessions; `python_progress`: what its runs wait for.
//! * `connections`: TCP connections, and their passage from one execution to the next.
//! * `engine_move`: moves a session to this node's engine before its run.
//! * `erase`: removes the executions of an erased owner, session or task.
//! * `program`: durable programs; `commands`: shell commands; `fuzzing`: entry points for the fuzz targets.

mod accept;
mod admission;
mod cleanup;
mod client;
mod commands;
mod commit;
mod connections;
mod context;
mod data_link;
mod drive;
mod engine_move;
mod erase;
mod error;
mod events;
mod execution;
mod execution_error;
mod features;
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
mod local_template;
mod marker;
mod outcome;
mod output;
mod parse;
mod part;
pub mod program;
mod python;
mod python_build;
mod python_progress;
mod record;
mod registry;
mod replay_packs;
mod reply;
mod request_wire;
mod restarts;
mod routing_state;
mod runs;
mod script_hints;
mod side_effects;
mod slot_holder;
mod stateful;
mod streams;
mod svg;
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
pub use cleanup::{CleanupSyntax, SKIPPED_CLEANUP_WARNING};
pub use client::ClientEvent;
pub use engine_move::SessionMover;
pub use error::Error;
pub use execution::{Execution, RequestSummary};
pub use execution_error::{ExecutionError, NOT_REPEATED, task_failure};
pub(crate) use features::{FeatureProvider, RunFeatures, RunScope};
pub(crate) use handover::Destination;
pub use id::{ExecutionId, MalformedId};
pub use key::is_idempotency_key;
pub(crate) use key::{Key, request_digest};
pub use limits::default_limits;
pub use local_template::{LocalTemplate, LocalTemplates};
pub(crate) use marker::Marker;
pub use outcome::is_permanent_error;
pub use outcome::with_commit_hint;
pub use output::{OutputPage, OutputQuery, prefix as level_prefix};
pub(crate) use part::RunPart;
pub use python::python_defaults;
pub use python::{PYTHON_PRELOAD_CODE, PYTHON_SETUP_CODE};
pub use python_progress::{ProgressStep, PythonProgress};
pub(crate) use reply::RunInputs;
pub use reply::StoredReply;
pub use request_wire::RequestWire;
pub use routing_state::RoutingState;
pub use runs::{Runs, RunsParts};
pub use sessions::allowlists::{Allowlists, ToolListError};
pub(crate) use template::TemplateStart;
pub use types::*;
