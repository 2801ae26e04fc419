//! Answers a client that no node can serve. Few clients show a server's standard error, but all report a failed request.

use rmcp::model::{ErrorCode, ErrorData, JsonRpcError, RequestId};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Client, ClosedBy, lock, repeat, write_line};

impl<R: AsyncRead + Unpin, W: AsyncWrite + Unpin> Client<R, W> {
    /// Fails every request with `message` until `node_exit` completes. A client whose `initialize` has failed is
    /// refused until it disconnects, so that its process never runs a node.
    pub async fn refuse(&mut self, message: &str, node_exit: impl Future<Output = ()>) -> ClosedBy {
        let pending = lock(&self.memory).pending_requests();
        for request in pending {
            let reply = {
                let mut memory = lock(&self.memory);
                let is_in_doubt = request.is_sent || memory.in_doubt(&request.id).is_some();
                memory.mark_answered(&request.id);
                if is_in_doubt && request.method == "tools/call" {
                    repeat::outcome_unknown_reply(&request.id, memory.is_modern())
                } else {
                    error_line(request.id, &request.method, message)
                }
            };
            if write_line(&mut self.output, &reply).await.is_err() {
                return ClosedBy::Client;
            }
        }
        tokio::pin!(node_exit);
        let mut can_continue = true;
        loop {
            let line = tokio::select! {
                line = self.input.next() => line,
                () = &mut node_exit, if can_continue => return ClosedBy::Node,
            };
            let Ok(Some(line)) = line else {
                return ClosedBy::Client;
            };
            let outline = line.outlines.single();
            let method = outline.and_then(|outline| outline.method.clone());
            let method = method.unwrap_or_default();
            for id in line.outlines.request_ids() {
                can_continue &= method != "initialize";
                if write_line(&mut self.output, &error_line(id, &method, message))
                    .await
                    .is_err()
                {
                    return ClosedBy::Client;
                }
            }
        }
    }
}

fn error_line(id: RequestId, method: &str, message: &str) -> Vec<u8> {
    // Codex shows the error of `initialize` only if its earlier `server/discover` counts as unsupported.
    let code = if method == "server/discover" {
        ErrorCode::METHOD_NOT_FOUND
    } else {
        ErrorCode::INVALID_REQUEST
    };
    let error = JsonRpcError::new(Some(id), ErrorData::new(code, message.to_owned(), None));
    format!("{}\n", serde_json::json!(error)).into_bytes()
}
