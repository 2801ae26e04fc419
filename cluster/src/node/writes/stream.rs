//! The gRPC stream that forwards this node's writes to the leader.
//!
//! There is one stream per leader. It carries many writes at once, and replies arrive in any order. If the stream
//! breaks, the outcome of the writes in flight is unknown, and the proposer resends them with the same sequence number.

use std::collections::HashMap;
use std::time::Instant;

use bytes::Bytes;
use futures::StreamExt as _;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;

use super::attempt::Attempt;
use crate::peers::{Peers, Purpose};
use crate::proto::peer_client::PeerClient;
use crate::proto::{ProposeReply, ProposeRequest, propose_reply};

/// Maximum number of writes queued for the stream. Further writes wait in the proposer.
const QUEUE: usize = 1024;

/// The sending end of a write stream. The stream closes when the last clone is dropped.
#[derive(Clone, Debug)]
pub(in crate::node) struct WriteStream {
    queue: mpsc::Sender<QueuedWrite>,
}

#[derive(Debug)]
struct QueuedWrite {
    command: Bytes,
    deadline: Instant,
    answer: oneshot::Sender<Attempt>,
}

impl WriteStream {
    /// Opens a stream to `node`. The returned future runs until the handle is dropped, the connection fails or `stop`
    /// is cancelled.
    pub fn open(
        peers: Peers,
        node: u64,
        stop: CancellationToken,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        let (queue, items) = mpsc::channel(QUEUE);
        let run = async move {
            tokio::select! {
                () = stop.cancelled() => {}
                () = run(peers, node, items) => {}
            }
        };
        (Self { queue }, run)
    }

    /// Whether the stream has ended and must be replaced.
    pub fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    /// Sends a write and waits for its outcome.
    pub async fn send(&self, command: Bytes, deadline: Instant) -> Attempt {
        let (answer, answered) = oneshot::channel();
        if self
            .queue
            .send(QueuedWrite {
                command,
                deadline,
                answer,
            })
            .await
            .is_err()
        {
            return Attempt::Unreachable;
        }
        // A closing stream drops its pending writes, which it may already have sent.
        answered.await.unwrap_or(Attempt::Unknown)
    }
}

async fn run(peers: Peers, node: u64, mut items: mpsc::Receiver<QueuedWrite>) {
    let Ok(channel) = peers.channel(node, Purpose::Writes) else {
        return refuse(items);
    };
    let (requests, outbound) = mpsc::channel(QUEUE);
    let opened = PeerClient::new(channel)
        .propose(ReceiverStream::new(outbound))
        .await;
    let mut replies = match opened {
        Ok(response) => response.into_inner(),
        Err(status) => {
            tracing::debug!(node, %status, "cannot open the write stream to the leader");
            return refuse(items);
        }
    };
    let mut pending = HashMap::new();
    let mut next_id = 0_u64;
    loop {
        tokio::select! {
            item = items.recv() => {
                let Some(item) = item else { return };
                let now = Instant::now();
                let left = item.deadline.saturating_duration_since(now);
                next_id += 1;
                let request = ProposeRequest {
                    id: next_id,
                    command: item.command,
                    timeout_ms: u32::try_from(left.as_millis()).unwrap_or(u32::MAX),
                };
                pending.insert(next_id, item.answer);
                if requests.send(request).await.is_err() {
                    return;
                }
            }
            reply = replies.next() => {
                let Some(Ok(reply)) = reply else { return };
                if let Some(answer) = pending.remove(&reply.id) {
                    // The caller may have stopped waiting.
                    let _ = answer.send(attempt(reply));
                }
            }
        }
    }
}

/// Fails all queued writes as unreachable. None was sent, so none can take effect.
fn refuse(mut items: mpsc::Receiver<QueuedWrite>) {
    items.close();
    while let Ok(item) = items.try_recv() {
        let _ = item.answer.send(Attempt::Unreachable);
    }
}

fn attempt(reply: ProposeReply) -> Attempt {
    use propose_reply::Outcome;
    match reply.outcome {
        Some(Outcome::Proposed(proposed)) => match proposed.reply {
            Some(reply) => Attempt::Done {
                reply,
                index: proposed.index,
            },
            None => Attempt::Unknown,
        },
        Some(Outcome::NotLeader(_)) => Attempt::NotLeader,
        Some(Outcome::Overloaded(_)) => Attempt::Overloaded,
        Some(Outcome::DiskFull(_)) => Attempt::DiskFull,
        Some(Outcome::Unknown(_)) | None => Attempt::Unknown,
    }
}
