//! Nodes of the previous release that join, and a session of the first release.

use reqwest::Method;
use serde_json::{Value, json};

use super::{CountingHost, ProgramFixture};
use crate::access::released::binary;
use crate::cluster::fleet::Fleet;
use crate::support::{program, reserve_port, run, wait_until};

const PREVIOUS_FORMAT: u32 = 7;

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

    /// A reset uses a feature that the previous release lacks, if all members have it.
    async fn reset_a_session(&self) {
        self.exec("s", "1").await;
        let undo = json!({"commit": -1});
        let (status, session) = self.post("/api/sessions/s/reset", undo).await;
        assert_eq!(status, 200, "{session}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_previous_release_joins_until_a_new_feature_is_used() {
    let mut scene = unreachable_leader().await;
    for name in ["n2", "n3"] {
        let Some(old) = scene.standby(name, Some(PREVIOUS_FORMAT)).await else {
            return;
        };
        scene.add_member(old).await;
        scene.reset_a_session().await;
        scene.fleet.kill(old);
        let remove = ["members", "remove", "--force", name];
        scene.fleet.admin_ok(&remove).await;
    }

    // A member that has never come up does not lower the level.
    let joiner = scene.standby("n4", None).await.expect("the current binary");
    scene.add_member(joiner).await;
    scene.fleet.kill(joiner);
    scene.reset_a_session().await;

    let late = scene.standby("n5", Some(PREVIOUS_FORMAT)).await;
    let address = scene.fleet.members[late.expect("the released binary")].endpoint();
    wait_until("the old standby to be refused", async || {
        let added = scene.fleet.admin(&["members", "add", &address]).await;
        assert_ne!(added.code, Some(0), "{added:?}");
        added.err.contains("too old to join")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_of_the_first_release_runs_tasks_and_migrates_offline() {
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
    let mut fleet = Fleet::new();
    fleet.add("n1", &[&format!("--engine-file={}", engine.display())]);
    fleet.set_program(&released);
    fleet.start_all().await;
    let mut scene = ProgramFixture { fleet, bank };

    let pay = "await fetch(input + '/plain/pay', { method: 'POST' })";
    for code in ["globalThis.done = []", pay] {
        let body = json!({"session": "old", "code": code, "input": scene.bank.url()});
        let url = scene.fleet.members[0].url("/api/exec");
        let reply = scene.fleet.client.post(url).json(&body).send().await;
        assert_eq!(reply.expect("the node responds").status(), 200);
    }
    wait_until("the old engine to be stored", async || {
        let listed = scene.fleet.admin_ok(&["-o", "json", "engines"]).await;
        let listed: Value = serde_json::from_str(&listed).expect("JSON");
        let mut engines = listed["engines"].as_array().into_iter().flatten();
        engines.any(|it| it["sessions"] == 1 && it["kept"] == true)
    })
    .await;
    scene.fleet.members[0].flags = vec![format!("--allow-net={}", scene.bank.host())];
    scene.fleet.upgrade_after_full_stop().await;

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
    scene
        .command(&["session", "migrate", "old", "--force"])
        .await;
    assert_eq!(scene.bank.times_performed("pay"), 0);
    assert_eq!(
        scene.exec("old", "await sleep(1); done").await,
        json!([0, 1, 2])
    );
}
