//! An execution as the client that started it sees it: its output, and its calls to the client's tools.

use cluster::state::Feature;
use common::caller::Caller;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};

use super::error::Error;
use super::events;
use super::id::ExecutionId;
use super::runs::Runs;
use super::transcript::output::Cursor;
use super::types::{Event, ExecutionRequest};
use crate::capability::SERVER_PREFIX;
use crate::client_tools::{
    CallListener, CallResult, ClientCall, DeclarationError, Receipt, RunClient,
};

/// An event for the client that started a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ClientEvent {
    /// The following events belong to this execution.
    Started(ExecutionId),
    /// Console output, or the end of the execution.
    Output(Event),
    /// The code has called one of the client's tools.
    Call(ClientCall),
}

struct ClientFollower {
    output: BoxStream<'static, Event>,
    listener: CallListener,
    /// A call that waits for the output that was printed before it.
    delayed_call: Option<ClientCall>,
}

impl ClientFollower {
    async fn next_event(&mut self) -> Option<ClientEvent> {
        if self.delayed_call.is_none() {
            tokio::select! {
                biased;
                event = self.output.next() => return event.map(ClientEvent::Output),
                call = self.listener.next_call() => self.delayed_call = Some(call),
            }
        }
        match self.output.next().now_or_never() {
            Some(event) => event.map(ClientEvent::Output),
            None => self.delayed_call.take().map(ClientEvent::Call),
        }
    }
}

impl Runs {
    /// Returns the function that adapts an event for the other nodes. An older one ends a stream at [`Event::Partial`].
    pub fn event_for_peers(&self) -> fn(Event) -> Option<Event> {
        let cluster = self.inner.cluster.as_ref();
        match cluster.and_then(|cluster| cluster.state().member_below(Feature::PartialOutput)) {
            None => Some,
            Some(_) => Event::without_partials,
        }
    }

    /// Streams an execution's output and, if the caller started it, its client calls.
    ///
    /// # Errors
    /// The execution is not retained.
    pub fn client_events(
        &self,
        caller: &Caller,
        id: &ExecutionId,
    ) -> Result<BoxStream<'static, ClientEvent>, Error> {
        let record = self.inner.registry.get(id)?;
        let client = record.context.parts.find::<RunClient>();
        let listener = client.and_then(|client| client.channel.listen(caller));
        let output = events::follow(record, Cursor::default()).boxed();
        let Some(listener) = listener else {
            return Ok(output.map(ClientEvent::Output).boxed());
        };
        let follower = ClientFollower {
            output,
            listener,
            delayed_call: None,
        };
        let events = stream::unfold(follower, |mut follower| async move {
            let event = follower.next_event().await?;
            Some((event, follower))
        });
        Ok(events.boxed())
    }

    /// Passes the result of a client call to the code.
    ///
    /// # Errors
    /// The execution is not retained.
    pub fn answer_call(
        &self,
        caller: &Caller,
        id: &ExecutionId,
        call_id: &str,
        result: CallResult,
    ) -> Result<Receipt, Error> {
        let record = self.inner.registry.get(id)?;
        Ok(match record.context.parts.find::<RunClient>() {
            Some(client) => client.channel.answer(caller, call_id, result),
            None => Receipt::Closed,
        })
    }

    /// Checks a new request's tools against the cluster. A server that is added later does not fail a task or a replay.
    pub(super) fn check_client_tools(&self, request: &ExecutionRequest) -> Result<(), Error> {
        let Some(tools) = &request.client_tools else {
            return Ok(());
        };
        if request.task.is_some() || request.replay_journal.is_some() {
            return Ok(());
        }
        for capability in self.capabilities() {
            if let Some(tool) = capability
                .strip_prefix(SERVER_PREFIX)
                .and_then(|server| tools.get(server))
            {
                return Err(DeclarationError::Server(tool.name.clone()).into());
            }
        }
        Ok(())
    }
}
