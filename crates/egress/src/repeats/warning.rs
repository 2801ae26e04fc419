//! The warnings about lost responses and repeated requests.

use serde::{Deserialize, Serialize};

/// What a caller must know about a request. Steps store it, so its names must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Hazard {
    /// The response was lost, and no repeat got one.
    Unanswered,
    /// The request was repeated without protection. Only the steps of release 0.7.0 and earlier have this.
    #[serde(alias = "key_changed", alias = "key_expired", alias = "tool_repeated")]
    Repeated,
    /// The request got the key of a lost one that had other headers, or stated another time.
    HeadersChanged,
    /// The request was sent while the same one was in flight, and nothing shows that it is a retry.
    Overlapped,
}

impl Hazard {
    /// Describes the hazard for the call `what`.
    pub fn describe(self, what: &str) -> String {
        match self {
            Self::Unanswered => format!(
                "{what} got no complete response, and may have taken effect: check before you send it again"
            ),
            Self::Repeated => format!(
                "{what} was sent again after its response was lost, so it may have taken effect twice"
            ),
            Self::HeadersChanged => format!(
                "{what} got the idempotency key of a lost request with other headers or another timestamp, so the host may have \
                 ignored it; give different requests their own keys"
            ),
            Self::Overlapped => format!(
                "{what} was sent again while the same request was still unanswered, so both may have taken effect; if this was a \
                 retry, end the first with an AbortSignal, so that the node can recognize it"
            ),
        }
    }
}
