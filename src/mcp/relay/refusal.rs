//! Answers a client that no node can serve. Few clients show a server's standard error, but all report a failed request.

use rmcp::model::{ErrorCode, ErrorData, JsonRpcError, RequestId};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Client, ClosedBy, Envelope, lock, repeat, write_line};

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
                if is_in_doubt && has_method(&request.line, "tools/call") {
                    repeat::outcome_unknown_reply(&request.id, memory.is_modern())
                } else {
                    error_line(request.id, &request.line, message)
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
            if let Ok(Envelope {
                method: Some(method),
                id: Some(id),
            }) = Envelope::parse(&line)
            {
                can_continue &= method != "initialize";
                if write_line(&mut self.output, &error_line(id, &line, message))
                    .await
                    .is_err()
                {
                    return ClosedBy::Client;
                }
            }
        }
    }
}

fn has_method(line: &[u8], method: &str) -> bool {
    Envelope::parse(line).is_ok_and(|envelope| envelope.method.as_deref() == Some(method))
}

fn error_line(id: RequestId, request: &[u8], message: &str) -> Vec<u8> {
    // Codex shows the error of `initialize` only if its earlier `server/discover` counts as unsupported.
    let code = if has_method(request, "server/discover") {
        ErrorCode::METHOD_NOT_FOUND
    } else {
        ErrorCode::INVALID_REQUEST
    };
    let error = JsonRpcError::new(Some(id), ErrorData::new(code, message.to_owned(), None));
    format!("{}\n", serde_json::json!(error)).into_bytes()
}
