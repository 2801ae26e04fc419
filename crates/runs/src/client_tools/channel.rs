//! Passes the calls of an ordinary run to the event stream of its client, and the results back.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use common::caller::{Caller, Owner, Principal};
use egress::{Failure, FailureCode};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::sync::{oneshot, watch};

use super::{CallResult, ClientCall, ClientTools};

/// What became of a posted result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Receipt {
    /// The code receives the result.
    Accepted,
    /// The call is not open.
    Closed,
    /// The caller did not start the run.
    Forbidden,
}

/// The open client calls of one execution. The run's call queue bounds their number.
pub(crate) struct ClientChannel {
    principal: Principal,
    owner: Owner,
    state: Mutex<State>,
    new_calls: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    /// Released when the execution ends, because its record is retained for much longer.
    tools: Option<Arc<ClientTools>>,
    calls: BTreeMap<u64, WaitingCall>,
    last_call: u64,
    last_listener: u64,
    listeners: usize,
    /// Whether calls wait for a first listener. A run can start before its client's stream is attached.
    expects_listener: bool,
}

struct WaitingCall {
    /// `None` once a listener has taken the call.
    unsent: Option<ClientCall>,
    listener: Option<u64>,
    outcome: oneshot::Sender<Result<CallResult, Failure>>,
}

/// Closes a call when the code stops waiting for it.
struct CloseOnDrop<'a> {
    channel: &'a ClientChannel,
    call: u64,
}

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.channel.state().calls.remove(&self.call);
    }
}

fn not_connected() -> Failure {
    let message = "nothing was sent: the client that declared this tool is not connected";
    Failure::new(FailureCode::ConnectionLost, message)
}

impl ClientChannel {
    pub fn new(
        tools: Arc<ClientTools>,
        principal: Principal,
        owner: Owner,
        expects_listener: bool,
    ) -> Self {
        Self {
            principal,
            owner,
            state: Mutex::new(State {
                tools: Some(tools),
                expects_listener,
                ..State::default()
            }),
            new_calls: watch::Sender::new(()),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The declared tools, until the execution ends.
    pub fn tools(&self) -> Option<Arc<ClientTools>> {
        self.state().tools.clone()
    }

    pub fn release_tools(&self) {
        self.state().tools = None;
    }

    /// A commit names only the run's principal as a contributor, so no other member of the owner may supply results.
    fn is_client(&self, caller: &Caller) -> bool {
        caller.principal == self.principal && caller.owner == self.owner
    }

    /// Sends a call to one listener and waits for its result.
    pub async fn call(&self, tool: &str, arguments: Box<RawValue>) -> Result<CallResult, Failure> {
        let (outcome, receiver) = oneshot::channel();
        let call = {
            let mut state = self.state();
            if state.listeners == 0 && !state.expects_listener {
                return Err(not_connected());
            }
            state.last_call += 1;
            let call = state.last_call;
            let unsent = Some(ClientCall {
                id: call.to_string(),
                tool: tool.to_owned(),
                arguments,
                attempt: 1,
            });
            state.calls.insert(
                call,
                WaitingCall {
                    unsent,
                    listener: None,
                    outcome,
                },
            );
            call
        };
        let _guard = CloseOnDrop {
            channel: self,
            call,
        };
        self.new_calls.send_replace(());
        receiver.await.unwrap_or_else(|_| Err(not_connected()))
    }

    pub fn answer(&self, caller: &Caller, call_id: &str, result: CallResult) -> Receipt {
        if !self.is_client(caller) {
            return Receipt::Forbidden;
        }
        let number = call_id.parse::<u64>().ok();
        let call = number.and_then(|number| self.state().calls.remove(&number));
        if call.is_some_and(|call| call.outcome.send(Ok(result)).is_ok()) {
            Receipt::Accepted
        } else {
            Receipt::Closed
        }
    }

    /// Attaches an event stream. Returns `None` unless the caller started the run.
    pub fn listen(self: &Arc<Self>, caller: &Caller) -> Option<CallListener> {
        if !self.is_client(caller) {
            return None;
        }
        let mut state = self.state();
        state.expects_listener = false;
        state.listeners += 1;
        state.last_listener += 1;
        Some(CallListener {
            channel: Arc::clone(self),
            id: state.last_listener,
            new_calls: self.new_calls.subscribe(),
        })
    }
}

/// Receives calls for one event stream. Dropping it fails the calls that it has taken.
pub(crate) struct CallListener {
    channel: Arc<ClientChannel>,
    id: u64,
    new_calls: watch::Receiver<()>,
}

impl CallListener {
    /// Waits for the next call. Dropping the future loses no call.
    pub async fn next_call(&mut self) -> ClientCall {
        loop {
            if let Some(call) = self.take_call() {
                return call;
            }
            self.new_calls
                .changed()
                .await
                .expect("the channel holds the sender");
        }
    }

    fn take_call(&self) -> Option<ClientCall> {
        let mut state = self.channel.state();
        let call = state
            .calls
            .values_mut()
            .find(|call| call.unsent.is_some())?;
        call.listener = Some(self.id);
        call.unsent.take()
    }
}

impl Drop for CallListener {
    fn drop(&mut self) {
        let mut state = self.channel.state();
        state.listeners -= 1;
        for (number, call) in std::mem::take(&mut state.calls) {
            let failure = if call.listener == Some(self.id) {
                let message = "the client disconnected before it returned a result; its function may have run";
                Failure::new(FailureCode::OutcomeUnknown, message)
            } else if state.listeners == 0 {
                not_connected()
            } else {
                state.calls.insert(number, call);
                continue;
            };
            // The code may have stopped waiting.
            let _ = call.outcome.send(Err(failure));
        }
    }
}
