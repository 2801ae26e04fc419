//! Changes that cannot both be kept, and names that cannot be stored: the later change fails as a whole.

use serde_json::json;

use super::ShellNode;

/// `start` returns a function that lets its script end. That resolves to the script's error code, or to "ok".
const HELPERS: &str = "var start = async (script) => {
        let child;
        const ended = new Promise((resolve) => child = cp.exec(`${script}; echo; read -r _ || :`, (error) => resolve(error?.code ?? 'ok')));
        await new Promise((resolve) => child.stdout.once('data', resolve));
        return () => (child.stdin.end(), ended);
    };
    var reset = () => cp.execSync('rm -rf ./* /tmp/*; mkdir d; echo 0 | tee a d/a /tmp/a');
    var files = () => String(cp.execSync('grep -rs . . /tmp | sort | xargs')).trim();";
const UNCHANGED: &str = "./a:0 ./d/a:0 /tmp/a:0";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_later_of_two_children_fails() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("verify-states = false").await;
    shell.js("s", HELPERS).await;
    for (first, second, code, expected) in [
        (
            "echo 1 >>a",
            "echo 2 >>a; echo 2 >b",
            "file_conflict",
            "./a:0 ./a:1 ./d/a:0 /tmp/a:0",
        ),
        (
            "echo 1 >>/tmp/b",
            "echo 1 >>/tmp/b",
            "file_conflict",
            "./a:0 ./d/a:0 /tmp/a:0 /tmp/b:1",
        ),
        (
            "echo 1 >d/b",
            "rm -r d",
            "file_conflict",
            "./a:0 ./d/a:0 ./d/b:1 /tmp/a:0",
        ),
        (
            "mv a b",
            "echo 2 >>a",
            "file_conflict",
            "./b:0 ./d/a:0 /tmp/a:0",
        ),
        (
            "rm a; touch e; mkdir n; echo 1 >n/1",
            "rm a; touch e; mkdir n; echo 2 >n/2",
            "ok",
            "./d/a:0 ./n/1:1 ./n/2:2 /tmp/a:0",
        ),
    ] {
        let run = format!(
            "reset(); var ends = [await start({first:?}), await start({second:?})]; [await ends[0](), await ends[1](), files()]"
        );
        assert_eq!(
            shell.js("s", &run).await,
            json!(["ok", code, expected]),
            "{second}"
        );
    }
    shell.replay("s", "copy").await;

    // Git rewrites its index even in commands that only read.
    let git = "cp.execSync('git init -q; git add .; git commit -qm 1; touch d/a');
        var ends = [await start('git status'), await start('git diff')]; [await ends[0](), await ends[1]()]";
    assert_eq!(shell.js("s", git).await, json!(["ok", "ok"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_child_fails_if_the_code_has_changed_its_files() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("verify-states = false").await;
    shell.js("s", HELPERS).await;
    for (script, change, code, expected) in [
        (
            "echo 2 >>a; echo 2 >b",
            "fs.appendFileSync('a', '1')",
            "file_conflict",
            "./a:0 ./a:1 ./d/a:0 /tmp/a:0",
        ),
        (
            "echo 2 >b",
            "fs.writeFileSync('b', '1')",
            "file_conflict",
            "./a:0 ./b:1 ./d/a:0 /tmp/a:0",
        ),
        (
            "echo 2 >>d/a",
            "fs.renameSync('d', 'e')",
            "file_conflict",
            "./a:0 ./e/a:0 /tmp/a:0",
        ),
        (
            "echo 2 >>/tmp/a",
            "fs.rmSync('/tmp/a')",
            "file_conflict",
            "./a:0 ./d/a:0",
        ),
        (
            "rm -r d",
            "fs.writeFileSync('d/a', '1')",
            "file_conflict",
            "./a:0 ./d/a:1 /tmp/a:0",
        ),
        (
            "echo 2 >a",
            "fs.writeFileSync('a-wal', '1')",
            "file_conflict",
            "./a-wal:1 ./a:0 ./d/a:0 /tmp/a:0",
        ),
        (
            "echo 2 >d/b",
            "fs.chmodSync('d', 0o700); fs.writeFileSync('d/a', '1')",
            "ok",
            "./a:0 ./d/a:1 ./d/b:2 /tmp/a:0",
        ),
    ] {
        let run =
            format!("reset(); var end = await start({script:?}); {change}; [await end(), files()]");
        assert_eq!(
            shell.js("s", &run).await,
            json!([code, expected]),
            "{script}"
        );
    }
    assert_eq!(shell.output("s", "stat -c %a d").await, "700\n");
    shell.replay("s", "copy").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_that_cannot_be_stored_fails_the_command() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("verify-states = false").await;
    shell.js("s", &format!("{HELPERS} void reset()")).await;
    for script in [
        r"mv a $'M\xfcller.csv'",
        r"mv d $'/tmp/\xff'",
        r"ln -sf $'\xff' a",
        r"sleep 600 & mv a $'\xff'",
    ] {
        let options = json!({"keep_processes": script.contains('&')});
        let reply = shell.exec(super::bash_with("s", script, options)).await;
        assert_eq!(reply["status"], "failed", "{reply}");
        assert!(
            reply["error"]["message"].to_string().contains("UTF-8"),
            "{reply}"
        );
        assert_eq!(shell.js("s", "files()").await, UNCHANGED, "{script}");
    }
    let child = r#"[cp.spawnSync('bash', ['-c', "mv a $'\\xff'"]).error.code, files()]"#;
    assert_eq!(shell.js("s", child).await, json!(["EILSEQ", UNCHANGED]));
    shell.output("s", r"mv a $'\xff'; mv $'\xff' a").await;
}
