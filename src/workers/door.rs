use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rustix::process::Pid;
use tokio::sync::mpsc;
use worker_protocol::{Question, ToWorker, Told, from_worker, to_worker};

use super::child::Sender;
use super::memory;
use super::outside::{Answered, Asked, Calls, Nonsense, Outside, ToCode};

/// Where the calls of a run go out, and their answers come in. It costs a run without calls nothing.
pub struct Door<'a> {
    outside: &'a dyn Outside,
    pid: Pid,
    /// The way to the code, until the first call.
    sender: Option<Sender<'a>>,
    calls: Option<Box<dyn Calls>>,
    /// The ways to who answers, from then on.
    ways: Option<(ToCode, mpsc::Sender<Question>)>,
    answering: Option<BoxFuture<'a, ()>>,
    /// The code waits, and others run in its place.
    rests: Arc<AtomicBool>,
}

impl<'a> Door<'a> {
    /// It stays shut until the code has its frame.
    pub fn new(outside: &'a dyn Outside, pid: Pid) -> Self {
        Self {
            outside,
            pid,
            sender: None,
            calls: None,
            ways: None,
            answering: None,
            rests: Arc::default(),
        }
    }

    /// The code has its frame: answers go the same way.
    pub fn open(&mut self, sender: Sender<'a>) {
        self.sender = Some(sender);
    }

    /// Takes a frame that is about calls. Others are nothing to it.
    ///
    /// # Errors
    /// No worker says that.
    pub fn take(&mut self, frame: from_worker::Frame) -> Result<(), Nonsense> {
        let asked = match frame {
            from_worker::Frame::Call(call) => Asked::Call(call),
            from_worker::Frame::Piece(piece) => Asked::Piece(piece),
            from_worker::Frame::Want(want) => Asked::Want(want),
            from_worker::Frame::Close(close) => Asked::Close(close),
            from_worker::Frame::Question(question) => {
                return match self.ways()?.1.try_send(question) {
                    Err(mpsc::error::TrySendError::Full(_)) => {
                        Err(Nonsense("asks again before it is answered"))
                    }
                    _ => Ok(()),
                };
            }
            from_worker::Frame::Waits(_) => {
                if !self.rests.swap(true, Ordering::AcqRel) {
                    self.outside.rests(memory::own(self.pid).dirty_bytes);
                }
                return Ok(());
            }
            from_worker::Frame::GoesOn(_) => {
                if self.rests.swap(false, Ordering::AcqRel) {
                    self.outside.goes_on();
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        self.calls()?.take(asked)
    }

    fn calls(&mut self) -> Result<&mut Box<dyn Calls>, Nonsense> {
        if self.calls.is_none() {
            let to_code = self.ways()?.0.clone();
            self.calls = Some(self.outside.calls(to_code));
        }
        Ok(self.calls.as_mut().expect("just made"))
    }

    fn ways(&mut self) -> Result<&(ToCode, mpsc::Sender<Question>), Nonsense> {
        if self.ways.is_none() {
            let sender = self.sender.take();
            let sender = sender.ok_or(Nonsense("calls before it has its code"))?;
            #[expect(
                clippy::disallowed_methods,
                reason = "code gets what it has asked for, and the calls that it may have open are bounded"
            )]
            let (to_code, answers) = mpsc::unbounded_channel();
            let rests = Arc::clone(&self.rests);
            let (asks, questions) = mpsc::channel(1);
            self.answering = Some(answer(sender, answers, questions, self.outside, rests).boxed());
            self.ways = Some((to_code, asks));
        }
        Ok(self.ways.as_ref().expect("just made"))
    }

    /// Sends answers to the code; it has no end.
    pub async fn answer(&mut self) {
        if let Some(answering) = &mut self.answering {
            answering.await;
            self.answering = None;
        }
        std::future::pending().await
    }
}

async fn answer(
    mut sender: Sender<'_>,
    mut answers: mpsc::UnboundedReceiver<to_worker::Frame>,
    mut questions: mpsc::Receiver<Question>,
    outside: &dyn Outside,
    rests: Arc<AtomicBool>,
) {
    loop {
        let (frame, following) = tokio::select! {
            Some(frame) = answers.recv() => (frame, Bytes::new()),
            Some(question) = questions.recv() => {
                let Answered { reply, bytes } = outside.answer(question).await;
                // A program that pauses has then heard all that was said to it.
                while let Ok(frame) = answers.try_recv() {
                    let _ = sender.send(&ToWorker { frame: Some(frame) }).await;
                }
                let bytes_following = u32::try_from(bytes.len()).expect("answers are bounded");
                (to_worker::Frame::Told(Told { reply, bytes_following }), bytes)
            }
            else => return,
        };
        if rests.load(Ordering::Acquire) {
            outside.may_go_on().await;
            rests.store(false, Ordering::Release);
        }
        // Who listens to the process hears that it has died.
        if sender.send(&ToWorker { frame: Some(frame) }).await.is_err()
            || sender.send_following(&following).await.is_err()
        {
            return;
        }
    }
}
