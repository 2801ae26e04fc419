//! The HTTP+SSE transport of protocol 2024-11-05, which rmcp does not provide. One event stream carries all of the
//! server's messages, and its first event names the address to which the client posts.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use common::config::HttpServer;
use futures::StreamExt as _;
use hyper::Method;
use hyper::header::{ACCEPT, HeaderValue};
use rmcp::RoleClient;
use rmcp::model::{ClientJsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use rmcp::transport::streamable_http_client::StreamableHttpClient as _;

use super::{Endpoint, EventStream, Headers, HttpFailure, TransportError, is_event_stream, url_of};
use crate::server::Server;

pub(super) const ENDPOINT_EVENT: &str = "endpoint";
/// A streamable HTTP server may also open a stream, but never sends that event.
const ENDPOINT_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct SseTransport {
    endpoint: Endpoint,
    /// `None` after the transport is closed.
    events: Option<EventStream>,
}

impl SseTransport {
    pub async fn connect(server: &Arc<Server>, settings: &HttpServer) -> Result<Self, HttpFailure> {
        let mut endpoint = Endpoint::new(server, settings).await?;
        let headers = Headers::from([(ACCEPT, HeaderValue::from_static("text/event-stream"))]);
        let response = endpoint
            .send(Method::GET, None, headers, Bytes::new(), None)
            .await?;
        if !response.status().is_success() {
            return Err(HttpFailure::Status(
                endpoint.refusal(response, None).await.0,
            ));
        }
        if !is_event_stream(&response) {
            return Err(HttpFailure::NotMcp);
        }
        let mut events = endpoint.events(response, None);
        let address = tokio::time::timeout(ENDPOINT_TIMEOUT, message_address(&mut events)).await;
        let address = address
            .ok()
            .flatten()
            .ok_or(HttpFailure::NoMessageEndpoint)?;
        let base = url_of(server, settings)?;
        let url = base
            .join(&address)
            .ok()
            .filter(|url| url.origin() == base.origin());
        endpoint.message_url = Some(Arc::new(url.ok_or(HttpFailure::ForeignMessageEndpoint)?));
        Ok(Self {
            endpoint,
            events: Some(events),
        })
    }
}

async fn message_address(events: &mut EventStream) -> Option<String> {
    loop {
        let event = events.next().await?.ok()?;
        if event.event.as_deref() == Some(ENDPOINT_EVENT) {
            return event.data;
        }
    }
}

impl Transport<RoleClient> for SseTransport {
    type Error = TransportError;

    fn send(
        &mut self,
        message: ClientJsonRpcMessage,
    ) -> impl Future<Output = Result<(), TransportError>> + Send + 'static {
        let endpoint = self.endpoint.clone();
        async move {
            let posting =
                Box::pin(endpoint.post_message(Arc::from(""), message, None, None, Headers::new()));
            posting.await.map(drop)
        }
    }

    async fn receive(&mut self) -> Option<ServerJsonRpcMessage> {
        loop {
            let event = self.events.as_mut()?.next().await?.ok()?;
            if let Ok(message) = serde_json::from_str(&event.data.unwrap_or_default()) {
                return Some(message);
            }
        }
    }

    async fn close(&mut self) -> Result<(), TransportError> {
        self.events = None;
        Ok(())
    }
}
