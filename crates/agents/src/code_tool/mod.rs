//! What a model reads about running code: the tool's description and the reply to a run. MCP, the client libraries
//! and the coding agents all get these texts from here.
//!
//! * `features`: what a node and a caller may use, in sentences; `databases`: the same for TCP.
//! * `description`: the description of `run_js`.
//! * `python`: the description of `run_python`.
//! * `definition`: the tool that a client library offers, for one caller, session and set of client tools.
//! * `reply`: the text and images of a run or a task.
//! * `result_text`, `escapes`: make a result compact, and remove terminal sequences.

mod causes;
mod databases;
mod definition;
mod description;
mod escapes;
mod features;
mod python;
mod reply;
pub mod result_text;

pub use self::causes::without_repeated_cause;
pub use self::databases::TcpAccess;
use self::databases::is_tcp_entry;
pub use self::definition::{CodeTool, CodeToolDefinition};
pub use self::description::run_js_description;
pub use self::escapes::strip_escapes;
pub use self::features::{Features, Permissions, bounded_list, reachable_hosts};
pub(crate) use self::python::agent_python_description;
pub use self::python::{is_traceback, run_python_description};
pub use self::reply::{
    ERROR_BYTES_MAX, ModelReply, ReplyText, TEXT_BYTES_MAX, error_trace, final_report,
};
pub(crate) use self::reply::{model_images, unlabelled_text};
