//! The gRPC stream that carries a connection between two nodes.
//!
//! All such streams share one HTTP/2 connection, whose window a few stalled readers would fill. Each stream therefore
//! has its own flow control: a node always reads the stream, and its peer sends only the chunks that it has credit for.

use std::io;
use std::sync::Arc;

use base::erased;
use bytes::Bytes;
use cluster::proto::PortMessage;
use cluster::proto::port_message::Kind;
use futures::{StreamExt as _, sink, stream};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::task::AbortOnDropHandle;
use tonic::Streaming;

use super::pipe::Pipe;

/// The number of chunks that a node may send before its peer has passed them on.
const WINDOW_CHUNKS: usize = 8;
/// Credit is returned for this many chunks at once.
const CREDIT_CHUNKS: u32 = 4;

/// Creates the queue of a stream's outgoing messages.
pub(super) fn outbox() -> (mpsc::Sender<PortMessage>, mpsc::Receiver<PortMessage>) {
    mpsc::channel(2 * WINDOW_CHUNKS)
}

pub(super) fn message(kind: Kind) -> PortMessage {
    PortMessage { kind: Some(kind) }
}

/// Wraps the stream to the node named `node`. The stream must end with the message `Done` or `Failure`.
pub(super) fn pipe(
    node: &str,
    inbox: Streaming<PortMessage>,
    outbox: mpsc::Sender<PortMessage>,
) -> Pipe<'static> {
    let credit = Arc::new(Semaphore::new(WINDOW_CHUNKS));
    // One more place for an error.
    let (chunk_sender, chunks) = mpsc::channel(WINDOW_CHUNKS + 1);
    let lost = format!("the connection to {node} was lost");
    let reader = StreamReader {
        inbox,
        chunks: chunk_sender,
        credit: Arc::clone(&credit),
        lost: lost.clone(),
    };
    let receiver = ChunkReceiver {
        chunks,
        outbox: outbox.clone(),
        uncredited_chunks: 0,
        _reader: AbortOnDropHandle::new(erased::spawn(reader.run())),
    };
    let sender = ChunkSender {
        outbox,
        credit,
        lost,
    };
    Pipe {
        source: stream::unfold(receiver, ChunkReceiver::next).boxed(),
        sink: Box::pin(sink::unfold(sender, ChunkSender::send)),
    }
}

/// Reads the stream without ever waiting for the consumer of its chunks.
struct StreamReader {
    inbox: Streaming<PortMessage>,
    chunks: mpsc::Sender<io::Result<Bytes>>,
    credit: Arc<Semaphore>,
    lost: String,
}

impl StreamReader {
    async fn run(mut self) {
        if let Err(error) = self.read().await {
            let _ = self.chunks.send(Err(error)).await;
        }
        self.credit.close();
    }

    async fn read(&mut self) -> io::Result<()> {
        loop {
            let received = self.inbox.message().await.inspect_err(|status| {
                tracing::debug!(%status, "lost the stream of a forwarded connection");
            });
            match received.ok().flatten().and_then(|message| message.kind) {
                Some(Kind::Data(chunk)) => {
                    let queued = self.chunks.try_send(Ok(chunk));
                    queued.map_err(|_| io::Error::other("a node sent data without credit"))?;
                }
                Some(Kind::CreditChunks(count)) => {
                    self.credit.add_permits(WINDOW_CHUNKS.min(count as usize));
                }
                Some(Kind::Done(_)) => return Ok(()),
                Some(Kind::Failure(reason)) => return Err(io::Error::other(reason)),
                Some(Kind::Open(_)) | None => return Err(io::Error::other(self.lost.clone())),
            }
        }
    }
}

/// Hands out the received chunks, and returns credit for them.
struct ChunkReceiver {
    chunks: mpsc::Receiver<io::Result<Bytes>>,
    outbox: mpsc::Sender<PortMessage>,
    uncredited_chunks: u32,
    _reader: AbortOnDropHandle<()>,
}

impl ChunkReceiver {
    async fn next(mut self) -> Option<(io::Result<Bytes>, Self)> {
        let chunk = self.chunks.recv().await?;
        self.uncredited_chunks += 1;
        if self.uncredited_chunks == CREDIT_CHUNKS {
            self.uncredited_chunks = 0;
            // The reader reports a broken stream, after the chunks that it has received.
            let credit = message(Kind::CreditChunks(CREDIT_CHUNKS));
            let _ = self.outbox.send(credit).await;
        }
        Some((chunk, self))
    }
}

/// Sends chunks as credit allows.
struct ChunkSender {
    outbox: mpsc::Sender<PortMessage>,
    credit: Arc<Semaphore>,
    lost: String,
}

impl ChunkSender {
    async fn send(self, chunk: Bytes) -> io::Result<Self> {
        let lost = || io::Error::other(self.lost.clone());
        self.credit.acquire().await.map_err(|_| lost())?.forget();
        let sent = self.outbox.send(message(Kind::Data(chunk))).await;
        sent.map_err(|_| lost())?;
        Ok(self)
    }
}
