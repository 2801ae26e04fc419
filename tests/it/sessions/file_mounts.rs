//! Tests of mounted host directories and of confinement to them.

use std::fs;
use std::os::unix::fs::symlink;

use rustix::process::Signal;
use serde_json::json;

use super::{node_in, run};
use crate::support::{Node, program, run as run_program};

const TRY: &str = "var fs = require('fs'), tried = (call) => { try { return call() } catch (error) { return error.code } }";

#[tokio::test(flavor = "multi_thread")]
async fn read_only_mount_is_live_and_confined() {
    let all = tempfile::tempdir().expect("a directory");
    let [data, beside, kept] = ["data", "beside", "kept"].map(|name| all.path().join(name));
    fs::create_dir_all(data.join("deep")).expect("a directory");
    fs::write(data.join("deep/n.mjs"), "export default 1").expect("a file");
    fs::write(data.join("large"), vec![7; 5_000_000]).expect("a file");
    fs::write(&beside, "not for code").expect("a file");
    symlink("deep", data.join("inside")).expect("a link");
    symlink("../beside", data.join("out")).expect("a link");
    symlink(&beside, data.join("whole")).expect("a link");
    let mount = format!("data={}", data.display());
    let node = node_in(&kept, &["--node-id", "one", "--mount", &mount]).await;
    run(&node, "s", TRY).await;
    let import = "(await import('/mnt/data/inside/n.mjs')).default";
    assert_eq!(run(&node, "s", import).await["result"], 1);
    for (call, expected) in [
        ("fs.readdirSync('/mnt')", json!(["data"])),
        (
            "fs.readdirSync('/mnt/data').join()",
            json!("deep,inside,large,out,whole"),
        ),
        (
            "fs.copyFileSync('/mnt/data/large', 'own') ?? fs.readFileSync('own').lastIndexOf(7)",
            json!(4_999_999),
        ),
        ("fs.readFileSync('/mnt/data/out')", json!("EACCES")),
        ("fs.readFileSync('/mnt/data/whole')", json!("EACCES")),
        ("fs.readFileSync('/mnt/data/../beside')", json!("ENOENT")),
        ("fs.writeFileSync('/mnt/data/large', '')", json!("EROFS")),
        ("fs.writeFileSync('/mnt/data/other', '')", json!("EROFS")),
        ("fs.chmodSync('/mnt/data/large', 0)", json!("EROFS")),
        (
            "fs.rmSync('/mnt/data/deep', { recursive: true })",
            json!("EROFS"),
        ),
    ] {
        let reply = run(&node, "s", &format!("tried(() => {call})")).await;
        assert_eq!(reply["result"], expected, "{call}: {reply}");
    }
    for number in [2, 3] {
        fs::write(data.join("deep/n.mjs"), format!("export default {number}")).expect("a file");
        assert_eq!(run(&node, "s", import).await["result"], number);
    }

    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    let node = node_in(&kept, &["--node-id", "one"]).await;
    let reply = run(&node, "s", "fs.readFileSync('/mnt/data/large')").await;
    let message = reply["error"]["message"].as_str().unwrap_or_default();
    assert!(
        message.contains(r#"no mount "data", which the session has used on node one"#),
        "{reply}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn mount_write_counts_as_host_call() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = program();
    command.args(["--http-port", "0"]).env(
        "PROJECTS_PATH",
        format!("{}:rw", directory.path().display()),
    );
    let node = Node::spawn(command, 1).await;
    run(&node, "s", TRY).await;
    let code = "process.chdir('/mnt/projects'); fs.mkdirSync('a/b', { recursive: true });
        fs.writeFileSync('a/b/c', 'one more'); fs.truncateSync('a/b/c', 4); fs.appendFileSync('a/b/c', 'two');
        fs.cpSync('a', 'copy', { recursive: true }); fs.renameSync('copy/b/c', 'd'); fs.utimesSync('d', 1, 2);
        for (const name of ['a', 'copy']) fs.rmSync(name, { recursive: true });
        [() => fs.symlinkSync('d', 'link'), () => fs.renameSync('d', '/tmp/d'), () => fs.rmSync('/mnt', { recursive: true }),
         () => fs.statSync('d').mtimeMs, () => fs.readdirSync('.').join()].map(tried)";
    let reply = run(&node, "s", code).await;
    assert_eq!(
        reply["result"],
        json!(["EPERM", "EXDEV", "EBUSY", 2000, "d"]),
        "{reply}"
    );
    assert_eq!(reply["calls"][0]["host"], "/mnt/projects", "{reply}");
    assert_eq!(
        fs::read(directory.path().join("d")).expect("the file exists"),
        b"one two"
    );
}

#[tokio::test]
async fn rejects_invalid_mount_at_startup() {
    for (mount, said) in [
        (".", "the name is missing"),
        ("a/b=.", "letters"),
        ("a=.,a=.", "another"),
        ("a=nowhere", "no such"),
        ("a=.:allow=../b", "inside the directory"),
    ] {
        let ended = run_program(program().args(["--http-port", "0", "--mount", mount])).await;
        assert!(
            ended.code == Some(2) && ended.err.contains(said),
            "{ended:?}"
        );
    }
}
