//! The two directions of one host call: the request body from the script, and the reply and its body to the script.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use serde::Serialize;
use supervisor::WorkerSender;
use tokio::sync::{Notify, mpsc};
use worker_protocol::{Answer, BodyChunk, ChunkRequest, to_worker};

use super::{CallJournal, CallLogEntry, Failure, FailureCode};

/// Maximum size of a body chunk sent to the script.
pub const BODY_CHUNK_BYTES_MAX: usize = 256 << 10;

/// Both directions of one call.
pub struct Exchange {
    /// The request body.
    pub from_code: CallInput,
    /// The reply and the response body.
    pub to_run: CallOutput,
}

/// How a call ended. Sent to the script with the last chunk.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum CallEnd {
    /// The call succeeded.
    Well {},
    /// The call failed.
    Failed {
        /// The cause.
        error: Failure,
    },
    /// The call ended with details, whose fields depend on the operation.
    With(serde_json::Value),
}

/// Counts the bytes that a run sends or receives, and enforces a limit on them.
#[derive(Debug)]
pub struct ByteMeter {
    bytes: AtomicU64,
    bytes_max: u64,
    code: FailureCode,
    flag: &'static str,
}

impl ByteMeter {
    /// Creates a counter at zero. Above `bytes_max`, calls fail with `code` and a message that names `flag`.
    pub fn new(bytes_max: u64, code: FailureCode, flag: &'static str) -> Arc<Self> {
        let bytes = AtomicU64::new(0);
        Arc::new(Self {
            bytes,
            bytes_max,
            code,
            flag,
        })
    }

    /// The number of bytes counted so far.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    fn count(&self, more: usize) -> Result<(), Failure> {
        let bytes = self.bytes.fetch_add(more as u64, Ordering::Relaxed) + more as u64;
        if bytes <= self.bytes_max {
            return Ok(());
        }
        let message = format!(
            "the run exceeded its network transfer limit of {} bytes; raise --{}",
            self.bytes_max, self.flag
        );
        Err(Failure::new(self.code, message))
    }
}

/// The request body that the script sends with a call.
pub struct CallInput {
    id: u32,
    /// A short body arrives complete, with the call.
    whole: Option<Bytes>,
    /// A longer body is requested one chunk at a time.
    pieces: Option<mpsc::Receiver<BodyChunk>>,
    /// The chunks that were read ahead, as one.
    ahead: Option<BodyChunk>,
    to_code: WorkerSender,
    sent: Arc<ByteMeter>,
    step: Arc<CallLogEntry>,
}

impl CallInput {
    /// Wraps the body of a call, which is complete (`whole`), streamed (`pieces`) or absent.
    pub fn new(
        id: u32,
        whole: Option<Vec<u8>>,
        pieces: Option<mpsc::Receiver<BodyChunk>>,
        to_code: WorkerSender,
        sent: Arc<ByteMeter>,
        step: Arc<CallLogEntry>,
    ) -> Self {
        Self {
            id,
            whole: whole.map(Bytes::from),
            pieces,
            ahead: None,
            to_code,
            sent,
            step,
        }
    }

    /// Counts bytes as sent. An operation calls this for data that it sends from its request instead of a body.
    ///
    /// # Errors
    /// The run has exceeded its limit on bytes sent.
    pub fn count(&self, bytes: usize) -> Result<(), Failure> {
        self.step.sent(bytes);
        self.sent.count(bytes)
    }

    /// Takes the body if it arrived with the call; an absent body is empty. Returns `None` if the body is streamed.
    pub fn take_whole(&mut self) -> Option<Result<Bytes, Failure>> {
        if self.pieces.is_some() {
            return None;
        }
        let whole = self.whole.take().unwrap_or_default();
        Some(self.count(whole.len()).map(|()| whole))
    }

    /// Requests the next chunk and waits for it. The last chunk has an `end`. Returns `None` if the script has
    /// cancelled the call.
    ///
    /// # Errors
    /// The run has exceeded its limit on bytes sent.
    pub async fn next(&mut self) -> Option<Result<BodyChunk, Failure>> {
        match self.ahead.take() {
            Some(chunk) => Some(Ok(chunk)),
            None => self.request_chunk().await,
        }
    }

    /// Requests one more chunk, and keeps it for [`Self::next`].
    pub(super) async fn read_ahead(&mut self) -> Result<(), Failure> {
        let aborted = || Failure::new(FailureCode::InvalidRequest, "the code aborted the call");
        let chunk = self.request_chunk().await.ok_or_else(aborted)??;
        let ahead = self.ahead.get_or_insert_default();
        ahead.bytes.extend(chunk.bytes);
        (ahead.id, ahead.end) = (chunk.id, chunk.end);
        Ok(())
    }

    async fn request_chunk(&mut self) -> Option<Result<BodyChunk, Failure>> {
        let chunks = self.pieces.as_mut()?;
        let want = to_worker::Frame::Want(ChunkRequest { id: self.id });
        self.to_code.send(want).ok()?;
        let piece = chunks.recv().await?;
        Some(self.count(piece.bytes.len()).map(|()| piece))
    }
}

/// Sends a call's reply and response body to the script.
pub struct CallOutput {
    id: u32,
    to_code: WorkerSender,
    /// Receives one message for each chunk that the script requests.
    wants: mpsc::Receiver<()>,
    received: Arc<ByteMeter>,
    step: Arc<CallLogEntry>,
    /// The journal that records every frame sent to the script.
    journal: Option<Arc<CallJournal>>,
    answered: Arc<Notify>,
}

impl CallOutput {
    /// Creates the sender for call `id`. `wants` receives one message for each chunk that the script requests.
    pub fn new(
        id: u32,
        to_code: WorkerSender,
        wants: mpsc::Receiver<()>,
        received: Arc<ByteMeter>,
        step: Arc<CallLogEntry>,
    ) -> Self {
        Self {
            id,
            to_code,
            wants,
            received,
            step,
            journal: None,
            answered: Arc::default(),
        }
    }

    /// Records every frame sent to the script in the given journal.
    #[must_use]
    pub(super) fn with_journal(self, journal: Option<Arc<CallJournal>>) -> Self {
        Self { journal, ..self }
    }

    /// Completes when the call has been answered.
    pub(super) fn answered(&self) -> impl Future<Output = ()> + use<> {
        let answered = Arc::clone(&self.answered);
        async move { answered.notified().await }
    }

    /// Sends the call's reply. `piece` is the part of the body that is already available; if it has an end, it is the
    /// whole body. Returns whether the call continues.
    pub fn answer(&self, reply: &impl Serialize, piece: Option<(&[u8], Option<CallEnd>)>) -> bool {
        let piece = piece.map(|(bytes, end)| self.piece(bytes, false, end));
        let goes_on = piece.as_ref().is_none_or(|piece| piece.end.is_none());
        let reply =
            serde_json::to_string(reply).expect("replies only contain maps with string keys");
        let id = self.id;
        self.answered.notify_one();
        self.send(to_worker::Frame::Answer(Answer { id, reply, piece })) && goes_on
    }

    /// Answers the call with one complete body, which counts towards the run's limit on bytes received.
    pub fn answer_whole(&self, body: &[u8]) {
        let head = serde_json::json!({"has_body": true});
        self.answer(&head, Some((body, Some(CallEnd::Well {}))));
    }

    /// Answers the call with an error.
    pub fn fail(&self, mut error: Failure) {
        self.step.report_failure(&mut error);
        self.answer(&CallEnd::Failed { error }, None);
    }

    /// Waits until the script requests the next chunk. Returns false if the script has closed the call.
    pub async fn chunk_requested(&mut self) -> bool {
        self.wants.recv().await.is_some()
    }

    /// Sends a requested chunk. Chunks of a byte stream are at most [`BODY_CHUNK_BYTES_MAX`] long. Returns whether the call
    /// continues, which it does not after an `end` or once the run has exceeded its limit on bytes received.
    pub fn send_chunk(&self, bytes: &[u8], is_text: bool, end: Option<CallEnd>) -> bool {
        let piece = self.piece(bytes, is_text, end);
        let goes_on = piece.end.is_none();
        self.send(to_worker::Frame::Piece(piece)) && goes_on
    }

    fn piece(&self, bytes: &[u8], is_text: bool, end: Option<CallEnd>) -> BodyChunk {
        self.step.received(bytes.len());
        let (bytes, mut end) = match self.received.count(bytes.len()) {
            Ok(()) => (bytes.to_vec(), end),
            Err(error) => (Vec::new(), Some(CallEnd::Failed { error })),
        };
        if let Some(CallEnd::Failed { error }) = &mut end {
            self.step.report_failure(error);
        }
        BodyChunk {
            id: self.id,
            bytes,
            is_text,
            end: end.map(|end| serde_json::to_string(&end).expect("the value serializes to JSON")),
            ..BodyChunk::default()
        }
    }

    /// Returns false if the run has ended.
    fn send(&self, frame: to_worker::Frame) -> bool {
        if let Some(journal) = &self.journal {
            journal.record_frame(&frame);
        }
        self.step.repeats.observe(&frame);
        self.to_code.send(frame).is_ok()
    }
}
