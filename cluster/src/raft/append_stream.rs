//! The leader's side of log replication: append requests are pipelined on a single stream.

use std::collections::VecDeque;
use std::future::Future as _;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use base::clock::BootTime;
use futures::{Stream, StreamExt as _};
use openraft::errors::RPCError;
use openraft::network::RPCTypes;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use prost::Message as _;
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::Streaming;

use super::commit_notice::{DelayedCommitNotice, FollowerReadSignal};
use super::messages::append_result;
use super::network::Network;
use crate::proto;
use crate::types::{LogId, TypeConfig};

/// The size in bytes at which an append is split. It is far enough below the message size limit to fit one more entry.
const APPEND_BYTES_MAX: usize = 8 << 20;

/// The send times of unanswered requests, oldest first. The `Instant` is used for timeouts, and the `BootTime` for the
/// read lease.
#[derive(Clone, Default)]
pub(super) struct InFlightAppends(Arc<Mutex<VecDeque<(Instant, BootTime)>>>);

impl InFlightAppends {
    fn sent(&self) {
        self.lock().push_back((Instant::now(), BootTime::now()));
    }

    /// Removes the oldest request, which has just been answered, and returns its send time.
    fn answered(&self) -> Option<BootTime> {
        self.lock().pop_front().map(|(_, sent_at)| sent_at)
    }

    fn oldest(&self) -> Option<Instant> {
        self.lock().front().map(|(sent_at, _)| *sent_at)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, VecDeque<(Instant, BootTime)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Converts openraft's append requests into a stream of protobuf messages.
pub(super) struct Requests<S> {
    input: S,
    // The remaining parts of a request that was too large for one message.
    rest: VecDeque<proto::AppendRequest>,
    unanswered: InFlightAppends,
    // The last entry sent on this stream.
    last_sent: Option<LogId>,
    news: DelayedCommitNotice,
}

impl<S> Requests<S> {
    pub(super) fn new(input: S, unanswered: InFlightAppends, readers: &FollowerReadSignal) -> Self {
        Self {
            input,
            rest: VecDeque::new(),
            unanswered,
            last_sent: None,
            news: DelayedCommitNotice::new(readers),
        }
    }
}

impl<S> Requests<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
{
    /// Polls for the next message to send. Requests that only advance the commit index are delayed.
    fn poll_message(&mut self, context: &mut Context<'_>) -> Poll<Option<proto::AppendRequest>> {
        if let Some(message) = self.rest.pop_front() {
            return Poll::Ready(Some(message));
        }
        while let Poll::Ready(request) = self.input.poll_next_unpin(context) {
            let Some(request) = request else {
                return Poll::Ready(None);
            };
            let last = request.entries.last().map(|entry| entry.log_id);
            let is_news = last.is_none() && self.last_sent.is_some();
            // An empty request that follows the last sent entry carries only the commit index.
            if is_news && request.prev_log_id == self.last_sent {
                self.news
                    .hold(split_request(request, APPEND_BYTES_MAX, &mut self.rest));
                continue;
            }
            self.last_sent = last;
            self.news.drop_held();
            return Poll::Ready(Some(split_request(
                request,
                APPEND_BYTES_MAX,
                &mut self.rest,
            )));
        }
        self.news.poll_due(context).map(Some)
    }
}

impl<S> Stream for Requests<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
{
    type Item = proto::AppendRequest;

    fn poll_next(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<proto::AppendRequest>> {
        let message = ready!(self.poll_message(context));
        // The end of the stream can time out like a request, because openraft waits until the follower has ended its own.
        self.unanswered.sent();
        Poll::Ready(message)
    }
}

/// Splits a request by size, returns the first part and appends the others to `rest`. The follower sees each part as a
/// separate request, and openraft treats the replies as partial acknowledgements.
fn split_request(
    request: AppendEntriesRequest<TypeConfig>,
    bytes_max: usize,
    rest: &mut VecDeque<proto::AppendRequest>,
) -> proto::AppendRequest {
    let mut part = proto::AppendRequest {
        vote: Some(request.vote.into()),
        prev_log_id: request.prev_log_id.map(Into::into),
        entries: Vec::with_capacity(request.entries.len()),
        leader_commit: request.leader_commit.map(Into::into),
    };
    let mut bytes = 0;
    for entry in request.entries {
        let entry = proto::Entry::from(entry);
        let size = entry.encoded_len();
        if bytes + size > bytes_max && !part.entries.is_empty() {
            let next = proto::AppendRequest {
                vote: part.vote,
                prev_log_id: part.entries.last().and_then(|entry| entry.log_id),
                entries: Vec::new(),
                leader_commit: part.leader_commit,
            };
            rest.push_back(std::mem::replace(&mut part, next));
            bytes = 0;
        }
        bytes += size;
        part.entries.push(entry);
    }
    rest.push_back(part);
    rest.pop_front().expect("a part was just pushed")
}

/// The follower's replies, in request order. The stream ends after the first error.
pub(super) struct Replies {
    network: Network,
    replies: Streaming<proto::AppendReply>,
    unanswered: InFlightAppends,
    timeout: Duration,
    // Fires at the earliest time that the oldest request could time out, which avoids one timer per request.
    timer: Pin<Box<Sleep>>,
    has_ended: bool,
}

impl Replies {
    pub(super) fn new(
        network: Network,
        replies: Streaming<proto::AppendReply>,
        unanswered: InFlightAppends,
        timeout: Duration,
    ) -> Self {
        Self {
            network,
            replies,
            unanswered,
            timeout,
            timer: Box::pin(sleep_until(Instant::now() + timeout)),
            has_ended: false,
        }
    }

    /// Ready when the oldest unanswered request has timed out.
    fn poll_timeout(&mut self, context: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(self.timer.as_mut().poll(context));
            let now = Instant::now();
            let due = self.unanswered.oldest().unwrap_or(now) + self.timeout;
            if due <= now {
                return Poll::Ready(());
            }
            self.timer.as_mut().reset(due);
        }
    }
}

impl Stream for Replies {
    type Item = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        if this.has_ended {
            return Poll::Ready(None);
        }
        let action = RPCTypes::AppendEntries;
        let item = match this.replies.poll_next_unpin(context) {
            Poll::Pending => {
                ready!(this.poll_timeout(context));
                Err(this.network.timeout(action, this.timeout).into())
            }
            Poll::Ready(None) => {
                this.has_ended = true;
                return Poll::Ready(None);
            }
            Poll::Ready(Some(Ok(reply))) => {
                let sent_at = this.unanswered.answered();
                let result = append_result(reply);
                if let (Some(sent_at), Ok(Ok(_) | Err(AppendError::Conflict { .. }))) =
                    (sent_at, &result)
                {
                    this.network.record_follower_ack(sent_at);
                }
                result.map_err(|error| this.network.malformed(&error))
            }
            Poll::Ready(Some(Err(status))) => Err(this.network.failed(action, &status)),
        };
        this.has_ended = item.is_err();
        Poll::Ready(Some(item))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::command::Command;
    use crate::types::{Entry, EntryPayload, LeaderId, Vote};

    fn log_id(index: u64) -> LogId {
        LogId {
            leader_id: LeaderId {
                term: 1,
                node_id: 1,
            },
            index,
        }
    }

    #[test]
    fn splits_large_append_into_consecutive_requests() {
        let entries: Vec<Entry> = (5..15)
            .map(|index| Entry {
                log_id: log_id(index),
                payload: EntryPayload::Normal(Command::from_bytes(Bytes::from(vec![0; 1000]))),
            })
            .collect();
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(log_id(4)),
            entries: entries.clone(),
            leader_commit: Some(log_id(3)),
        };
        let mut rest = VecDeque::new();
        // Three entries fit in one part.
        let first = split_request(request, 3500, &mut rest);
        let parts: Vec<_> = std::iter::once(first).chain(rest).collect();
        assert_eq!(
            parts
                .iter()
                .map(|part| part.entries.len())
                .collect::<Vec<_>>(),
            [3, 3, 3, 1]
        );
        let mut previous = Some(log_id(4));
        let mut together = Vec::new();
        for part in parts {
            let part = AppendEntriesRequest::try_from(part).unwrap();
            assert_eq!(part.prev_log_id, previous);
            assert_eq!(part.leader_commit, Some(log_id(3)));
            previous = part.entries.last().map(|entry| entry.log_id);
            together.extend(part.entries);
        }
        assert_eq!(together, entries);
    }

    fn append(prev: u64, entries: u64, committed: u64) -> AppendEntriesRequest<TypeConfig> {
        let entry = |index| Entry {
            log_id: log_id(index),
            payload: EntryPayload::Blank,
        };
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(log_id(prev)),
            entries: (prev + 1..=prev + entries).map(entry).collect(),
            leader_commit: Some(log_id(committed)),
        }
    }

    /// Returns a message's entry count and commit index.
    fn entries_and_commit(message: Option<proto::AppendRequest>) -> (usize, u64) {
        let message = message.expect("the stream is still open");
        let committed = message
            .leader_commit
            .expect("the message has a commit index");
        (message.entries.len(), committed.index)
    }

    #[tokio::test]
    async fn commit_index_is_piggybacked_or_sent_alone() {
        let (sender, input) = tokio::sync::mpsc::channel(2);
        let input = tokio_stream::wrappers::ReceiverStream::new(input);
        let readers = FollowerReadSignal::default();
        let unanswered = InFlightAppends::default();
        let mut requests = Requests::new(input, unanswered.clone(), &readers);
        let send = |request| sender.try_send(request).expect("the channel has capacity");

        // An empty request that probes the follower's log is sent immediately.
        send(append(4, 0, 4));
        assert_eq!(entries_and_commit(requests.next().await), (0, 4));
        send(append(4, 1, 4));
        assert_eq!(entries_and_commit(requests.next().await), (1, 4));

        send(append(5, 0, 5));
        send(append(5, 2, 5));
        assert_eq!(entries_and_commit(requests.next().await), (2, 5));

        // If no entry follows, the notification is sent alone, with the latest commit index.
        send(append(7, 0, 6));
        send(append(7, 0, 7));
        assert_eq!(entries_and_commit(requests.next().await), (0, 7));

        // The notification is sent immediately if a reader is waiting.
        send(append(7, 0, 7));
        readers.notify();
        let next = futures::poll!(requests.next());
        assert_eq!(next.map(entries_and_commit), Poll::Ready((0, 7)));
        assert_eq!(
            unanswered.lock().len(),
            5,
            "only messages that were sent await a reply"
        );
    }

    #[test]
    fn does_not_split_empty_or_single_entry_append() {
        let mut rest = VecDeque::new();
        let mut request = AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        assert!(
            split_request(request.clone(), 10, &mut rest)
                .entries
                .is_empty()
        );
        request.entries.push(Entry {
            log_id: log_id(0),
            payload: EntryPayload::Normal(Command::from_bytes(Bytes::from(vec![0; 1000]))),
        });
        assert_eq!(split_request(request, 10, &mut rest).entries.len(), 1);
        assert!(rest.is_empty());
    }
}
