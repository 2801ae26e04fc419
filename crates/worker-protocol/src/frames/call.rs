//! Frames for asynchronous host calls, which the node performs on behalf of the code.
//!
//! A worker cannot reach anything by itself. Each call names an operation. Long bodies are sent in chunks, and each
//! chunk only after the receiver has requested it. As a result, neither side buffers more than it requested, and
//! neither has to stop reading while it sends.

/// The kind of a host call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Operation {
    /// An operation that this build does not know.
    Unknown = 0,
    /// One HTTP request. Redirects are not followed.
    Fetch = 1,
    /// A WebSocket.
    WebSocket = 2,
    /// A wait for a signal by a durable program.
    Signal = 3,
    /// A call to a tool of another MCP server, or a search among those tools.
    Tool = 4,
    /// A command that runs in a sandbox on the node.
    Command = 5,
    // Do not reuse 6: the engine of 0.3.0 has an operation with that number.
    /// One run's use of a TCP connection, which may outlive it.
    Tcp = 7,
}

/// Starts a host call.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Call {
    /// The call's id within the run.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The [`Operation`].
    #[prost(enumeration = "Operation", tag = "2")]
    pub operation: i32,
    /// The request as JSON. Its fields depend on the operation.
    #[prost(string, tag = "3")]
    pub request: String,
    /// The request body, if it is short.
    #[prost(bytes = "vec", optional, tag = "4")]
    pub body: Option<Vec<u8>>,
    /// The request body follows in chunks, as the node requests them.
    #[prost(bool, tag = "5")]
    pub sends_pieces: bool,
    /// The [`super::Origin`].
    #[prost(enumeration = "super::Origin", tag = "6")]
    pub origin: i32,
}

/// The response to a host call.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Answer {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The response as JSON. On failure it has only an `error` field.
    #[prost(string, tag = "2")]
    pub reply: String,
    /// The part of the response body that was available immediately.
    #[prost(message, optional, tag = "3")]
    pub piece: Option<BodyChunk>,
}

/// A chunk of a request or response body, sent in reply to a [`ChunkRequest`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct BodyChunk {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The chunk's bytes.
    #[prost(bytes = "vec", tag = "2")]
    pub bytes: Vec<u8>,
    /// Whether the bytes are UTF-8 text.
    #[prost(bool, tag = "3")]
    pub is_text: bool,
    /// Set on the last chunk: the outcome as JSON, or `{}` on success.
    #[prost(string, optional, tag = "4")]
    pub end: Option<String>,
    /// The [`super::Origin`] of a message that the code writes to a connection.
    #[prost(enumeration = "super::Origin", tag = "5")]
    pub origin: i32,
}

/// Requests the next chunk.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ChunkRequest {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
}

/// Tells the node that the code no longer needs a call.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Close {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The code did not get the response that it waited for, even if the node has already sent it.
    #[prost(bool, tag = "2")]
    pub is_aborted: bool,
}

/// Tells the node that a call has lost a race against a timer. The call continues.
#[derive(Clone, PartialEq, prost::Message)]
pub struct AbandonedCall {
    /// The [`Call::id`].
    #[prost(uint32, tag = "1")]
    pub id: u32,
}

/// The run is idle until the node sends a frame.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RunIdle {}

/// The run is no longer idle, although the node has sent nothing.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RunActive {}
