//! Feature levels: nodes that join, and clusters that mix the current version with released binaries.

use reqwest::Method;
use serde_json::{Value, json};

use super::{CountingHost, ProgramFixture};
use crate::access::released::binary;
use crate::cluster::fleet::Fleet;
use crate::support::{program, reserve_port, run, wait_until};

/// A single node that advertises a closed port, so a node that it adds is registered but never comes up.
async fn unreachable_leader() -> ProgramFixture {
    let mut fleet = Fleet::new();
    let leader = fleet.add("n1", &[]);
    fleet.members[leader].advertised = reserve_port();
    ProgramFixture::start(fleet).await
}

impl ProgramFixture {
    /// Starts a standby node of the given release (the current version for `None`), and returns its index.
    async fn standby(&mut self, name: &str, format: Option<u32>) -> Option<usize> {
        let index = self.fleet.add(name, &["--standby"]);
        if let Some(format) = format {
            self.fleet.members[index].program = binary(format)?;
        }
        self.fleet.launch(index);
        Some(index)
    }

    async fn add_member(&self, index: usize) {
        let address = self.fleet.members[index].endpoint();
        wait_until("the standby to be added", async || {
            let add = ["members", "add", "--no-wait", &address];
            self.fleet.admin(&add).await.code == Some(0)
        })
        .await;
    }

    async fn steps_of_a_sleep(&self) -> Value {
        let task = self
            .wait_until_finished(&self.start_task("await sleep(400)").await)
            .await;
        assert_eq!(task["status"], "succeeded", "{task}");
        task["steps"].clone()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_joining_node_does_not_lower_the_feature_level() {
    let mut scene = unreachable_leader().await;
    let joiner = scene.standby("n2", None).await.expect("the current binary");
    scene.add_member(joiner).await;
    scene.fleet.kill(joiner);

    let url = scene.fleet.members[0].url("/api/sessions/s/files/a.txt");
    let upload = scene.fleet.client.put(url).body("a").send().await;
    assert_eq!(upload.expect("the node answers").status(), 201);
    let code = "await fetch(input + '/plain/pay', { method: 'POST' }); await signal('go')";
    let id = scene.start_task(code).await;
    scene.wait_until_parked(&id).await;
    scene.fleet.kill(0);
    scene.fleet.start(0).await;
    scene.signal(&id, "go", json!(7)).await;
    assert_eq!(scene.result(&id).await, 7);
    assert_eq!(scene.bank.times_performed("pay"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_joiner_gets_no_unknown_command_and_is_refused_once_checkpoints_exist() {
    let mut scene = unreachable_leader().await;
    let Some(first) = scene.standby("n2", Some(1)).await else {
        return;
    };
    scene.add_member(first).await;
    assert_eq!(scene.steps_of_a_sleep().await, Value::Null);
    scene.fleet.kill(first);
    let remove = ["members", "remove", "--force", "n2"];
    scene.fleet.admin_ok(&remove).await;

    // 0.2.0 has checkpoints, although it reports the same version as 0.1.0.
    let second = scene.standby("n3", Some(2)).await.expect("0.2.0");
    scene.add_member(second).await;
    assert_eq!(scene.steps_of_a_sleep().await, 1);

    let late = scene.standby("n4", Some(1)).await.expect("0.1.0");
    let address = scene.fleet.members[late].endpoint();
    wait_until("the old standby to be refused", async || {
        let added = scene.fleet.admin(&["members", "add", &address]).await;
        assert_ne!(added.code, Some(0), "{added:?}");
        added.err.contains("too old to join")
    })
    .await;
    assert_eq!(scene.steps_of_a_sleep().await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_of_the_first_release_runs_tasks_during_the_upgrade_and_migrates_offline() {
    let Some(released) = binary(1) else { return };
    // The published engine of 0.1.0 needs AVX-512 under its own node; one with other V8 flags does not.
    let directory = tempfile::tempdir().expect("a directory");
    let engine = directory.path().join("old.engine");
    let mut save = tokio::process::Command::new(&released);
    save.args(["engine", "--v8-flags=--no-opt", "--save"]);
    assert!(
        save.arg(&engine)
            .output()
            .await
            .expect("the released binary runs")
            .status
            .success()
    );

    let bank = CountingHost::open().await;
    let mut fleet = Fleet::three_nodes_unstarted();
    let (current, peers) = (
        fleet.members[0].program.clone(),
        fleet.members[0].flags.clone(),
    );
    let new_flags = [peers, vec![format!("--allow-net={}", bank.host())]].concat();
    fleet.members[0].flags.clone_from(&new_flags);
    fleet.members[1].flags.clone_from(&new_flags);
    let old = &mut fleet.members[2];
    old.program = released;
    old.flags
        .push(format!("--engine-file={}", engine.display()));
    // With no task slots on the session's node, a current node runs the tasks and forwards them there.
    old.flags.push("--tasks-running-max=0".to_owned());
    fleet.start_all().await;
    let mut scene = ProgramFixture { fleet, bank };

    let pay = "await fetch(input + '/plain/pay', { method: 'POST' })";
    let reworded = "try { atob('*') } catch (error) { console.log(error.message) }; atob('a')";
    for code in ["globalThis.done = []", pay, reworded] {
        let body = json!({"session": "old", "code": code, "input": scene.bank.url()});
        let url = scene.fleet.members[2].url("/api/exec");
        let reply = scene.fleet.client.post(url).json(&body).send().await;
        assert_eq!(reply.expect("the node responds").status(), 200);
    }
    let mut ids = Vec::new();
    for number in 0..3 {
        let code = format!("await new Promise(it => setTimeout(it, 100)); done.push({number})");
        ids.push(scene.create(json!({"session": "old", "code": code})).await);
    }
    for (number, id) in ids.iter().enumerate() {
        let task = scene.wait_until_finished(id).await;
        assert_eq!(task["report"]["result"], number + 1, "{task}");
        assert_eq!(task["attempts"], 1, "{task}");
    }

    wait_until("the old engine to be stored", async || {
        let listed = scene.fleet.admin_ok(&["-o", "json", "engines"]).await;
        let listed: Value = serde_json::from_str(&listed).expect("JSON");
        let mut engines = listed["engines"].as_array().into_iter().flatten();
        engines.any(|it| it["sessions"] == 1 && it["kept"] == true)
    })
    .await;
    scene.fleet.stop(2).await;
    (scene.fleet.members[2].program, scene.fleet.members[2].flags) = (current, new_flags);
    scene.fleet.start(2).await;

    for code in ["import 'node:fs'", "await import('ms')", "await sleep(1)"] {
        let body = json!({"session": "old", "code": code});
        let (_, ran) = scene.post("/api/exec", body).await;
        let hint = ran["error"]["hint"].to_string();
        assert!(hint.contains("session migrate"), "{code}: {ran}");
    }
    let upload = scene.request_with_retry(
        Method::PUT,
        "/api/sessions/old/files/a.json",
        Some(json!(1)),
    );
    let (_, problem) = upload.await;
    assert!(
        problem["detail"].to_string().contains("session migrate"),
        "{problem}"
    );

    // `fetch` was undefined in the old engine. In the new one it must not reach the host.
    let url = scene.fleet.members[0].url("");
    let refused = run(program().args(["session", "migrate", "old", "--url", &url])).await;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.out.contains("/plain/pay"), "{refused:?}");
    // The messages of `atob` were reworded after 0.1.0, which does not count as a difference.
    assert!(!refused.out.contains("atob"), "{refused:?}");
    scene
        .command(&["session", "migrate", "old", "--force"])
        .await;
    assert_eq!(scene.bank.times_performed("pay"), 0);
    assert_eq!(
        scene.exec("old", "await sleep(1); done").await,
        json!([0, 1, 2])
    );
}
