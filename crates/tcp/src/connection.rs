//! One connection as its heap has seen it.
//!
//! Both sides count messages. When a run leaves a connection, the counts tell which message was still on its way, so
//! that the next run neither loses nor repeats it.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::Mutex;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use egress::policy::{Destination, Policy};
use egress::{Failure, TaskLease};
use tokio::sync::{Notify, mpsc, oneshot};

use crate::link::{Action, Command, Event, Link};
use crate::locked;
use crate::messages::{ends_conversation, expects_answer};

/// An open connection. Dropping it closes the socket.
pub(crate) struct Connection {
    pub destination: Destination,
    /// The server's address, unless a proxy has resolved its name.
    address: Option<IpAddr>,
    link: Link,
    state: Mutex<State>,
    accepted_more: Notify,
}

struct State {
    events: mpsc::Receiver<Event>,
    /// Events that precede those in `events`.
    undelivered: VecDeque<Event>,
    /// The last event that was sent to the worker, and `unanswered_since` before it.
    last_delivered: Option<(Event, Option<Instant>)>,
    delivered: u64,
    accepted: u64,
    /// Changes when a run leaves, which stops that run's relay.
    attachment: u64,
    /// The time of the last write, if nothing has arrived since.
    unanswered_since: Option<Instant>,
    /// Whether the client's last message tells the server to close the connection.
    has_said_farewell: bool,
    has_masked: bool,
}

/// A relay's right to use a connection, until its run leaves it.
#[derive(Clone, Copy)]
pub(crate) struct Attachment(u64);

/// The rest of the input of a connection that has ended.
pub(crate) struct Remainder {
    pub data: Vec<Bytes>,
    pub failure: Option<Failure>,
}

impl Connection {
    pub fn new(
        destination: Destination,
        address: Option<IpAddr>,
        link: Link,
        events: mpsc::Receiver<Event>,
    ) -> Self {
        Self {
            destination,
            address,
            link,
            accepted_more: Notify::new(),
            state: Mutex::new(State {
                events,
                undelivered: VecDeque::new(),
                last_delivered: None,
                delivered: 0,
                accepted: 0,
                attachment: 0,
                unanswered_since: None,
                has_said_farewell: false,
                has_masked: false,
            }),
        }
    }

    /// Checks that a run with this policy could have opened the connection.
    pub fn check(&self, policy: &Policy) -> Result<(), Failure> {
        let permit = policy.permit_tcp(&self.destination)?;
        match self.address {
            Some(address) => permit.check(address),
            None => permit.check_proxy(),
        }
    }

    /// Stops any earlier relay.
    pub fn attach(&self) -> Attachment {
        let mut state = locked(&self.state);
        state.attachment += 1;
        Attachment(state.attachment)
    }

    /// Waits for the next event, which the caller must send to the worker. Never returns after the run has left.
    pub async fn next_event(&self, attachment: Attachment) -> Event {
        poll_fn(|context| {
            let mut state = locked(&self.state);
            if state.attachment != attachment.0 {
                return Poll::Pending;
            }
            let event = loop {
                let event = match state.undelivered.pop_front() {
                    Some(event) => event,
                    None => ready!(state.events.poll_recv(context)).unwrap_or(Event::End(None)),
                };
                match event {
                    Event::Masked => state.has_masked = true,
                    event => break event,
                }
            };
            state.last_delivered = Some((event.clone(), state.unanswered_since));
            state.delivered += 1;
            if !matches!(event, Event::End(_)) {
                state.unanswered_since = None;
            }
            Poll::Ready(event)
        })
        .await
    }

    /// Performs an action, unless the run leaves first. Returns when the action has ended.
    pub async fn perform(&self, attachment: Attachment, action: Action, lease: TaskLease) {
        let permit = self.link.commands.reserve().await;
        let (done, ended) = oneshot::channel();
        {
            let mut state = locked(&self.state);
            if state.attachment != attachment.0 {
                return;
            }
            state.accepted += 1;
            // Without a permit the link has ended, which its last event says.
            if let Ok(permit) = permit {
                state.has_said_farewell = ends_conversation(&action);
                if expects_answer(&action) {
                    state.unanswered_since = Some(Instant::now());
                }
                permit.send(Command {
                    action,
                    lease,
                    done,
                });
            } else {
                drop(done);
            }
        }
        self.accepted_more.notify_waiters();
        let _ = ended.await;
    }

    /// Waits until the node has accepted `count` messages of the worker.
    pub async fn accepted(&self, count: u64) {
        loop {
            let notified = self.accepted_more.notified();
            if locked(&self.state).accepted >= count {
                return;
            }
            notified.await;
        }
    }

    /// Stops the relay, and takes back an event that the worker has not `received`. Returns how many of the worker's
    /// messages the node has accepted.
    pub fn leave(&self, received: u64) -> u64 {
        let mut state = locked(&self.state);
        state.attachment += 1;
        if let Some((event, unanswered_since)) = state.last_delivered.take()
            && received < state.delivered
        {
            state.undelivered.push_front(event);
            state.delivered -= 1;
            state.unanswered_since = state.unanswered_since.or(unanswered_since);
        }
        state.accepted
    }

    /// Whether input is waiting for a run.
    pub fn has_input(&self) -> bool {
        let state = locked(&self.state);
        !state.undelivered.is_empty() || !state.events.is_empty()
    }

    /// Takes all remaining input, if the connection has already ended.
    pub fn take_remainder(&self) -> Option<Remainder> {
        let mut state = locked(&self.state);
        let is_end = |event: &Event| matches!(event, Event::End(_));
        if !state.events.is_closed() && !state.undelivered.iter().any(is_end) {
            return None;
        }
        let mut remainder = Remainder {
            data: Vec::new(),
            failure: None,
        };
        while let Some(event) = state
            .undelivered
            .pop_front()
            .or_else(|| state.events.try_recv().ok())
        {
            match event {
                Event::Data(bytes) => {
                    remainder.data.push(bytes);
                    state.unanswered_since = None;
                }
                Event::End(failure) => remainder.failure = failure,
                Event::Secured(_) | Event::Masked => {}
            }
        }
        Some(remainder)
    }

    /// For how long the last write has had no answer.
    pub fn unanswered_for(&self) -> Option<Duration> {
        let since = locked(&self.state).unanswered_since;
        since.map(|since| since.elapsed())
    }

    /// Whether the client expects the connection to go on. After a single request, a server may close it as its answer.
    pub fn is_in_conversation(&self) -> bool {
        let state = locked(&self.state);
        state.accepted > 1 && !state.has_said_farewell
    }

    /// Whether the client has told the server to close the connection.
    pub fn has_said_farewell(&self) -> bool {
        locked(&self.state).has_said_farewell
    }

    /// Whether a password was masked since the last call.
    pub fn take_masked(&self) -> bool {
        std::mem::take(&mut locked(&self.state).has_masked)
    }
}
