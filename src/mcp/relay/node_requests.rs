//! Renumbers the requests that nodes send to the client, such as approval forms.
//!
//! Each node counts from the start. Without new ids, the answer to an exited node's form would decide its successor's.

use std::collections::BTreeMap;

use bytes::Bytes;
use rmcp::model::{ErrorData, RequestId};
use serde_json::{Value, json};

use crate::mcp::transport::check_size;

/// Maximum number of unanswered requests. The answer to an older one is dropped.
const OPEN_MAX: usize = 1024;

/// The current node's unanswered requests.
#[derive(Default)]
pub(super) struct NodeRequests {
    last_id: u64,
    /// The node's ids, by the ids that the client sees.
    open: BTreeMap<u64, Value>,
}

impl NodeRequests {
    /// Gives a node's request an id that the client has not seen.
    pub fn renumber_request(&mut self, line: &[u8]) -> Option<Bytes> {
        self.last_id += 1;
        if self.open.len() == OPEN_MAX {
            self.open.pop_first();
        }
        replace(line, "/id", |id| {
            self.open.insert(self.last_id, id.clone());
            Some(self.last_id.into())
        })
    }

    /// Translates a node's cancellation of its request.
    pub fn renumber_cancellation(&mut self, line: &[u8]) -> Option<Bytes> {
        replace(line, "/params/requestId", |id| {
            let (&seen, _) = self.open.iter().find(|(_, original)| *original == id)?;
            self.open.remove(&seen);
            Some(seen.into())
        })
    }

    /// Restores the node's id in the client's response. Returns `None` if the current node is not waiting for it.
    ///
    /// A response that the node would refuse becomes an error, so that the node stops waiting.
    pub fn restore_response(
        &mut self,
        id: &RequestId,
        line: Result<Bytes, ErrorData>,
    ) -> Option<Bytes> {
        let RequestId::Number(seen) = id else {
            return None;
        };
        let original = self.open.remove(&u64::try_from(*seen).ok()?)?;
        let restored = line.and_then(|line| {
            check_size(&line)?;
            replace(&line, "/id", |_| Some(original.clone()))
                .ok_or_else(|| ErrorData::parse_error("the response is not valid JSON", None))
        });
        Some(restored.unwrap_or_else(|error| {
            to_line(&json!({ "jsonrpc": "2.0", "id": original, "error": error }))
        }))
    }

    /// Forgets the requests of a node that has exited, and returns the lines that withdraw them.
    pub fn cancel_all(&mut self) -> Vec<u8> {
        let cancellations = std::mem::take(&mut self.open).into_keys().map(|id| {
            json!({ "jsonrpc": "2.0", "method": "notifications/cancelled", "params": { "requestId": id } })
        });
        cancellations
            .flat_map(|message| to_line(&message))
            .collect()
    }
}

fn replace(
    line: &[u8],
    pointer: &str,
    new_id: impl FnOnce(&Value) -> Option<Value>,
) -> Option<Bytes> {
    let mut message: Value = common::util::json_text::parse(&String::from_utf8_lossy(line)).ok()?;
    let id = message.pointer_mut(pointer)?;
    *id = new_id(id)?;
    Some(to_line(&message))
}

fn to_line(message: &Value) -> Bytes {
    format!("{message}\n").into()
}
