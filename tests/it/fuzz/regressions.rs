//! One test for each fault in the parsers that the fuzz targets cover. `Target::run` checks the invariants.

use std::process::Command;

use agents::projects::Refs;
use cluster::proto::session_file_record::Record;
use cluster::proto::{HostList, SessionFileCommit, SessionFileRestrictions};
use mcp_v8_fuzz::targets::host_calls::{blocking_call, call};
use mcp_v8_fuzz::targets::{Frames, encode_frames, file_entry, host_calls, imports, worker_frames};
use prost::Message as _;
use runs::workspace::FileLookup;
use serde_json::json;
use worker_protocol::from_worker::Frame;
use worker_protocol::{Done, Operation, RunAttachments, Topic};

/// Encodes a length-delimited protobuf field.
fn field(number: u32, value: Vec<u8>) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::bytes::encode(number, &value, &mut encoded);
    encoded
}

fn accepts_call(frame: Frame) -> bool {
    host_calls::TARGET.run(&encode_frames(vec![frame]))
}

#[test]
fn a_frame_of_empty_elements_cannot_exhaust_memory() {
    // A worker lists at most 20,000 globals.
    for (globals, is_accepted) in [(20_000, true), (1_000_000, false)] {
        let bodies = vec![field(5, field(7, Vec::new()).repeat(globals))];
        assert_eq!(
            worker_frames::TARGET.run(&Frames { bodies }.encode_to_vec()),
            is_accepted
        );
    }
}

#[test]
fn a_listed_name_cannot_leave_its_directory() {
    for (name, is_valid) in [
        ("a/..b", true),
        ("../a", false),
        ("a/../../b", false),
        ("/etc/a", false),
    ] {
        let found = json!([{"Ok": {"itself": file_entry(""), "below": [file_entry(name)]}}]);
        let attachments = RunAttachments {
            found: Some(found.to_string()),
            ..RunAttachments::default()
        };
        let done = Done {
            handed: Some(Box::new(attachments)),
            ..Done::default()
        };
        assert_eq!(FileLookup::parse_all(&done).is_ok(), is_valid, "{name}");
        assert!(worker_frames::TARGET.run(&encode_frames(vec![Frame::Done(done)])));
    }
}

#[test]
fn a_request_with_too_many_headers_is_refused() {
    for (count, is_accepted) in [(4096, true), (25_000, false)] {
        let headers = vec![["a", "b"]; count];
        let request =
            json!({"method": "GET", "url": "https://a.open.example/", "headers": headers});
        assert_eq!(accepts_call(call(Operation::Fetch, &request)), is_accepted);
    }
}

#[test]
fn a_reply_does_not_quote_a_long_blocking_call() {
    let text = "a".repeat(1 << 20);
    assert!(!accepts_call(blocking_call(
        Topic::Mount,
        &json!({"do": "stat", "path": text})
    )));
    assert!(!accepts_call(blocking_call(Topic::Command, &json!(text))));
}

#[test]
fn a_run_does_not_retain_long_requests_for_tool_lists() {
    let request = json!({"padding": "a".repeat(10_000)});
    assert!(accepts_call(blocking_call(Topic::Tools, &request)));
}

#[test]
fn an_import_of_empty_elements_is_refused() {
    let restrictions = SessionFileRestrictions {
        allow_net: vec![HostList::default(); 360_000],
        allow_tools: Vec::new(),
    };
    let input = imports::encode_input(vec![Record::Restrictions(restrictions)], Vec::new());
    assert!(!imports::TARGET.run(&input));
}

#[test]
fn an_imported_reply_cannot_exhaust_memory() {
    let nested = "[[[[[[[[0]]]]]]]],".repeat(500_000);
    let reply = [
        r#"{"status":"completed","given":{"brought":{"notes":{"a":["#,
        &nested,
        "0]}}}}",
    ]
    .concat();
    let commit = SessionFileCommit {
        language: "javascript".to_owned(),
        reply: reply.into_bytes(),
        ..SessionFileCommit::default()
    };
    let input = imports::encode_input(vec![Record::Commit(commit)], Vec::new());
    assert!(!imports::TARGET.run(&input));
}

#[test]
fn an_imported_journal_cannot_exhaust_memory() {
    let with_body = |bytes: usize| field(1, field(3, field(2, vec![0; bytes])));
    for (journal, is_accepted) in [
        (with_body(imports::JOURNAL_BYTES_MAX), true),
        (with_body(8 * imports::JOURNAL_BYTES_MAX), false),
        (
            field(1, Vec::new()).repeat(imports::JOURNAL_BYTES_MAX),
            false,
        ),
    ] {
        assert_eq!(
            imports::TARGET.run(&imports::encode_input(Vec::new(), journal)),
            is_accepted
        );
    }
}

fn refs_on_main() -> Refs {
    Refs::of_head(b"ref: refs/heads/main\n", 40).expect("a valid HEAD")
}

#[test]
fn a_ref_with_an_id_of_another_hash_is_not_copied() {
    let mut refs = refs_on_main();
    refs.add_loose("refs/heads/broken", &[b'a'; 64]);
    assert_eq!(refs.files(), refs_on_main().files());
}

#[test]
fn a_symbolic_ref_overrides_its_packed_value() {
    let [stale, current] = ["a", "b"].map(|digit| digit.repeat(40));
    let mut refs = refs_on_main();
    refs.add_loose("refs/heads/main", b"ref: refs/heads/trunk\n");
    refs.add_packed(format!("{stale} refs/heads/main\n{current} refs/heads/trunk\n").as_bytes());
    assert_eq!(
        refs.snapshot(),
        format!("{current} refs/heads/trunk\n{current} HEAD\nrefs/heads/trunk BRANCH\n")
    );
}

#[test]
fn a_ref_is_copied_only_if_git_accepts_its_name() {
    for name in
        "a.b a./b é a@b a]{$ main~ .a a. a..b a.lock/b a@{1} a^ a:b a? a* a[ a\\b a\x7f".split(' ')
    {
        let name = format!("refs/tags/{name}");
        let git = Command::new("git")
            .arg("check-ref-format")
            .arg(&name)
            .status()
            .expect("git runs");
        let mut refs = refs_on_main();
        refs.add_loose(&name, &[b'a'; 40]);
        assert_eq!(refs.snapshot().contains(&name), git.success(), "{name}");
    }
}
