//! The operations that scripts can ask the node to perform. Each implements [`HostCall`].
//!
//! A durable program checkpoints before every call that is not provably safe, and never repeats such a call unless a
//! rule or a person allows it. Limits, accounting and cancellation are common to all operations; see `calls`.

mod approval;
mod fetch;
mod other;
mod provided;

use common::config::{Effects, OnUnknown};
use futures::future::BoxFuture;
use serde_json::Value;
use worker_protocol::{Answer, Operation};

pub use self::approval::FETCH_TOOL;
pub use self::fetch::{ReplyHead, is_fetch_outcome};
use self::provided::NotConfigured;
pub use self::provided::Operations;
use crate::policy::Policy;
use crate::{CallContext, CallLogEntry, Egress, Exchange};

/// Maximum length of [`Effect::what`].
const DESCRIPTION_CHARS_MAX: usize = 256;

/// One kind of host call. `request` is always the script's JSON request, which may be malformed.
pub trait HostCall: Send + Sync {
    /// The side effects that the call may have. Returns `None` only if the call is known to be safe to repeat.
    fn effect(&self, policy: &Policy, request: &str) -> Option<Effect>;

    /// Returns what a person must approve before the call is sent, or `None` if the call needs no approval.
    fn approval(&self, _policy: &Policy, _request: &str, _body: &[u8]) -> Option<ApprovalSubject> {
        None
    }

    /// Names the call's target in its log entry, for a call that is queued and may never start.
    fn record_target(&self, _request: &str, _entry: &CallLogEntry) {}

    /// Performs the call. The reply or failure goes to the script through the exchange.
    fn start<'a>(&'a self, call: StartedCall<'a>) -> BoxFuture<'a, ()>;

    /// Answers a blocking call, which must have no side effects. The default reply is an empty object.
    fn describe<'a>(&'a self, _request: &'a str) -> BoxFuture<'a, Value> {
        Box::pin(async { serde_json::json!({}) })
    }

    /// Judges the answer to a repeat of a call whose first answer was lost. The original is `age_ms` old.
    fn recover(&self, _repeat: &Answer, _age_ms: u64) -> Verdict {
        Verdict::Inconclusive
    }

    /// Converts an outcome that a person has looked up into the reply and body for the script.
    fn supplied_reply(&self, _outcome: &Value) -> Option<(Value, Vec<u8>)> {
        None
    }
}

/// Returns the implementation of an operation that is not in a run's [`Operations`].
fn built_in(operation: i32) -> &'static dyn HostCall {
    match Operation::try_from(operation).unwrap_or(Operation::Unknown) {
        Operation::Fetch => &fetch::Fetch,
        Operation::WebSocket => &other::WebSocket,
        Operation::Signal => &other::Signal,
        Operation::Tool => &NotConfigured(
            "this node has no MCP servers; start it with --mcp-servers, or declare a client's tool in this request's `tools`",
        ),
        Operation::Command => {
            &NotConfigured("commands are disabled on this node; start it with --allow-commands")
        }
        Operation::Tcp => &NotConfigured(
            "this node allows no TCP connections; start it with --allow-net tcp://HOST:PORT",
        ),
        Operation::Unknown => &other::Unsupported,
    }
}

/// How a call exchanges data with the script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallShape {
    /// A request and a response, each with a body. A durable program can store both.
    Request,
    /// Messages in both directions until one side closes. The call cannot move to another node.
    Connection,
    /// A single answer without a body.
    Answer,
}

impl CallShape {
    /// The shape of an operation, given its number on the wire.
    pub fn of(operation: i32) -> Self {
        match Operation::try_from(operation).unwrap_or(Operation::Unknown) {
            Operation::Fetch | Operation::Tool | Operation::Command => Self::Request,
            Operation::WebSocket | Operation::Tcp => Self::Connection,
            Operation::Signal | Operation::Unknown => Self::Answer,
        }
    }
}

/// A call as an approver sees it. The node derives it from the request that it will send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApprovalSubject {
    /// What is called, such as `github.delete_repository`.
    pub tool: String,
    /// The arguments of the call, as JSON.
    pub arguments: String,
}

/// A call that has passed the limits and may be sent.
pub struct StartedCall<'a> {
    /// The node's egress state.
    pub egress: &'a Egress,
    /// The run that makes the call.
    pub context: &'a CallContext,
    /// The script's request.
    pub request: &'a str,
    /// The channels from and to the script.
    pub exchange: Exchange,
    /// The call's entry in the run's call log.
    pub entry: &'a CallLogEntry,
}

/// A call that may have side effects.
#[derive(Debug)]
pub struct Effect {
    /// A description for a person. For `fetch`: the method and the URL without its query.
    pub what: String,
    /// The method allows the host to receive the request twice (RFC 9110, 9.2.2).
    pub is_idempotent: bool,
    /// False if this node will not send the call: the network rules deny it, or it is malformed.
    pub is_allowed: bool,
    /// The operator's rule for repeating the call.
    pub rule: Effects,
}

impl Effect {
    /// A call that may be sent, and that only a person may repeat.
    pub fn unrepeatable(what: &str) -> Self {
        Self {
            what: what.chars().take(DESCRIPTION_CHARS_MAX).collect(),
            is_idempotent: false,
            is_allowed: true,
            rule: Effects::default(),
        }
    }

    /// What happens if the call's outcome is unknown and no idempotency key protects a repeat.
    pub fn on_unknown(&self) -> OnUnknown {
        self.rule.unknown.unwrap_or(match self.is_idempotent {
            true => OnUnknown::Again,
            false => OnUnknown::Ask,
        })
    }
}

/// What the response to a repeat with an idempotency key says about the original request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The response is the outcome.
    Outcome,
    /// The host is unavailable, or still processing the original.
    RetryLater,
    /// A 5xx that may be stored under the key or may be transient.
    ServerError,
    /// The host refused the repeat, for example because a token has expired since.
    Inconclusive,
}

#[cfg(test)]
mod tests {
    use common::config::NetConfig;

    use super::*;
    use crate::Egress;

    fn classify(operation: i32, request: &str) -> Option<Effect> {
        let egress = Egress::new(&NetConfig::default()).expect("the default rules are valid");
        let policy = egress
            .policy(std::iter::empty())
            .expect("there is no host list to reject");
        built_in(operation).effect(&policy, request)
    }

    const GET: &str = r#"{"method":"GET","url":"http://a.example/","headers":[]}"#;

    #[test]
    fn safe_methods_and_signals_have_no_effect() {
        assert!(classify(Operation::Fetch.into(), GET).is_none());
        assert!(classify(Operation::Signal.into(), "{}").is_none());
    }

    #[test]
    fn unknown_calls_are_unsafe() {
        // The request of an unknown operation may happen to look like a safe fetch.
        for (operation, request) in [
            (77, GET),
            (Operation::Unknown.into(), "{}"),
            (Operation::WebSocket.into(), GET),
        ] {
            let effect = classify(operation, request).expect("the call is unsafe");
            assert!(effect.is_allowed && !effect.is_idempotent, "{operation}");
            assert_eq!(effect.rule, Effects::default(), "{operation}");
        }
    }

    #[test]
    fn an_unreadable_fetch_is_unsafe_and_never_sent() {
        let effect = classify(Operation::Fetch.into(), r#"{"tool":"pay"}"#);
        assert!(effect.is_some_and(|it| !it.is_allowed && !it.is_idempotent));
    }
}
