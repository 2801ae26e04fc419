//! Retains the messages of MCP calls, so that a client whose stream broke can read the rest through any node.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use cluster::proto::ReadCallStream;
use cluster::proto::forward_request::Call;
use common::util::backoff::Backoff;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use super::{CallOwner, ClientCalls, Locator, lock};

/// How many of a running call's latest messages are retained.
const MESSAGES_MAX: usize = 64;
/// How long the response of a finished call is retained.
const RETENTION: Duration = Duration::from_secs(300);
/// Maximum size of all retained responses.
const RETAINED_BYTES_MAX: usize = 32 << 20;
/// What a finished call costs in addition to its response.
const ENTRY_BYTES: usize = 1 << 10;
/// How often another node is asked before its call counts as lost.
const ATTEMPTS_MAX: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Consecutive messages of one call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallMessages {
    /// Each JSON-RPC message with its number, which starts at 1.
    pub messages: VecDeque<(u64, Arc<str>)>,
    /// Whether no more will follow.
    pub is_over: bool,
}

#[derive(Default)]
pub(super) struct StreamTable {
    streams: HashMap<(CallOwner, Locator), watch::Receiver<CallMessages>>,
    /// The finished calls, by owner.
    finished: HashMap<String, FinishedCalls>,
}

#[derive(Default)]
struct FinishedCalls {
    /// Oldest first.
    calls: VecDeque<FinishedCall>,
    bytes: usize,
}

struct FinishedCall {
    key: (CallOwner, Locator),
    bytes: usize,
    ended: Instant,
}

impl StreamTable {
    /// Removes the expired calls, and then the oldest of the largest owner until the rest fits.
    fn evict(&mut self) {
        let mut evict_oldest = |finished: &mut FinishedCalls| {
            if let Some(call) = finished.calls.pop_front() {
                finished.bytes -= call.bytes;
                self.streams.remove(&call.key);
            }
        };
        let now = Instant::now();
        self.finished.retain(|_, finished| {
            while finished
                .calls
                .front()
                .is_some_and(|call| call.ended + RETENTION <= now)
            {
                evict_oldest(finished);
            }
            !finished.calls.is_empty()
        });
        while self
            .finished
            .values()
            .map(|finished| finished.bytes)
            .sum::<usize>()
            > RETAINED_BYTES_MAX
            && let Some(largest) = self
                .finished
                .values_mut()
                .max_by_key(|finished| finished.bytes)
        {
            evict_oldest(largest);
        }
    }
}

/// Records the messages of one call. Dropping it ends the stream, of which only the last message is then retained.
pub struct StreamWriter {
    calls: ClientCalls,
    key: (CallOwner, Locator),
    sender: watch::Sender<CallMessages>,
    count: u64,
}

impl StreamWriter {
    /// Where any node finds the stream.
    pub fn locator(&self) -> Locator {
        self.key.1
    }

    /// Records a message and returns its number.
    pub fn push(&mut self, message: Arc<str>) -> u64 {
        self.count += 1;
        self.sender.send_modify(|stream| {
            if stream.messages.len() == MESSAGES_MAX {
                stream.messages.pop_front();
            }
            stream.messages.push_back((self.count, message));
        });
        self.count
    }
}

impl Drop for StreamWriter {
    fn drop(&mut self) {
        let mut bytes = ENTRY_BYTES;
        self.sender.send_modify(|stream| {
            let last = stream.messages.pop_back();
            bytes += last.as_ref().map_or(0, |(_, message)| message.len());
            *stream = CallMessages {
                messages: last.into_iter().collect(),
                is_over: true,
            };
        });
        let mut table = lock(&self.calls.inner.streams);
        let finished = table.finished.entry(self.key.0.owner.clone()).or_default();
        finished.calls.push_back(FinishedCall {
            key: self.key.clone(),
            bytes,
            ended: Instant::now(),
        });
        finished.bytes += bytes;
        table.evict();
    }
}

impl ClientCalls {
    /// Starts recording the messages of a call.
    pub fn open_stream(&self, owner: CallOwner) -> StreamWriter {
        let key = (owner, self.new_locator());
        let (sender, receiver) = watch::channel(CallMessages::default());
        lock(&self.inner.streams)
            .streams
            .insert(key.clone(), receiver);
        StreamWriter {
            calls: self.clone(),
            key,
            sender,
            count: 0,
        }
    }

    /// Waits up to `wait` for the messages after number `after`, on whichever node serves the call. Returns `None` if
    /// that node cannot be reached, or if the call is forgotten or is another caller's.
    #[boxed]
    pub async fn read_stream(
        &self,
        owner: &CallOwner,
        locator: Locator,
        after: u64,
        wait: Duration,
    ) -> Option<CallMessages> {
        if locator.node == self.node() {
            return self
                .read_local_stream(owner.clone(), locator, after, wait)
                .await;
        }
        let request = ReadCallStream {
            caller: Some(owner.clone()),
            locator: locator.to_string(),
            after,
            wait_ms: wait.as_millis() as u64,
        };
        let mut backoff = Backoff::new(RETRY_DELAY, 2 * RETRY_DELAY);
        for _ in 0..ATTEMPTS_MAX {
            if let Some(json) = self
                .forward(locator.node, Call::ReadCallStream(request.clone()), wait)
                .await
            {
                return serde_json::from_slice(&json).ok()?;
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
        None
    }

    /// Like [`Self::read_stream`], for a call that this node serves.
    pub async fn read_local_stream(
        &self,
        owner: CallOwner,
        locator: Locator,
        after: u64,
        wait: Duration,
    ) -> Option<CallMessages> {
        let mut receiver = {
            let mut table = lock(&self.inner.streams);
            table.evict();
            table.streams.get(&(owner, locator))?.clone()
        };
        let is_new = |(number, _): &(u64, Arc<str>)| *number > after;
        let changed =
            receiver.wait_for(|stream| stream.is_over || stream.messages.iter().any(is_new));
        // After a timeout, the result is simply empty.
        let _ = tokio::time::timeout(wait, changed).await;
        let mut stream = receiver.borrow().clone();
        stream.messages.retain(is_new);
        Some(stream)
    }

    /// Forgets the messages of all calls, because they do not say which sessions or tasks they quote.
    pub fn forget_messages(&self) {
        *lock(&self.inner.streams) = StreamTable::default();
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::owner;
    use super::*;

    const WAIT: Duration = Duration::from_secs(5);

    fn finished_call(calls: &ClientCalls, name: &str, bytes: usize) -> Locator {
        let mut writer = calls.open_stream(owner(name));
        writer.push("x".repeat(bytes).into());
        writer.locator()
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_caller_reads_a_stream_until_it_expires() {
        let calls = ClientCalls::default();
        let mut writer = calls.open_stream(owner("ada"));
        let locator = writer.locator();
        let read = async |name, after| calls.read_stream(&owner(name), locator, after, WAIT).await;
        writer.push("progress".into());
        assert_eq!(read("bob", 0).await, None);
        assert_eq!(read("ada", 1).await, Some(CallMessages::default()));
        let (rest, _) = tokio::join!(
            read("ada", 1),
            async move { writer.push("response".into()) }
        );
        assert_eq!(
            rest,
            Some(CallMessages {
                messages: [(2, "response".into())].into(),
                is_over: true
            })
        );
        assert_eq!(read("ada", 0).await, rest);
        tokio::time::advance(RETENTION).await;
        assert_eq!(read("ada", 0).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn large_responses_evict_their_own_owner_and_erasure_evicts_all() {
        let calls = ClientCalls::default();
        let is_retained = async |name, locator| {
            calls
                .read_stream(&owner(name), locator, 0, WAIT)
                .await
                .is_some()
        };
        let small = finished_call(&calls, "ada", 1);
        let large = [(); 2].map(|()| finished_call(&calls, "bob", RETAINED_BYTES_MAX / 2));
        assert!(is_retained("ada", small).await && is_retained("bob", large[1]).await);
        assert!(!is_retained("bob", large[0]).await);
        calls.forget_messages();
        assert!(!is_retained("ada", small).await);
    }
}
