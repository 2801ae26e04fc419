use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use worker_protocol::{Answer, Call, Close, ConsoleLine, Piece, Question, Want, to_worker};

use super::Share;

/// What a run reaches beyond its process. It is shared: what code asks for does not wait for what it asked for before.
pub trait Outside: Sync {
    /// The code has used so much processor time so far: told before it begins, and now and then while it runs. Gives what it
    /// gets of the processors from here on.
    fn worked(&self, _cpu: Duration) -> Share {
        Share::Even
    }

    /// The code has printed a line.
    fn print(&self, line: ConsoleLine);

    /// Whether the code has called outside of its sandbox. A run that has is never repeated by itself: what it has done
    /// there would be done twice.
    fn called_out(&self) -> bool;

    /// Who does what the code calls for. Made at its first call; dropped when the run is over, which ends all that is
    /// open. No more goes to the code than it has asked for.
    fn calls(&self, to_code: ToCode) -> Box<dyn Calls> {
        Box::new(Refused(to_code))
    }

    /// Answers what the code stands still for.
    fn answer(&self, _question: Question) -> BoxFuture<'_, Answered> {
        std::future::ready(Answered::by_nobody()).boxed()
    }

    /// The code waits for an answer, and needs no processor meanwhile; its process has so much memory of its own.
    fn rests(&self, _own_bytes: u64) {}

    /// It goes on, though nothing was said to it.
    fn goes_on(&self) {}

    /// Something is to be said to it: ready when there is a processor for it again.
    fn may_go_on(&self) -> BoxFuture<'_, ()> {
        std::future::ready(()).boxed()
    }
}

/// The answer to a question.
pub struct Answered {
    /// As JSON.
    pub reply: String,
    /// What goes with it.
    pub bytes: Bytes,
}

impl Answered {
    /// There is nobody to ask.
    pub fn by_nobody() -> Self {
        Self {
            reply: r#"{"error":{"code":"EIO","message":"this run reaches nothing outside"}}"#
                .to_owned(),
            bytes: Bytes::new(),
        }
    }
}

/// The way to the code of a run.
pub type ToCode = mpsc::UnboundedSender<to_worker::Frame>;

/// What code asks of its node.
#[derive(Clone, Debug)]
pub enum Asked {
    /// To do something.
    Call(Call),
    /// To take a piece of what goes with a call.
    Piece(Piece),
    /// To send the next piece of what comes with an answer.
    Want(Want),
    /// To forget a call.
    Close(Close),
}

/// The calls of one run.
pub trait Calls: Send {
    /// Takes what the code asks for; what comes of it goes to the code when it is there.
    ///
    /// # Errors
    /// No worker asks for that: it is no longer one of ours.
    fn take(&mut self, asked: Asked) -> Result<(), Nonsense>;
}

/// What was asked for can't be: a worker that says such a thing has been taken over, or is broken.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the worker {0}, which no worker does")]
pub struct Nonsense(pub &'static str);

/// Nobody hears the run, and nobody does anything for it.
pub struct Nobody;

impl Outside for Nobody {
    fn print(&self, _: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }
}

/// Refuses all calls.
pub struct Refused(pub ToCode);

impl Calls for Refused {
    fn take(&mut self, asked: Asked) -> Result<(), Nonsense> {
        if let Asked::Call(call) = asked {
            let reply = r#"{"error":{"code":"network_denied","message":"this run reaches nothing outside"}}"#;
            // Nobody listens once the run is over.
            let _ = self.0.send(to_worker::Frame::Answer(Answer {
                id: call.id,
                reply: reply.to_owned(),
                piece: None,
            }));
        }
        Ok(())
    }
}
