//! The events that end kept processes, and the warnings about them.

use serde_json::json;

use super::{ShellNode, Sleeper, keep, loss};
use crate::bash::{bash, bash_with};
use crate::cluster::fleet::Fleet;
use crate::sessions::exec_with_retries;
use crate::support::{can_run_commands, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_has_no_processes_and_a_reset_or_deletion_ends_them() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let sleeper = Sleeper::new();
    let started = shell.keep("s", &sleeper.script()).await;
    shell
        .post("/api/sessions", json!({"name": "fork", "from": "s"}))
        .await;
    // Another language reports the loss at once, and the next command does so again.
    let code = json!({"session": "fork", "code": "1"});
    assert!(loss(&shell.exec(code.clone()).await).is_some());
    assert_eq!(loss(&shell.exec(code).await), None);
    shell.assert_lost("fork", "a fork").await;
    let from_heap = json!({"language": "bash", "code": "true", "heap": started["heap"]});
    assert!(loss(&shell.exec(from_heap).await).is_some());
    assert!(shell.bash("s", "true").await["processes"].is_array());
    assert_eq!(sleeper.count(), 1);

    shell
        .post("/api/sessions/s/reset", json!({"heap": started["heap"]}))
        .await;
    sleeper.ended().await;
    shell.assert_lost("s", "reset").await;

    // The heap of commit 0 knows nothing of them.
    shell.keep("s", &sleeper.script()).await;
    shell
        .post("/api/sessions/s/reset", json!({"commit": 0}))
        .await;
    assert_eq!(
        shell.get("/api/sessions/s/processes").await["processes"],
        json!([])
    );
    shell.assert_lost("s", "reset").await;

    for session in ["s", "fork"] {
        shell.keep(session, &sleeper.script()).await;
        let deleted =
            reqwest::Client::new().delete(shell.node.url(&format!("/api/sessions/{session}")));
        assert!(
            deleted
                .send()
                .await
                .expect("a response")
                .status()
                .is_success()
        );
        sleeper.ended().await;
    }
    wait_until("the checkouts to be deleted", async || {
        shell.checkout_count() == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_that_times_out_ends_them_and_changes_nothing() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let sleeper = Sleeper::new();
    shell
        .keep("s", &format!("echo 1 >a; {}", sleeper.script()))
        .await;
    let reply = shell
        .exec(bash_with(
            "s",
            "echo 2 >a; sleep 600",
            json!({"timeout_ms": 500}),
        ))
        .await;
    assert_eq!(reply["status"], "timed_out");
    assert!(
        loss(&reply).is_some_and(|warning| warning.contains("(sleep)")),
        "{reply}"
    );
    sleeper.ended().await;
    shell.assert_lost("s", "timed out").await;
    assert_eq!(shell.output("s", "cat a").await, "1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_with_other_access_ends_them_first() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("[commands]\nallow-net = ['example.com']").await;
    let sleeper = Sleeper::new();
    for (first, second) in [
        (json!({}), json!({"allow_net": []})),
        (json!({"allow_net": []}), json!({})),
    ] {
        let mut request = bash_with("s", &sleeper.script(), first);
        request["keep_processes"] = json!(true);
        assert!(shell.exec(request).await["processes"].is_array());
        let reply = shell
            .exec(bash_with("s", "! grep -x sleep /proc/*/comm", second))
            .await;
        assert_eq!(reply["exit_code"], 0, "{reply}");
        assert!(
            loss(&reply).is_some_and(|warning| warning.contains("`allow_net`")),
            "{reply}"
        );
        assert_eq!(sleeper.count(), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_and_surplus_sandboxes_end() {
    if !can_run_commands() {
        return;
    }
    let shell = ShellNode::start("[commands]\nbackground-secs = 1").await;
    let sleeper = Sleeper::new();
    shell
        .keep("s", &format!("{}; sleep 1.5", sleeper.script()))
        .await;
    sleeper.ended().await;
    shell.assert_lost("s", "`background-secs`").await;

    let shell = ShellNode::start("[commands]\nbackground-sessions = 2").await;
    let sleepers = [Sleeper::new(), Sleeper::new(), Sleeper::new()];
    shell.keep("a", &sleepers[0].script()).await;
    shell.keep("b", &sleepers[1].script()).await;
    shell.js("a", "1").await;
    shell.keep("c", &sleepers[2].script()).await;
    sleepers[1].ended().await;
    shell.assert_lost("b", "`background-sessions`").await;
    assert_eq!(sleepers.each_ref().map(Sleeper::count), [1, 0, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_joins_them_until_a_drain_a_failover_or_an_erasure() {
    if !can_run_commands() {
        return;
    }
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        member.flags.push("--allow-commands".to_owned());
        member
            .environment
            .push(("PATH", std::env::var("PATH").unwrap_or_default()));
    }
    fleet.start_all().await;
    let sleeper = Sleeper::new();
    let start = keep("s", &format!("echo x >>count; {}", sleeper.script()));
    let owner = async |fleet: &Fleet, through: usize| {
        let (_, session) = fleet.get(through, "/api/sessions/s").await;
        let mut members = fleet.members.iter();
        members
            .position(|member| session["node"] == member.name.as_str())
            .expect("an owner")
    };

    let started = exec_with_retries(&fleet, 0, &start).await;
    for index in 0..3 {
        let joined = exec_with_retries(&fleet, index, &bash("s", "true")).await;
        assert_eq!(joined["processes"], started["processes"], "{joined}");
    }
    // The end of a durable program changes the session's fence.
    let program =
        json!({"session": "s", "code": "await signal('never', {timeout: 1}).catch(() => {})"});
    for request in [program, bash("s", "true")] {
        let submitted = fleet.client.post(fleet.members[1].url("/api/tasks"));
        let submitted = submitted.json(&request).send().await.expect("a response");
        let task: serde_json::Value = submitted.json().await.expect("JSON");
        let id = task["task_id"].as_str().expect("an id");
        let (_, task) = fleet.get(2, &format!("/api/tasks/{id}?wait=60")).await;
        assert_eq!(task["status"], "succeeded", "{task}");
    }
    let joined = exec_with_retries(&fleet, 2, &bash("s", "true")).await;
    assert_eq!(joined["processes"], started["processes"], "{joined}");

    let drained = owner(&fleet, 0).await;
    let name = fleet.members[drained].name.clone();
    fleet.admin_ok(&["drain", &name]).await;
    sleeper.ended().await;
    let other = (drained + 1) % 3;
    assert!(loss(&exec_with_retries(&fleet, other, &start).await).is_some());

    let killed = owner(&fleet, other).await;
    let survivor = 3 - drained - killed;
    fleet.kill(killed);
    sleeper.ended().await;
    let reply = exec_with_retries(&fleet, survivor, &bash("s", "cat count")).await;
    assert!(
        reply["output"] == "x\nx\n" && loss(&reply).is_some(),
        "{reply}"
    );

    fleet.start(killed).await;
    assert!(exec_with_retries(&fleet, survivor, &start).await["processes"].is_array());
    fleet.admin_ok(&["erase", "session", "s", "--yes"]).await;
    assert_eq!(sleeper.count(), 0);
}
