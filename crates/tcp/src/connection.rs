//! One connection as its heap has seen it.
//!
//! Both sides count messages. When a run leaves a connection, the counts tell which message was still on its way, so
//! that the next run neither loses nor repeats it.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Mutex;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use egress::net::PeerSocket;
use egress::policy::{Destination, Policy};
use egress::{Failure, TaskLease};
use tokio::sync::{Notify, mpsc, oneshot};

use crate::answers::{Replies, Requests};
use crate::link::{Action, Command, Event, Link};
use crate::locked;
use crate::messages::{ends_conversation, expects_answer, is_heartbeat};

/// An open connection. Dropping it closes the socket.
pub(crate) struct Connection {
    pub destination: Destination,
    pub socket: PeerSocket,
    pub is_login: bool,
    link: Link,
    state: Mutex<State>,
    accepted_more: Notify,
}

struct State {
    events: mpsc::Receiver<Event>,
    /// Events that precede those in `events`.
    undelivered: VecDeque<Event>,
    /// The last event that was sent to the worker, and `input` before it.
    last_delivered: Option<(Event, InputSeen)>,
    delivered: u64,
    accepted: u64,
    /// Changes when a run leaves, which stops that run's relay.
    attachment: u64,
    requests: Requests,
    input: InputSeen,
    /// The time of the last write that expects an answer.
    last_write: Instant,
    last_traffic: Instant,
    /// Whether the client's last message is a heartbeat, whose answers mean nothing to the code.
    only_monitors: bool,
    /// `delivered` when a task last resumed with input waiting. If that is unchanged, the code is not reading.
    resumed_at: Option<u64>,
    /// Whether the client's last message tells the server to close the connection.
    has_said_farewell: bool,
    has_masked: bool,
}

/// What follows from the input that the worker has been sent.
#[derive(Clone, Copy, Default)]
struct InputSeen {
    /// Whether nothing has arrived since the last write.
    is_silent_since_write: bool,
    replies: Replies,
}

impl InputSeen {
    fn is_unanswered(&self, requests: &Requests) -> bool {
        self.is_silent_since_write || self.replies.are_incomplete(requests)
    }
}

impl State {
    fn see(&mut self, event: &Event) {
        if let Event::Data(bytes) = event {
            self.input.replies.read(bytes, &self.requests);
            self.last_traffic = Instant::now();
        }
        self.input.is_silent_since_write &= matches!(event, Event::End(_));
    }

    fn has_input(&self) -> bool {
        !self.undelivered.is_empty() || !self.events.is_empty()
    }

    fn has_ended(&self) -> bool {
        let is_end = |event: &Event| matches!(event, Event::End(_));
        self.events.is_closed() || self.undelivered.iter().any(is_end)
    }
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
        socket: PeerSocket,
        is_login: bool,
        link: Link,
        events: mpsc::Receiver<Event>,
    ) -> Self {
        Self {
            destination,
            socket,
            is_login,
            link,
            accepted_more: Notify::new(),
            state: Mutex::new(State {
                events,
                undelivered: VecDeque::new(),
                last_delivered: None,
                delivered: 0,
                accepted: 0,
                attachment: 0,
                requests: Requests::default(),
                input: InputSeen::default(),
                last_write: Instant::now(),
                last_traffic: Instant::now(),
                only_monitors: false,
                resumed_at: None,
                has_said_farewell: false,
                has_masked: false,
            }),
        }
    }

    /// Checks that a run with this policy could have opened the connection.
    pub fn check(&self, policy: &Policy) -> Result<(), Failure> {
        let permit = policy.permit_tcp(&self.destination)?;
        match self.socket.address {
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
            state.last_delivered = Some((event.clone(), state.input));
            state.delivered += 1;
            state.see(&event);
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
                if let Action::Write(bytes) = &action {
                    state.requests.read(bytes);
                    state.only_monitors = is_heartbeat(bytes);
                    state.last_traffic = Instant::now();
                }
                if expects_answer(&action) {
                    state.input.is_silent_since_write = true;
                    state.last_write = state.last_traffic;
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
        if let Some((event, before)) = state.last_delivered.take()
            && received < state.delivered
        {
            state.undelivered.push_front(event);
            state.delivered -= 1;
            state.input.is_silent_since_write |= before.is_silent_since_write;
            state.input.replies = before.replies;
        }
        state.accepted
    }

    /// Whether input is waiting for a run.
    pub fn has_input(&self) -> bool {
        locked(&self.state).has_input()
    }

    /// Whether input is waiting that a parked task would act on.
    pub fn has_news(&self) -> bool {
        let state = locked(&self.state);
        state.has_input() && !state.only_monitors && state.resumed_at != Some(state.delivered)
    }

    /// Records that a task resumes, so that input which it leaves unread does not wake it again.
    pub fn note_resumption(&self) {
        let mut state = locked(&self.state);
        state.resumed_at = state.has_input().then_some(state.delivered);
    }

    /// Whether the connection has ended, and its remaining input cannot be taken for the outcome of the last write.
    pub fn is_broken(&self) -> bool {
        let state = locked(&self.state);
        // The last event is the end.
        let has_data = state.undelivered.len() + state.events.len() > 1;
        state.has_ended() && !(has_data && state.input.replies.is_opaque(&state.requests))
    }

    /// Takes all remaining input, if the connection has already ended.
    pub fn take_remainder(&self) -> Option<Remainder> {
        let mut state = locked(&self.state);
        if !state.has_ended() {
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
            if matches!(event, Event::Data(_)) {
                state.see(&event);
            }
            match event {
                Event::Data(bytes) => remainder.data.push(bytes),
                Event::End(failure) => remainder.failure = failure,
                Event::Secured(_) | Event::Masked => {}
            }
        }
        Some(remainder)
    }

    /// The time since the last write, if the server is known to owe an answer.
    pub fn unanswered_for(&self) -> Option<Duration> {
        let state = locked(&self.state);
        let is_unanswered = state.input.is_unanswered(&state.requests);
        is_unanswered.then(|| state.last_write.elapsed())
    }

    /// Whether the server owes an answer to a worker that has `received` this many events.
    pub fn is_unanswered_after(&self, received: u64) -> bool {
        let state = locked(&self.state);
        match &state.last_delivered {
            Some((_, before)) if received < state.delivered => {
                before.is_unanswered(&state.requests)
            }
            _ => state.input.is_unanswered(&state.requests),
        }
    }

    /// The time of the last traffic, if the end of an answer cannot be seen in the connection's protocol.
    pub fn opaque_traffic(&self) -> Option<Instant> {
        let state = locked(&self.state);
        let is_opaque = state.input.replies.is_opaque(&state.requests) && !state.only_monitors;
        is_opaque.then_some(state.last_traffic)
    }

    /// Whether the client expects the connection to go on. After a single request, a server may close it as its answer.
    pub fn is_in_conversation(&self) -> bool {
        let state = locked(&self.state);
        state.accepted > 1 && !state.has_said_farewell
    }

    /// Whether the client speaks the protocol of PostgreSQL.
    pub fn is_postgres(&self) -> bool {
        matches!(locked(&self.state).requests, Requests::Postgres(_))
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
