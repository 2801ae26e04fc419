//! Tests of the conversion from worker outcomes to replies.

use super::*;
use crate::run::types::LimitOverrides;

fn reply_for(outcome: Outcome) -> StoredReply {
    let config = RunConfig::default();
    let overrides = LimitOverrides {
        result_bytes: Some(100),
        ..LimitOverrides::default()
    };
    let limits = Limits::resolve(&config, &overrides).expect("within the maximum");
    reply(outcome, &limits, &config)
}

fn done(json: Option<&str>, text: &str) -> Outcome {
    Outcome::Done(Done {
        result_json: json.map(str::to_owned),
        result_text: text.to_owned(),
        ..Done::default()
    })
}

#[test]
fn result_with_and_without_json() {
    let reply = reply_for(done(Some("null"), "null"));
    assert_eq!(reply.status, Status::Completed);
    assert_eq!(reply.result.expect("null is a value").get(), "null");
    let reply = reply_for(done(None, "undefined"));
    assert!(reply.result.is_none() && !reply.result_truncated);
    assert_eq!(reply.result_text.as_deref(), Some("undefined"));
}

#[test]
fn oversized_or_invalid_result_is_dropped() {
    let long = format!("\"{}\"", "é".repeat(200));
    let reply = reply_for(done(Some(&long), &long));
    assert!(reply.result.is_none() && reply.result_truncated);
    assert!(reply.result_text.is_some_and(|text| text.len() <= 100));
    assert!(
        reply
            .warnings
            .iter()
            .any(|warning| warning.contains("result_bytes"))
    );
    let reply = reply_for(done(Some("}{"), "x"));
    assert!(reply.result.is_none());
    assert_eq!(reply.status, Status::Completed);
}

#[test]
fn oversized_result_of_older_engine_is_truncated() {
    let reply = reply_for(Outcome::Done(Done {
        result_text: "[ 1, 2".to_owned(),
        error: Some(ScriptError {
            kind: ErrorKind::ResultLimit as i32,
            ..ScriptError::default()
        }),
        ..Done::default()
    }));
    assert_eq!(
        (reply.status, reply.error.is_none()),
        (Status::Completed, true)
    );
    assert!(reply.result_truncated && reply.result.is_none());
    assert_eq!(reply.result_text.as_deref(), Some("[ 1, 2"));
    assert!(
        reply.warnings[0].contains("no `result`"),
        "{:?}",
        reply.warnings
    );
}

#[test]
fn session_error_hint_says_whether_state_is_kept() {
    let hint = |reply: StoredReply, is_committed| with_commit_hint(reply, is_committed).error?.hint;
    let killed = hint(reply_for(Outcome::TimedOut(None)), false).expect("a hint");
    assert!(
        killed.contains("timeout_ms") && killed.contains("nothing"),
        "{killed}"
    );
    let error = |kind: ErrorKind| {
        reply_for(Outcome::Done(Done {
            error: Some(ScriptError {
                kind: kind as i32,
                ..ScriptError::default()
            }),
            ..Done::default()
        }))
    };
    let thrown = hint(error(ErrorKind::Thrown), true).expect("a hint");
    assert!(thrown.contains("is kept"), "{thrown}");
    assert_eq!(hint(error(ErrorKind::Syntax), true), None);
}

#[test]
fn limit_errors_name_their_setting() {
    let script = |kind: ErrorKind| {
        Outcome::Done(Done {
            error: Some(ScriptError {
                kind: kind as i32,
                name: "RangeError".into(),
                message: "too much".into(),
                line: 2,
                ..ScriptError::default()
            }),
            ..Done::default()
        })
    };
    for (outcome, status, code, field) in [
        (
            Outcome::TimedOut(None),
            Status::TimedOut,
            ErrorCode::Timeout,
            "timeout_ms",
        ),
        (
            Outcome::OutOfMemory(OomCause::Heap),
            Status::OutOfMemory,
            ErrorCode::HeapLimit,
            "heap_mb",
        ),
        (
            Outcome::OutOfMemory(OomCause::Memory),
            Status::OutOfMemory,
            ErrorCode::MemoryLimit,
            "memory_mb",
        ),
        (
            Outcome::OutOfMemory(OomCause::System),
            Status::OutOfMemory,
            ErrorCode::SystemMemory,
            "--runs-max",
        ),
        (
            script(ErrorKind::ArrayBufferLimit),
            Status::OutOfMemory,
            ErrorCode::ArrayBufferLimit,
            "array_buffer_mb",
        ),
        (
            script(ErrorKind::StackOverflow),
            Status::Failed,
            ErrorCode::StackOverflow,
            "stack_kb",
        ),
    ] {
        let reply = reply_for(outcome);
        assert_eq!(reply.status, status);
        let error = reply.error.expect("the reply has an error");
        assert_eq!(error.code, code);
        let hint = error.hint.expect("a limit has a hint");
        assert!(hint.contains(field), "{hint}");
    }
}

#[test]
fn unknown_positions_are_omitted() {
    let reply = reply_for(Outcome::Done(Done {
        error: Some(ScriptError {
            name: "TypeError".into(),
            message: "x is not a function".into(),
            line: 3,
            ..ScriptError::default()
        }),
        ..Done::default()
    }));
    let error = reply.error.expect("the reply has an error");
    assert_eq!(
        (error.line, error.column, error.stack),
        (Some(3), None, None)
    );
    assert_eq!(error.code, ErrorCode::ScriptError);
}
