//! Relays the stdio client to a node, and keeps its connection alive when that node is replaced.
//!
//! The relay remembers the handshake, which it replays to each new node, and the unanswered requests.

mod node_requests;
mod refusal;
mod repeat;
mod replay_state;

use std::io;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use rmcp::model::RequestId;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::repeat::Interruption;
use self::replay_state::ReplayState;
use super::transport::{Line, LineReader, Outline, STOPPING, keep_task_ids};

/// Maximum size of a node message. The node enforces its own, lower limits.
const REPLY_BYTES_MAX: usize = 1 << 30;
/// How long to hold back a `draining` error. A stopping node rejects calls just before it announces the stop, and its
/// successor can serve them. A node that an operator drained keeps running, so its error must be delivered eventually.
const REFUSAL_DELAY: Duration = Duration::from_millis(500);

/// The relay for one client. It lives as long as the client's streams are open.
pub struct Client<R, W> {
    input: LineReader<R>,
    output: W,
    memory: Mutex<ReplayState>,
}

/// The side that closed the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClosedBy {
    /// The client disconnected.
    Client,
    /// The node exited, and another node must take over.
    Node,
}

impl<R, W> Client<R, W>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    /// Creates a relay for a client that has not sent anything yet.
    pub fn new(input: R, output: W, line_bytes_max: usize) -> Self {
        Self {
            input: LineReader::new(input, line_bytes_max),
            output,
            memory: Mutex::default(),
        }
    }

    /// Relays to another process's node until either side disconnects. `may_call_out` says whether code on that node
    /// can have side effects outside the cluster: if so, its interrupted runs are not repeated.
    pub async fn relay_to_shared_node(
        &mut self,
        node: impl AsyncRead + AsyncWrite,
        may_call_out: bool,
    ) -> ClosedBy {
        lock(&self.memory).node_may_call_out = may_call_out;
        let closed_by = self.relay_messages(node, true).await;
        let cancellations = lock(&self.memory).node_requests.cancel_all();
        match write_line(&mut self.output, &cancellations).await {
            Ok(()) => closed_by,
            Err(_) => ClosedBy::Client,
        }
    }

    /// Relays to this process's own node. It has no successor, so its shutdown errors are passed to the client.
    pub async fn relay_to_own_node(&mut self, node: impl AsyncRead + AsyncWrite) -> ClosedBy {
        self.relay_messages(node, false).await
    }

    async fn relay_messages(
        &mut self,
        node: impl AsyncRead + AsyncWrite,
        has_successor: bool,
    ) -> ClosedBy {
        let (read, mut write) = tokio::io::split(node);
        let mut replies = LineReader::new(read, REPLY_BYTES_MAX);
        if let Err(gone) = self.resume(&mut replies, &mut write).await {
            return gone;
        }
        let stopping = CancellationToken::new();
        let Self {
            input,
            output,
            memory,
        } = self;
        let (refuse, refused) = mpsc::channel(1);
        let asks = pin!(forward_requests(
            input, &mut write, refuse, memory, &stopping
        ));
        let mut answers = pin!(forward_responses(
            &mut replies,
            refused,
            output,
            memory,
            &stopping,
            has_successor
        ));
        // Run both directions concurrently, so that neither blocks the other when the buffers are full.
        tokio::select! {
            gone = &mut answers => gone,
            // Still deliver the responses to requests that were already sent.
            gone = asks => match (gone, answers.await) {
                (ClosedBy::Node, gone) => gone,
                (ClosedBy::Client, _) => ClosedBy::Client,
            },
        }
    }

    /// Replays the handshake to a new node, and resends the unanswered requests that are safe to repeat.
    async fn resume(
        &mut self,
        replies: &mut LineReader<impl AsyncRead + Unpin>,
        node: &mut (impl AsyncWrite + Unpin),
    ) -> Result<(), ClosedBy> {
        let (opening, waiting, is_modern) = {
            let memory = lock(&self.memory);
            (
                memory.handshake(),
                memory.pending_requests(),
                memory.is_modern(),
            )
        };
        for (id, line) in opening {
            write_line(node, &line).await.map_err(|_| ClosedBy::Node)?;
            // Discard the response, which the client has already received from an earlier node.
            while id.is_some() {
                let reply = replies.next().await.ok().flatten().ok_or(ClosedBy::Node)?;
                if reply.outlines.single().is_some_and(|reply| reply.id == id) {
                    break;
                }
            }
        }
        for request in waiting {
            let (is_repeated, called_out) = (request.is_repeated, request.may_have_called_out);
            if request.is_sent && !repeat::is_safe(&request.line, is_repeated, called_out) {
                lock(&self.memory).mark_answered(&request.id);
                let reply = repeat::outcome_unknown_reply(&request.id, is_modern);
                write_line(&mut self.output, &reply)
                    .await
                    .map_err(|_| ClosedBy::Client)?;
                continue;
            }
            lock(&self.memory).mark_repeated(&request.id);
            let line = preserve_subscription_ids(request.line, &request.method);
            write_line(node, &line).await.map_err(|_| ClosedBy::Node)?;
            lock(&self.memory).mark_sent(&request.id);
        }
        Ok(())
    }
}

/// Forwards client messages to the node until the client disconnects or the node stops. `refuse` takes the answers to
/// lines that are too long.
async fn forward_requests(
    client: &mut LineReader<impl AsyncRead + Unpin>,
    node: &mut (impl AsyncWrite + Unpin),
    refuse: mpsc::Sender<Vec<u8>>,
    memory: &Mutex<ReplayState>,
    stopping: &CancellationToken,
) -> ClosedBy {
    loop {
        let line = tokio::select! {
            () = stopping.cancelled() => return ClosedBy::Node,
            line = client.next() => line,
        };
        let Ok(Some(line)) = line else {
            // Shutdown fails only if the node has already disconnected.
            let _ = node.shutdown().await;
            return ClosedBy::Client;
        };
        let outline = line.outlines.single().cloned().unwrap_or_default();
        // A message with an id but no method, result or error is invalid, which the node must report.
        let line = if outline.method.is_none()
            && outline.has_outcome
            && let Some(id) = &outline.id
        {
            match lock(memory).node_requests.restore_response(id, line.text) {
                Some(line) => line,
                None => continue,
            }
        } else {
            match line.into_text() {
                Ok(line) => line,
                Err(refusal) => {
                    // The send fails only if the other direction has ended the relay.
                    let _ = refuse.send(refusal.lines()).await;
                    continue;
                }
            }
        };
        let id = lock(memory).record_message(&outline, &line);
        let line = preserve_subscription_ids(line, &outline.method.unwrap_or_default());
        if write_line(node, &line).await.is_err() {
            return ClosedBy::Node;
        }
        if let Some(id) = id {
            lock(memory).mark_sent(&id);
        }
    }
}

/// Forwards node messages to the client until either side disconnects.
async fn forward_responses(
    node: &mut LineReader<impl AsyncRead + Unpin>,
    mut refused: mpsc::Receiver<Vec<u8>>,
    client: &mut (impl AsyncWrite + Unpin),
    memory: &Mutex<ReplayState>,
    stopping: &CancellationToken,
    has_successor: bool,
) -> ClosedBy {
    // Held-back `draining` errors, which are dropped if the node turns out to be stopping.
    let mut refusals: Vec<(RequestId, Bytes)> = Vec::new();
    let mut deadline = Instant::now();
    loop {
        let line = tokio::select! {
            // A node that exits must not take an answer of the relay with it.
            biased;
            Some(lines) = refused.recv() => {
                if write_line(client, &lines).await.is_err() {
                    return ClosedBy::Client;
                }
                continue;
            }
            () = tokio::time::sleep_until(deadline), if !refusals.is_empty() => {
                for (id, line) in refusals.drain(..) {
                    let line = final_reply(memory, &id, line);
                    if write_line(client, &line).await.is_err() {
                        return ClosedBy::Client;
                    }
                }
                continue;
            }
            line = node.next() => line,
        };
        let Ok(Some(Line {
            text: Ok(mut line),
            outlines,
        })) = line
        else {
            return ClosedBy::Node;
        };
        // A run that was cut off may have made calls, which a repeat would make again.
        let may_call_out = lock(memory).node_may_call_out;
        let is_repeatable = |it: &Interruption| !(may_call_out && *it == Interruption::CutOff);
        let Outline { method, id, .. } = outlines.single().cloned().unwrap_or_default();
        match (method.as_deref(), id) {
            (Some(STOPPING), _) => {
                stopping.cancel();
                refusals.clear();
                continue;
            }
            (None, Some(id)) => {
                let interruption = has_successor.then(|| repeat::interruption(&line));
                match interruption.flatten().filter(is_repeatable) {
                    None => line = final_reply(memory, &id, line),
                    Some(undone) => {
                        lock(memory).mark_unsent(&id);
                        if undone == Interruption::Refused && !stopping.is_cancelled() {
                            deadline = Instant::now() + REFUSAL_DELAY;
                            refusals.push((id, line));
                        }
                        continue;
                    }
                }
            }
            (Some(_), Some(_)) => {
                line = lock(memory)
                    .node_requests
                    .renumber_request(&line)
                    .unwrap_or_default();
            }
            (Some("notifications/cancelled"), None) => {
                line = lock(memory)
                    .node_requests
                    .renumber_cancellation(&line)
                    .unwrap_or(line);
            }
            _ => {}
        }
        if write_line(client, &line).await.is_err() {
            return ClosedBy::Client;
        }
    }
}

/// Marks a request as answered and returns the line for the client. A node's refusal says nothing about what an earlier
/// node did with the same request.
fn final_reply(memory: &Mutex<ReplayState>, id: &RequestId, reply: Bytes) -> Bytes {
    let mut memory = lock(memory);
    let in_doubt = memory.in_doubt(id);
    let is_unknown = in_doubt.is_some_and(|it| repeat::refuses_keyed_write(&it.line, &reply));
    memory.mark_answered(id);
    match is_unknown {
        true => repeat::outcome_unknown_reply(id, memory.is_modern()).into(),
        false => reply,
    }
}

/// Moves the task ids of a subscription to a field that the SDK preserves. It would otherwise drop them.
fn preserve_subscription_ids(line: Bytes, method: &str) -> Bytes {
    if method != "subscriptions/listen" {
        return line;
    }
    let line = keep_task_ids(line);
    if line.ends_with(b"\n") {
        return line;
    }
    [&line[..], b"\n"].concat().into()
}

async fn write_line(to: &mut (impl AsyncWrite + Unpin), line: &[u8]) -> io::Result<()> {
    to.write_all(line).await?;
    to.flush().await
}

fn lock(memory: &Mutex<ReplayState>) -> MutexGuard<'_, ReplayState> {
    // Every method leaves the state consistent, so a poisoned lock is safe to use.
    memory.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
