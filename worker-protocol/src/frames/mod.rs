//! The messages, one file a family. Field numbers are for ever.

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

/// What a node sends.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ToWorker {
    /// The frame; `None` is one that this build does not know.
    #[prost(oneof = "to_worker::Frame", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10")]
    pub frame: Option<to_worker::Frame>,
}

/// The frames in [`ToWorker`].
pub mod to_worker {
    /// One frame.
    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum Frame {
        /// Evaluate code.
        #[prost(message, tag = "1")]
        Run(super::Run),
        /// Prove one layer of the sandbox by trying what it forbids.
        #[prost(message, tag = "2")]
        Probe(super::Probe),
        /// The first message to a zygote.
        #[prost(message, tag = "3")]
        Start(super::Start),
        /// Run nothing and wait.
        #[prost(message, tag = "4")]
        Rest(super::Rest),
        /// What came of a call of the code.
        #[prost(message, tag = "5")]
        Answer(super::Answer),
        /// A part of what comes with an answer.
        #[prost(message, tag = "6")]
        Piece(super::Piece),
        /// The next part of what goes with a call may come.
        #[prost(message, tag = "7")]
        Want(super::Want),
        /// The answer to the question that the code waits for.
        #[prost(message, tag = "8")]
        Told(super::Told),
        /// A program is to pause.
        #[prost(message, tag = "9")]
        Pause(super::Pause),
        /// A program is cancelled.
        #[prost(message, tag = "10")]
        Cancel(super::Cancel),
    }
}

/// What a worker sends.
#[derive(Clone, PartialEq, prost::Message)]
pub struct FromWorker {
    /// The frame; `None` is one that this build does not know.
    #[prost(
        oneof = "from_worker::Frame",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16"
    )]
    pub frame: Option<from_worker::Frame>,
}

/// The frames in [`FromWorker`].
pub mod from_worker {
    /// One frame.
    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum Frame {
        /// A zygote is warm.
        #[prost(message, tag = "1")]
        ZygoteReady(super::ZygoteReady),
        /// A zygote could not start, or could not fork.
        #[prost(message, tag = "2")]
        ZygoteFailed(super::ZygoteFailed),
        /// A forked child took its channel and waits for its frame.
        #[prost(message, tag = "3")]
        ChildReady(super::ChildReady),
        /// Lines of the console.
        #[prost(message, tag = "4")]
        Console(super::Console),
        /// The run's end.
        #[prost(message, tag = "5")]
        Done(super::Done),
        /// The run can't go on; the process ends after this frame.
        #[prost(message, tag = "6")]
        Fatal(super::Fatal),
        /// What a probe came to, when the process lived to tell.
        #[prost(message, tag = "7")]
        ProbeDone(super::ProbeDone),
        /// The process waits for orders and writes no memory any more.
        #[prost(message, tag = "8")]
        Resting(super::Resting),
        /// The code has run, and the garbage is collected before the run's end is told.
        #[prost(message, tag = "9")]
        Collecting(super::Collecting),
        /// Code asks the node for something.
        #[prost(message, tag = "10")]
        Call(super::Call),
        /// A part of what goes with a call.
        #[prost(message, tag = "11")]
        Piece(super::Piece),
        /// The next part of what comes with an answer may come.
        #[prost(message, tag = "12")]
        Want(super::Want),
        /// Code needs no more of a call.
        #[prost(message, tag = "13")]
        Close(super::Close),
        /// The run has nothing to do until the node says something.
        #[prost(message, tag = "14")]
        Waits(super::Waits),
        /// It has something to do again.
        #[prost(message, tag = "15")]
        GoesOn(super::GoesOn),
        /// Code asks, and stands still.
        #[prost(message, tag = "16")]
        Question(super::Question),
    }
}
