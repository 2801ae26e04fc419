//! Supervises this node's V8 processes: the zygote and the runs forked from it.
//!
//! This module knows nothing about HTTP, execution ids or API responses. It takes a [`RunRequest`], forwards console
//! output to the [`RunHost`] while the code runs, and returns how the process ended. `worker/DESIGN.md` describes the
//! other side of the socket.
//!
//! * `fork_pool`: the loop that owns the zygote and keeps a pool of pre-forked processes.
//! * `process::child`: one forked process and its channel; `frame_reader`: decodes its frames.
//! * [`session`]: chains of processes that carry JavaScript state from one run to the next.
//! * [`namespaces`]: starts the sandbox of a shell command, which needs `unsafe`.
//! * `process::priority`: CPU scheduling of workers and node threads.
//! * `host`: the host interface available to a run; `call_router`: routes host calls and their replies.
//! * [`kernel`]: checks at startup for the kernel features that supervision needs.
//! * [`memory_budget`]: keeps the node and all its processes within its memory.
//! * `reply_queue`: bounds the replies that a worker has not read.
//! * `run`: drives a run from request frame to outcome, and enforces its deadline.
//! * `run_monitor`: enforces a run's memory limit; `cpu_alarm` and `ticker`: notice that a waiting run has resumed.
//! * `template`: a zygote and fork pool for stateless runs that start from a saved heap.
//! * `tethered`: other programs, in process groups that cannot outlive the node.
//! * `timeout_report`: asks a run that has timed out where its code is.

mod call_router;
mod cpu_alarm;
mod engine;
mod error;
mod fork_pool;
mod frame_reader;
mod handle;
mod host;
pub mod kernel;
pub mod memory_budget;
pub mod namespaces;
mod printer;
mod process;
mod reply_queue;
mod run;
mod run_monitor;
pub mod session;
mod template;
mod tethered;
mod ticker;
mod timeout_report;
mod types;
mod zygote;

pub use engine::base_cache::user_cache_directory;
pub use engine::file::unpack;
pub use engine::{Engine, EngineError, EngineMetadata};
pub use error::{Error, StartError};
pub use frame_reader::{InvalidFrame, take_frame};
pub use handle::Workers;
pub use host::{
    BlockingResult, CallHandler, CallMessage, DenyAllCalls, NullHost, ProtocolViolation,
    RestartCause, RunHost, WorkerSender,
};
pub use process::priority::{SchedulingClass, request_low_latency, run_in_background};
pub use process_image::EngineId;
pub use template::TemplateWorkers;
pub use tethered::TetheredProcess;
pub use types::{
    DeterministicInputs, FinishedRun, OomCause, Options, Outcome, ProbeOutcome, RunLimits,
    RunRequest, SandboxMode, SandboxReport, Stats,
};
pub use worker_protocol::{
    ConsoleLevel, ConsoleLine, Language, LayerReport, ProbeKind, RunAction, VirtualClock,
};
