//! The wire protocol between a node and its workers.
//!
//! A frame is a 32-bit little-endian length followed by one protobuf message: [`ToWorker`] in one direction,
//! [`FromWorker`] in the other. Nodes talk to workers built by older releases, so a field never changes its number or
//! meaning, numbers are never reused, and readers skip unknown fields.
//!
//! A worker's file descriptors are also part of the protocol: see [`fd`].

mod codec;
mod entry;
mod frames;
mod handoff;

pub use codec::{FRAME_BYTES_MAX, FrameError, decode, encode, frame_length};
pub use entry::{STEP_BYTES, Step, StepKind};
pub use frames::*;
pub use handoff::{
    HANDOFF_BYTES, Handoff, ORDER_TO_CONTINUE, ORDER_TO_FORK, PAGE_RUNS_MAX, PageRun, Role,
};

/// The protocol version. A worker reports its version in [`ZygoteReady`], and a node rejects a worker whose version is
/// newer than its own.
pub const PROTOCOL_VERSION: u32 = 1;

/// The file descriptors of a worker.
///
/// Every worker process is forked from a process that waits, always in the same routine, for an order to fork. The
/// child learns its role from a [`Handoff`] message on its parent's hand-off socket and from the attached descriptors.
pub mod fd {
    /// The channel (`SOCK_STREAM`): frames in both directions.
    pub const CHANNEL: i32 = 3;
    /// The hand-off socket (`SOCK_SEQPACKET`). Each child reads one message from it: a [`Handoff`](super::Handoff) with
    /// the descriptors for its role. The waiting parent does not read it.
    pub const HANDOFF: i32 = 4;
    /// The order socket (`SOCK_SEQPACKET`). Each one-byte message from the node requests one fork. A one-byte message
    /// in the other direction is the `errno` of a failed fork.
    pub const ORDERS: i32 = 5;
    /// The image file. It is open only while the worker enters the image.
    pub const IMAGE: i32 = 6;
}

pub mod layout;
