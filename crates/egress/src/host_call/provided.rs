//! Operations that are implemented above this crate, such as tool calls and commands.
//!
//! The service builds an [`Operations`] table for each run. An entry holds whatever it needs to know about that run, so
//! this crate needs no knowledge of sessions, tasks or files.

use std::sync::Arc;

use futures::future::BoxFuture;
use worker_protocol::Operation;

use super::{Effect, HostCall, StartedCall};
use crate::policy::Policy;
use crate::{Failure, FailureCode};

/// The optional operations that one run may use. An empty table allocates nothing.
#[derive(Clone, Default)]
pub struct Operations(Vec<(Operation, Arc<dyn HostCall>)>);

impl Operations {
    /// Makes `implementation` answer the run's calls of `operation`.
    pub fn insert(&mut self, operation: Operation, implementation: Arc<dyn HostCall>) {
        self.0.retain(|(known, _)| *known != operation);
        self.0.push((operation, implementation));
    }

    /// Returns the implementation of an operation. `operation` is the number on the wire: a newer engine or node may
    /// use one that this node does not know.
    pub fn get(&self, operation: i32) -> &dyn HostCall {
        let provided = self.0.iter().find(|(it, _)| i32::from(*it) == operation);
        match provided {
            Some((_, implementation)) => implementation.as_ref(),
            None => super::built_in(operation),
        }
    }
}

/// An optional operation that this run does not have. The field is the error message.
pub(super) struct NotConfigured(pub &'static str);

impl HostCall for NotConfigured {
    fn effect(&self, _: &Policy, _: &str) -> Option<Effect> {
        // This node will refuse the call, but the node that had it before may have sent it.
        Some(Effect {
            is_allowed: false,
            ..Effect::unrepeatable("a call that this node is not configured for")
        })
    }

    fn start<'a>(&'a self, call: StartedCall<'a>) -> BoxFuture<'a, ()> {
        let failure = Failure::new(FailureCode::NotConfigured, self.0);
        call.exchange.to_run.fail(failure);
        Box::pin(async {})
    }
}
