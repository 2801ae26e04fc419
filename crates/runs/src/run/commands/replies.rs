//! Encodes the replies to a worker's blocking calls.

use bytes::Bytes;
use serde::Serialize;
use serde_json::json;
use supervisor::BlockingResult as Reply;

use super::options::ScriptOptions;

pub(super) fn reply_with(value: &impl Serialize, bytes: Bytes) -> Reply {
    let reply = serde_json::to_string(value).expect("plain data serializes to JSON");
    Reply { reply, bytes }
}

pub(super) fn options_reply(options: Option<&ScriptOptions>) -> Reply {
    reply_with(&json!({ "options": options }), Bytes::new())
}

pub(super) fn empty_reply() -> Reply {
    reply_with(&json!({}), Bytes::new())
}
