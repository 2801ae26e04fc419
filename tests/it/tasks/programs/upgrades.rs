//! Upgrades of nodes while tasks are waiting.

use futures::StreamExt as _;
use serde_json::{Value, json};

use super::{CountingHost, ProgramFixture};
use crate::access::released::binary;
use crate::cluster::fleet::Fleet;
use crate::sessions::engines::other_engine;
use crate::support::{repetitions, wait_until};

fn task_count() -> usize {
    repetitions(20, 100)
}

async fn create_many_tasks(scene: &ProgramFixture, body: impl Fn(usize) -> Value) -> Vec<String> {
    futures::stream::iter(0..task_count())
        .map(|at| scene.create(body(at)))
        .buffered(8)
        .collect()
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_release_tasks_finish_and_checkpoints_start_after_upgrade() {
    let Some(released) = binary(1) else { return };
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.set_program(&released);
    fleet.start_all().await;
    let mut scene = ProgramFixture {
        fleet,
        bank: CountingHost::open().await,
    };
    let timer = |at| json!({"code": format!("await new Promise(done => setTimeout(done, 1100, {at}))"), "delay_ms": at * 10_000 / task_count()});
    let ids = create_many_tasks(&scene, timer).await;
    scene.fleet.upgrade_after_full_stop().await;
    for (at, id) in ids.iter().enumerate() {
        assert_eq!(scene.result(id).await, at);
    }
    let sleeper = scene.start_task("await sleep(1100)").await;
    assert_eq!(scene.wait_until_finished(&sleeper).await["steps"], 1);
    scene.fleet.assert_same_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn programs_resume_in_their_engine_and_block_its_retirement() {
    let mut scene = ProgramFixture::three_nodes_without_verification().await;
    let ids = create_many_tasks(
        &scene,
        |at| json!({"code": format!("const n = {at}; n + await signal('go')")}),
    )
    .await;
    for id in &ids {
        scene.wait_until_parked(id).await;
    }
    let mut engine = Value::Null;
    wait_until("the engine to be stored", async || {
        let listed = scene.fleet.admin_ok(&["-o", "json", "engines"]).await;
        engine = serde_json::from_str::<Value>(&listed).expect("JSON")["engines"][0].take();
        engine["kept"] == true
    })
    .await;
    assert_eq!(engine["programs"], task_count(), "{engine}");
    let flag = format!("--engine-file={}", other_engine().display());
    for index in 0..3 {
        scene.fleet.stop(index).await;
        scene.fleet.members[index].flags.push(flag.clone());
        scene.fleet.start(index).await;
    }
    let retire = ["engines", "retire", engine["id"].as_str().expect("an id")];
    let refused = scene.fleet.admin(&retire).await;
    assert!(
        refused.code == Some(1)
            && refused
                .err
                .contains(&format!("{} waiting task", task_count())),
        "{refused:?}"
    );
    for id in &ids {
        scene.signal(id, "go", json!(1)).await;
    }
    for (at, id) in ids.iter().enumerate() {
        assert_eq!(scene.result(id).await, at + 1);
    }
    scene.fleet.admin_ok(&retire).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn program_is_assigned_to_node_with_its_secret() {
    const NO_TASKS: &str = "--tasks-running-max=0";
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members[..2] {
        member.flags.push(NO_TASKS.to_owned());
    }
    let secret =
        "[secrets.PAY]\nvalue = '0123456789abcdefghij'\nhosts = ['127.0.0.1']\nin = ['body']\n";
    let own = fleet.members[2].directory.with_extension("toml");
    std::fs::write(own, secret).expect("the file can be written");
    let mut scene = ProgramFixture::start(fleet).await;
    let id = scene
        .start_task("await signal('go'); process.env.PAY")
        .await;
    scene.wait_until_parked(&id).await;
    scene.fleet.stop(0).await;
    scene.fleet.members[0].flags.retain(|it| it != NO_TASKS);
    scene.fleet.start(0).await;
    wait_until("tasks to go to the first node", async || {
        scene
            .result(&scene.start_task("typeof process.env.PAY").await)
            .await
            == "undefined"
    })
    .await;
    scene.signal(&id, "go", json!(1)).await;
    let known = scene.result(&id).await;
    let placeholder = known.as_str().expect("a placeholder");
    let pay = |kind: &str, name: &str| {
        format!(
            "const pay = async () => (await fetch(input + '/{kind}/{name}', {{ method: 'POST', body: '{placeholder}' }})).text();
            await Promise.all([pay(), pay()])"
        )
    };
    for kind in ["plain", "safe"] {
        let name = format!("weigh-{kind}");
        let id = scene.start_task(&pay(kind, &name)).await;
        assert_eq!(scene.result(&id).await, json!(["20", "20"]));
        assert_eq!(scene.bank.times_performed(&name), 2);
    }
    scene.fleet.stop(2).await;
    let id = scene.start_task(&pay("plain", "weigh")).await;
    assert_eq!(scene.result(&id).await[0], placeholder.len().to_string());
}
