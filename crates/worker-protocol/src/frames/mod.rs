//! The protocol messages, grouped into one file per subject. Field numbers must never change.

mod call;
mod console;
mod probe;
mod program;
mod question;
mod run;
mod start;

pub use call::*;
pub use console::*;
pub use probe::*;
pub use program::*;
pub use question::*;
pub use run::*;
pub use start::*;

/// A message from the node to a worker.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ToWorker {
    /// The frame, or `None` if this build does not know its type.
    #[prost(
        oneof = "to_worker::Frame",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12"
    )]
    pub frame: Option<to_worker::Frame>,
}

/// The frames in [`ToWorker`].
pub mod to_worker {
    /// One frame.
    #[derive(Clone, PartialEq, prost::Oneof)]
    #[expect(
        clippy::large_enum_variant,
        reason = "boxing `Run` would add an allocation to every run"
    )]
    pub enum Frame {
        /// Evaluate code.
        #[prost(message, tag = "1")]
        Run(super::Run),
        /// Test a sandbox layer by attempting an operation that it forbids.
        #[prost(message, tag = "2")]
        Probe(super::Probe),
        /// The first message to a zygote.
        #[prost(message, tag = "3")]
        Start(super::Start),
        /// Wait for orders without running anything.
        #[prost(message, tag = "4")]
        Rest(super::Rest),
        /// The response to a host call.
        #[prost(message, tag = "5")]
        Answer(super::Answer),
        /// A chunk of a response body.
        #[prost(message, tag = "6")]
        Piece(super::BodyChunk),
        /// Requests the next chunk of a call's request body.
        #[prost(message, tag = "7")]
        Want(super::ChunkRequest),
        /// The response to the blocking call that the code is waiting for.
        #[prost(message, tag = "8")]
        Told(super::BlockingReply),
        /// Asks a durable program to pause.
        #[prost(message, tag = "9")]
        Pause(super::Pause),
        /// Cancels a durable program.
        #[prost(message, tag = "10")]
        Cancel(super::Cancel),
        /// Collects garbage ahead of a session's next run.
        #[prost(message, tag = "11")]
        Collect(super::Collect),
        /// Announces the cancellation of a durable program.
        #[prost(message, tag = "12")]
        CancelNotice(super::CancelNotice),
    }
}

/// A message from a worker to the node.
#[derive(Clone, PartialEq, prost::Message)]
pub struct FromWorker {
    /// The frame, or `None` if this build does not know its type.
    #[prost(
        oneof = "from_worker::Frame",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17"
    )]
    pub frame: Option<from_worker::Frame>,
}

/// The frames in [`FromWorker`].
pub mod from_worker {
    /// One frame.
    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum Frame {
        /// The zygote has warmed up.
        #[prost(message, tag = "1")]
        ZygoteReady(super::ZygoteReady),
        /// A zygote could not start, or could not fork.
        #[prost(message, tag = "2")]
        ZygoteFailed(super::ZygoteFailed),
        /// A forked child has received its channel and is waiting for its first frame.
        #[prost(message, tag = "3")]
        ChildReady(super::ChildReady),
        /// Console output.
        #[prost(message, tag = "4")]
        Console(super::Console),
        /// The run has finished.
        #[prost(message, tag = "5")]
        Done(super::Done),
        /// The run cannot continue. The process exits after this frame.
        #[prost(message, tag = "6")]
        Fatal(super::Fatal),
        /// The result of a probe that the process survived.
        #[prost(message, tag = "7")]
        ProbeDone(super::ProbeDone),
        /// The process is waiting for orders and no longer writes to its memory.
        #[prost(message, tag = "8")]
        Resting(super::Resting),
        /// The code has finished, and the worker is collecting garbage before it reports the result.
        #[prost(message, tag = "9")]
        Collecting(super::Collecting),
        /// The code makes an asynchronous host call.
        #[prost(message, tag = "10")]
        Call(super::Call),
        /// A chunk of a request body.
        #[prost(message, tag = "11")]
        Piece(super::BodyChunk),
        /// Requests the next chunk of a response body.
        #[prost(message, tag = "12")]
        Want(super::ChunkRequest),
        /// The code has abandoned or finished with a call.
        #[prost(message, tag = "13")]
        Close(super::Close),
        /// The run is idle until the node sends a frame.
        #[prost(message, tag = "14")]
        Waits(super::RunIdle),
        /// The run is no longer idle.
        #[prost(message, tag = "15")]
        GoesOn(super::RunActive),
        /// The code makes a blocking call.
        #[prost(message, tag = "16")]
        Question(super::BlockingCall),
        /// Nothing waits for a call any more.
        #[prost(message, tag = "17")]
        Abandoned(super::AbandonedCall),
    }
}
