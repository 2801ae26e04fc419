//! Observes what a server sends without being asked: list changes, questions and output that is not MCP.
//!
//! rmcp passes notifications to a handler on another task, which may run after a later reply has been delivered.
//! Observing the transport preserves the order, so the call after a list change always sees the new list.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rmcp::RoleClient;
use rmcp::model::{ClientJsonRpcMessage, ServerJsonRpcMessage, ServerNotification, ServerRequest};
use rmcp::transport::Transport;
use tokio::sync::Notify;

/// The events of one connection.
#[derive(Default)]
pub(crate) struct Events {
    /// The tool list must be fetched again.
    pub is_list_stale: AtomicBool,
    /// The server asked for input from a user or a model.
    pub question: Notify,
    /// The process printed a line that looks like a reply but cannot be parsed.
    pub garbage: Notify,
}

/// A transport that reports to [`Events`].
pub(crate) struct ObservedTransport<T> {
    pub inner: T,
    pub events: Arc<Events>,
}

impl<T: Transport<RoleClient>> Transport<RoleClient> for ObservedTransport<T> {
    type Error = T::Error;

    fn send(
        &mut self,
        message: ClientJsonRpcMessage,
    ) -> impl Future<Output = Result<(), T::Error>> + Send + 'static {
        self.inner.send(message)
    }

    async fn receive(&mut self) -> Option<ServerJsonRpcMessage> {
        let message = self.inner.receive().await?;
        match &message {
            ServerJsonRpcMessage::Notification(it) if is_list_change(&it.notification) => {
                self.events.is_list_stale.store(true, Ordering::Relaxed);
            }
            ServerJsonRpcMessage::Request(it) if is_question(&it.request) => {
                self.events.question.notify_waiters();
            }
            _ => {}
        }
        Some(message)
    }

    async fn close(&mut self) -> Result<(), T::Error> {
        self.inner.close().await
    }
}

fn is_list_change(notification: &ServerNotification) -> bool {
    notification.method() == "notifications/tools/list_changed"
}

fn is_question(request: &ServerRequest) -> bool {
    matches!(
        request.method(),
        "elicitation/create" | "sampling/createMessage"
    )
}
