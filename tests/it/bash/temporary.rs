//! `/tmp` and the home directory, and the session option `persist_tmp`.

use std::os::unix::fs::PermissionsExt as _;

use reqwest::Client;
use serde_json::{Value, json};

use super::{ShellNode, bash_with};
use crate::support::{program, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn persistent_directories_are_files_of_the_session() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let url = |path: &str| shell.node.url(&format!("/api/sessions/{path}"));
    let client = Client::new();
    let written = client
        .put(url("s/files//tmp/d/route"))
        .body("1")
        .send()
        .await;
    assert_eq!(written.expect("a response").status(), 201);
    shell.js("s", "fs.writeFileSync('/tmp/code', '2')").await;
    let script = "cat /tmp/{d/route,code,given} | tee /tmp/d/all ~/.rc >copy; stat -c %a /tmp";
    let options = json!({"files": {"/tmp/given": "3"}, "return_files": ["/tmp/d"]});
    let first = shell.exec(bash_with("s", script, options)).await;
    assert_eq!(
        first["files"],
        json!({"/tmp/d/all": "123", "/tmp/d/route": "1"}),
        "{first}"
    );
    assert_eq!(first["output"], "1777\n", "{first}");
    assert!(
        !first["warnings"].to_string().contains("discarded"),
        "{first}"
    );
    for path in ["%2Ftmp%2Fd%2Fall", "/workspace/copy"] {
        assert_eq!(
            shell.get(&format!("/api/sessions/s/files/{path}")).await,
            123
        );
    }
    for (request, errno) in [
        (client.get(url("s/files//tmp/missing")), "ENOENT"),
        (client.get(url("s/files//tmp/code/a")), "ENOTDIR"),
        (client.put(url("s/files//tmp/d")), "EISDIR"),
        (client.put(url("s/files//workspace")), "EISDIR"),
        (client.delete(url("s/files//tmp")), "EBUSY"),
        (client.get(url("s/files/%2Ftmp%2F..%2Fhome")), "EINVAL"),
    ] {
        let problem: Value = request
            .send()
            .await
            .expect("a response")
            .json()
            .await
            .expect("JSON");
        assert_eq!(problem["errno"], errno, "{problem}");
    }

    let killed = "const child = cp.spawn('bash', ['-c', 'rm /tmp/d/all; echo lost >~/.rc; echo; sleep 600']);
        child.stdout.once('data', () => child.kill('SIGKILL'));
        await new Promise(done => child.once('exit', done));
        fs.appendFileSync('/home/user/.rc', '4')";
    shell.js("s", killed).await;
    shell
        .post("/api/sessions", json!({"name": "fork", "from": "s"}))
        .await;
    let file = shell
        .node
        .get("/api/sessions/s/export")
        .await
        .bytes()
        .await
        .expect("a file");
    let imported = client.post(url("imported/import")).body(file).send().await;
    assert_eq!(imported.expect("a response").status(), 201);
    shell.replay("s", "replayed").await;
    let show = "cat /tmp/d/all ~/.rc";
    for session in ["s", "fork", "imported", "replayed"] {
        assert_eq!(shell.output(session, show).await, "1231234\n", "{session}");
    }
    shell
        .post("/api/sessions/s/reset", json!({"heap": first["heap"]}))
        .await;
    assert_eq!(shell.output("s", show).await, "123123\n");

    let local = shell.directory.path().join("config.toml");
    let copied = run(program().args(["session", "cp"]).arg(local).args([
        "s:/tmp/",
        "--url",
        &shell.node.url(""),
    ]))
    .await;
    assert_eq!(copied.code, Some(0), "{copied:?}");
    shell.output("s", "test -f /tmp/config.toml").await;

    // The files outlast a step of a durable program.
    let code =
        "await signal('never', {timeout: 1}).catch(() => {}); String(cp.execSync('cat /tmp/code'))";
    let task = shell
        .post("/api/tasks", json!({"session": "s", "code": code}))
        .await;
    let id = task["task_id"].as_str().expect("an id");
    let task = shell.get(&format!("/api/tasks/{id}?wait=60")).await;
    assert_eq!(task["report"]["result"], "2", "{task}");

    let plain = json!({"name": "plain", "persist_tmp": false});
    assert_eq!(
        shell.post("/api/sessions", plain).await["persist_tmp"],
        false
    );
    let lost = shell.bash("plain", "touch /tmp/a ~/b; sleep 600 &").await;
    assert!(
        lost["warnings"]
            .to_string()
            .contains("1 background process was ended"),
        "{lost}"
    );
    let clean = shell
        .bash("plain", "find /tmp ~ -mindepth 1; true & wait")
        .await;
    assert_eq!(clean["output"], "", "{clean}");
    assert!(
        !clean["warnings"].to_string().contains("command"),
        "{clean}"
    );
    let lost = shell
        .exec(json!({"language": "bash", "code": "cp a b", "files": {"a": "1"}}))
        .await;
    assert!(
        lost["warnings"].to_string().contains("including b."),
        "{lost}"
    );
    let stateless = json!({"language": "bash", "code": "cat /tmp/a", "files": {"/tmp/a": "1"}});
    assert_eq!(shell.exec(stateless).await["output"], "1\n");

    // The caches of tools are stored only on request.
    let complete = json!({"name": "complete", "persist_tmp": true});
    shell.post("/api/sessions", complete).await;
    let caches =
        "mkdir -p ${XDG_CACHE_HOME:-~/.cache}/pip /tmp/{node-compile-cache,yarn--1,yarn-notes}/a";
    let stored = "[fs.readdirSync('/tmp'), fs.readdirSync('/home/user')]";
    for (session, home) in [("default", json!([])), ("complete", json!([".cache"]))] {
        shell.output(session, caches).await;
        assert_eq!(
            shell.js(session, stored).await,
            json!([["yarn-notes"], home])
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_disk_limit_applies_and_mount_points_are_not_stored() {
    if !crate::support::can_run_commands() {
        return;
    }
    let tools = tempfile::tempdir_in("/tmp").expect("a directory");
    std::fs::set_permissions(tools.path(), std::fs::Permissions::from_mode(0o755))
        .expect("set the mode");
    std::fs::create_dir(tools.path().join("bin")).expect("a directory");
    let path = tools.path().display();
    let config = format!("[commands]\ndisk-mb = 4\nread-only-paths = ['{path}/bin']");
    let shell = ShellNode::start(&config).await;
    shell.output("s", &format!("ls {path} >/tmp/a")).await;
    let full = shell
        .bash("s", "head -c 3M /dev/zero | tee /tmp/b >~/c; sleep 600")
        .await;
    assert_eq!(full["error"]["code"], "command_limit", "{full}");
    assert_eq!(shell.js("s", "fs.readdirSync('/tmp')").await, json!(["a"]));

    shell
        .js("s", &format!("fs.symlinkSync('/workspace', '{path}')"))
        .await;
    let refused = shell.bash("s", "true").await;
    assert!(
        refused["error"]["message"]
            .to_string()
            .contains("symbolic link"),
        "{refused}"
    );
    shell.js("s", &format!("fs.unlinkSync('{path}')")).await;
    assert_eq!(shell.output("s", "cat /tmp/a").await, "bin\n");

    shell
        .post(
            "/api/sessions",
            json!({"name": "off", "from": "s", "persist_tmp": false}),
        )
        .await;
    let reply = shell.bash("off", "test -e /tmp/a").await;
    assert_eq!(reply["exit_code"], 1, "{reply}");
    assert!(
        !reply["warnings"].to_string().contains("discarded"),
        "{reply}"
    );
}
