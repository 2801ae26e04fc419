//! Routes a run's host calls to its handler, and the replies back to the worker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base::erased::spawn_blocking;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rustix::process::Pid;
use tokio::sync::mpsc;
use worker_protocol::{
    BlockingCall, BlockingReply, Call, Operation, ToWorker, from_worker, to_worker,
};

use super::host::{
    BlockingResult, CallHandler, CallMessage, ProtocolViolation, RunHost, WorkerSender,
};
use crate::process::child::Sender;
use crate::process::memory::MemoryEstimator;
use crate::reply_queue::ReplyQueue;

/// A handler classifies and hashes a call, which for this many bytes takes about a millisecond.
const INLINE_CALL_BYTES_MAX: usize = 128 << 10;

/// Whether a call needs [`CallRouter::take_costly`]. The patterns in a signal's schema are short, but must be compiled.
pub fn is_costly(call: &Call) -> bool {
    call.request.len() + call.body.as_ref().map_or(0, Vec::len) > INLINE_CALL_BYTES_MAX
        || (call.operation() == Operation::Signal && call.request.contains("\"pattern"))
}

/// Routes a run's host calls and their replies. It is set up lazily, so it costs nothing if the run makes no calls.
pub struct CallRouter<'a> {
    host: &'a dyn RunHost,
    pid: Pid,
    memory: MemoryEstimator,
    /// The channel to the worker. Moves into `answering` on the first call.
    sender: Option<Sender<'a>>,
    calls: Option<Box<dyn CallHandler>>,
    /// The queues of replies and blocking calls that feed `answering`. Created on the first call.
    ways: Option<(WorkerSender, mpsc::Sender<BlockingCall>)>,
    /// The receiving end of the queue of replies.
    unread: Option<ReplyQueue>,
    unread_bytes_max: u64,
    answering: Option<BoxFuture<'a, ()>>,
    /// Whether the code is waiting and has released its run slot.
    rests: Arc<AtomicBool>,
}

impl<'a> CallRouter<'a> {
    /// Creates a router that rejects calls until the request frame has been sent.
    pub fn new(
        host: &'a dyn RunHost,
        pid: Pid,
        memory: MemoryEstimator,
        unread_bytes_max: u64,
    ) -> Self {
        Self {
            host,
            pid,
            memory,
            sender: None,
            calls: None,
            ways: None,
            unread: None,
            unread_bytes_max,
            answering: None,
            rests: Arc::default(),
        }
    }

    /// Takes over the sending half of the channel once the request frame has been sent.
    pub fn open(&mut self, sender: Sender<'a>) {
        self.sender = Some(sender);
    }

    /// Handles a frame related to host calls. Other frames are ignored.
    ///
    /// # Errors
    /// The frame violates the protocol, or the worker has left too many replies unread.
    pub fn take(&mut self, frame: from_worker::Frame) -> Result<(), ProtocolViolation> {
        let message = match frame {
            from_worker::Frame::Call(call) => CallMessage::Call(call),
            from_worker::Frame::Piece(chunk) => CallMessage::Piece(chunk),
            from_worker::Frame::Want(want) => CallMessage::Want(want),
            from_worker::Frame::Close(close) => CallMessage::Close(close),
            from_worker::Frame::Question(question) => {
                return match self.reply_queues()?.1.try_send(question) {
                    Err(mpsc::error::TrySendError::Full(_)) => Err(ProtocolViolation(
                        "made a blocking call while another was pending",
                    )),
                    _ => Ok(()),
                };
            }
            from_worker::Frame::Waits(_) => {
                self.host.note_idle();
                if !self.rests.swap(true, Ordering::AcqRel) {
                    self.host.release_slot(self.memory.dirty_bytes(self.pid));
                }
                return Ok(());
            }
            from_worker::Frame::Abandoned(call) => {
                self.host.note_abandoned(call.id);
                return Ok(());
            }
            from_worker::Frame::GoesOn(_) => {
                if self.rests.swap(false, Ordering::AcqRel) {
                    self.host.resume_without_slot();
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        self.calls()?.take(message)
    }

    /// Like [`Self::take`], but on another thread. The run's deadline waits meanwhile, so this joins no queue; a run has
    /// one such thread at most.
    pub fn take_costly(&mut self, call: Call) -> BoxFuture<'_, Result<(), ProtocolViolation>> {
        let prepared = self.calls().map(drop);
        let calls = &mut self.calls;
        Box::pin(async move {
            prepared?;
            let mut handler = calls.take().expect("initialized above");
            let span = tracing::Span::current();
            let taking = spawn_blocking(move || {
                let taken = span.in_scope(|| handler.take(CallMessage::Call(call)));
                (handler, taken)
            });
            let failed = |_| ProtocolViolation("made a call that the node failed to handle");
            let (handler, taken) = taking.await.map_err(failed)?;
            *calls = Some(handler);
            taken
        })
    }

    /// The handler of the next message.
    fn calls(&mut self) -> Result<&mut Box<dyn CallHandler>, ProtocolViolation> {
        if let Some(unread) = &self.unread {
            unread.require_within(self.unread_bytes_max)?;
        }
        if self.calls.is_none() {
            let to_code = self.reply_queues()?.0.clone();
            self.calls = Some(self.host.calls(to_code));
        }
        Ok(self.calls.as_mut().expect("initialized above"))
    }

    fn reply_queues(
        &mut self,
    ) -> Result<&(WorkerSender, mpsc::Sender<BlockingCall>), ProtocolViolation> {
        if self.ways.is_none() {
            let sender = self.sender.take();
            let sender =
                sender.ok_or(ProtocolViolation("made a call before it received its code"))?;
            let (to_code, answers) = ReplyQueue::channel();
            self.unread = Some(answers.clone());
            let rests = Arc::clone(&self.rests);
            let (asks, questions) = mpsc::channel(1);
            self.answering = Some(answer(sender, answers, questions, self.host, rests).boxed());
            self.ways = Some((to_code, asks));
        }
        Ok(self.ways.as_ref().expect("initialized above"))
    }

    /// Forwards replies to the worker. Never completes.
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
    answers: ReplyQueue,
    mut questions: mpsc::Receiver<BlockingCall>,
    host: &dyn RunHost,
    rests: Arc<AtomicBool>,
) {
    loop {
        let (frame, following) = tokio::select! {
            Some(frame) = answers.recv() => (frame, Bytes::new()),
            Some(question) = questions.recv() => {
                let BlockingResult { reply, bytes } = host.answer(question).await;
                // Flush queued replies first, so that a durable program has received them all when it pauses.
                while let Some(frame) = answers.try_recv() {
                    let _ = sender.send(&ToWorker { frame: Some(frame) }).await;
                }
                let bytes_following = u32::try_from(bytes.len()).expect("reply sizes are bounded");
                (to_worker::Frame::Told(BlockingReply { reply, bytes_following }), bytes)
            }
            else => return,
        };
        if rests.load(Ordering::Acquire) {
            host.reacquire_slot().await;
            rests.store(false, Ordering::Release);
        }
        // If the process has died, the receiving half reports it.
        if sender.send(&ToWorker { frame: Some(frame) }).await.is_err()
            || sender.send_following(&following).await.is_err()
        {
            return;
        }
    }
}
