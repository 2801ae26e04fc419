//! What code asks of its node, and what the node answers.
//!
//! A worker has no right of its own to reach anything. A call names an operation; what is long comes in pieces, and each
//! piece is sent only when the other side has asked for it. So neither side holds more than it asked for, and neither has
//! to stop listening while it sends.

/// What a call is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Operation {
    /// One that this build does not know.
    Unknown = 0,
    /// One HTTP request, without following where its response may lead.
    Fetch = 1,
    /// A WebSocket.
    WebSocket = 2,
    /// A signal that a program waits for.
    Signal = 3,
}

/// Code asks for something.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Call {
    /// The run's number for it.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The [`Operation`].
    #[prost(enumeration = "Operation", tag = "2")]
    pub operation: i32,
    /// What is asked for, as JSON; its fields depend on the operation.
    #[prost(string, tag = "3")]
    pub request: String,
    /// What goes with it, when it is short.
    #[prost(bytes = "vec", optional, tag = "4")]
    pub body: Option<Vec<u8>>,
    /// What goes with it comes in pieces that the node asks for.
    #[prost(bool, tag = "5")]
    pub sends_pieces: bool,
}

/// What came of a call.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Answer {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// As JSON. Its field `error` tells why there is nothing else.
    #[prost(string, tag = "2")]
    pub reply: String,
    /// What was there at once of what comes with it.
    #[prost(message, optional, tag = "3")]
    pub piece: Option<Piece>,
}

/// A part of what goes with a call, in either direction. It was asked for by a [`Want`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Piece {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// Its bytes.
    #[prost(bytes = "vec", tag = "2")]
    pub bytes: Vec<u8>,
    /// They are a text, in UTF-8.
    #[prost(bool, tag = "3")]
    pub is_text: bool,
    /// It is the last one: how it ended, as JSON; `{}` for well.
    #[prost(string, optional, tag = "4")]
    pub end: Option<String>,
}

/// The next piece may come.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Want {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
}

/// Code needs no more of a call.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Close {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
}

/// The run has nothing to do until the node says something.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Waits {}

/// It has something to do again, though the node has said nothing.
#[derive(Clone, PartialEq, prost::Message)]
pub struct GoesOn {}
