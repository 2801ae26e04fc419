//! The packs that commands read and write.

use serde_json::json;

use super::ShellNode;
use crate::sessions::pack_access::copy_without_packs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_and_replays_cannot_use_packs_outside_the_history() {
    if !crate::support::can_run_commands() {
        return;
    }
    let script = "echo confidential > a";
    let source = ShellNode::start("").await;
    source.output("s", script).await;
    let shell = ShellNode::start("").await;
    let heap = copy_without_packs(&source.node, &shell.node).await;
    shell.output("other", script).await;

    let read = "try { String(cp.execSync('cat a')) } catch (error) { error.code }";
    assert_eq!(shell.js("other", read).await, "confidential\n");
    assert_eq!(shell.js("s", read).await, "EIO");
    let replay = json!({"session": "copy", "language": "bash", "code": script, "replies_of": heap});
    let (_, problem) = shell.node.exec(replay).await;
    assert_eq!(problem["code"], "heap_damaged", "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_an_identical_file_keeps_the_output_of_a_command() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("verify-states = false").await;
    // The second file exceeds what a worker keeps in memory, so the worker stages the same pack as the command.
    let code = "cp.execSync('yes | head -c 4194304 > kept');
        fs.writeFileSync('scratch', Buffer.alloc(20 << 20, 'y\\n')); fs.rmSync('scratch')";
    shell.js("s", code).await;
    assert_eq!(
        shell.js("s", "fs.readFileSync('kept').length").await,
        4 << 20
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_files_are_not_charged_again_and_survive_a_replay() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let history_bytes = async || {
        shell.get("/api/sessions?sizes=true").await["sessions"][0]["history_bytes"]
            .as_u64()
            .expect("a size")
    };
    let sum = shell
        .output(
            "s",
            "mkdir a; head -c 9000000 /dev/urandom >a/f; cksum <a/f",
        )
        .await;
    let before = history_bytes().await;
    shell.output("s", "mv a b; cp b/f copy").await;
    assert!(history_bytes().await - before < 1 << 20);
    shell.replay("s", "replayed").await;
    assert_eq!(
        shell
            .output("replayed", "cmp b/f copy && cksum <copy")
            .await,
        sum
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_do_not_reuse_discarded_packs() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    shell.output("s", "true").await;
    let uncommitted = "require('child_process').execSync('seq 100000 >a'); for (;;);";
    shell
        .exec(json!({"session": "s", "code": uncommitted, "timeout_ms": 2000}))
        .await;
    shell.output("s", "seq 100000 >b").await;
    // Packs of the worker, which it discards with the file.
    let code = "fs.writeFileSync('c', Buffer.alloc(1 << 20, 'c')); fs.writeFileSync('filler', Buffer.alloc(20 << 20));
        cp.execSync('cp c d'); fs.rmSync('c'); fs.rmSync('filler')";
    shell.js("s", code).await;
    shell
        .post("/api/sessions", json!({"name": "fork", "from": "s"}))
        .await;
    assert_eq!(
        shell
            .output("fork", "seq 100000 | cmp - b && tr -cd c <d | wc -c")
            .await,
        "1048576\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn moving_a_directory_keeps_hard_links() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    shell
        .output(
            "s",
            "mkdir a m z; echo 1 >m/f; ln m/f a/f; ln m/f z/f; sleep 0.1",
        )
        .await;
    for (fork, code) in [
        ("first", "fs.renameSync('m', 'n')"),
        ("second", "cp.execSync('mv n o')"),
    ] {
        shell.js("s", code).await;
        shell
            .post("/api/sessions", json!({"name": fork, "from": "s"}))
            .await;
        for session in ["s", fork] {
            assert_eq!(
                shell.output(session, "stat -c %h */f; sleep 0.1").await,
                "3\n3\n3\n",
                "{code} in {session}"
            );
        }
    }
}
