//! Passes the messages of the legacy SSE transport to the node that has their client's stream.

use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use cluster::proto::SseMessage;
use cluster::proto::forward_request::Call;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::{ClientCalls, Locator};

/// Time for the other node to authenticate a message and queue it.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The HTTP response to a message.
#[derive(Serialize, Deserialize)]
pub struct SseReceipt {
    /// The status code.
    pub status: u16,
    /// The body's media type.
    pub content_type: String,
    /// The body.
    pub body: String,
}

/// Handles the messages that other nodes forward.
pub type SseReceiver = dyn Fn(SseMessage) -> BoxFuture<'static, Option<SseReceipt>> + Send + Sync;

impl ClientCalls {
    /// Passes forwarded messages to `receiver` for as long as its caller holds it.
    pub fn set_sse_receiver(&self, receiver: &Arc<SseReceiver>) {
        self.inner
            .sse_receiver
            .get_or_init(|| Arc::downgrade(receiver));
    }

    /// Whether a stream is on another member of the cluster.
    pub fn is_remote(&self, locator: Locator) -> bool {
        let cluster = self.inner.cluster.as_ref();
        locator.node != self.node()
            && cluster.is_some_and(|cluster| {
                cluster
                    .state()
                    .known_node(locator.node)
                    .is_some_and(|node| node.alive)
            })
    }

    /// Sends a message to its stream's node. Returns `None` if it is unknown whether that node has received it.
    #[boxed]
    pub async fn forward_sse_message(
        &self,
        locator: Locator,
        message: SseMessage,
    ) -> Option<SseReceipt> {
        serde_json::from_slice(
            &self
                .forward(locator.node, Call::SseMessage(message), QUEUE_TIMEOUT)
                .await?,
        )
        .ok()
    }

    /// Handles a message from another node.
    pub async fn receive_sse_message(&self, message: SseMessage) -> Option<SseReceipt> {
        self.inner.sse_receiver.get()?.upgrade()?(message).await
    }
}
