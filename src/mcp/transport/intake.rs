//! Prepares the messages of all transports for the SDK, which turns whatever it gets into trees of values.
//!
//! A tool's large arguments are taken out and stay JSON text. The rest of a message is bounded in bytes and values.

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;

use bytes::Bytes;
use common::caller::Owner;
use common::hint::{HintName, Reader};
use common::offload;
use common::util::bounded::{Extent, List, TREE_DEPTH_MAX};
use common::util::{json_text, reserved_key, shorten, text};
use rmcp::model::{ErrorData, JsonRpcError, RequestId};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use wire::{JsonKind, check_name_lengths, check_names};

use super::envelope::{Envelope, is_batch, parse_error};
use super::outline::{NAME_BYTES_MAX, Outlines};
use crate::mcp::raw_json::{self, TREE_BYTES_MAX};

/// Maximum number of messages per batch.
const MESSAGES_MAX: usize = 100;
/// Maximum size of a message without its large arguments. A form's longest answer fits, however it is escaped.
const REST_BYTES_MAX: usize = 512 << 10;
/// Maximum number of values in a message without its large arguments.
const REST_VALUES_MAX: usize = 8192;
/// Up to this many values beside the arguments, a message's tree is not counted. Clients send a few dozen.
const FREE_VALUES_MAX: usize = 128;
/// What a value can take in a tree.
const BYTES_PER_VALUE: usize = 400;
/// The strings that replies repeat.
const NAMES: [&str; 7] = [
    "/id",
    "/method",
    "/params/name",
    "/params/taskId",
    "/params/protocolVersion",
    "/params/_meta/progressToken",
    "/params/_meta/io.modelcontextprotocol~1protocolVersion",
];

/// What a body or a line contains.
pub(super) enum Incoming {
    One(Message),
    /// Only protocol version 2025-03-26 has batches.
    Batch(Vec<Result<Message, Refusal>>),
}

/// A message that the SDK can parse at a bounded cost.
#[derive(Debug)]
pub(super) struct Message {
    /// The message, with `null` for each large argument.
    pub json: Bytes,
    pub method: Option<String>,
    pub id: Option<RequestId>,
    /// The names and JSON texts of the large arguments.
    pub arguments: Vec<(String, String)>,
    /// The memory of the values beside the arguments, which the SDK keeps during the request. 0 if it is small.
    pub tree_bytes: usize,
}

/// An error, and the requests that get it.
#[derive(Debug)]
pub(in crate::mcp) struct Refusal {
    pub ids: Vec<RequestId>,
    pub error: ErrorData,
}

impl Refusal {
    /// Refuses one message.
    pub fn new(id: Option<RequestId>, error: ErrorData) -> Self {
        let ids = Vec::from_iter(id);
        Self { ids, error }
    }

    /// Refuses all messages of a text.
    pub fn of(outlines: Outlines, error: ErrorData) -> Self {
        let ids = outlines.request_ids();
        Self { ids, error }
    }

    /// One line for each request, or a line without an id.
    pub fn lines(self) -> Vec<u8> {
        let unknown = self.ids.is_empty().then_some(None);
        let mut lines = Vec::new();
        for id in self.ids.into_iter().map(Some).chain(unknown) {
            serde_json::to_writer(&mut lines, &JsonRpcError::new(id, self.error.clone()))
                .expect("a JSON-RPC error is serializable");
            lines.push(b'\n');
        }
        lines
    }
}

/// The error for a body or a line that is too long.
pub(super) fn too_large(what: &str, bytes_max: usize) -> ErrorData {
    let hint = Reader::Model.hint(&HintName::SendLess.into());
    let message = format!("the {what} exceeds this server's limit of {bytes_max} bytes: {hint}");
    ErrorData::invalid_request(message, None)
}

/// Checks and prepares a body or a line, on another thread if it is large.
pub(super) async fn read(owner: &Owner, body: Bytes) -> Result<Incoming, Refusal> {
    offload::run(owner, body.len(), move || parse(&body)).await
}

fn parse(body: &Bytes) -> Result<Incoming, Refusal> {
    let text = text::decode(body).map_err(|error| {
        let error = ErrorData::parse_error(format!("cannot decode the message: {error}"), None);
        Refusal::of(Outlines::of(body), error)
    })?;
    let refusal = |json: &str, error| Refusal::of(Outlines::of(json.as_bytes()), error);
    let extent = Extent::of(text.as_bytes());
    check_text(&text, extent).map_err(|error| refusal(&text, error))?;
    let json = json_text::for_serde(&text);
    let is_unchanged = matches!((&text, &json), (Cow::Borrowed(_), Cow::Borrowed(_)));
    let source = is_unchanged.then_some(body);
    let message = |json: &str, values| {
        Message::parse(json, values, source).map_err(|error| refusal(json, error))
    };
    if !is_batch(json.as_bytes()) {
        return message(&json, extent.values).map(Incoming::One);
    }
    let messages = split_batch(&json).map_err(|error| refusal(&json, error))?;
    let messages = messages.into_iter().map(RawValue::get);
    let messages = messages.map(|json| message(json, Extent::of(json.as_bytes()).values));
    Ok(Incoming::Batch(messages.collect()))
}

/// Refuses a text that is too deep for the SDK, has the reserved key, or has names that are too long or would lose a
/// lone surrogate.
fn check_text(text: &str, extent: Extent) -> Result<(), ErrorData> {
    if extent.depth > TREE_DEPTH_MAX {
        return Err(invalid(format!(
            "the message is nested more than {TREE_DEPTH_MAX} levels deep; pass such a value as a string of JSON, and \
             parse it in the code"
        )));
    }
    reserved_key::check(text).map_err(|error| invalid(error.to_string()))?;
    check_name_lengths(text, JsonKind::McpMessage).map_err(|error| invalid(error.to_string()))?;
    check_names(text, JsonKind::McpMessage).map_err(|error| invalid(error.to_string()))
}

fn invalid(message: String) -> ErrorData {
    ErrorData::invalid_params(shorten::error_message(message), None)
}

fn split_batch(json: &str) -> Result<Vec<&RawValue>, ErrorData> {
    match serde_json::from_str::<List<&RawValue, MESSAGES_MAX>>(json) {
        Ok(List(messages)) if messages.is_empty() => {
            Err(ErrorData::invalid_request("the batch is empty", None))
        }
        Ok(List(messages)) => Ok(messages),
        Err(error) if error.is_data() => {
            let message =
                format!("the batch is too long; at most {MESSAGES_MAX} messages are allowed");
            Err(ErrorData::invalid_request(message, None))
        }
        Err(error) => Err(parse_error(&error)),
    }
}

impl Message {
    /// `json` has `values` values. It is a part of `source`, if that is given.
    fn parse(json: &str, values: usize, source: Option<&Bytes>) -> Result<Self, ErrorData> {
        let is_small = json.len() <= TREE_BYTES_MAX && values <= FREE_VALUES_MAX;
        let (mut arguments, mut rest, mut other_values) = (Vec::new(), Cow::Borrowed(json), 0);
        if !is_small {
            let all = arguments_of(json)?.unwrap_or_default();
            let large = large_members(json, all);
            let large_bytes: usize = large.iter().map(|(_, place)| place.len()).sum();
            check_bytes(json.len() - large_bytes)?;
            rest = without(json, &large);
            check_size(rest.as_bytes())?;
            other_values = values.saturating_sub(Extent::of(all.as_bytes()).values);
            let texts = large.into_iter();
            arguments.extend(texts.filter_map(|(name, place)| Some((name?, json[place].into()))));
        }
        check_tree(&rest)?;
        let Envelope { method, id } = Envelope::parse(rest.as_bytes())?;
        let method = method.map(Cow::into_owned);
        let json = match (rest, source) {
            (Cow::Borrowed(rest), Some(source)) => source.slice_ref(rest.as_bytes()),
            (rest, _) => rest.into_owned().into(),
        };
        Ok(Self {
            json,
            method,
            id,
            arguments,
            tree_bytes: usize::from(other_values > FREE_VALUES_MAX)
                * other_values
                * BYTES_PER_VALUE,
        })
    }
}

/// The text of a tool call's `arguments`. Fails only if the message is not JSON; other faults are left to the SDK.
fn arguments_of(json: &str) -> Result<Option<&str>, ErrorData> {
    #[derive(Deserialize)]
    struct Call<'a> {
        #[serde(borrow)]
        method: Cow<'a, str>,
        #[serde(borrow)]
        params: &'a RawValue,
    }
    // The parser's error would quote a string whole, so it only gets objects.
    if !json.trim_ascii_start().starts_with('{') {
        return Ok(None);
    }
    let params = match serde_json::from_str::<Call>(json) {
        Ok(call) if call.method == "tools/call" => call.params.get(),
        Err(error) if !error.is_data() => return Err(parse_error(&error)),
        _ => return Ok(None),
    };
    let mut arguments = None;
    raw_json::for_each_member(params, &mut |name, value| {
        if name == "arguments" {
            arguments = Some(value);
        }
    });
    Ok(arguments)
}

/// The places in `json` of the large members of the object `arguments`. A member that a later one replaces has no name.
fn large_members(json: &str, arguments: &str) -> Vec<(Option<String>, Range<usize>)> {
    let mut large: Vec<(Option<String>, Range<usize>)> = Vec::new();
    let mut positions = HashMap::<String, usize>::new();
    raw_json::for_each_member(arguments, &mut |name, value| {
        if let Some(earlier) = positions.remove(name) {
            large[earlier].0 = None;
        }
        if value.len() > TREE_BYTES_MAX && name.len() <= NAME_BYTES_MAX {
            let start = value.as_ptr().addr() - json.as_ptr().addr();
            positions.insert(name.to_owned(), large.len());
            large.push((Some(name.to_owned()), start..start + value.len()));
        }
    });
    large
}

fn without<'a>(json: &'a str, members: &[(Option<String>, Range<usize>)]) -> Cow<'a, str> {
    if members.is_empty() {
        return Cow::Borrowed(json);
    }
    let (mut rest, mut copied) = (String::new(), 0);
    for (_, place) in members {
        rest.extend([&json[copied..place.start], "null"]);
        copied = place.end;
    }
    Cow::Owned(rest + &json[copied..])
}

/// Whether a message without arguments may be parsed into a tree.
pub(in crate::mcp) fn check_size(json: &[u8]) -> Result<(), ErrorData> {
    check_bytes(json.len())?;
    if Extent::of(json).values > REST_VALUES_MAX {
        return Err(too_much(REST_VALUES_MAX, "values"));
    }
    Ok(())
}

fn check_bytes(bytes: usize) -> Result<(), ErrorData> {
    if bytes > REST_BYTES_MAX {
        return Err(too_much(REST_BYTES_MAX, "bytes"));
    }
    Ok(())
}

fn too_much(limit: usize, unit: &str) -> ErrorData {
    invalid(format!(
        "the message has more than {limit} {unit} beside the values of a tool's arguments, which is the limit; send \
         large data as an argument, such as `input`"
    ))
}

/// Refuses long names, and what no tree can hold, such as `1e999`. The SDK's own error would lack the id.
fn check_tree(json: &str) -> Result<(), ErrorData> {
    let message: Value = serde_json::from_str(json).map_err(|error| parse_error(&error))?;
    if json.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    for pointer in NAMES {
        let name = message.pointer(pointer).and_then(Value::as_str);
        if let Some(bytes) = name.map(str::len).filter(|bytes| *bytes > NAME_BYTES_MAX) {
            let field = pointer[1..].replace('/', ".").replace("~1", "/");
            return Err(invalid(format!(
                "`{field}` has {bytes} bytes, and the limit is {NAME_BYTES_MAX}"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rmcp::model::ErrorCode;
    use serde_json::json;

    use super::*;

    fn one(json: impl Into<Bytes>) -> Result<Message, Refusal> {
        match parse(&json.into())? {
            Incoming::One(message) => Ok(message),
            Incoming::Batch(_) => panic!("a batch"),
        }
    }

    fn call(params: &str) -> String {
        format!(r#"{{"jsonrpc":"2.0","method":"tools/call","params":{{{params}}},"id":7}}"#)
    }

    fn zeros(count: usize) -> String {
        json!(vec![0; count]).to_string()
    }

    /// Every sequence of four members is tried, with repeated and escaped names.
    #[test]
    fn taking_out_arguments_loses_nothing() {
        let members = [
            r#""a" : 1"#.to_owned(),
            format!(r#""\u0061": {} "#, zeros(3000)),
            format!(r#""b":"{}""#, r#"\"é"#.repeat(2000)),
            r#""b":{"arguments":{}}"#.to_owned(),
        ];
        for seed in 0..256_usize {
            let chosen = [1, 4, 16, 64].map(|weight| members[seed / weight % 4].as_str());
            let json = call(&format!(r#""arguments":{{{}}}"#, chosen.join(",")));
            let message = one(json.clone()).unwrap();
            assert!(message.json.len() < 200, "seed {seed}");
            let mut restored: Value = serde_json::from_slice(&message.json).unwrap();
            for (name, text) in message.arguments {
                restored["params"]["arguments"][name] = text.parse().unwrap();
            }
            let whole: Value = json.parse().unwrap();
            assert_eq!(restored.to_string(), whole.to_string(), "seed {seed}");
        }
    }

    #[test]
    fn a_refusal_has_the_id_and_the_true_reason() {
        let long = "x".repeat(600_000);
        let deep = "[".repeat(200) + &"]".repeat(200);
        for (params, reason) in [
            (format!(r#""_meta":{{"a":{}}}"#, zeros(9000)), "8192 values"),
            (format!(r#""arguments":{}"#, zeros(9000)), "8192 values"),
            (
                format!(r#""arguments":{{}},"_meta":{{"a":"{long}"}}"#),
                "524288 bytes",
            ),
            (
                format!(r#""name":"{long:.5000}""#),
                "`params.name` has 5000",
            ),
            (format!(r#""arguments":{{"input":{deep}}}"#), "127 levels"),
            (
                format!(r#""arguments":{{"a":"{long}",}}"#),
                "not valid JSON",
            ),
            (r#""arguments":{"a":NaN}"#.to_owned(), "not valid JSON"),
        ] {
            let Refusal { ids, error } = one(call(&params)).unwrap_err();
            assert_eq!(ids, [RequestId::Number(7)], "{reason}");
            assert!(error.message.contains(reason), "{error}");
            assert!(error.message.len() < 300, "{error}");
        }
    }

    #[test]
    fn only_values_beside_the_arguments_are_counted_as_a_tree() {
        let tree_bytes = |field: &str| {
            let params = format!(r#""{field}":{{"a":{}}}"#, zeros(1000));
            one(call(&params)).unwrap().tree_bytes
        };
        assert_eq!(tree_bytes("arguments"), 0);
        assert!(tree_bytes("_meta") > 1000 * BYTES_PER_VALUE);
    }

    #[test]
    fn splits_a_batch() {
        let body = Bytes::from_static(br#" [{"id":1}, 7, {"id": 2}]"#);
        let Ok(Incoming::Batch(messages)) = parse(&body) else {
            panic!("not a batch");
        };
        assert_eq!(messages[2].as_ref().unwrap().json, r#"{"id": 2}"#);
        let refusal = messages[1].as_ref().unwrap_err();
        assert_eq!(refusal.error.code, ErrorCode::INVALID_REQUEST);
        for wrong in ["[]".to_owned(), "[{}".to_owned(), zeros(MESSAGES_MAX + 1)] {
            assert!(parse(&wrong.clone().into()).is_err(), "{wrong}");
        }
    }
}
