//! A worker's byte stream, from its framing to the console lines and the reply that a caller receives.

use bytes::BytesMut;
use prost::Message as _;
use runs::run::fuzzing;
use runs::workspace::{FilePath, RunFileRequest};
use serde_json::json;
use stored_data::blobs::{Pack, PackEncoding};
use supervisor::{Outcome, take_frame};
use worker_protocol::from_worker::Frame;
use worker_protocol::{
    CallSite, Console, ConsoleLevel, ConsoleLine, Done, Fatal, FromWorker, Global, LayerReport,
    Paused, ResultFile, RunAttachments, ScriptError, SleepEnd, SleepStart, TimeoutReport,
    WaitTrace, ZygoteReady, encode,
};

use super::{Frames, PACK_CONTENTS, assert_confined, assert_storable, encode_frames, file_entry};
use crate::Target;
use crate::fixture::FIXTURE;

/// Accepts an input if all its frames decode.
pub const TARGET: Target = Target {
    name: "worker_frames",
    seeds,
    check: |input| Box::pin(check(input)),
};

/// Small enough for short inputs to exceed.
const RESULT_BYTES_MAX: usize = 256;

async fn check(input: &[u8]) -> bool {
    let stream = match Frames::decode(input) {
        Ok(frames) => {
            let framed =
                |body: &Vec<u8>| [&(body.len() as u32).to_le_bytes()[..], &body[..]].concat();
            frames
                .bodies
                .iter()
                .map(framed)
                .collect::<Vec<_>>()
                .concat()
        }
        Err(_) => input.to_vec(),
    };
    let whole = read(&stream, usize::MAX);
    assert_eq!(read(&stream, 1 + stream.len() / 7), whole);
    let (messages, is_complete) = whole;
    let mut lines = Vec::new();
    for message in messages {
        assert_eq!(
            read(&encode(&message), usize::MAX).0,
            std::slice::from_ref(&message)
        );
        match message.frame {
            Some(Frame::Console(console)) => lines.extend(console.lines),
            Some(Frame::Done(done)) => check_done(done).await,
            Some(Frame::Fatal(fatal)) => {
                let crash = Outcome::Crashed {
                    signal: None,
                    message: Some(fatal.message),
                };
                for outcome in [crash, Outcome::TimedOut(fatal.timeout)] {
                    assert_storable(&fuzzing::reply(outcome, RESULT_BYTES_MAX as u64, false));
                }
            }
            _ => {}
        }
    }
    fuzzing::check_output(&lines);
    is_complete
}

/// Returns the frames before the first error, and whether they are the whole stream.
fn read(stream: &[u8], chunk_bytes: usize) -> (Vec<FromWorker>, bool) {
    let mut received = BytesMut::new();
    let mut messages = Vec::new();
    for chunk in stream.chunks(chunk_bytes) {
        received.extend_from_slice(chunk);
        while let Some(taken) = take_frame(&mut received).transpose() {
            match taken {
                Ok(message) => messages.push(message),
                Err(_) => return (messages, false),
            }
        }
    }
    (messages, received.is_empty())
}

async fn check_done(done: Done) {
    let attachments = done.handed.as_deref();
    let is_script = attachments.is_some_and(|sent| sent.script_outcome.is_some());
    let mut request = RunFileRequest {
        returned: vec![FilePath::workspace()],
        ..RunFileRequest::default()
    };
    if attachments.is_some_and(|sent| sent.changed.is_some()) {
        request
            .inline
            .insert(FilePath::workspace(), Vec::<u8>::new().into());
    }
    let (_, workspace) = FIXTURE.workspace(request);
    workspace.supply_pack(Pack::new(PACK_CONTENTS, PackEncoding::Plain));
    let delivered = workspace
        .deliver(&done, RESULT_BYTES_MAX as u64, false, &Default::default())
        .await;
    let mut reply = fuzzing::reply(Outcome::Done(done), RESULT_BYTES_MAX as u64, is_script);
    reply.delivered = delivered.unwrap_or_default().attachments;
    if let Some(delivered) = &reply.delivered {
        for path in delivered
            .files
            .keys()
            .chain(delivered.oversized.keys())
            .chain(&delivered.discarded)
        {
            assert_confined(path);
        }
        let file_bytes: usize = delivered
            .files
            .values()
            .map(|file| file.as_bytes().len())
            .sum();
        assert!(file_bytes <= RESULT_BYTES_MAX);
    }
    assert!(
        reply
            .result
            .as_ref()
            .is_none_or(|json| json.get().len() <= RESULT_BYTES_MAX)
    );
    assert!(
        reply
            .result_text
            .as_ref()
            .is_none_or(|text| text.len() <= RESULT_BYTES_MAX)
    );
    assert_storable(&reply);
}

fn seeds() -> Vec<Vec<u8>> {
    let chunk = |level, text: &str| ConsoleLine {
        is_chunk: true,
        ..ConsoleLine::new(level, text.to_owned())
    };
    let lines = vec![
        chunk(ConsoleLevel::Log, "one\ntwo é"),
        chunk(ConsoleLevel::Error, "three"),
        ConsoleLine::new(ConsoleLevel::Warn, "four".to_owned()),
    ];
    let result = Done {
        result_json: Some(json!({"a": [1, "é", null]}).to_string()),
        result_text: "{ a: [ 1, 'é', null ] }".to_owned(),
        warnings: vec!["a warning".to_owned()],
        globals: vec![Global {
            name: "a".to_owned(),
            text_bytes: 1,
            ..Global::default()
        }],
        ..Done::default()
    };
    let paused = Done {
        paused: Some(Box::new(Paused {
            timer_ms: Some(9),
            withdrawn_signals: vec![1],
            ..Paused::default()
        })),
        wait_trace: Some(Box::new(WaitTrace {
            calls: vec![CallSite { id: 1, line: 2 }],
            sleeps: vec![SleepStart {
                id: 1,
                line: 3,
                started_ms: 4,
                duration_ms: 5,
            }],
            wakes: vec![SleepEnd {
                id: 1,
                ended_ms: 9,
                is_aborted: true,
            }],
        })),
        ..Done::default()
    };
    let timeout = TimeoutReport {
        waiting_for: "fetch".to_owned(),
        stack: "    at f (code:1:2)".to_owned(),
        line: 1,
        column: 2,
    };
    let mut runs = vec![
        vec![Frame::Console(Console { lines }), Frame::Done(result)],
        vec![Frame::Done(paused)],
        vec![Frame::Fatal(Fatal {
            kind: 1,
            message: "heap".to_owned(),
            timeout: Some(Box::new(timeout)),
        })],
        vec![Frame::ZygoteReady(ZygoteReady {
            layers: vec![LayerReport::default()],
            constants_used: vec![1 << 30],
            ..ZygoteReady::default()
        })],
    ];
    for (kind, name, message) in [
        (0, "ReferenceError", "fs is not defined"),
        (0, "TypeError", "setTimeout(...).ref is not a function"),
        (0, "Error", "ENOENT: no such file or directory, open 'C:/a'"),
        (1, "SyntaxError", "Illegal return statement"),
    ] {
        let error = ScriptError {
            kind,
            name: name.to_owned(),
            message: message.to_owned(),
            stack: "    at code:1:2".to_owned(),
            line: 1,
            column: 2,
            hint: String::new(),
        };
        runs.push(vec![Frame::Done(Done {
            error: Some(error),
            ..Done::default()
        })]);
    }
    for attachments in attachment_seeds() {
        runs.push(vec![Frame::Done(Done {
            handed: Some(Box::new(attachments)),
            ..Done::default()
        })]);
    }
    runs.into_iter().map(encode_frames).collect()
}

fn attachment_seeds() -> [RunAttachments; 3] {
    let found = json!([
        {"Ok": {"itself": file_entry("../tmp/out"), "below": [file_entry("a/b.txt")]}},
        {"Err": {"path": "missing", "code": "ENOENT", "why": "no such file"}},
    ]);
    let script = json!({"code": 1, "signal": 9, "error": {"code": "command_limit", "message": "m"}, "warning": "w", "notes": ["n"]});
    [
        RunAttachments {
            changed: Some(json!({"Ok": {"created": true}}).to_string()),
            found: Some(found.to_string()),
            ..RunAttachments::default()
        },
        RunAttachments {
            picture: Some(b"<?xml?><svg/>".to_vec()),
            file: Some(ResultFile {
                name: "out/a.csv".to_owned(),
                media_type: "text/csv".to_owned(),
                size_bytes: 3,
                contents: Some(b"a,b".to_vec()),
            }),
            discarded: vec!["/tmp/a.png".to_owned(), "b.txt".to_owned()],
            figures: vec![b"GIF89a".to_vec()],
            written: Some(json!({"sizes": {"a.txt": 1}, "omitted": 2}).to_string()),
            ..RunAttachments::default()
        },
        RunAttachments {
            script_outcome: Some(script.to_string()),
            ..RunAttachments::default()
        },
    ]
}
