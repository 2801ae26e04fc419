//! Tests of the `mcp-v8 session cp` command.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use super::{get, node_in, run};
use crate::support::{Node, program, run as run_program};

/// Runs `session cp` in the local directory `here`. Returns the exit code and the combined output.
async fn cp(node: &Node, here: &Path, from: &str, to: &str) -> (Option<i32>, String) {
    let mut command = program();
    command
        .current_dir(here)
        .args(["session", "--url", &node.url(""), "cp", from, to]);
    let ended = run_program(&mut command).await;
    (ended.code, ended.out + &ended.err)
}

#[tokio::test(flavor = "multi_thread")]
async fn files_and_directories_are_copied_both_ways() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    let here = tempfile::tempdir().expect("a directory");
    let here = here.path();
    fs::create_dir_all(here.join("tree/ä b")).expect("a directory");
    fs::write(here.join("tree/ä b/1%.bin"), [0, 255, 10]).expect("a file");
    fs::write(here.join("tree/top"), "top").expect("a file");
    let done = (Some(0), String::new());

    assert_eq!(cp(&node, here, "tree/top", "s:").await, done);
    assert_eq!(cp(&node, here, "tree", "s:").await, done);
    assert_eq!(cp(&node, here, "tree", "s:copy").await, done);
    assert_eq!(cp(&node, here, "tree/.", "s:copy/deep").await, done);
    let (_, listed) = get(&node, "/api/sessions/s/files?recursive=true").await;
    let files = listed["entries"].as_array().expect("a list").iter();
    let files: Vec<_> = files.filter(|it| it["kind"] == "file").collect();
    let names: Vec<_> = files.iter().map(|it| &it["name"]).collect();
    assert_eq!(
        names,
        [
            "copy/deep/top",
            "copy/deep/ä b/1%.bin",
            "copy/top",
            "copy/ä b/1%.bin",
            "top",
            "tree/top",
            "tree/ä b/1%.bin",
        ]
    );

    assert_eq!(cp(&node, here, "s:tree", "back").await, done);
    assert_eq!(cp(&node, here, "s:tree", "back").await, done);
    for copy in ["back/ä b/1%.bin", "back/tree/ä b/1%.bin"] {
        assert_eq!(fs::read(here.join(copy)).expect(copy), [0, 255, 10]);
    }
    assert_eq!(
        cp(&node, here, "s:/workspace/top", "-").await,
        (Some(0), "top".into())
    );
    let (code, said) = cp(&node, here, "s:nothing", "x").await;
    assert!(code != Some(0) && said.contains("file_not_found"), "{said}");
    let (code, said) = cp(&node, here, "a", "b").await;
    assert!(code != Some(0) && said.contains("SESSION:PATH"), "{said}");

    let mut command = program();
    command.args(["session", "--url", &node.url(""), "cp", "-", "s:in"]);
    let mut child = command
        .stdin(Stdio::piped())
        .spawn()
        .expect("spawn the process");
    let mut input = child.stdin.take().expect("a pipe");
    input
        .write_all(b"from a pipe")
        .await
        .expect("the write succeeds");
    drop(input);
    assert!(child.wait().await.expect("the process exits").success());
    let read = run(&node, "s", "require('fs').readFileSync('in', 'utf8')").await;
    assert_eq!(read["result"], "from a pipe");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_between_sessions_keeps_links_and_modes() {
    let directory = tempfile::tempdir().expect("a directory");
    let here = directory.path();
    let node = node_in(here, &[]).await;
    let create = "const fs = require('fs'); fs.mkdirSync('bin/empty', { recursive: true });
        fs.writeFileSync('bin/run', 'text', { mode: 0o755 }); fs.symlinkSync('bin/run', 'link')";
    run(&node, "old", create).await;
    for (from, to) in [
        ("old:", "new:"),
        ("old:bin/run", "new:"),
        ("old:link", "new:deep/renamed"),
        ("old:bin", "new:copy"),
    ] {
        assert_eq!(cp(&node, here, from, to).await, (Some(0), String::new()));
    }
    let read = "const fs = require('fs');
        [fs.readlinkSync('link'), fs.statSync('link').mode & 0o777, fs.readFileSync('run', 'utf8'), fs.readdirSync('copy')]";
    assert_eq!(
        run(&node, "new", read).await["result"],
        json!(["bin/run", 0o755, "text", ["empty", "run"]])
    );
    let renamed =
        "[fs.lstatSync('deep/renamed').mode & 0o777, fs.readFileSync('deep/renamed', 'utf8')]";
    assert_eq!(
        run(&node, "new", renamed).await["result"],
        json!([0o755, "text"])
    );
    for from in ["old:nothing", "nothing:"] {
        let (code, output) = cp(&node, here, from, "unused:").await;
        assert!(code != Some(0) && output.contains("not_found"), "{output}");
    }
    assert_eq!(get(&node, "/api/sessions/unused").await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn downloads_keep_modes_and_times() {
    let directory = tempfile::tempdir().expect("a directory");
    let here = directory.path();
    let node = Node::start(&[]).await;
    let create = "const fs = require('fs'); fs.mkdirSync('tree/inner', { recursive: true });
        fs.writeFileSync('tree/inner/run', 'text'); fs.writeFileSync('tree/key', 'key'); fs.symlinkSync('tree/key', 'link');
        for (const [path, mode] of [['tree/inner/run', 0o4777], ['tree/key', 0o400], ['tree/inner', 0o750]]) {
            fs.chmodSync(path, mode); fs.utimesSync(path, 1, 1e9 + mode);
        }";
    run(&node, "s", create).await;
    fs::write(here.join("existing"), "longer than the download").expect("a file");
    for (from, to, copy, mode, stored_mode) in [
        ("s:tree/inner/run", ".", "run", 0o755, 0o4777),
        ("s:tree/inner/run", "existing", "existing", 0o755, 0o4777),
        ("s:tree/key", "key", "key", 0o400, 0o400),
        ("s:link", "key", "key", 0o400, 0o400),
        ("s:tree", ".", "tree/inner/run", 0o755, 0o4777),
        ("s:tree", ".", "tree/key", 0o400, 0o400),
        ("s:tree", ".", "tree/inner", 0o750, 0o750),
    ] {
        assert_eq!(cp(&node, here, from, to).await, (Some(0), String::new()));
        let metadata = fs::metadata(here.join(copy)).expect(copy);
        let expected = (mode, 1_000_000_000 + stored_mode);
        assert_eq!(
            (metadata.mode() & 0o7777, metadata.mtime()),
            expected,
            "{from} {copy}"
        );
    }
    assert_eq!(fs::read(here.join("existing")).expect("a file"), b"text");
    assert_eq!(
        cp(&node, here, "s:tree/key", "/proc/self/fd/1").await,
        (Some(0), "key".into())
    );
}

/// An upload is recorded as a run, so a migration replays it like any other run.
#[tokio::test(flavor = "multi_thread")]
async fn migration_preserves_uploaded_files() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    let large = directory.path().join("large");
    fs::write(&large, vec![b'x'; 6 << 20]).expect("a file");
    let copied = cp(&node, directory.path(), "large", "s:large").await;
    assert_eq!(copied, (Some(0), String::new()));
    let mut command = program();
    command.args([
        "session",
        "--json",
        "--url",
        &node.url(""),
        "migrate",
        "s",
        "--force",
    ]);
    let ended = run_program(&mut command).await;
    let report: Value = serde_json::from_str(&ended.out).unwrap_or(Value::Null);
    assert_eq!(report["differences"], json!([]), "{}", ended.err);
    assert_eq!(report["migrated"], true, "{report}");
    let size = run(
        &node,
        "s",
        "require('fs').readFileSync('large').lastIndexOf('x') + 1",
    )
    .await;
    assert_eq!(size["result"], 6 << 20);
}
