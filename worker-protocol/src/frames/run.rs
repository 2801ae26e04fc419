//! Code that runs, and its end.

/// The language of a run's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Language {
    /// JavaScript; code that is none is tried as TypeScript.
    Auto = 0,
    /// JavaScript.
    JavaScript = 1,
    /// TypeScript: types are removed before the run.
    TypeScript = 2,
}

/// What is asked of a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Ask {
    /// To evaluate the code.
    Run = 0,
    /// What it has by name. Nothing runs.
    Globals = 1,
}

/// What to do, and the bounds to keep.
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
    /// The run's bounds; the wall clock is kept by the node.
    #[prost(message, optional, tag = "6")]
    pub limits: Option<Limits>,
    /// A clock that depends on nothing but how often it is read; `None` is the real one.
    #[prost(message, optional, tag = "7")]
    pub virtual_clock: Option<VirtualClock>,
    /// The [`Ask`]. Older workers read a boolean here, which has the same bytes.
    #[prost(enumeration = "Ask", tag = "8")]
    pub ask: i32,
    /// Does not collect garbage after the run, however much there is.
    #[prost(bool, tag = "9")]
    pub keep_garbage: bool,
    /// The secrets that the code may use: it finds a placeholder for each in `process.env`.
    #[prost(string, repeated, tag = "10")]
    pub secret_names: Vec<String>,
    /// What the node does for files; an older one does nothing.
    #[prost(message, optional, tag = "11")]
    pub files: Option<super::FileTerms>,
    /// It may pause.
    #[prost(message, optional, boxed, tag = "12")]
    pub program: Option<Box<super::ProgramTerms>>,
}

impl Run {
    /// Whether the process of a line is of use when it has said this.
    pub fn keeps(&self, done: &Done) -> bool {
        done.paused.is_some() || self.program.as_ref().is_none_or(|it| it.is_end_kept)
    }
}

/// Clocks that go on by one step with each reading, so that two runs of the same code read the same.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct VirtualClock {
    /// The wall clock's first reading, in nanoseconds since 1970.
    #[prost(int64, tag = "1")]
    pub realtime_ns: i64,
    /// From one reading to the next, in nanoseconds.
    #[prost(int64, tag = "2")]
    pub step_ns: i64,
}

/// A run's bounds inside the worker.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Limits {
    /// The JavaScript heap.
    #[prost(uint64, tag = "1")]
    pub heap_bytes: u64,
    /// All ArrayBuffers together.
    #[prost(uint64, tag = "2")]
    pub array_buffer_bytes: u64,
    /// The stack of JavaScript calls.
    #[prost(uint64, tag = "3")]
    pub stack_bytes: u64,
    /// The rendered result: `result_json` and `result_text` each.
    #[prost(uint64, tag = "4")]
    pub result_bytes: u64,
    /// The wall clock, in milliseconds, which the node keeps: how long the run may wait for what it need not wait for.
    /// 0 is unknown.
    #[prost(uint64, tag = "5")]
    pub timeout_ms: u64,
    /// How large each half of V8's young generation may become; a session's process collects garbage after that. 0 keeps
    /// it small. The old generation need not be collected in a run below eight times as much.
    #[prost(uint64, tag = "6")]
    pub young_bytes: u64,
}

/// The end of a run that the worker lived to report.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Done {
    /// The value as JSON, when it has one.
    #[prost(string, optional, tag = "1")]
    pub result_json: Option<String>,
    /// What a console would print for the value.
    #[prost(string, tag = "2")]
    pub result_text: String,
    /// The error that ended the script; a run without one succeeded.
    #[prost(message, optional, tag = "3")]
    pub error: Option<ScriptError>,
    /// What the caller should know though the run succeeded.
    #[prost(string, repeated, tag = "4")]
    pub warnings: Vec<String>,
    /// `result_json` is missing or `result_text` is cut because of [`Limits::result_bytes`].
    #[prost(bool, tag = "5")]
    pub result_truncated: bool,
    /// The length of `result_text` before it was cut.
    #[prost(uint64, tag = "6")]
    pub result_text_bytes: u64,
    /// What the world has by name, when that was asked.
    #[prost(message, repeated, tag = "7")]
    pub globals: Vec<Global>,
    /// It was asked, and understood: an older worker does not know the question.
    #[prost(bool, tag = "8")]
    pub globals_told: bool,
    /// Files and pictures; most runs have none.
    #[prost(message, optional, boxed, tag = "9")]
    pub handed: Option<Box<super::Handed>>,
    /// It is a program that has not ended.
    #[prost(message, optional, boxed, tag = "10")]
    pub paused: Option<Box<super::Paused>>,
}

/// A name of a world, and what stands behind it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Global {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The beginning of its value's text.
    #[prost(string, tag = "2")]
    pub text: String,
    /// The length of the whole text, in bytes.
    #[prost(uint64, tag = "3")]
    pub text_bytes: u64,
    /// A hash of the whole text.
    #[prost(bytes = "vec", tag = "4")]
    pub hash: Vec<u8>,
}

/// Which kind of failure a [`ScriptError`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ErrorKind {
    /// The script threw, or left a rejection unhandled.
    Thrown = 0,
    /// The code can't be parsed.
    Syntax = 1,
    /// The result is pending and nothing is left that could settle it.
    NeverSettles = 2,
    /// An uncaught stack overflow.
    StackOverflow = 3,
    /// An uncaught failure to allocate an ArrayBuffer within the limit.
    ArrayBufferLimit = 4,
    /// The result is over [`Limits::result_bytes`] and can't be cut.
    ResultLimit = 5,
    /// The code imports a module that is not there.
    ModulesUnsupported = 6,
    /// Rendering the result threw.
    ResultUnrenderable = 7,
}

/// An error of the script, with positions in the user's own source.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ScriptError {
    /// The [`ErrorKind`].
    #[prost(enumeration = "ErrorKind", tag = "1")]
    pub kind: i32,
    /// The error's `name`, or `Error` for a thrown value that is none.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The error's `message`, or the thrown value as text.
    #[prost(string, tag = "3")]
    pub message: String,
    /// The stack, if there is one.
    #[prost(string, tag = "4")]
    pub stack: String,
    /// The line, from 1; 0 is unknown.
    #[prost(uint32, tag = "5")]
    pub line: u32,
    /// The column, from 1; 0 is unknown.
    #[prost(uint32, tag = "6")]
    pub column: u32,
}

/// The time from here on is none that the code takes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Collecting {}

/// Why a worker ends in the middle of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum FatalKind {
    /// V8 or the worker met a state that it can't go on from.
    Internal = 0,
    /// The JavaScript heap is over [`Limits::heap_bytes`].
    HeapLimit = 1,
    /// The address space or the kernel gave no more memory.
    OutOfMemory = 2,
}

/// The last frame of a worker that can't go on.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Fatal {
    /// The [`FatalKind`].
    #[prost(enumeration = "FatalKind", tag = "1")]
    pub kind: i32,
    /// V8's words, for the log and the answer.
    #[prost(string, tag = "2")]
    pub message: String,
}
