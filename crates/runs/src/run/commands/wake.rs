//! The host call that wakes a worker's event loop when a background command has an event.
//!
//! The call carries no data and has no effect, so it bypasses the call log, the call limits and a durable program's
//! steps. It is answered at once, and ends with an empty chunk when the worker should poll.

use std::collections::HashMap;

use base::erased;
use serde::Deserialize;
use supervisor::{CallHandler, CallMessage, ProtocolViolation, WorkerSender};
use tokio_util::task::AbortOnDropHandle;
use worker_protocol::to_worker::Frame;
use worker_protocol::{Answer, BodyChunk, Operation};

use super::part::RunCommands;
use super::protocol::Interest;

/// A worker has one call per running command, and closes it before it opens the next.
const OPEN_MAX: usize = 64;

#[derive(Clone, Copy, Deserialize)]
struct WakeRequest {
    id: u64,
    interest: Interest,
}

/// Handles wake-up calls, and passes all other calls on.
pub(super) struct WakeCalls {
    commands: RunCommands,
    to_code: WorkerSender,
    other_calls: Box<dyn CallHandler>,
    open: HashMap<u32, (WakeRequest, Option<AbortOnDropHandle<()>>)>,
}

impl WakeCalls {
    pub fn new(
        commands: RunCommands,
        to_code: WorkerSender,
        other_calls: Box<dyn CallHandler>,
    ) -> Self {
        Self {
            commands,
            to_code,
            other_calls,
            open: HashMap::new(),
        }
    }

    fn wake_when_ready(
        &self,
        call: u32,
        WakeRequest { id, interest }: WakeRequest,
    ) -> AbortOnDropHandle<()> {
        let (commands, to_code) = (self.commands.clone(), self.to_code.clone());
        AbortOnDropHandle::new(erased::spawn(async move {
            commands.ready(id, interest).await;
            // The receiver is gone once the run has ended.
            let _ = to_code.send(Frame::Piece(BodyChunk {
                id: call,
                end: Some("{}".to_owned()),
                ..BodyChunk::default()
            }));
        }))
    }
}

impl CallHandler for WakeCalls {
    fn take(&mut self, message: CallMessage) -> Result<(), ProtocolViolation> {
        match message {
            CallMessage::Call(call) if call.operation() == Operation::Command => {
                self.open
                    .retain(|_, (_, task)| task.as_ref().is_none_or(|task| !task.is_finished()));
                let request = serde_json::from_str(&call.request)
                    .ok()
                    .filter(|_| self.open.len() < OPEN_MAX);
                let request =
                    request.ok_or(ProtocolViolation("made an invalid call about a command"))?;
                self.open.insert(call.id, (request, None));
                let _ = self.to_code.send(Frame::Answer(Answer {
                    id: call.id,
                    reply: "{}".to_owned(),
                    piece: None,
                }));
            }
            CallMessage::Want(want) if self.open.contains_key(&want.id) => {
                let (request, _) = self.open[&want.id];
                let task = self.wake_when_ready(want.id, request);
                self.open.insert(want.id, (request, Some(task)));
            }
            CallMessage::Close(close) if self.open.contains_key(&close.id) => {
                drop(self.open.remove(&close.id))
            }
            other => return self.other_calls.take(other),
        }
        Ok(())
    }
}
