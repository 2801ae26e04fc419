//! The host calls that cannot be recovered: WebSockets, signals, and operations that this node does not know.

use common::config::Effects;
use futures::future::BoxFuture;
use serde::Deserialize;
use url::Url;

use super::{ApprovalSubject, Effect, HostCall, StartedCall, approval};
use crate::net::WEB_SOCKET;
use crate::policy::{Destination, Policy};
use crate::{Failure, FailureCode};

/// A WebSocket connection. Any message may have side effects.
pub(super) struct WebSocket;

impl HostCall for WebSocket {
    fn effect(&self, policy: &Policy, request: &str) -> Option<Effect> {
        let Some((to, url)) = web_socket_target(request) else {
            return Some(Effect::unrepeatable("WebSocket"));
        };
        let rule = policy.effects(&to, WEB_SOCKET, url.path());
        Some(Effect {
            // Even a safe WebSocket takes a step, because it cannot be repeated without the code.
            rule: rule.unwrap_or(Effects {
                safe: true,
                ..Effects::default()
            }),
            ..Effect::unrepeatable(&format!("WebSocket {to}"))
        })
    }

    fn approval(&self, policy: &Policy, request: &str, _: &[u8]) -> Option<ApprovalSubject> {
        approval::of_web_socket(policy, request)
    }

    fn start<'a>(&'a self, call: StartedCall<'a>) -> BoxFuture<'a, ()> {
        let net = call.egress.net();
        Box::pin(net.web_socket(call.context, call.request, call.exchange, call.entry))
    }
}

fn web_socket_target(request: &str) -> Option<(Destination, Url)> {
    #[derive(Deserialize)]
    struct Target {
        url: String,
    }
    let target: Target = serde_json::from_str(request).ok()?;
    let url = Url::parse(&target.url).ok()?;
    Some((Destination::of(&url)?, url))
}

/// A wait for a signal. A task answers it from its inbox, so it never leaves the node.
pub(super) struct Signal;

impl HostCall for Signal {
    fn effect(&self, _: &Policy, _: &str) -> Option<Effect> {
        None
    }

    fn start<'a>(&'a self, call: StartedCall<'a>) -> BoxFuture<'a, ()> {
        Unsupported.start(call)
    }
}

/// An operation of a newer engine. Another node may have performed it, so it counts as unsafe.
pub(super) struct Unsupported;

impl HostCall for Unsupported {
    fn effect(&self, _: &Policy, _: &str) -> Option<Effect> {
        Some(Effect::unrepeatable("an unknown host call"))
    }

    fn start<'a>(&'a self, call: StartedCall<'a>) -> BoxFuture<'a, ()> {
        let message = "this node does not support the operation because it is older than the session's engine; upgrade the node";
        let failure = Failure::new(FailureCode::UnknownOperation, message);
        call.exchange.to_run.fail(failure);
        Box::pin(async {})
    }
}
