//! What processes, commits and other runs see of each other's files.

use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use super::{GET, SERVER, ShellNode, Sleeper, loss};
use crate::bash::bash;
use crate::support::{can_run_commands, wait_until};

/// Runs each line that is written to the pipe `in` as Python, and answers on the pipe `out`.
const PYTHON_SERVER: &str = "mkfifo in out; python3 -c '
import mmap, os, socket, sqlite3
while True:
    exec(open(\"in\").read())
    open(\"out\", \"w\").close()' &";

fn python(code: &str) -> String {
    format!("echo '{code}' >in; cat out")
}

async fn download(shell: &ShellNode, session: &str, path: &str) -> String {
    let response = shell
        .node
        .get(&format!("/api/sessions/{session}/files/{path}"))
        .await;
    response.text().await.expect("a body")
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_through_a_mapping_are_committed() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    shell
        .keep("s", &format!("printf 00000 >m; {PYTHON_SERVER}"))
        .await;
    shell
        .output("s", &python("m = mmap.mmap(os.open(\"m\", os.O_RDWR), 5)"))
        .await;
    for (index, expected) in ["10000", "11000", "11100"].into_iter().enumerate() {
        // The pause lets the file's times become older than the last scan.
        shell.output("s", "sleep 0.02").await;
        shell
            .output("s", &python(&format!("m[{index}] = 49")))
            .await;
        assert_eq!(download(&shell, "s", "m").await, expected);
    }
    shell.output("s", &python("m[3] = 49; m.close()")).await;
    assert_eq!(download(&shell, "s", "m").await, "11110");

    shell
        .output(
            "s",
            &python("m = mmap.mmap(os.open(\"m\", os.O_RDWR), 5); m[4] = 50"),
        )
        .await;
    shell.output("s", "sleep 0.02").await;
    let last = format!("{}; kill -9 -1", python("m[4] = 51"));
    shell.output("s", &last).await;
    assert_eq!(download(&shell, "s", "m").await, "11113");
}

#[tokio::test(flavor = "multi_thread")]
async fn sockets_and_pipes_stay_until_the_processes_end() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    shell.keep("s", &format!("mkdir d; {PYTHON_SERVER}")).await;
    let bind = python("s = socket.socket(socket.AF_UNIX); s.bind(\"d/socket\")");
    assert!(shell.bash("s", &bind).await["warnings"].is_null());
    assert_eq!(
        shell
            .js("s", "fs.writeFileSync('d/a', ''); fs.readdirSync('d')")
            .await,
        json!(["a"])
    );
    assert_eq!(
        shell
            .output("s", "test -S d/socket && test -p in && ls d")
            .await,
        "a\nsocket\n"
    );
    let last = shell.bash("s", "kill -9 -1").await;
    assert!(
        last["warnings"]
            .to_string()
            .contains("3 of the command's files"),
        "{last}"
    );
    assert_eq!(
        shell.output("s", "find . -mindepth 1 | sort").await,
        "./d\n./d/a\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn other_runs_and_processes_see_each_others_files() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let build = "(until [ -e go ]; do sleep 0.02; done; echo built >result) &";
    shell
        .keep("s", &format!("echo old >page; {SERVER} {build}"))
        .await;
    let inode = shell.output("s", "stat -c %i page").await;

    // No command runs in between, so the process gets the file from the commit itself.
    shell
        .js(
            "s",
            "fs.writeFileSync('go', ''); fs.writeFileSync('page', 'new\\n')",
        )
        .await;
    wait_until("the background build", async || {
        shell
            .js(
                "s",
                "fs.existsSync('result') && fs.readFileSync('result', 'utf8')",
            )
            .await
            == "built\n"
    })
    .await;
    let upload = reqwest::Client::new().put(shell.node.url("/api/sessions/s/files/up/load"));
    assert!(
        upload
            .body("x".repeat(3 << 20))
            .send()
            .await
            .expect("a response")
            .status()
            .is_success()
    );
    let seen = shell
        .output(
            "s",
            &format!("{GET}; get page; get up/load | wc -c; stat -c %i page"),
        )
        .await;
    assert_eq!(seen, format!("new\n3145728\n{inode}"));

    // A run that is not committed changes nothing, loses nothing, and ends no process.
    shell
        .output("s", "(sleep 0.2; echo late >late; sleep 600) &")
        .await;
    wait_until("a run that has read the file and timed out", async || {
        let code = "fs.writeFileSync('page', 'no'); console.log(fs.existsSync('late')); for (;;);";
        let reply = shell
            .exec(json!({"session": "s", "code": code, "timeout_ms": 500}))
            .await;
        assert_eq!(reply["status"], "timed_out");
        reply["output"] == "true\n"
    })
    .await;
    let reply = shell.bash("s", &format!("{GET}; get page")).await;
    assert_eq!(
        (&reply["output"], loss(&reply)),
        (&json!("new\n"), None),
        "{reply}"
    );
    assert_eq!(download(&shell, "s", "late").await, "late\n");

    // A child process has a sandbox of its own, and its files arrive like the code's.
    let child = "cp.execSync('echo child >page; cat /proc/net/tcp | wc -l').toString()";
    assert_eq!(shell.js("s", child).await, "1\n");
    assert_eq!(
        shell.output("s", &format!("{GET}; get page")).await,
        "child\n"
    );
}

/// Ends a run with the turn of a process that waits for `/mnt/turns/run`.
const PROCESS_TURN: &str = "fs.writeFileSync('/mnt/turns/run', '');
    while (!fs.existsSync('/mnt/turns/process')) await new Promise((resolve) => setTimeout(resolve, 20));";

/// A run and a process take turns through a mount, which both see at once.
pub(super) async fn start_with_turns() -> (ShellNode, tempfile::TempDir) {
    let turns = tempfile::tempdir().expect("a directory");
    std::fs::set_permissions(turns.path(), PermissionsExt::from_mode(0o777)).expect("set the mode");
    let shell = ShellNode::start(&format!(
        "mount = ['turns={}:rw']\n[commands]\nmounts = ['turns']",
        turns.path().display()
    ))
    .await;
    (shell, turns)
}

#[tokio::test(flavor = "multi_thread")]
async fn renames_and_deletions_lose_none_of_the_processes_writes() {
    if !can_run_commands() {
        return;
    }
    let (shell, _turns) = start_with_turns().await;
    // The node has no hash of a file that a run has written.
    shell.js("s", "for (const name of ['log', 'a', 'b', 'mode', 'reused']) fs.writeFileSync(name, `${name}\\n`)").await;
    let setup = "mkdir -p cwd out gone/deep emptied; touch gone/old emptied/old";
    let process = "exec 3>>log 4>>a 5>>b 6>>reused; cd cwd; until [ -e /mnt/turns/run ]; do sleep 0.02; done
        echo during | tee -a ../out/new ../gone/deep/new ../mode >&3; touch /mnt/turns/process
        until [ -e ../go ]; do sleep 0.02; done; echo after >&3; echo a >&4; echo b >&5; echo deleted >&6; echo after >here
        : >../done; sleep 600";
    shell.keep("s", &format!("{setup}; ({process}) &")).await;
    let code = "fs.mkdirSync('new'); fs.chmodSync('mode', 0o666); fs.rmSync('reused'); fs.writeFileSync('reused', 'run\\n');
        const moves = 'log new/log, new logs, cwd cwd2, out out2, a t, b a, t b, reused replaced';
        for (const move of moves.split(', ')) fs.renameSync(...move.split(' '));
        for (const name of ['gone', 'emptied']) fs.rmSync(name, {recursive: true});";
    shell.js("s", &format!("{code} {PROCESS_TURN}")).await;
    shell
        .output("s", "touch go; until [ -e done ]; do sleep 0.02; done")
        .await;

    let listing = "grep -r . | sort; ls -d gone/* emptied 2>/dev/null | xargs";
    let expected = "a:b a:b b:a b:a cwd2/here:after gone/deep/new:during logs/log:after logs/log:during logs/log:log \
        mode:during mode:mode out2/new:during replaced:run gone/deep ";
    shell
        .post("/api/sessions", json!({"name": "fork", "from": "s"}))
        .await;
    for session in ["s", "fork"] {
        assert_eq!(
            shell.output(session, listing).await.replace('\n', " "),
            expected
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_fails_if_a_process_has_changed_its_files() {
    if !can_run_commands() {
        return;
    }
    let (shell, _turns) = start_with_turns().await;
    let process = "while :; do until [ ! -e /mnt/turns/process ] && [ -e /mnt/turns/run ]; do sleep 0.02; done
        bash /mnt/turns/script; touch /mnt/turns/process; done";
    shell.keep("s", &format!("({process}) &")).await;
    let setup = "rm -rf ./* /mnt/turns/{run,process}; mkdir d; echo 0 | tee a d/a >/dev/null";
    let listing = "grep -r . | sort | xargs";
    for (script, change, conflict, expected) in [
        (
            "echo p >>a",
            "fs.appendFileSync('a', 'r')",
            "a",
            "a:0 a:p d/a:0",
        ),
        (
            "echo p >b",
            "fs.writeFileSync('b', 'r')",
            "b",
            "a:0 b:p d/a:0",
        ),
        ("rm -r d", "fs.writeFileSync('d/a', 'r')", "d/a", "a:0"),
        (
            "echo p >d/a",
            "fs.rmSync('d', {recursive: true})",
            "d",
            "a:0 d/a:p",
        ),
        (
            "rm -r d; echo p >d",
            "fs.writeFileSync('d/b', 'r')",
            "d",
            "a:0 d:p",
        ),
        ("echo p >b", "fs.renameSync('a', 'b')", "b", "a:0 b:p d/a:0"),
        (
            "echo p >d/a",
            "fs.renameSync('d', 'e'); fs.writeFileSync('e/a', 'r')",
            "e/a",
            "a:0 d/a:p",
        ),
        (
            "mkdir n; echo p >n/p; echo p >a",
            "fs.mkdirSync('n'); fs.writeFileSync('n/r', 'r')",
            "",
            "a:p d/a:0 n/p:p n/r:r other:r",
        ),
    ] {
        shell
            .output("s", &format!("{setup}; echo '{script}' >/mnt/turns/script"))
            .await;
        let code = format!(
            "var fs = require('fs'); console.log('ran'); fs.writeFileSync('other', 'r'); {change}; {PROCESS_TURN}"
        );
        let reply = shell.exec(json!({"session": "s", "code": code})).await;
        assert_eq!(reply["output"], "ran\n", "{reply}");
        if conflict.is_empty() {
            assert_eq!(reply["status"], "completed", "{reply}");
        } else {
            assert_eq!(reply["error"]["code"], "file_conflict", "{change}: {reply}");
            let message = reply["error"]["message"].as_str().expect("a message");
            assert!(
                message.contains(&format!("/workspace/{conflict}")),
                "{message}"
            );
        }
        let files = shell.bash("s", listing).await;
        assert_eq!(files["output"], format!("{expected}\n"), "{change}");
        assert_eq!(loss(&files), None);
    }

    // The same holds for a task that has waited in between.
    shell
        .output(
            "s",
            &format!("{setup}; echo 'echo p >>a' >/mnt/turns/script"),
        )
        .await;
    let code = format!(
        "fs.appendFileSync('a', 'r'); await signal('never', {{timeout: 1}}).catch(() => {{}}); {PROCESS_TURN}"
    );
    let task = shell
        .post("/api/tasks", json!({"session": "s", "code": code}))
        .await;
    let id = task["task_id"].as_str().expect("an id");
    let task = shell.get(&format!("/api/tasks/{id}?wait=60")).await;
    assert_eq!(task["report"]["error"]["code"], "file_conflict", "{task}");
    assert_eq!(shell.output("s", listing).await, "a:0 a:p d/a:0\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_cannot_write_a_database_that_a_process_has_locked() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    shell.keep("s", PYTHON_SERVER).await;
    let open = "db = sqlite3.connect(\"a.db\", isolation_level=None); \
        db.executescript(\"pragma journal_mode = wal; create table t(n); insert into t values (1)\")";
    shell.output("s", &python(open)).await;
    let connect = "new (require('node:sqlite').DatabaseSync)";
    let read = format!(
        "var db = {connect}('a.db', {{readOnly: true}}), sum = db.prepare('select sum(n) n from t').get().n; db.close(); sum"
    );
    assert_eq!(shell.js("s", &read).await, 1);
    let write = format!("{connect}('a.db').exec('insert into t values (10)')");
    let reply = shell.exec(json!({"session": "s", "code": write})).await;
    assert_eq!(reply["error"]["code"], "file_conflict", "{reply}");
    let upload = reqwest::Client::new().put(shell.node.url("/api/sessions/s/files/a.db"));
    let upload = upload.body("other").send().await.expect("a response");
    assert_eq!(upload.status(), 409);

    let insert = python("db.execute(\"insert into t values (1)\")");
    shell.output("s", &insert).await;
    assert_eq!(shell.js("s", &read).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_database_is_shared_with_commands_and_tasks() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    shell.keep("s", PYTHON_SERVER).await;
    let open =
        "db = sqlite3.connect(\"a.db\", isolation_level=None); db.execute(\"create table t(n)\")";
    let insert = python("db.execute(\"insert into t values (1)\")");
    shell
        .output("s", &format!("{}; {insert}", python(open)))
        .await;
    let add = "var db = new (require('node:sqlite').DatabaseSync)('a.db'); db.exec('insert into t values (10)'); db.close()";
    shell.js("s", add).await;
    // This task takes a step, and so ends in another slice than it began.
    let code = format!("await signal('never', {{timeout: 1}}).catch(() => {{}}); {add}");
    for request in [json!({"session": "s", "code": code}), bash("s", &insert)] {
        let task = shell.post("/api/tasks", request).await;
        let id = task["task_id"].as_str().expect("an id");
        let task = shell.get(&format!("/api/tasks/{id}?wait=60")).await;
        assert_eq!(
            (&task["status"], loss(&task["report"])),
            (&json!("succeeded"), None),
            "{task}"
        );
    }
    let sum = python(
        "open(\"sum\", \"w\").write(str(db.execute(\"select sum(n) from t\").fetchone()[0]))",
    );
    assert_eq!(shell.output("s", &format!("{sum}; cat sum")).await, "22\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_persistent_tmp_is_shared_and_a_stopped_process_stays_stopped() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let sleeper = Sleeper::new();
    let stop = "export P=$!; kill -STOP $P; until grep -q 'State:.T' /proc/$P/status; do :; done";
    shell
        .keep(
            "s",
            &format!("echo a >/tmp/a; {}; {stop}", sleeper.script()),
        )
        .await;
    shell
        .js(
            "s",
            "fs.writeFileSync('/home/user/b', fs.readFileSync('/tmp/a'))",
        )
        .await;
    assert_eq!(
        shell
            .output("s", "cat ~/b; grep -c 'State:.T' /proc/$P/status")
            .await,
        "a\n1\n"
    );
}
