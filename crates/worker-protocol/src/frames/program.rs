//! Frames for durable programs: runs that can pause. A paused process waits like a session process, and a fork of it
//! resumes the program. The execution between two pauses is a *slice*.

/// The parameters of one slice of a durable program.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SliceSettings {
    /// The program pauses instead of waiting for at least this long.
    #[prost(uint64, tag = "1")]
    pub park_ms: u64,
    /// Maximum size of a request body that is sent inline with its call.
    #[prost(uint32, tag = "2")]
    pub request_bytes_max: u32,
    /// The program holds a session lock. `setTimeout` keeps the lock, and any `sleep` releases it.
    #[prost(bool, tag = "3")]
    pub has_turn: bool,
    /// The process is still needed after the program ends.
    #[prost(bool, tag = "4")]
    pub is_end_kept: bool,
    /// Resume the paused program instead of evaluating code.
    #[prost(bool, tag = "5")]
    pub resumes: bool,
    /// A lower bound for the current time, in milliseconds since 1970, even if the system clock is behind.
    #[prost(uint64, tag = "6")]
    pub woken_ms: u64,
    /// The messages that arrived during the pause, oldest first.
    #[prost(message, repeated, tag = "7")]
    pub mail: Vec<TimedFrame>,
}

/// A timestamped message from the node.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TimedFrame {
    /// The time of the event, in milliseconds since 1970. Timers that were due earlier fire first.
    #[prost(uint64, tag = "1")]
    pub time_ms: u64,
    /// The message.
    #[prost(message, required, tag = "2")]
    pub word: super::ToWorker,
}

/// Reports that a slice has ended but the program has not.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Paused {
    /// The program has only a long wait ahead and no open network calls.
    #[prost(bool, tag = "1")]
    pub is_idle: bool,
    /// When the next timer is due, in milliseconds since 1970.
    #[prost(uint64, optional, tag = "2")]
    pub timer_ms: Option<u64>,
    /// The program's result is ready and is included in this frame.
    #[prost(bool, tag = "3")]
    pub has_result: bool,
    /// Open signal calls that must get no further signal. A signal that one of them has already got is still delivered.
    /// A node of 0.2.0 ignores this field, and the worker closes these calls when it resumes.
    #[prost(uint32, repeated, tag = "4")]
    pub withdrawn_signals: Vec<u32>,
    /// The program could make progress without a timer or a further frame. The node needs this to park a program that
    /// is not idle only because of calls that wait for approval.
    #[prost(bool, tag = "5")]
    pub has_local_work: bool,
    // Do not reuse 6: the engine of 0.7.0 sets a field with that number.
}

/// Asks the program to pause as soon as none of its code is running, because a call is waiting for a checkpoint.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Pause {}

/// Cancels the program by rejecting everything that it is waiting for.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Cancel {}

/// The task is cancelled, and [`Cancel`] follows once the calls in flight have their responses.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CancelNotice {}

/// Which code of a durable program makes a call. In a cancelled task, only clean-up may have side effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Origin {
    /// The run is no durable program, or its engine is that of 0.7.0 or earlier.
    Unknown = 0,
    /// The worker has not looked. The node answers a blocking call with the error `origin_needed` if it has to know.
    Unexamined = 1,
    /// Any code but clean-up.
    Ordinary = 2,
    /// A `finally`, the disposal of a `using`, the exit of a `with`, or what they call.
    Cleanup = 3,
}

/// The parts of a slice's timeline that only the worker knows.
#[derive(Clone, PartialEq, prost::Message)]
pub struct WaitTrace {
    /// The host calls that started.
    #[prost(message, repeated, tag = "1")]
    pub calls: Vec<CallSite>,
    /// The sleeps that started.
    #[prost(message, repeated, tag = "2")]
    pub sleeps: Vec<SleepStart>,
    /// The sleeps that ended, including those of earlier slices.
    #[prost(message, repeated, tag = "3")]
    pub wakes: Vec<SleepEnd>,
}

/// The origin of a host call.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CallSite {
    /// The call's id.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The line in the submitted code, or 0 if it is unknown.
    #[prost(uint32, tag = "2")]
    pub line: u32,
}

/// The start of a `sleep`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SleepStart {
    /// The id of the sleep's timer.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The line in the submitted code, or 0 if it is unknown.
    #[prost(uint32, tag = "2")]
    pub line: u32,
    /// The start, in milliseconds since 1970.
    #[prost(uint64, tag = "3")]
    pub started_ms: u64,
    /// The requested duration.
    #[prost(uint64, tag = "4")]
    pub duration_ms: u64,
}

/// The end of a `sleep`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SleepEnd {
    /// The [`SleepStart::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The end, in milliseconds since 1970.
    #[prost(uint64, tag = "2")]
    pub ended_ms: u64,
    /// The sleep was aborted or its task was cancelled.
    #[prost(bool, tag = "3")]
    pub is_aborted: bool,
}
