//! Lets MCP clients reach their in-flight calls through any node: to cancel one, resume its stream or answer its form.
//!
//! Clients of protocol versions before 2026-07-28 do each in a separate request, which a load balancer may route to
//! another node. Streams and forms have ids that name their node. For a cancellation, a node asks all others.

mod forms;
mod locator;
mod sse_messages;
mod streams;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use cluster::node::Cluster;
use cluster::peers::Purpose;
pub use cluster::proto::CallOwner;
use cluster::proto::forward_client::ForwardClient;
use cluster::proto::forward_request::Call;
use cluster::proto::{ForwardRequest, TakeBack};
use common::caller::Caller;
use common::fair_semaphore::FairSemaphore;
use common::forwarding::MESSAGE_BYTES_MAX;
use futures::StreamExt as _;
use tokio_util::sync::CancellationToken;

use self::forms::FormTable;
pub use self::locator::Locator;
pub use self::sse_messages::{SseReceipt, SseReceiver};
use self::streams::StreamTable;
pub use self::streams::{CallMessages, StreamWriter};

/// Maximum length of a tracked client id. The ids that this server issues are shorter.
const CLIENT_BYTES_MAX: usize = 64;
/// Maximum number of cancellations forwarded at once. Beyond that, calls run until their own deadlines.
const SEARCHES_MAX: usize = 32;
/// Maximum number of nodes contacted at once for one cancellation.
const NODES_AT_ONCE: usize = 8;
/// Time limit for each node's reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The in-flight MCP calls of this node. Cheap to clone.
#[derive(Clone)]
pub struct ClientCalls {
    inner: Arc<Inner>,
}

/// The caller, the client id and the call id, which is unique per client.
type Key = (CallOwner, String, String);

struct Inner {
    tokens: Mutex<HashMap<Key, (u64, CancellationToken)>>,
    streams: Mutex<StreamTable>,
    forms: Mutex<FormTable>,
    sse_receiver: OnceLock<Weak<SseReceiver>>,
    sequence: AtomicU64,
    cluster: Option<Cluster>,
    searches: FairSemaphore,
}

fn lock<T>(table: &Mutex<T>) -> MutexGuard<'_, T> {
    // Each table is consistent after every statement, so poisoning can be ignored.
    table.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The identity to which the calls of `caller` belong.
pub fn call_owner(caller: &Caller) -> CallOwner {
    let writer = caller.writer();
    CallOwner {
        owner: writer.owner.to_owned(),
        principal: writer.principal.to_owned(),
    }
}

impl ClientCalls {
    /// Creates an empty table. Cancellations of unknown calls are forwarded to the other nodes of `cluster`.
    pub fn new(cluster: Option<Cluster>) -> Self {
        Self {
            inner: Arc::new(Inner {
                tokens: Mutex::default(),
                streams: Mutex::default(),
                forms: Mutex::default(),
                sse_receiver: OnceLock::new(),
                sequence: AtomicU64::new(0),
                cluster,
                searches: FairSemaphore::new(SEARCHES_MAX),
            }),
        }
    }

    /// Tracks a call until the returned guard is dropped. Returns `None` if the client id is too long.
    pub fn begin(&self, owner: CallOwner, client: &str, call: String) -> Option<ClientCall> {
        if client.len() > CLIENT_BYTES_MAX {
            return None;
        }
        let sequence = self.inner.sequence.fetch_add(1, Ordering::Relaxed);
        let token = CancellationToken::new();
        let key = (owner, client.to_owned(), call);
        lock(&self.inner.tokens).insert(key.clone(), (sequence, token.clone()));
        Some(ClientCall {
            inner: Arc::clone(&self.inner),
            key,
            sequence,
            token,
        })
    }

    /// Cancels a call on this node. Returns false if there is no such call.
    pub fn cancel(&self, owner: &CallOwner, client: &str, call: &str) -> bool {
        let tokens = lock(&self.inner.tokens);
        let entry = tokens.get(&(owner.clone(), client.to_owned(), call.to_owned()));
        entry.inspect(|(_, token)| token.cancel()).is_some()
    }

    /// Cancels a call on whichever node runs it. Has no effect on a finished call, or on another caller's.
    pub async fn cancel_anywhere(&self, caller: &Caller, client: &str, call: &str) {
        let inner = &self.inner;
        let owner = call_owner(caller);
        if client.len() > CLIENT_BYTES_MAX || self.cancel(&owner, client, call) {
            return;
        }
        let (Some(cluster), Some(_search)) =
            (&inner.cluster, inner.searches.try_acquire(&caller.owner))
        else {
            return;
        };
        let request = TakeBack {
            client: client.to_owned(),
            call: call.to_owned(),
            caller: Some(owner),
        };
        let own = self.node();
        let nodes = cluster.state().known_nodes().into_iter();
        let others = nodes.filter(|node| node.alive && node.id != own);
        futures::stream::iter(others)
            .for_each_concurrent(NODES_AT_ONCE, async |node| {
                if self
                    .forward(node.id, Call::TakeBack(request.clone()), Duration::ZERO)
                    .await
                    .is_none()
                {
                    tracing::debug!(
                        node = node.name,
                        "failed to forward a call cancellation to a node"
                    );
                }
            })
            .await;
    }

    /// This node's id, or 0 outside a cluster.
    fn node(&self) -> u64 {
        self.inner
            .cluster
            .as_ref()
            .and_then(Cluster::node)
            .unwrap_or(0)
    }

    /// Returns a new, random id that names this node.
    pub fn new_locator(&self) -> Locator {
        Locator::random(self.node())
    }

    /// Sends a call to another node, which may take `wait` to answer. Returns the JSON of its reply.
    async fn forward(&self, node: u64, call: Call, wait: Duration) -> Option<Vec<u8>> {
        let channel = self
            .inner
            .cluster
            .as_ref()?
            .peers()
            .channel(node, Purpose::Forward)
            .ok()?;
        let mut client = ForwardClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let request = ForwardRequest {
            execution_id: String::new(),
            call: Some(call),
        };
        let reply = tokio::time::timeout(wait + REPLY_TIMEOUT, client.call(request)).await;
        Some(reply.ok()?.ok()?.into_inner().json)
    }
}

impl Default for ClientCalls {
    fn default() -> Self {
        Self::new(None)
    }
}

/// A call in flight.
pub struct ClientCall {
    inner: Arc<Inner>,
    key: Key,
    sequence: u64,
    token: CancellationToken,
}

impl ClientCall {
    /// Fires when the client cancels the call.
    pub fn token(&self) -> &CancellationToken {
        &self.token
    }
}

impl Drop for ClientCall {
    fn drop(&mut self) {
        let mut tokens = lock(&self.inner.tokens);
        // If the client reused the call id, the entry now belongs to the later call.
        if tokens
            .get(&self.key)
            .is_some_and(|(sequence, _)| *sequence == self.sequence)
        {
            tokens.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub fn owner(name: &str) -> CallOwner {
        CallOwner {
            owner: name.to_owned(),
            principal: name.to_owned(),
        }
    }

    #[test]
    fn cancels_in_flight_call_by_client_and_id() {
        let calls = ClientCalls::default();
        let call = calls.begin(owner("ada"), "a", "1".into()).unwrap();
        assert!(!calls.cancel(&owner("ada"), "b", "1"));
        assert!(!calls.cancel(&owner("ada"), "a", "\"1\""));
        assert!(!calls.cancel(&owner("bob"), "a", "1"));
        assert!(!call.token().is_cancelled());
        assert!(calls.cancel(&owner("ada"), "a", "1"));
        assert!(call.token().is_cancelled());
        drop(call);
        assert!(!calls.cancel(&owner("ada"), "a", "1"));
        assert!(
            calls
                .begin(owner("ada"), &"x".repeat(65), "1".into())
                .is_none()
        );
    }

    #[test]
    fn reused_call_id_belongs_to_the_later_call() {
        let calls = ClientCalls::default();
        let first = calls.begin(owner("ada"), "a", "1".into()).unwrap();
        let second = calls.begin(owner("ada"), "a", "1".into()).unwrap();
        drop(first);
        assert!(calls.cancel(&owner("ada"), "a", "1"));
        assert!(second.token().is_cancelled());
    }
}
