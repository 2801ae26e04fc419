//! Clusters of mixed architectures. A node takes its architecture from its engine's metadata, so an x86_64 engine with
//! an ARM label stands in for an aarch64 machine. The suite `arm64` tests the real one.

use std::path::Path;

use serde_json::{Value, json};

use super::ProgramFixture;
use crate::cluster::fleet::Fleet;
use crate::sessions::engines::other_engine;
use crate::sessions::exec_with_retries;
use crate::support::{program, run, wait_until};

/// Returns the flag that makes a node report aarch64.
async fn aarch64_flag(directory: &Path) -> String {
    let mut engine = std::fs::read(other_engine()).expect("the engine file");
    let (from, to) = (br#""x86-64-v3""#, br#""armv8-a"  "#);
    let at = memchr::memmem::find(&engine, from).expect("the baseline");
    engine[at..at + to.len()].copy_from_slice(to);
    let path = directory.join("aarch64.engine");
    std::fs::write(&path, engine).expect("a writable directory");
    format!("--engine-file={}", path.display())
}

async fn migrate(fleet: &Fleet, node: usize) {
    let url = fleet.members[node].url("");
    let ended = run(program().args(["session", "migrate", "s", "--url", &url])).await;
    assert!(ended.out.contains("was migrated"), "{ended:?}");
}

async fn refusal(fleet: &Fleet) -> (u16, Value) {
    let request = fleet.client.post(fleet.members[0].url("/api/exec"));
    let reply = request
        .json(&json!({"session": "s", "code": "n"}))
        .send()
        .await;
    let reply = reply.expect("the node responds");
    (reply.status().as_u16(), reply.json().await.expect("JSON"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_runs_only_on_its_architecture_and_migrates() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet
        .environment
        .push(("MCP_V8_VERIFY_STATES", "false".to_owned()));
    fleet.members[2]
        .flags
        .push(aarch64_flag(directory.path()).await);
    let mut scene = ProgramFixture::start(fleet).await;
    let code = "require('fs').writeFileSync('a.txt', 'text'); var n = 1";
    let first = exec_with_retries(&scene.fleet, 2, &json!({"session": "s", "code": code})).await;

    // The remaining requests go to the first node, which is x86_64.
    assert_eq!(scene.exec("s", "++n").await, 2);
    let (_, branch) = scene
        .post("/api/exec", json!({"heap": first["heap"], "code": "n"}))
        .await;
    assert_eq!(branch["result"], 1, "{branch}");
    scene
        .post("/api/sessions", json!({"name": "fork", "from": "s"}))
        .await;
    assert_eq!(scene.exec("fork", "n").await, 2);
    let file = scene
        .fleet
        .client
        .get(scene.fleet.members[0].url("/api/sessions/s/files/a.txt"));
    assert_eq!(
        file.send()
            .await
            .expect("a response")
            .text()
            .await
            .expect("text"),
        "text"
    );
    let template = scene
        .fleet
        .client
        .put(scene.fleet.members[2].url("/api/templates/t"));
    let created = template.json(&json!({"heap": first["heap"]})).send().await;
    assert!(created.expect("a response").status().is_success());
    let (_, stateless) = scene
        .post("/api/exec", json!({"template": "t", "code": "n"}))
        .await;
    assert_eq!(stateless["result"], 1, "{stateless}");
    let task = scene
        .create(json!({"template": "t", "code": "await sleep(300); n"}))
        .await;
    assert_eq!(scene.result(&task).await, 1);
    let diff = scene.get("/api/sessions/s/diff").await;
    assert!(diff.to_string().contains(r#""name":"n""#), "{diff}");
    let task = scene
        .create(json!({"session": "fork", "code": "n + await signal('go')"}))
        .await;
    scene.wait_until_parked(&task).await;

    scene.fleet.kill(2);
    wait_until("the session to be unavailable", async || {
        let (status, problem) = refusal(&scene.fleet).await;
        assert!(status >= 500, "{problem}");
        problem.to_string().contains("no aarch64 node is available")
    })
    .await;
    scene.signal(&task, "go", json!(40)).await;
    scene.fleet.start(2).await;
    assert_eq!(scene.result(&task).await, 42);

    for (node, expected) in [(0, 3), (2, 4)] {
        migrate(&scene.fleet, node).await;
        assert_eq!(scene.exec("s", "++n").await, expected);
    }
    scene.fleet.admin_ok(&["members", "remove", "n3"]).await;
    wait_until("the session to be refused", async || {
        let (status, problem) = refusal(&scene.fleet).await;
        status == 409 && problem.to_string().contains("session migrate")
    })
    .await;
    migrate(&scene.fleet, 0).await;
    assert_eq!(
        scene
            .exec("s", "require('fs').readFileSync('a.txt') + n")
            .await,
        "text4"
    );
}
