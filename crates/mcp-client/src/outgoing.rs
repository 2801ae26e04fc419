//! Carries a call's exact arguments and its lease through rmcp to the transport that writes the request.

use std::sync::Arc;

use common::util::json_document::{Document, Node};
use egress::TaskLease;
use rmcp::model::{ClientJsonRpcMessage, ClientRequest};
use serde_json::{Map, Value};
use tokio_util::sync::CancellationToken;

use crate::Schema;
use crate::schema::HEADER_KEYWORD;

/// Maximum nesting of an argument that is also sent as a header.
const HEADER_LEVELS_MAX: usize = 32;

/// The arguments of a call. Their numbers are sent as they were written.
#[derive(Clone, Debug)]
pub struct Arguments {
    pub(crate) json: Arc<str>,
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
        let mut keys = Vec::new();
        for object in document
            .root()
            .descendants()
            .filter(|node| node.is_object())
        {
            keys.clear();
            keys.extend(object.children().map(Node::key_text));
            keys.sort_unstable();
            if keys.windows(2).any(|pair| pair[0] == pair[1]) {
                return Err("an object has two fields with the same name".to_owned());
            }
        }
        Ok(Self {
            json: document.root().text().into(),
        })
    }

    /// The part of the arguments from which rmcp derives HTTP headers.
    pub(crate) fn header_parameters(&self, schema: &Schema) -> Map<String, Value> {
        let document = Document::parse(&self.json).expect("the text is JSON");
        annotated_members(&schema.tree(), document.root(), HEADER_LEVELS_MAX)
    }
}

fn annotated_members(schema: &Value, object: Node<'_>, levels: usize) -> Map<String, Value> {
    let annotated = object.children().filter_map(|member| {
        let name = member.key();
        let schema = schema["properties"].get(&*name)?;
        let value = if member.is_object() && levels > 0 {
            Value::Object(annotated_members(schema, member, levels - 1))
        } else if schema.get(HEADER_KEYWORD).is_some() && !member.is_object() && !member.is_array()
        {
            member.approximate()
        } else {
            return None;
        };
        Some((name.into_owned(), value))
    });
    annotated.collect()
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
