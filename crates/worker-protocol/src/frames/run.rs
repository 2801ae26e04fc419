//! Frames that start a run and report its outcome.

/// The language of a run's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Language {
    /// JavaScript, falling back to TypeScript if the code does not parse.
    Auto = 0,
    /// JavaScript.
    JavaScript = 1,
    /// TypeScript: types are removed before the run.
    TypeScript = 2,
    /// A bash script, which is sent as [`Run::shell_script`].
    Bash = 3,
    /// Python, which is sent as [`Run::python_source`].
    Python = 4,
}

/// The action that a [`Run`] frame requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum RunAction {
    /// Evaluate the code.
    Run = 0,
    /// List the global variables without running any code.
    Globals = 1,
    /// Render the code, which is an SVG document, and return the PNG as the picture. No JavaScript runs.
    RenderSvg = 2,
    /// Like [`Self::Globals`], with a hash of each value's contents. Workers up to 0.7.0 evaluate the code instead.
    HashedGlobals = 3,
}

/// A request to run code, with its limits.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Run {
    /// Seeds `Math.random` (32 bytes).
    #[prost(bytes = "vec", tag = "2")]
    pub seed: Vec<u8>,
    /// The source text.
    #[prost(string, tag = "3")]
    pub code: String,
    /// The source's [`Language`].
    #[prost(enumeration = "Language", tag = "4")]
    pub language: i32,
    /// The global `input`, as JSON; `None` leaves it undefined.
    #[prost(string, optional, tag = "5")]
    pub input_json: Option<String>,
    /// A script for bash. It is separate from `code`, which an older engine would evaluate as JavaScript.
    #[prost(string, optional, tag = "14")]
    pub shell_script: Option<String>,
    /// Python code. It is separate from `code` for the same reason; see [`Done::supports_python`].
    #[prost(string, optional, tag = "18")]
    pub python_source: Option<String>,
    /// The run's limits. The node enforces the timeout.
    #[prost(message, optional, tag = "6")]
    pub limits: Option<Limits>,
    /// A deterministic clock that advances only when it is read. `None` uses the real clock.
    #[prost(message, optional, tag = "7")]
    pub virtual_clock: Option<VirtualClock>,
    /// The [`RunAction`]. Older workers read a boolean here, which has the same bytes.
    #[prost(enumeration = "RunAction", tag = "8")]
    pub ask: i32,
    /// Skip garbage collection after the run, regardless of the amount of garbage.
    #[prost(bool, tag = "9")]
    pub keep_garbage: bool,
    /// The secrets that the code may use. Each has a placeholder in `process.env`.
    #[prost(string, repeated, tag = "10")]
    pub secret_names: Vec<String>,
    /// The file settings. Older nodes omit them and provide no file support.
    #[prost(message, optional, tag = "11")]
    pub files: Option<super::RunFileSettings>,
    /// Set if the run is a durable program, which may pause.
    #[prost(message, optional, boxed, tag = "12")]
    pub program: Option<Box<super::SliceSettings>>,
    /// The run's optional features, as a JSON object from a feature's name to its settings. Empty if it has none.
    #[prost(string, tag = "13")]
    pub features_json: String,
    /// Compile all functions of the modules that the run loads, instead of each one at its first call.
    #[prost(bool, tag = "15")]
    pub compile_eagerly: bool,
    /// Always set. Without it, an older worker holds back unfinished lines, and sends no [`super::ConsoleLine::is_chunk`].
    #[prost(bool, tag = "16")]
    pub accepts_output_chunks: bool,
    /// The wall-clock time at the start of the run, in Unix milliseconds. Set only if the system clock is wrong.
    #[prost(int64, optional, tag = "17")]
    pub corrected_time_ms: Option<i64>,
}

impl Run {
    /// Whether the session process is still needed after it has sent `done`.
    pub fn keeps(&self, done: &Done) -> bool {
        done.paused.is_some() || self.program.as_ref().is_none_or(|it| it.is_end_kept)
    }
}

/// Clocks that advance by a fixed step on each read, so that two runs of the same code see the same times.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct VirtualClock {
    /// The wall clock's first reading, in nanoseconds since 1970.
    #[prost(int64, tag = "1")]
    pub realtime_ns: i64,
    /// The increment per read, in nanoseconds.
    #[prost(int64, tag = "2")]
    pub step_ns: i64,
}

/// The limits that apply to a run inside the worker.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Limits {
    /// Maximum size of the JavaScript heap.
    #[prost(uint64, tag = "1")]
    pub heap_bytes: u64,
    /// Maximum total size of all ArrayBuffers.
    #[prost(uint64, tag = "2")]
    pub array_buffer_bytes: u64,
    /// Maximum size of the JavaScript call stack.
    #[prost(uint64, tag = "3")]
    pub stack_bytes: u64,
    /// Maximum size of each of `result_json` and `result_text`.
    #[prost(uint64, tag = "4")]
    pub result_bytes: u64,
    /// The timeout that the node enforces, in milliseconds, or 0 if unknown. The worker limits optional waits by it.
    #[prost(uint64, tag = "5")]
    pub timeout_ms: u64,
    /// Maximum size of each semi-space of V8's young generation; 0 keeps it small. A session process collects garbage
    /// after allocating this much. A run need not collect the old generation while it is below eight times this size.
    #[prost(uint64, tag = "6")]
    pub young_bytes: u64,
    /// The memory limit that the node enforces, or 0 if unknown. It also bounds the Python interpreter's total memory.
    #[prost(uint64, tag = "7")]
    pub memory_bytes: u64,
}

/// The outcome of a run that the worker survived.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Done {
    /// The result as JSON, if it has a JSON form.
    #[prost(string, optional, tag = "1")]
    pub result_json: Option<String>,
    /// The result as a console would print it.
    #[prost(string, tag = "2")]
    pub result_text: String,
    /// The error that ended the script, or `None` on success.
    #[prost(message, optional, tag = "3")]
    pub error: Option<ScriptError>,
    /// Warnings for the caller.
    #[prost(string, repeated, tag = "4")]
    pub warnings: Vec<String>,
    /// `result_json` was omitted or `result_text` was truncated because of [`Limits::result_bytes`].
    #[prost(bool, tag = "5")]
    pub result_truncated: bool,
    /// The length of `result_text` before truncation.
    #[prost(uint64, tag = "6")]
    pub result_text_bytes: u64,
    /// The global variables, if [`RunAction::Globals`] was requested.
    #[prost(message, repeated, tag = "7")]
    pub globals: Vec<Global>,
    /// The worker understood [`RunAction::Globals`]. Older workers do not support it.
    #[prost(bool, tag = "8")]
    pub globals_told: bool,
    /// File and image outputs. Most runs have none.
    #[prost(message, optional, boxed, tag = "9")]
    pub handed: Option<Box<super::RunAttachments>>,
    /// Set if a durable program paused instead of finishing.
    #[prost(message, optional, boxed, tag = "10")]
    pub paused: Option<Box<super::Paused>>,
    /// The call sites and sleeps of a durable program's slice. Workers up to 0.3.0 report none.
    #[prost(message, optional, boxed, tag = "15")]
    pub wait_trace: Option<Box<super::WaitTrace>>,
    /// A stateless run needed more memory than the base image has free. This is only a hint for preparing later forks.
    #[prost(bool, tag = "16")]
    pub is_large: bool,
    /// The worker disposes of top-level `using` declarations. Workers up to 0.4.0 treat them as `const`.
    #[prost(bool, tag = "17")]
    pub supports_top_level_using: bool,
    /// Whether the run read a clock or random numbers. Workers up to 0.4.0 do not report this.
    #[prost(bool, optional, tag = "18")]
    pub read_clock_or_random: Option<bool>,
    /// The worker understands [`Run::python_source`]. Workers up to 0.4.0 evaluate an empty script instead.
    #[prost(bool, tag = "19")]
    pub supports_python: bool,
    /// This run loaded the Python interpreter, because its heap had none.
    #[prost(bool, tag = "20")]
    pub has_loaded_python: bool,
    /// The revision of the Python glue in this heap. It is 0 in the glue and the workers up to 0.5.0.
    #[prost(uint32, tag = "21")]
    pub python_glue_revision: u32,
    /// The heap has enough garbage for a [`Collect`] before the next run.
    #[prost(bool, tag = "23")]
    pub is_collection_due: bool,
    /// The loaded packages whose random state is in the heap, so that copies of the heap generate the same ids.
    #[prost(string, repeated, tag = "22")]
    pub random_state_packages: Vec<String>,
}

/// A global variable and a summary of its value.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Global {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// A prefix of the rendered value.
    #[prost(string, tag = "2")]
    pub text: String,
    /// The length of the whole text, in bytes.
    #[prost(uint64, tag = "3")]
    pub text_bytes: u64,
    /// A hash of the whole text.
    #[prost(bytes = "vec", tag = "4")]
    pub hash: Vec<u8>,
    /// The text that follows the prefix, as far as the worker's size budget allows.
    #[prost(string, tag = "5")]
    pub rest: String,
    /// For [`RunAction::HashedGlobals`], a hash of what the value refers to. Empty if that is too large.
    #[prost(string, tag = "6")]
    pub contents_hash: String,
    /// What `contents_hash` leaves out, such as `a generator`. Both are empty if the heap's code cannot hash values.
    #[prost(string, tag = "7")]
    pub unhashed: String,
}

/// Which kind of failure a [`ScriptError`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ErrorKind {
    /// The script threw, or left a rejection unhandled.
    Thrown = 0,
    /// The code cannot be parsed.
    Syntax = 1,
    /// The result is a pending promise that nothing can settle.
    NeverSettles = 2,
    /// An uncaught stack overflow.
    StackOverflow = 3,
    /// An uncaught failure to allocate an ArrayBuffer within the limit.
    ArrayBufferLimit = 4,
    /// The result exceeds [`Limits::result_bytes`] and cannot be truncated.
    ResultLimit = 5,
    /// The code imports an unavailable module.
    ModulesUnsupported = 6,
    /// Rendering the result threw.
    ResultUnrenderable = 7,
}

/// A script error, with positions in the user's original source.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ScriptError {
    /// The [`ErrorKind`].
    #[prost(enumeration = "ErrorKind", tag = "1")]
    pub kind: i32,
    /// The error's `name`, or `Error` if the thrown value is not an error.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The error's `message`, or the thrown value as text.
    #[prost(string, tag = "3")]
    pub message: String,
    /// The stack, if there is one.
    #[prost(string, tag = "4")]
    pub stack: String,
    /// The line, starting at 1, or 0 if unknown.
    #[prost(uint32, tag = "5")]
    pub line: u32,
    /// The column, starting at 1, or 0 if unknown.
    #[prost(uint32, tag = "6")]
    pub column: u32,
    /// A remedy that depends on the heap, or an empty string.
    #[prost(string, tag = "7")]
    pub hint: String,
}

/// Asks a session's fork for a full collection. It replies with an empty [`Done`], and then waits for its [`Run`].
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Collect {
    /// Replaces the real clocks, as in a run.
    #[prost(message, optional, tag = "1")]
    pub virtual_clock: Option<VirtualClock>,
}

/// Garbage collection has started. The time from here on is not charged to the code.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Collecting {}

/// The reason why a worker exits during a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum FatalKind {
    /// V8 or the worker hit an unrecoverable error.
    Internal = 0,
    /// The JavaScript heap exceeded [`Limits::heap_bytes`].
    HeapLimit = 1,
    /// The address space is exhausted, or the kernel refused to allocate memory.
    OutOfMemory = 2,
    /// The Python interpreter could not be loaded, or cannot continue.
    Interpreter = 3,
}

/// The last frame of a worker that cannot continue.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Fatal {
    /// The [`FatalKind`].
    #[prost(enumeration = "FatalKind", tag = "1")]
    pub kind: i32,
    /// V8's message, for the log and the response.
    #[prost(string, tag = "2")]
    pub message: String,
    /// Set only in reply to the node's request at the run's deadline.
    #[prost(message, optional, boxed, tag = "3")]
    pub timeout: Option<Box<TimeoutReport>>,
}

/// What a run was doing at its deadline. The node requests it by sending `SIGSEGV`, and only to a
/// process that handles this signal. A worker that is inside a long native call cannot reply.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TimeoutReport {
    /// What the run was waiting for, such as `fetch (GET example.com)`. Empty if it was executing code.
    #[prost(string, tag = "1")]
    pub waiting_for: String,
    /// The frames of the user's code, innermost first, one `    at …` line each. Empty if no code was running.
    #[prost(string, tag = "2")]
    pub stack: String,
    /// The line of the innermost frame in the submitted code, starting at 1, or 0 if there is none.
    #[prost(uint32, tag = "3")]
    pub line: u32,
    /// The column of that frame, starting at 1, or 0 if there is none.
    #[prost(uint32, tag = "4")]
    pub column: u32,
}
