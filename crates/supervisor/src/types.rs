//! Requests, limits, outcomes and options of the workers.

use std::time::Duration;

pub use common::config::SandboxMode;
pub use worker_protocol::{Done, Language, RunAction, VirtualClock};
use worker_protocol::{LayerReport, RunFileSettings, SliceSettings, TimeoutReport};

/// A request to run code in one process.
#[derive(Clone, Debug)]
pub struct RunRequest {
    /// The source text.
    pub code: String,
    /// The language of the source text.
    pub language: Language,
    /// The global `input`, as JSON text.
    pub input_json: Option<String>,
    /// The limits to enforce.
    pub limits: RunLimits,
    /// Replaces the machine's randomness and clock, to make the run reproducible.
    pub reproducible: Option<DeterministicInputs>,
    /// The requested operation: running the code, or something else.
    pub ask: RunAction,
    /// Names of the secrets that the code may use.
    pub secret_names: Vec<String>,
    /// The run's optional features; see [`worker_protocol::Run::features_json`].
    pub features_json: String,
    /// The node's file services for this run. With `None`, files exist only in the worker's memory.
    pub files: Option<RunFileSettings>,
    /// Set for a durable program, which may pause.
    pub program: Option<Box<SliceSettings>>,
}

/// The nondeterministic inputs of a run. The same code behaves identically given the same values.
#[derive(Clone, Copy, Debug)]
pub struct DeterministicInputs {
    /// The seed of `Math.random`.
    pub seed: [u8; 32],
    /// A clock that advances only when it is read.
    pub clock: VirtualClock,
}

/// The limits of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct RunLimits {
    /// Wall-clock time, measured from when the request frame is sent.
    pub timeout: Duration,
    /// Maximum size of the JavaScript heap.
    pub heap_bytes_max: u64,
    /// Maximum total size of all ArrayBuffers.
    pub array_buffer_bytes_max: u64,
    /// Maximum private dirty memory that the process may add after the fork.
    pub memory_bytes_max: u64,
    /// Maximum size of the JavaScript call stack.
    pub stack_bytes_max: u64,
    /// The memory of the run's template, which a Python interpreter may have beyond `memory_bytes_max`.
    #[serde(default)]
    pub template_bytes: u64,
    /// Maximum size of the rendered result, applied to the JSON and the text separately.
    pub result_bytes_max: u64,
}

impl RunLimits {
    /// Exempts a template's memory from the limits.
    ///
    /// Private memory counts only what the run writes. Its limit is raised too, but not above `memory_ceiling_bytes`,
    /// because V8 lets garbage grow in proportion to the whole heap, and a collection copies pages of the template.
    #[must_use]
    pub fn excluding(self, template_bytes: u64, memory_ceiling_bytes: u64) -> Self {
        let headroom_bytes = memory_ceiling_bytes.saturating_sub(self.memory_bytes_max);
        Self {
            memory_bytes_max: self.memory_bytes_max + template_bytes.min(headroom_bytes),
            heap_bytes_max: self.heap_bytes_max.saturating_add(template_bytes),
            array_buffer_bytes_max: self.array_buffer_bytes_max.saturating_add(template_bytes),
            template_bytes,
            ..self
        }
    }
}

/// The outcome and timing of a finished run.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// How the run ended.
    pub outcome: Outcome,
    /// Time from sending the request frame to the end of the run.
    pub duration: Duration,
    /// CPU time, as measured by the kernel.
    pub cpu: Duration,
}

/// How a run ended.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly every outcome is `Done`")]
pub enum Outcome {
    /// The worker reported completion. `Done::error` is set if the script failed.
    Done(Done),
    /// Killed at its deadline. Carries what the code was doing, if the worker could report it.
    TimedOut(Option<Box<TimeoutReport>>),
    /// Killed or exited because it exceeded a memory limit.
    OutOfMemory(OomCause),
    /// Killed because the caller gave up.
    Cancelled,
    /// The process exited because its Python interpreter could not be loaded, or could not continue.
    InterpreterFailed {
        /// The cause, for the response.
        message: String,
    },
    /// The process crashed or violated the protocol.
    Crashed {
        /// The signal that terminated it, if any.
        signal: Option<i32>,
        /// V8's fatal error message or the protocol violation, if any.
        message: Option<String>,
    },
}

/// Which memory ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OomCause {
    /// The JavaScript heap's limit.
    Heap,
    /// The limit on private memory, which the node enforces.
    Memory,
    /// The node's memory or the address space. The node's memory budget stopped the run, or the kernel did.
    System,
}

/// Configuration of a node's workers.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Number of pre-forked processes to keep ready.
    pub runs_ready: usize,
    /// What to do if some sandbox layers are unavailable.
    pub sandbox: SandboxMode,
    /// The sandbox layers to enable, as bits of [`worker_protocol::layer`]. Only tests disable any.
    pub layers: u32,
    /// Whether the workers serve only a few runs, so that a quick start matters more than cheap forks.
    pub is_short_lived: bool,
}

impl Options {
    /// Options with all sandbox layers requested.
    pub fn new(runs_ready: usize, sandbox: SandboxMode) -> Self {
        Self {
            runs_ready,
            sandbox,
            layers: worker_protocol::layer::ALL,
            is_short_lived: false,
        }
    }
}

/// The actual state of the sandbox.
#[derive(Clone, Debug)]
pub struct SandboxReport {
    /// The configured mode.
    pub mode: SandboxMode,
    /// The status of each layer.
    pub layers: Vec<LayerReport>,
    /// The worker's V8 version.
    pub v8_version: String,
}

/// The result of a sandbox probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeOutcome {
    /// The system call returned a result or a negated `errno`.
    Answered(i64),
    /// The process was killed by this signal.
    Killed(i32),
    /// The process ended otherwise.
    Ended,
}

/// Worker statistics for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Number of idle pre-forked processes.
    pub ready: usize,
    /// Number of processes that were given a run and have not been reaped yet.
    pub running: usize,
    /// Number of zygotes started since the node started.
    pub zygote_starts: u64,
    /// The zygote's process id, if there is one.
    pub zygote_pid: Option<i32>,
    /// The zygote's resident memory.
    pub zygote_resident_bytes: Option<u64>,
}
