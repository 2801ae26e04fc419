//! `fetch` as a host call: its side effects follow from the method and the network rules, and its recovery from the
//! response status.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};
use url::Position;
use worker_protocol::Answer;

use super::{ApprovalSubject, Effect, HostCall, StartedCall, Verdict, approval};
use crate::CallLogEntry;
use crate::net::OutgoingRequest;
use crate::policy::Policy;

/// 502, 503 and 504 usually mean an outage, so a request is retried through them until it is this old.
const OUTAGE_MS_MAX: u64 = 600_000;

/// An HTTP request.
pub(super) struct Fetch;

impl HostCall for Fetch {
    fn effect(&self, policy: &Policy, request: &str) -> Option<Effect> {
        let Ok(OutgoingRequest {
            method,
            url,
            to,
            host,
            ..
        }) = OutgoingRequest::read(request)
        else {
            // This node will refuse to send it, but the node that had it before may have sent it.
            return Some(Effect {
                is_allowed: false,
                ..Effect::unrepeatable("an unrecognized fetch")
            });
        };
        let rule = policy.effects(&to, method.as_str(), url.path())?;
        let path = &url[Position::BeforePath..Position::AfterPath];
        let what = format!("{method} {}://{host}{path}", url.scheme());
        Some(Effect {
            what: what.chars().take(super::DESCRIPTION_CHARS_MAX).collect(),
            is_idempotent: method.is_idempotent(),
            is_allowed: policy.permit(&to, method.as_str(), url.path()).is_ok(),
            rule,
        })
    }

    fn approval(&self, policy: &Policy, request: &str, body: &[u8]) -> Option<ApprovalSubject> {
        approval::of_fetch(policy, request, body)
    }

    fn record_target(&self, request: &str, entry: &CallLogEntry) {
        if let Ok(outgoing) = OutgoingRequest::read(request) {
            entry.set_target(outgoing.method.as_str(), &outgoing.host);
        }
    }

    fn start<'a>(&'a self, call: StartedCall<'a>) -> BoxFuture<'a, ()> {
        let net = call.egress.net();
        Box::pin(net.fetch(call.context, call.request, call.exchange, call.entry))
    }

    fn recover(&self, repeat: &Answer, age_ms: u64) -> Verdict {
        let head = ReplyHead::of(repeat);
        match head.status {
            Some(_) if head.is_replayed() => Verdict::Outcome,
            Some(..400) => Verdict::Outcome,
            None | Some(409 | 429) => Verdict::RetryLater,
            Some(502..=504) if age_ms < OUTAGE_MS_MAX => Verdict::RetryLater,
            Some(500..) => Verdict::ServerError,
            Some(_) => Verdict::Inconclusive,
        }
    }

    fn supplied_reply(&self, outcome: &Value) -> Option<(Value, Vec<u8>)> {
        let response = SuppliedResponse::deserialize(outcome).ok()?;
        Some(response.into_reply())
    }
}

/// The fields of a `fetch` response head that the node inspects.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ReplyHead {
    /// The HTTP status, or `None` if the call failed.
    pub status: Option<u16>,
    headers: Vec<(String, String)>,
    pub(crate) has_body: bool,
}

impl ReplyHead {
    /// Parses the head from a `fetch` reply. An unparsable reply gives the default value.
    pub fn of(answer: &Answer) -> Self {
        serde_json::from_str(&answer.reply).unwrap_or_default()
    }

    /// Whether the host marked the response as the stored one of an earlier request with the same idempotency key.
    /// Stripe uses the first header; other hosts, this server among them, use the second.
    pub fn is_replayed(&self) -> bool {
        self.headers.iter().any(|(name, value)| {
            matches!(&name[..], "idempotent-replayed" | "idempotency-replayed")
                && value.eq_ignore_ascii_case("true")
        })
    }

    /// The target of a redirect that is followed with GET.
    pub(crate) fn redirect_location(&self) -> Option<&str> {
        let (_, location) = self.headers.iter().find(|(name, _)| name == "location")?;
        matches!(self.status, Some(301..=303)).then_some(location)
    }

    pub(crate) fn has_events(&self) -> bool {
        let mut headers = self.headers.iter();
        headers
            .any(|(name, value)| name == "content-type" && value.starts_with("text/event-stream"))
    }
}

/// A response supplied by a person who looked up the call's outcome.
#[derive(Deserialize)]
struct SuppliedResponse {
    status: u16,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    #[serde(default)]
    body: Value,
}

/// Whether a person's description of a lost response can be given to `fetch`.
pub fn is_fetch_outcome(outcome: &Value) -> bool {
    SuppliedResponse::deserialize(outcome).is_ok_and(|it| (200..600).contains(&it.status))
}

impl SuppliedResponse {
    fn into_reply(self) -> (Value, Vec<u8>) {
        let headers = self
            .headers
            .into_iter()
            .map(|(name, value)| (name.to_ascii_lowercase(), value));
        // Names that differ only in case are one header with several values.
        let mut headers: Vec<_> = headers.collect();
        let body = match self.body {
            Value::Null => String::new(),
            Value::String(text) => text,
            other => {
                if headers.iter().all(|(name, _)| name != "content-type") {
                    headers.push(("content-type".to_owned(), "application/json".to_owned()));
                }
                other.to_string()
            }
        };
        let has_body = !matches!(self.status, 204 | 205 | 304);
        let head =
            json!({"status": self.status, "reason": "", "headers": headers, "has_body": has_body});
        (head, body.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(status: u16, header: Option<(&str, &str)>, age_ms: u64) -> Verdict {
        let head = json!({"status": status, "headers": Vec::from_iter(header)});
        let answer = Answer {
            reply: head.to_string(),
            ..Answer::default()
        };
        Fetch.recover(&answer, age_ms)
    }

    #[test]
    fn supplied_headers_that_differ_in_case_are_all_kept() {
        let outcome = json!({"status": 200, "headers": {"Link": "a", "link": "b"}});
        let (head, _) = SuppliedResponse::deserialize(outcome).unwrap().into_reply();
        assert_eq!(head["headers"], json!([["link", "a"], ["link", "b"]]));
    }

    #[test]
    fn replayed_response_is_always_the_outcome() {
        for status in [200, 402, 409, 429, 500, 503] {
            for name in ["idempotent-replayed", "idempotency-replayed"] {
                assert_eq!(verdict(status, Some((name, "true")), 0), Verdict::Outcome);
            }
        }
        let fresh = Some(("idempotent-replayed", "false"));
        assert_eq!(verdict(402, fresh, 0), Verdict::Inconclusive);
    }

    #[test]
    fn outage_is_retried_for_a_bounded_time() {
        assert_eq!(verdict(503, None, 0), Verdict::RetryLater);
        assert_eq!(verdict(503, None, OUTAGE_MS_MAX), Verdict::ServerError);
        assert_eq!(verdict(500, None, 0), Verdict::ServerError);
        assert_eq!(verdict(409, None, OUTAGE_MS_MAX), Verdict::RetryLater);
    }
}
