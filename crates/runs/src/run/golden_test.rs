//! Checks that the JSON which nodes exchange about executions keeps the format of the previous release, 0.7.0.

use common::error_code::ErrorCode;
use common::hint::{Hint, Reader};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sessions::SessionId;

use super::reply::StoredReply;
use super::reply::execution_error::ExecutionError;
use super::request_wire::RequestWire;
use super::routing_state::RoutingState;
use super::transcript::output::OutputQuery;
use super::types::{Event, ExecutionRequest, ForwardedRun, ListPage};
use crate::workspace::{FileInputs, RunFileRequest};

/// A request without its optional fields.
const REQUEST: &str = r#"{"code":"1","language":1,"input":{"n":1},"target":{"Session":"s"},"limits":{"timeout_ms":5},"idempotency_key":"k","principal":""}"#;
const EXECUTED: &str = r#"{"id":"e1-1-00000000000000000001","execution":{"id":"e1-1-00000000000000000001","status":"failed","result_text":null,"result_truncated":false,"error":{"code":"script_error","name":"Error","message":"no","stack":null,"line":1,"column":2,"hint":null},"warnings":["w"],"output":"o\n","output_bytes_total":2,"output_truncated":false,"created_at_ms":1,"started_at_ms":2,"finished_at_ms":3,"duration_ms":0.5,"phases":{"routing_ms":0.0,"session_lock_ms":0.0,"queue_ms":1.0,"restore_ms":0.0,"run_ms":0.5,"marker_ms":0.0,"commit_ms":0.0},"place":null,"asked":{"summary":"throw 1","session":null}},"replayed":false}"#;
const LINE: &str = r#"{"Line":{"seq":1,"level":1,"text":"hi"}}"#;
const REPLY: &str = r#"{"status":"completed","result":3,"result_text":"3","output":"hi\n","output_bytes":3,"output_truncated":false}"#;

/// A request with optional fields.
const TASK_REQUEST: &str = r#"{"code":"1","language":1,"target":{"Session":"ana\u0001s"},"limits":{},"allow_net":["a.example"],"replies_of":"HEAP","told":"[]","idempotency_key":null,"only_found":true,"principal":"ci","owner":"ana","task":{"id":"t","fence":7}}"#;
const PAGE: &str = r#"{"after":3,"limit":10,"status":"running","owner":"ana"}"#;
const QUERY: &str = r#"{"Bytes":{"offset":1,"limit":2}}"#;

fn assert_round_trips<T: DeserializeOwned + Serialize>(text: &str) -> T {
    let value: T = serde_json::from_str(text).expect("the golden JSON parses");
    assert_eq!(serde_json::to_string(&value).expect("plain data"), text);
    value
}

fn assert_request_round_trips(text: &str) -> RoutingState {
    let (request, routing) = assert_round_trips::<RequestWire>(text).into_parts();
    let forwarded = RequestWire::new(request, routing);
    assert_eq!(serde_json::to_string(&forwarded).expect("plain data"), text);
    routing
}

#[test]
fn routing_state_keeps_its_wire_format() {
    assert_eq!(assert_request_round_trips(REQUEST), RoutingState::default());
    let routed = r#"{"code":"1","language":1,"input":1.50,"target":null,"limits":{},"idempotency_key":"k","allows_repeat":true,"requires_marker":true,"routing_time":{"secs":2,"nanos":0},"is_agent_call":true,"is_handed_over":true,"principal":""}"#;
    let expected = RoutingState {
        requires_marker: true,
        is_handed_over: true,
        elapsed: std::time::Duration::from_secs(2),
        ..RoutingState::default()
    };
    assert_eq!(assert_request_round_trips(routed), expected);
}

#[test]
fn renamed_fields_keep_their_stored_names() {
    let stored = serde_json::json!({
        "status": "running",
        "step": {"told_before": "0a".repeat(32), "connection_warnings": ["w"]},
        "given": {"brought": FileInputs::default()},
    });
    let reply = StoredReply::decode(stored.to_string().as_bytes()).expect("the reply parses");
    let written = serde_json::to_value(reply).expect("plain data");
    assert_eq!(written["given"], stored["given"]);
    assert_eq!(
        written["step"]["told_before"],
        stored["step"]["told_before"]
    );
    assert_eq!(written["step"]["connection_warnings"][0], "w");
    let files = serde_json::to_value(RunFileRequest::default()).expect("plain data");
    assert!(files["given"].is_object() && files["brought"].is_object());
    assert_round_trips::<SessionId>("[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16]");
}

#[test]
fn wire_and_commit_formats_are_stable() {
    assert_round_trips::<ExecutionRequest>(REQUEST);
    assert_round_trips::<ForwardedRun>(EXECUTED);
    assert_round_trips::<Event>(LINE);
    assert_round_trips::<StoredReply>(REPLY);
    assert_request_round_trips(&TASK_REQUEST.replace("HEAP", &"0a".repeat(32)));
    assert_round_trips::<ListPage>(PAGE);
    assert_round_trips::<OutputQuery>(QUERY);
}

#[test]
fn a_thrown_cancellation_is_a_script_error_for_the_previous_release() {
    let error = r#"{"code":"script_error","name":"AbortError","message":"m","stack":null,"line":null,"column":null,"hint":null,"is_cancellation":true}"#;
    let error = assert_round_trips::<ExecutionError>(error);
    assert_eq!(error.code, ErrorCode::Cancelled);
}

#[test]
fn a_hint_is_stored_as_its_sentence_beside_its_names() {
    let error = r#"{"code":"timeout","name":"E","message":"m","stack":null,"line":null,"column":null,"hint":"wait, or raise `timeout_ms`""#;
    let unnamed = assert_round_trips::<ExecutionError>(&format!("{error}}}"));
    let unnamed = unnamed.hint.expect("a hint");
    assert_eq!(Reader::Person.hint(&unnamed), "wait, or raise --timeout-ms");
    let names = r#""hint_names":[{"name":"raise_timeout","start":9,"end":27}]"#;
    let named = assert_round_trips::<ExecutionError>(&format!("{error},{names}}}"));
    let expected = Hint::from("wait, or ").then(Hint::raise("timeout_ms"));
    assert_eq!(named.hint, Some(expected));
}

#[test]
fn a_known_exact_code_overrides_the_code() {
    let stored = r#"{"code":"cancelled","name":"E","message":"m","stack":null,"line":null,"column":null,"hint":null,"exact_code":"node_stopped"}"#;
    let error: ExecutionError = serde_json::from_str(stored).expect("the golden JSON parses");
    assert_eq!(error.code, ErrorCode::NodeStopped);
    let written = serde_json::to_value(error).expect("plain data");
    assert_eq!(written["code"], "node_stopped");
    let newer = EXECUTED.replace(r#""hint":null"#, r#""hint":null,"exact_code":"not_yet""#);
    let journal: ForwardedRun = serde_json::from_str(&newer).expect("an unknown exact_code parses");
    let journal = journal
        .execution
        .reply
        .error
        .expect("the execution has an error");
    assert_eq!(
        journal.code,
        ErrorCode::ScriptError,
        "an unknown exact_code falls back to code"
    );
}
