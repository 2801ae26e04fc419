//! The shell's state between scripts, and the environment that scripts see.

use serde_json::json;

use super::ShellNode;

/// Replaces `STATE` in a script with commands that change the directory and a variable.
fn with_state(script: &str, number: usize) -> String {
    script.replace(
        "STATE",
        &format!("mkdir -p /workspace/{number}; cd /workspace/{number}; export K={number}"),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_survives_each_ending_or_the_reply_warns() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("verify-states = false").await;
    for (number, ending) in include_str!("endings.txt").lines().enumerate() {
        let script = with_state(ending, number);
        let reply = shell.bash("s", &script).await;
        assert!(
            !reply["warnings"].to_string().contains("saved"),
            "{script}: {reply}"
        );
        // A plain bash judges the output and the exit code.
        let check = format!(
            "echo $PWD $K; bash -c '{}'; echo $?",
            script.replace('\'', r"'\''")
        );
        let output = reply["output"].as_str().expect("text");
        let expected = format!(
            "/workspace/{number} {number}\n{output}{}\n",
            reply["exit_code"]
        );
        assert_eq!(shell.output("s", &check).await, expected, "{script}");
    }
    for ending in [
        "STATE; kill -9 $$",
        "trap : EXIT; STATE; kill -9 $$",
        "STATE; unset -f $(compgen -A function)",
        "trap : DEBUG; trap : EXIT; STATE; exit",
        "STATE; for fd in $(ls /proc/$$/fd); do eval \"exec $fd>&-\"; done",
    ] {
        let reply = shell.bash("s", &with_state(ending, 0)).await;
        assert!(
            reply["warnings"].to_string().contains("saved"),
            "{ending}: {reply}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn system_lookups_and_lone_surrogates_work() {
    if !crate::support::can_run_commands() {
        return;
    }
    let mount = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(mount.path().join("\u{fffd}")).expect("a directory");
    let shell = ShellNode::start(&format!("mount = ['data={}']", mount.path().display())).await;
    let lookups = "getent protocols tcp; getent services https; getent rpc nfs; true";
    let on_host = std::process::Command::new("bash")
        .args(["-c", lookups])
        .output()
        .expect("run bash");
    assert_eq!(
        shell.output("s", lookups).await,
        String::from_utf8_lossy(&on_host.stdout)
    );
    shell.output("s", "getent networks loopback && getent hosts $(</etc/hostname) && grep -q /workspace /etc/mtab").await;

    let code = r"const half = '\ud83d';
        process.chdir('/mnt/data/' + half);
        fs.mkdirSync('/workspace/' + half);
        process.chdir('/workspace/' + half);
        fs.symlinkSync(half, 'link');
        cp.execSync(`echo ${half} $V $(cat) $(readlink link) $PWD`, {env: {V: half}, input: half}).toString()";
    assert_eq!(
        shell.js("s", code).await,
        json!("? ? ? ? /workspace/?\n".replace('?', "\u{fffd}"))
    );
}
