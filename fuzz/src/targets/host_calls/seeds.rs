//! A valid request of every kind. The worker builds these in JavaScript, so they are written out here.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use egress::CallJournal;
use egress::secrets::placeholder;
use runs::client_tools::ClientTools;
use serde_json::{Value, json};
use storage::BlobId;
use stored_data::blobs::{Pack, PackEncoding};
use worker_protocol::from_worker::Frame;
use worker_protocol::{BlockingCall, BodyChunk, Call, ChunkRequest, Close, Operation, Topic};

use crate::targets::{PACK_CONTENTS, encode_frames};

/// A run's first host call.
pub fn call(operation: Operation, request: &Value) -> Frame {
    let is_streamed = request.get("length").is_some();
    Frame::Call(Call {
        id: 1,
        operation: operation.into(),
        request: request.to_string(),
        body: (!is_streamed).then(|| format!("key={}", placeholder("TOKEN")).into_bytes()),
        sends_pieces: is_streamed,
        ..Call::default()
    })
}

/// A blocking call with a short body.
pub fn blocking_call(topic: Topic, request: &Value) -> Frame {
    Frame::Question(BlockingCall {
        topic: topic.into(),
        request: request.to_string(),
        body: b"body".to_vec(),
        ..BlockingCall::default()
    })
}

fn schema() -> Value {
    json!({"type": "object", "required": ["id"], "additionalProperties": false, "properties": {
        "id": {"type": "integer", "minimum": 1, "multipleOf": 0.5},
        "tags": {"type": "array", "items": {"type": "string", "pattern": "^[a-z]+$"}},
        "mode": {"anyOf": [{"enum": ["fast", "safe"]}, {"type": "null"}]},
    }})
}

pub(super) fn tools() -> ClientTools {
    let tools = json!([
        {"name": "find_order", "description": "Finds an order by its id", "input_schema": schema(), "safe": true},
        {"name": "refund", "needs_approval": true},
    ]);
    serde_json::from_value(tools).expect("valid declarations")
}

fn tree() -> Value {
    let file = json!({"mode": 0o644, "modified_ms": 1, "size": 8, "tag": "t", "extents": [[0, 4, 0, 2], [4, 4, null, 0]], "link_group": 1});
    json!({"packs": [Pack::new(PACK_CONTENTS, PackEncoding::Plain).id()], "entries": [
        {"depth": 0, "name": "workspace", "kind": {"directory": {"mode": 0o755, "is_complete": true}}},
        {"depth": 1, "name": "a", "kind": {"file": file}},
        {"depth": 1, "name": "b", "kind": {"hard_link": {"group": 1}}},
        {"depth": 1, "name": "c", "kind": {"symlink": {"target": "a"}}},
        {"depth": 1, "name": "d", "kind": {"unchanged": {}}},
    ]})
}

/// The stored journal of a run of `ls -l`. All its events are ready at once, so no poll waits.
pub fn journal() -> String {
    let mut digest = BlobId::of(b"ls\0-l\0").to_string();
    digest.truncate(16);
    let position = json!({"id": 1, "digest": digest, "inputs": 0});
    let journal = CallJournal::new(1 << 20);
    for end in [Value::Null, json!({"code": 0, "changes": tree()})] {
        let events = json!({"output": [[1, 2]], "is_drained": true, "end": end});
        journal.record_exchange(
            Operation::Command,
            position.to_string(),
            &events.to_string(),
            b"a\n",
        );
    }
    journal.encode().expect("the journal has entries")
}

fn fetches() -> Vec<Value> {
    let token = placeholder("TOKEN");
    let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("me:{token}")));
    let signature = format!(
        "AWS4-HMAC-SHA256 Credential={}/20300101/region/s3/aws4_request, SignedHeaders=host;x-amz-date, Signature=00",
        placeholder("KEY_ID")
    );
    vec![
        json!({"method": "GET", "url": "https://narrow.example/repos/a%2fb/%61?q#f", "hop": 1, "headers": [["range", "bytes=0-"]]}),
        json!({"method": "PUT", "url": "http://203.0.113.7:81/", "length": 4, "headers": [["content-length", "4"], ["connection", "close"]]}),
        json!({"method": "POST", "url": "https://bank.example:8443/pay/1", "headers": [["x-http-method-override", "PUT"]]}),
        json!({"method": "POST", "url": format!("https://api.open.example/{token}?key={token}"), "headers": [
            ["authorization", basic], ["cookie", token], ["content-type", "application/json"],
        ]}),
        json!({"method": "PUT", "url": "https://api.open.example/a%20b?z=1&a", "headers": [
            ["authorization", signature], ["x-amz-date", "20300101T000000Z"],
        ]}),
    ]
}

fn command_frames() -> Vec<Frame> {
    let command = json!({"program": "ls", "args": ["-l"], "cwd": "/workspace", "env": [["A", "b"]], "project": "p"});
    let wait = json!({"id": 1, "interest": {"output": true, "drain": false}, "wait_ms": 1});
    let mut frames = vec![
        call(Operation::Command, &wait),
        Frame::Want(ChunkRequest { id: 1 }),
    ];
    for request in [
        json!({"script_options": {}}),
        json!({"open": {"id": 1, "command": command, "is_sync": true, "checkouts": ["c"]}}),
        json!({"start": {"id": 1, "tree": tree()}}),
        json!({"write": {"id": 1}}),
        json!({"end_input": {"id": 1}}),
        json!({"kill": {"id": 1, "signal": 15}}),
        json!({"poll": wait}),
        json!({"close": {"id": 1}}),
    ] {
        frames.push(blocking_call(Topic::Command, &request));
    }
    frames.push(Frame::Close(Close {
        is_aborted: false,
        id: 1,
    }));
    frames
}

fn mount_frames() -> Vec<Frame> {
    let frame = |mut request: Value| {
        request["path"] = "out/a".into();
        blocking_call(Topic::Mount, &request)
    };
    vec![
        blocking_call(Topic::Mount, &json!({"do": "list", "path": ""})),
        blocking_call(Topic::Mount, &json!({"do": "may_write", "path": "in/a"})),
        frame(json!({"do": "stat", "used_on": "node1"})),
        frame(json!({"do": "read", "position": 1, "length": 2})),
        frame(json!({"do": "write", "position": 1})),
        frame(json!({"do": "resize", "size": 1})),
        frame(json!({"do": "make_file", "mode": 0o644, "is_new": true})),
        frame(json!({"do": "make_directory", "mode": 0o755})),
        frame(json!({"do": "remove", "is_directory": false})),
        frame(json!({"do": "move", "to": "out/b"})),
        frame(json!({"do": "set_mode", "mode": 0o600})),
        frame(json!({"do": "set_times", "read_ms": 1.5, "written_ms": 2})),
    ]
}

fn connection_frames(host: &str, port: u16) -> Vec<Frame> {
    let address = json!({"host": host, "port": port});
    let mut frames = vec![call(Operation::Tcp, &json!({"id": 2, "connect": address}))];
    for request in [
        json!({"route": address}),
        json!({"resume": {"token": "t", "connections": [{"id": 1, "name": host, "is_in_doubt": true}]}}),
        json!({"leave": {"is_end": true, "connections": [{"id": 2, "sent": 1, "received": 0}]}}),
        json!({"close": {"id": 2, "is_interrupted": true}}),
    ] {
        frames.push(blocking_call(Topic::Tcp, &request));
    }
    frames
}

pub(super) fn all() -> Vec<Vec<u8>> {
    let mut runs = vec![
        command_frames(),
        mount_frames(),
        connection_frames("db.secret.invalid", 5432),
        connection_frames("203.0.113.7", 6379),
    ];
    for request in fetches() {
        runs.push(vec![call(Operation::Fetch, &request)]);
    }
    runs.push(vec![
        call(
            Operation::Fetch,
            &json!({"method": "POST", "url": "https://api.open.example/", "length": 4}),
        ),
        Frame::Piece(BodyChunk {
            id: 1,
            bytes: b"body".to_vec(),
            is_text: true,
            end: Some("{}".to_owned()),
            ..BodyChunk::default()
        }),
        Frame::Want(ChunkRequest { id: 1 }),
    ]);
    for url in ["wss://chat.open.example/a", "wss://bank.example:8443/pay"] {
        let request = json!({"url": url, "protocols": ["chat"], "headers": [["origin", "é"]]});
        runs.push(vec![call(Operation::WebSocket, &request)]);
    }
    let arguments = json!({"id": 7, "tags": ["a"], "mode": "fast"});
    for (operation, request) in [
        (
            Operation::Signal,
            json!({"name": "go", "question": "Go?", "schema": schema(), "until_ms": 9}),
        ),
        (
            Operation::Tool,
            json!({"name": "find-order", "arguments": arguments}),
        ),
        (
            Operation::Tool,
            json!({"action": "check", "name": "find_order", "arguments": arguments}),
        ),
        (
            Operation::Tool,
            json!({"action": "search", "query": "findOrders by id", "limit": 3}),
        ),
        (Operation::Tool, json!({"name": "refund"})),
    ] {
        runs.push(vec![call(operation, &request)]);
    }
    for range in [
        "^1.2.0 || 2.x || 3 - 4.1",
        "npm:@scope/b@>=1.0.0-rc.1 <2 ~1.0",
        "latest",
    ] {
        let request = json!({
            "name": "left", "range": range, "installed": ["left@1.2.3"], "shared": ["@scope/b@1.0.0-rc.2+b"],
            "declared": {"left": "latest"}, "locked": {"left@1.3.0": "sha512-YQ=="},
            "lock_paths": {"a/node_modules/left": "left@1.3.0"}, "importer": "/workspace/a/b.js",
        });
        runs.push(vec![blocking_call(Topic::Package, &request)]);
    }
    let pack = Pack::new(PACK_CONTENTS, PackEncoding::Plain).id();
    runs.push(vec![
        blocking_call(
            Topic::ReadPack,
            &json!({"pack": pack, "offset": 1, "length": 2}),
        ),
        blocking_call(Topic::StorePack, &json!({"unused": [pack]})),
        blocking_call(Topic::Tools, &json!({"server": null})),
        blocking_call(Topic::Prepared, &json!({})),
    ]);
    runs.into_iter().map(encode_frames).collect()
}
