//! Tests of `mcp-v8 exec`, both locally and against a server.

use std::io::Write as _;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use crate::support::{Node, ProcessOutput, program, run};

async fn exec(arguments: &[&str]) -> ProcessOutput {
    run(program().arg("exec").args(arguments)).await
}

#[tokio::test]
async fn prints_console_output_then_result() {
    let ended = exec(&[
        "console.log('a', 1); console.warn('b'); ({ sum: input.x + 2 })",
        "--input",
        r#"{"x": 1}"#,
    ])
    .await;
    assert_eq!(ended.out, "a 1\n[WARN] b\n{ sum: 3 }\n");
    assert_eq!((ended.code, ended.err.as_str()), (Some(0), ""));
}

/// A local run maps the worker's code from a file, and is the only process that reads it.
#[tokio::test]
async fn memory_limit_counts_data_but_not_the_workers_code() {
    let code = "const data: Uint8Array = new Uint8Array(input << 20).fill(1); data.length.toLocaleString(); await sleep(input < 48 ? 300 : 20_000)";
    for (data_mb, exit_code) in [("38", 0), ("56", 137)] {
        let ended = exec(&[
            code,
            "--input",
            data_mb,
            "--memory-mb=48",
            "--array-buffer-mb=64",
        ])
        .await;
        assert_eq!(ended.code, Some(exit_code), "{}", ended.err);
    }
}

#[tokio::test]
async fn exit_code_matches_outcome() {
    for (arguments, code, word) in [
        (&["throw new TypeError('no')"][..], 1, "TypeError: no"),
        (&["let ="], 1, "syntax_error"),
        (
            &["for (;;);", "--timeout-ms", "300"],
            124,
            "raise --timeout-ms",
        ),
        (
            &[
                "let a = []; for (;;) a.push(new Array(1000).fill(1))",
                "--heap-mb",
                "16",
            ],
            137,
            "heap_limit",
        ),
        (&["1", "--input", "{"], 2, "--input"),
        (&["1", "--heap-mb", "1"], 2, "--heap-mb"),
        (&["no-such-file.ts"], 2, "no-such-file.ts"),
        (&["1", "--url", "http://127.0.0.1:1"], 3, "127.0.0.1:1"),
        (&["1", "--url", "https://127.0.0.1:1"], 3, "127.0.0.1:1"),
        (&["1", "--url", "ftp://127.0.0.1:1"], 3, "https://"),
    ] {
        let ended = exec(arguments).await;
        assert_eq!(ended.code, Some(code), "{arguments:?}: {}", ended.err);
        assert!(ended.err.contains(word), "{arguments:?}: {}", ended.err);
        assert_eq!(ended.out, "", "{arguments:?}");
    }
}

#[tokio::test]
async fn reads_code_from_file_or_stdin() {
    let mut file = tempfile::Builder::new()
        .suffix(".ts")
        .tempfile()
        .expect("a file");
    file.write_all(b"enum Size { Small, Large }\nconst size: Size = Size.Large;\nsize")
        .expect("write the file");
    let ended = exec(&[file.path().to_str().expect("a UTF-8 path")]).await;
    assert_eq!(
        (ended.out.as_str(), ended.code),
        ("1\n", Some(0)),
        "{}",
        ended.err
    );

    let mut child = program()
        .args(["exec", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("spawn the process");
    let mut stdin = child.stdin.take().expect("the stream is piped");
    stdin.write_all(b"6 * 7").await.expect("the write succeeds");
    drop(stdin);
    let ended = ProcessOutput::from(child.wait_with_output().await.expect("the process exits"));
    assert_eq!((ended.out.as_str(), ended.code), ("42\n", Some(0)));
}

/// PowerShell's `>` writes UTF-16, and Notepad adds a byte order mark.
#[tokio::test]
async fn reads_windows_file_encodings() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = |name: &str| directory.path().join(name).display().to_string();
    let code = "\u{FEFF}`Grüße ${input.n}`\r\n".encode_utf16();
    let code: Vec<u8> = code.flat_map(u16::to_le_bytes).collect();
    std::fs::write(path("a.js"), code).expect("write the file");
    std::fs::write(path("input.json"), "\u{FEFF}{\"n\": 7}").expect("write the file");
    let input = format!("@{}", path("input.json"));
    let ended = exec(&[&path("a.js"), "--input", &input]).await;
    assert_eq!((&*ended.out, &*ended.err), ("'Grüße 7'\n", ""));
    std::fs::write(path("b.js"), b"'Gr\xFC\xDFe'").expect("write the file");
    let ended = exec(&[&path("b.js")]).await;
    assert_eq!(ended.code, Some(2));
    assert!(
        ended.err.contains("byte 3 (0xFC, in line 1)"),
        "{}",
        ended.err
    );
}

/// A reader such as `head` closes the pipe early. The command must not print an error for that.
#[tokio::test]
async fn exits_quietly_on_closed_pipe() {
    let mut child = program()
        .args([
            "exec",
            "for (let i = 0; i < 1e5; i++) console.log('line', i)",
        ])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("spawn the process");
    let mut lines = BufReader::new(child.stdout.take().expect("the stream is piped")).lines();
    let first = lines.next_line().await.expect("UTF-8 output");
    assert_eq!(first.as_deref(), Some("line 0"));
    drop(lines);
    let ended = ProcessOutput::from(child.wait_with_output().await.expect("the process exits"));
    assert_eq!((ended.code, &*ended.err), (Some(141), ""));
}

/// Console output is streamed during the run, and SIGINT stops the run.
#[tokio::test]
async fn sigint_stops_run() {
    let mut child = program()
        .args(["exec", "console.log('here'); for (;;);"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("spawn the process");
    let mut lines = BufReader::new(child.stdout.take().expect("the stream is piped")).lines();
    assert_eq!(
        lines.next_line().await.expect("UTF-8 output").as_deref(),
        Some("here")
    );
    let id = child
        .id()
        .and_then(|id| i32::try_from(id).ok())
        .and_then(Pid::from_raw);
    kill_process(id.expect("the process is running"), Signal::INT).expect("the process exists");
    let ended = ProcessOutput::from(child.wait_with_output().await.expect("the process exits"));
    assert_eq!(ended.code, Some(130), "{}", ended.err);
}

#[tokio::test]
async fn json_flag_prints_whole_execution() {
    let ended = exec(&["--json", "console.log('x'); throw new Error('y')"]).await;
    assert_eq!((ended.code, ended.err.as_str()), (Some(1), ""));
    let execution: Value = serde_json::from_str(&ended.out).expect("JSON output");
    assert_eq!(execution["status"], "failed");
    assert_eq!(execution["output"], "x\n");
    assert_eq!(execution["error"]["code"], "script_error");
}

#[tokio::test]
async fn remote_exec_matches_local_exec() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let here = exec(&["console.log('a'); [1, 2]"]).await;
    let there = exec(&["console.log('a'); [1, 2]", "--url", &url]).await;
    assert_eq!((here.out, here.code), (there.out, there.code));
    // The server's limits apply, and the error names the maximum.
    let ended = exec(&["1", "--heap-mb", "100000", "--url", &url]).await;
    assert_eq!(ended.code, Some(3));
    assert!(
        ended.err.contains("limit_too_large") && ended.err.contains("512"),
        "{}",
        ended.err
    );
    let listed: Value = node
        .get("/api/executions")
        .await
        .json()
        .await
        .expect("JSON");
    assert_eq!(listed["executions"].as_array().expect("a list").len(), 1);
}

#[tokio::test]
async fn a_failed_edit_of_pyodide_is_named() {
    let glue = include_str!("../../crates/python/src/glue/source_edits.js");
    let code = r#"
        const originals = SOURCE_EDITS.map(([, original]) => original);
        const assert = require("node:assert");
        editSource(originals.join("\n"));
        for (const [name, original] of SOURCE_EDITS) {
            const says = (count) => ({ message: new RegExp(`the edit "${name}" matches ${count} times`) });
            assert.throws(() => editSource(originals.filter((other) => other !== original).join("\n")), says(0));
            assert.throws(() => editSource([...originals, original].join("\n")), says(2));
        }
        new Set(SOURCE_EDITS.map(([name]) => name)).size === originals.length
    "#;
    let ended = exec(&[&(glue.replace("\nexport ", "\n") + code)]).await;
    assert_eq!(ended.out, "true\n", "{ended:?}");
}
