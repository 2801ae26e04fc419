//! Clients for the language model protocols that coding agents use.
//!
//! [`Models`] resolves a name to a [`Model`] and calls it with a provider-neutral conversation. Keys stay inside this
//! crate: they are read from the environment at startup, and are sent only to their provider.
//!
//! * `conversation`: the messages, which callers store; `error`: the failures.
//! * `provider`, `headers`: keys and addresses; `model`: names, limits and prices.
//! * `client`: calls and their retries; `transport`: one HTTP exchange; `failure`: the meaning of a provider's error.
//! * `protocol`: the request encoder and stream decoder of each protocol.
//! * `metrics`: metrics and spans.

mod client;
mod conversation;
mod error;
mod failure;
mod headers;
mod metrics;
mod model;
mod protocol;
mod provider;
mod surrogates;
#[cfg(test)]
mod tests;
mod transport;

pub use client::{Models, StartError};
pub use conversation::{
    AssistantMessage, Delta, Image, Message, NativeTurn, RawJson, Reply, Request, StopReason,
    ToolCall, ToolResult, ToolSpec, Usage,
};
pub use error::ModelError;
pub use model::Model;

/// Receives the progress of a model call.
pub type OnDelta<'a> = dyn FnMut(Delta<'_>) + Send + 'a;
