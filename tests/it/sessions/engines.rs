//! Tests that a session keeps running on the engine that created it, even after its nodes are upgraded.

use std::path::{Path, PathBuf};

use reqwest::StatusCode;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{delete, get, node_in, post, run};
use crate::cluster::fleet::Fleet;
use crate::support::{Node, program, run as run_program, shared_file, wait_until};

const INCREMENT: &str = "globalThis.n = (globalThis.n ?? 0) + 1";

/// Returns the path of an engine file that differs from this build's engine in its V8 flags.
pub fn other_engine() -> PathBuf {
    engine_with("--no-opt")
}

fn engine_with(v8_flag: &str) -> PathBuf {
    let binary = Path::new(env!("CARGO_BIN_EXE_mcp-v8"));
    shared_file(&format!("other{v8_flag}.engine"), binary, |path| {
        let mut command = program().into_std();
        command.args(["engine", "--v8-flags", v8_flag, "--json", "--save"]);
        let ended = command.arg(path).output().expect("the program starts");
        assert!(ended.status.success(), "{ended:?}");
    })
}

async fn engine_of(path: Option<&Path>) -> String {
    let mut command = program();
    command.args(["engine", "--json"]);
    if let Some(path) = path {
        command.arg("--file").arg(path);
    }
    let ended = run_program(&mut command).await;
    let report: Value = serde_json::from_str(&ended.out).unwrap_or_else(|_| panic!("{ended:?}"));
    report["id"].as_str().expect("an id").to_owned()
}

/// Runs `admin` against the node that uses `directory`. Returns the exit code, the JSON output and stderr.
pub async fn admin(directory: &Path, arguments: &[&str]) -> (Option<i32>, Value, String) {
    let mut command = program();
    command.args(["admin", "-o", "json", "--directory-path"]);
    let ended = run_program(command.arg(directory).args(arguments)).await;
    let value = serde_json::from_str(&ended.out).unwrap_or(Value::Null);
    (ended.code, value, ended.err)
}

fn listed<'a>(engines: &'a Value, id: &str) -> &'a Value {
    let found = engines["engines"].as_array().and_then(|all| {
        let mut all = all.iter();
        all.find(|engine| engine["id"] == id)
    });
    found.unwrap_or(&Value::Null)
}

/// Forbids the engine of the session `old`, whose first run made `heap`. The session `new` is in another engine.
async fn assert_forbidden_engine_cannot_spread(
    node: &Node,
    directory: &Path,
    engine: &str,
    heap: &Value,
) {
    let put_template = async |name: &str| {
        let request = reqwest::Client::new().put(node.url(&format!("/api/templates/{name}")));
        request
            .json(&json!({"heap": heap}))
            .send()
            .await
            .expect("a response")
            .status()
    };
    assert_eq!(put_template("existing").await, 200);
    let (code, _, errors) = admin(directory, &["engines", "forbid", engine]).await;
    assert_eq!(code, Some(0), "{errors}");
    for (path, body) in [
        ("/api/sessions", json!({"from": "old"})),
        ("/api/sessions", json!({"heap": heap})),
        ("/api/sessions", json!({"template": "existing"})),
        (
            "/api/exec",
            json!({"code": "1", "session": "copy", "template": "existing"}),
        ),
        ("/api/sessions/new/reset", json!({"heap": heap})),
    ] {
        let (_, problem) = post(node, path, body.clone()).await;
        assert_eq!(problem["code"], "engine_unavailable", "{body}: {problem}");
    }
    assert_eq!(put_template("another").await, 409);
    assert_eq!(put_template("existing").await, 200);
    assert_eq!(delete(node, "/api/templates/existing").await, 204);
    // The existing session can be reset, leave the engine and return to it.
    let (_, new) = get(node, "/api/sessions/new").await;
    for target in [heap, &new["heap"], heap] {
        let (status, reply) = post(node, "/api/sessions/old/reset", json!({"heap": target})).await;
        assert_eq!(status, 200, "{reply}");
    }
    assert_eq!(run(node, "old", INCREMENT).await["result"], 2);
}

#[tokio::test]
async fn upgraded_node_runs_old_sessions_on_old_engine() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let node = node_in(path, &[]).await;
    run(&node, "old", INCREMENT).await;
    let (_, info) = get(&node, "/api/sessions/old").await;
    let own = engine_of(None).await;
    assert_eq!(info["engine"], own);
    wait_until("the engine to be stored", async || {
        let (_, engines, _) = admin(path, &["engines"]).await;
        listed(&engines, &own)["kept"] == true
    })
    .await;
    node.signal(Signal::TERM);
    node.wait_for_exit().await;

    let file = other_engine();
    let other = engine_of(Some(&file)).await;
    assert_ne!(other, own);
    let flags = ["--engine-file", file.to_str().expect("text")];
    let node = node_in(path, &flags).await;
    assert_eq!(run(&node, "old", INCREMENT).await["result"], 2);
    assert_eq!(run(&node, "new", INCREMENT).await["result"], 1);
    let (_, info) = get(&node, "/api/sessions/new").await;
    assert_eq!(info["engine"], other);
    // A run from an old heap also uses the old engine.
    let (_, log) = get(&node, "/api/sessions/old/log").await;
    let heap = &log["commits"][1]["heap"];
    let (_, branch) = node.exec(json!({"code": INCREMENT, "heap": heap})).await;
    assert_eq!(branch["result"], 2, "{branch}");
    // So does a session created from that heap, whichever session `from` names.
    let fork = json!({"name": "fork", "from": "new", "heap": heap});
    let (status, fork) = post(&node, "/api/sessions", fork).await;
    assert_eq!(
        (status.as_u16(), &fork["engine"]),
        (201, &json!(own)),
        "{fork}"
    );
    assert_eq!(run(&node, "fork", INCREMENT).await["result"], 2);
    assert_eq!(
        delete(&node, "/api/sessions/fork").await,
        StatusCode::NO_CONTENT
    );

    let (_, engines, _) = admin(path, &["engines", "list"]).await;
    assert_eq!(listed(&engines, &own)["sessions"], 1, "{engines}");
    assert_eq!(listed(&engines, &own)["nodes"], json!([]), "{engines}");
    assert_eq!(listed(&engines, &other)["sessions"], 1, "{engines}");
    assert_forbidden_engine_cannot_spread(&node, path, &own, heap).await;
    // Forbidding the node's own engine blocks new sessions, but existing ones continue.
    let (code, _, told) = admin(path, &["engines", "forbid", &other[..12]]).await;
    assert_eq!(code, Some(0), "{told}");
    let (status, problem) = node.exec(json!({"code": "1", "session": "third"})).await;
    assert_eq!(status, StatusCode::CONFLICT, "{problem}");
    assert_eq!(problem["code"], "engine_unavailable", "{problem}");
    assert_eq!(run(&node, "new", INCREMENT).await["result"], 2);
    // An engine that is in use cannot be retired by accident.
    let (code, _, told) = admin(path, &["engines", "retire", &own]).await;
    assert_eq!(code, Some(1), "{told}");
    assert!(told.contains("(\"old\" of admin)"), "{told}");
    let gone = delete(&node, "/api/sessions/old").await;
    assert_eq!(gone, StatusCode::NO_CONTENT);
    let (code, _, told) = admin(path, &["engines", "retire", &own]).await;
    assert_eq!(code, Some(0), "{told}");
    let (status, problem) = node.exec(json!({"code": "n", "heap": heap})).await;
    assert_eq!(status, StatusCode::CONFLICT, "{problem}");
    // Forced retirement also stops sessions that have a warm process.
    run(&node, "new", INCREMENT).await;
    let retire = ["engines", "retire", "--force", &other];
    let (code, _, told) = admin(path, &retire).await;
    assert_eq!(code, Some(0), "{told}");
    wait_until("the engine's sessions to be rejected", async || {
        let (status, _) = node.exec(json!({"code": "n", "session": "new"})).await;
        status == StatusCode::CONFLICT
    })
    .await;
}

#[tokio::test]
async fn engines_over_limit_take_turns() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let engines = [other_engine(), engine_with("--no-maglev")];
    let mut tasks = Vec::new();
    for (session, file) in ["a", "b"].into_iter().zip(&engines) {
        let node = node_in(path, &["--engine-file", file.to_str().expect("text")]).await;
        run(&node, session, INCREMENT).await;
        // A checkpoint waits until the cluster has stored the engine.
        let (_, task) = post(&node, "/api/tasks", json!({"code": "await signal('go')"})).await;
        let task = format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"));
        wait_until("the program to wait", async || {
            get(&node, &task).await.1["waiting"]["parked"] == true
        })
        .await;
        tasks.push(task);
        node.signal(Signal::TERM);
        node.wait_for_exit().await;
    }
    let node = node_in(path, &["--engines-max", "1"]).await;
    assert_eq!(run(&node, "a", INCREMENT).await["result"], 2);
    assert_eq!(run(&node, "b", INCREMENT).await["result"], 2);

    // A running task holds its engine. A durable program on another engine waits, and `admin status` reports that.
    let busy = json!({"code": "console.log('begun'); await new Promise(it => setTimeout(it, 200_000))",
        "session": "b", "timeout_ms": 250_000});
    let (_, busy) = post(&node, "/api/tasks", busy).await;
    let busy = format!("/api/tasks/{}", busy["task_id"].as_str().expect("an id"));
    wait_until("the task to start", async || {
        get(&node, &format!("{busy}/log")).await.1["data"] == "begun\n"
    })
    .await;
    post(&node, &format!("{}/signals/go", tasks[0]), json!(7)).await;
    wait_until("the status to report the blocked task", async || {
        let (code, status, _) = admin(path, &["status"]).await;
        code == Some(1) && status["problems"].to_string().contains("cannot resume")
    })
    .await;
    post(&node, &format!("{busy}/cancel"), Value::Null).await;
    let (_, ended) = get(&node, &format!("{}?wait=50", tasks[0])).await;
    assert_eq!(ended["report"]["result"], 7, "{ended}");
    assert_eq!(admin(path, &["status"]).await.0, Some(0));
}

/// Nodes of other versions need the stored engine, so the upload must not depend on a new session being created.
#[tokio::test]
async fn engine_upload_resumes_after_kill() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path();
    let node = node_in(path, &[]).await;
    run(&node, "s", INCREMENT).await;
    node.signal(Signal::KILL);
    node.wait_for_exit().await;
    let _node = node_in(path, &[]).await;
    let own = engine_of(None).await;
    let kept = async || {
        let (_, engines, _) = admin(path, &["engines"]).await;
        listed(&engines, &own)["kept"].clone()
    };
    assert_eq!(
        kept().await,
        false,
        "the node must be killed before it stores the engine"
    );
    wait_until("the engine to be stored", async || kept().await == true).await;
}

#[tokio::test]
async fn forced_migration_names_a_stored_random_value() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &["--verify-states=false"]).await;
    run(&node, "s", "const fixed = 1").await;
    run(&node, "s", "const token = Math.random()").await;
    // `--force` replays the session although it is already in this engine.
    let arguments = ["session", "--url", &node.url(""), "migrate", "s", "--force"];
    let ended = run_program(program().args(arguments)).await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(
        ended.out.starts_with("run 2 uses `Math.random`")
            && ended
                .out
                .contains("2 runs, 1 of which may store other values"),
        "{ended:?}"
    );

    run(&node, "one", "1").await;
    let migrate = async |path: &str| {
        let arguments = ["session", "--url", &node.url(path), "migrate", "one"];
        run_program(program().args(arguments).arg("--force")).await
    };
    let ended = migrate("").await;
    assert!(ended.out.contains("1 run, 0 differences"), "{ended:?}");
    // Under another path, the route is missing as in an older node.
    let ended = migrate("/api/sessions/old").await;
    assert!(
        ended.err.contains("--url of an upgraded node") && !ended.err.contains("%2F"),
        "{ended:?}"
    );
    let (status, problem) = post(&node, "/api/sessions/s/migrate?force=true", json!({})).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{problem}");
    assert_eq!(problem["field"], "force");
}

#[tokio::test]
async fn migrates_session_when_replay_matches() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    for code in [
        "let n = 40; n",
        "await new Promise(later => setTimeout(later, 500))",
        "n += 2; console.log('n', n)",
        "null.x",
        "[n, 'ü']",
    ] {
        node.exec(json!({"code": code, "session": "same"})).await;
    }
    let given =
        json!({"code": "n += input.by", "session": "same", "input": {"by": 3}, "heap_mb": 48});
    node.exec(given).await;
    run(&node, "other", "globalThis.x = Math.random()").await;
    run(&node, "other", "'same'").await;
    run(&node, "id", "const id = crypto['random' + 'UUID']()").await;
    wait_until("the engine to be stored", async || {
        let (_, engines, _) = admin(directory.path(), &["engines"]).await;
        engines["engines"][0]["kept"] == true
    })
    .await;
    node.signal(Signal::TERM);
    node.wait_for_exit().await;
    let file = other_engine();
    let other = engine_of(Some(&file)).await;
    let flags = ["--engine-file", file.to_str().expect("text")];
    let node = node_in(directory.path(), &flags).await;
    let migrate = async |arguments: &[&str]| {
        let mut command = program();
        command.args(["session", "--json", "--url", &node.url(""), "migrate"]);
        let ended = run_program(command.args(arguments)).await;
        let report = serde_json::from_str(&ended.out).unwrap_or(Value::Null);
        (ended.code, report)
    };
    let engine = async |session: &str| {
        let (_, info) = get(&node, &format!("/api/sessions/{session}")).await;
        info["engine"].clone()
    };
    let old = run(&node, "same", "n").await;
    // A run that arrives during the migration is not lost.
    let meanwhile = async {
        wait_until("the replay to be running", async || {
            let (_, running) = get(&node, "/api/executions?status=running").await;
            running.to_string().contains("setTimeout(later")
        })
        .await;
        run(&node, "same", "n += 100").await["result"].clone()
    };
    let ((code, report), result) = tokio::join!(migrate(&["same"]), meanwhile);
    assert_eq!((code, result), (Some(0), json!(145)), "{report}");
    assert_eq!(report["differences"], json!([]), "{report}");
    assert_eq!(engine("same").await, other);
    assert_eq!(run(&node, "same", "n").await["result"], 145);
    let (_, log) = get(&node, "/api/sessions/same/log").await;
    let runs = log["commits"].as_array().expect("a list");
    let given = runs.iter().find(|run| run["code"] == "n += input.by");
    let given = given.expect("the run was replayed");
    assert_eq!(
        (&given["input"], &given["limits"]),
        (&json!({"by": 3}), &json!({"heap_mb": 48}))
    );
    // The responses are equal, and the code names no call.
    let (code, report) = migrate(&["id"]).await;
    assert_eq!(code, Some(1), "{report}");
    assert_eq!(report["changed_values"], json!(["id"]), "{report}");
    assert_eq!(report["volatile_runs"][0]["number"], 1, "{report}");
    assert_ne!(engine("id").await, other);
    let (code, report) = migrate(&["other"]).await;
    assert_eq!(code, Some(1), "{report}");
    assert_eq!(report["differences"][0]["number"], 1, "{report}");
    assert_ne!(engine("other").await, other);
    let (code, report) = migrate(&["other", "--force"]).await;
    assert_eq!(
        (code, &report["migrated"]),
        (Some(0), &json!(true)),
        "{report}"
    );
    assert_eq!(engine("other").await, other);
    // Migrating again does nothing, and no other session is left behind.
    let (code, report) = migrate(&["same"]).await;
    assert_eq!(
        (code, &report["migrated"]),
        (Some(0), &json!(false)),
        "{report}"
    );
    let (_, listed) = get(&node, "/api/sessions").await;
    assert_eq!(
        listed["sessions"].as_array().map(Vec::len),
        Some(3),
        "{listed}"
    );
    // A migration can be undone by resetting to an old heap.
    let back = json!({"heap": old["heap"]});
    let (status, info) = post(&node, "/api/sessions/same/reset", back).await;
    assert_eq!(status, StatusCode::OK, "{info}");
    assert_ne!(info["engine"], other);
    assert_eq!(run(&node, "same", "n").await["result"], 45);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_survives_rolling_upgrade() {
    let mut fleet = Fleet::start_three_nodes().await;
    let exec = async |fleet: &Fleet, index: usize, session: &str| {
        let body = json!({"code": INCREMENT, "session": session});
        super::cluster::exec_with_retries(fleet, index, &body).await
    };
    assert_eq!(exec(&fleet, 0, "old").await["result"], 1);
    let own = engine_of(None).await;
    wait_until("the engine to be stored", async || {
        let told = fleet.admin_ok(&["engines", "list", "-o", "json"]).await;
        let engines: Value = serde_json::from_str(&told).expect("JSON");
        listed(&engines, &own)["kept"] == true
    })
    .await;
    let file = other_engine();
    let flags = ["--engine-file", file.to_str().expect("text")].map(str::to_owned);
    let mut count = 1;
    for index in 0..3 {
        fleet.stop(index).await;
        fleet.members[index].flags.extend(flags.clone());
        fleet.start(index).await;
        for through in 0..3 {
            count += 1;
            assert_eq!(exec(&fleet, through, "old").await["result"], count);
        }
    }
    let other = engine_of(Some(&file)).await;
    assert_eq!(exec(&fleet, 0, "new").await["result"], 1);
    let (_, info) = fleet.get(1, "/api/sessions/new").await;
    assert_eq!(info["engine"], other);
    let (_, info) = fleet.get(1, "/api/sessions/old").await;
    assert_eq!(info["engine"], own);
    fleet.assert_same_state().await;
}
