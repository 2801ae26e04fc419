//! Carries a call's exact arguments and its lease through rmcp to the transport that writes the request.

use std::collections::HashSet;
use std::sync::Arc;

use egress::TaskLease;
use rmcp::model::{ClientJsonRpcMessage, ClientRequest};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::json::Document;

/// The arguments of a call. Their numbers are sent as they were written.
#[derive(Clone, Debug)]
pub struct Arguments {
    pub(crate) json: Arc<str>,
    /// For validation, and for the headers that rmcp derives from arguments.
    pub(crate) approximation: Value,
}

impl Arguments {
    /// Parses arguments without regard to a schema.
    ///
    /// # Errors
    /// The text is not JSON, or an object has two fields with the same name.
    pub fn parse(json: &str) -> Result<Self, String> {
        Self::of(&Document::parse(json).map_err(|error| error.to_string())?)
    }

    /// The JSON text to send.
    pub fn json(&self) -> &str {
        &self.json
    }

    pub(crate) fn of(document: &Document) -> Result<Self, String> {
        // An approver and the server might each read a different one of two such fields.
        for object in document.nodes().filter(|node| node.is_object()) {
            let mut keys = HashSet::new();
            if !object
                .children()
                .all(|member| keys.insert(member.key_text()))
            {
                return Err("an object has two fields with the same name".to_owned());
            }
        }
        Ok(Self {
            json: document.root().text().into(),
            approximation: document.root().approximate(),
        })
    }
}

/// The extension of a `tools/call` request.
#[derive(Clone)]
pub(crate) struct OutgoingCall {
    pub arguments: Arc<str>,
    pub lease: TaskLease,
    /// Cancelled when the caller stops waiting.
    pub abandoned: CancellationToken,
}

impl OutgoingCall {
    pub fn may_write(&self) -> bool {
        !self.abandoned.is_cancelled() && self.lease.is_held()
    }

    /// Waits until the request may be written. Fails if the call is abandoned first.
    pub async fn writable(self) -> std::io::Result<()> {
        tokio::select! {
            biased;
            () = self.abandoned.cancelled() => Err(std::io::Error::other("the call was cancelled")),
            () = self.lease.held() => Ok(()),
        }
    }
}

/// Serializes a message as one line. Also returns the extension of a call.
pub(crate) fn encode(
    mut message: ClientJsonRpcMessage,
) -> serde_json::Result<(String, Option<OutgoingCall>)> {
    let mut call = None;
    if let ClientJsonRpcMessage::Request(envelope) = &mut message
        && let ClientRequest::CallToolRequest(request) = &mut envelope.request
    {
        call = request.extensions.get::<OutgoingCall>().cloned();
        request.params.arguments = None;
    }
    let envelope = serde_json::to_value(&message)?;
    let Some(call) = call else {
        return Ok((envelope.to_string(), None));
    };
    let id = &envelope["id"];
    let params = envelope["params"].to_string();
    let members = &params[1..params.len() - 1];
    let arguments = &call.arguments;
    let json = format!(
        r#"{{"jsonrpc":"2.0","id":{id},"method":"tools/call","params":{{{members},"arguments":{arguments}}}}}"#
    );
    Ok((json, Some(call)))
}
