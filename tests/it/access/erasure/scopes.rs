//! Erasure of a task, a session and an owner on one node, and the safeguards of the command.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::search::canary;
use super::writer::CanaryWriter;
use super::{Bystander, FLAGS, erase, erase_ok, search_nodes, text};
use crate::access::person::Person;
use crate::access::{audit, member_of};
use crate::cluster::fleet::Fleet;
use crate::support::{can_run_commands, wait_until};

const UPSTREAM: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/harness/mcp_servers/upstream.py"
);
const EXEC: &str = "POST /api/exec";
const SLEEP: &str = "await new Promise((resolve) => setTimeout(resolve, 290000))";

async fn start_node() -> Fleet {
    // The heap cache is disabled on tmpfs, which the default temporary directory may be.
    let mut fleet = Fleet::in_directory(Path::new(env!("CARGO_TARGET_TMPDIR")));
    fleet.add("n1", FLAGS);
    fleet.add_flags(&[
        "--allow-commands",
        "--metrics-open",
        "--sessions-warm-max=2",
        "--audit-log",
        &fleet.path("audit.jsonl"),
    ]);
    let server = format!("command = 'python3'\nargs = [{UPSTREAM:?}]");
    fleet.configure(&format!(
        "[mcp_servers.owner]\n{server}\n[mcp_servers.session]\n{server}\nper = 'session'"
    ));
    fleet.environment = vec![("PATH", std::env::var("PATH").expect("PATH is set"))];
    fleet.start_all().await;
    fleet
}

/// The `/proc` entry of the MCP server that a session uses.
async fn server_process(client: &Person, session: &str, server: &str) -> PathBuf {
    let reply = client
        .runs(session, &format!("(await tools.{server}.whoami()).pid"))
        .await;
    let process = PathBuf::from(format!("/proc/{}", reply["result"]));
    assert!(process.exists(), "{reply}");
    process
}

async fn wait_for(client: &Person, path: &str, field: &str, value: Value) {
    wait_until(&format!("{field} of {path}"), async || {
        client.get(path).await[field] == value
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erases_only_its_target() {
    if !can_run_commands() {
        return;
    }
    let mut fleet = start_node().await;
    let ada = member_of(&fleet, &["ada"]).await;
    let bystander = Bystander::create(&fleet).await;
    let bob = &bystander.client;
    let bobs_server = server_process(bob, "tools", "owner").await;
    let bobs_run = CanaryWriter::new("bob", bob)
        .start_run(json!({"code": SLEEP}))
        .await;
    let mut rest = CanaryWriter::new("ada", &ada);
    rest.send(
        EXEC,
        json!({"session": "kept", "code": "var kept = '<code>'"}),
    )
    .await;
    rest.send(
        EXEC,
        json!({"code": "'<memresult>'", "idempotency_key": "reused"}),
    )
    .await;
    rest.send(
        "POST /api/tasks",
        json!({"code": "'<task>'", "delay_ms": 3_600_000}),
    )
    .await;
    rest.send(
        "PUT /api/templates/kept",
        json!({"code": "var setup = '<template>'"}),
    )
    .await;
    rest.send(EXEC, json!({"template": "kept", "code": "setup"}))
        .await;
    let adas_server = server_process(&ada, "kept", "owner").await;

    refuses_without_erasing(&fleet).await;
    Box::pin(erases_task(&fleet, &ada)).await;
    Box::pin(erases_session(&fleet, &ada)).await;
    rest.assert_served().await;
    assert_eq!(
        ada.runs("kept", "kept").await["result"],
        canary("ada", "code")
    );
    assert!(adas_server.exists());

    Box::pin(erases_owner(&fleet, &ada, rest)).await;
    assert!(!adas_server.exists() && bobs_server.exists());
    assert_eq!(bob.get(&bobs_run).await["status"], "running");
    bob.get(&bystander.execution).await;
    deletes_checkouts_once_commands_are_off(&mut fleet, bob).await;
    bystander.assert_whole(fleet.members[0].url("")).await;
}

/// An erasure would not find them on such a node.
async fn deletes_checkouts_once_commands_are_off(fleet: &mut Fleet, client: &Person) {
    let script = json!({"session": "tools", "language": "bash", "code": "touch file"});
    client.succeeds(EXEC, script).await;
    fleet.kill(0);
    let directory = fleet.members[0].directory.join("checkouts");
    let count = || directory.read_dir().expect("the directory exists").count();
    assert_eq!(count(), 1);
    fleet.members[0]
        .flags
        .retain(|flag| flag != "--allow-commands");
    fleet.start(0).await;
    assert_eq!(count(), 0);
}

async fn refuses_without_erasing(fleet: &Fleet) {
    let node = &fleet.members[0];
    let plan = erase_ok(node, "owner ada --dry-run").await;
    assert_eq!(plan["phase"], "planned", "{plan}");
    for kind in ["sessions", "tasks", "templates", "keys"] {
        assert_eq!(plan["erased"][kind], 1, "{kind}: {plan}");
    }
    for (arguments, reason) in [
        ("owner ada", "--yes"),
        ("owner admin --yes", "admin"),
        ("owner dada --yes", "--deleted"),
        ("session kept --yes", "--deleted"),
    ] {
        let refused = erase(node, arguments).await;
        assert!(
            refused.code != Some(0) && refused.err.contains(reason),
            "{arguments}: {refused:?}"
        );
    }
    assert_eq!(erase_ok(node, "list").await["erasures"], json!([]));
    let unknown = erase_ok(node, "session unknown --owner ada --yes --deleted").await;
    assert_eq!(unknown["erased"]["sessions"], 0, "{unknown}");
}

async fn erases_task(fleet: &Fleet, ada: &Person) {
    let mut writer = CanaryWriter::new("task", ada);
    let code = "console.log('<OUTPUT>'.toLowerCase()); await signal('never') // <code>";
    let task = json!({"code": code, "input": "<input>", "labels": {"a": "<label>"}, "idempotency_key": "<key>"});
    let task = writer.send("POST /api/tasks", task).await;
    let id = text(&task, "/task_id");
    wait_for(ada, &format!("/api/tasks/{id}"), "steps", json!(1)).await;
    writer
        .send(
            &format!("POST /api/tasks/{id}/signals/other"),
            json!("<signal>"),
        )
        .await;
    writer.assert_stored(&search_nodes(&fleet.members));
    assert!(ada.get("/api/executions").await.to_string().contains(id));

    erase_ok(&fleet.members[0], &format!("task {id} --owner ada --yes")).await;
    search_nodes(&fleet.members).assert_clean("task");
    writer.assert_not_served(ada).await;
    assert!(!ada.get("/api/executions").await.to_string().contains(id));
    wait_for_audit_line(fleet, id).await;
}

async fn erases_session(fleet: &Fleet, ada: &Person) {
    let mut writer = CanaryWriter::new("session", ada);
    let name = writer.expand("<name>");
    // The session had another name when it ran this code.
    let code = "var large = '<HEAP>'.repeat(200000).toLowerCase(); '<code>'";
    let first = writer
        .send(
            EXEC,
            json!({"session": "<oldname>", "code": code, "idempotency_key": "<key>"}),
        )
        .await;
    writer
        .send("POST /api/sessions/<oldname>/rename", json!({"name": name}))
        .await;
    let restore = fleet.members[0]
        .directory
        .canonicalize()
        .expect("the directory exists")
        .join("restore");
    wait_until("the heap to be cached", async || {
        // These runs evict the session's process.
        ada.runs("kept", "1").await;
        ada.runs("other", "1").await;
        let findings = search_nodes(&fleet.members);
        let is_cached = findings
            .of("session")
            .keys()
            .any(|file| file.starts_with(&restore));
        // The cache skips a heap while it writes another, so the process may need another eviction.
        ada.runs(&name, "1").await;
        is_cached
    })
    .await;
    writer
        .send(EXEC, json!({"heap": first["heap"], "code": "'<branch>'"}))
        .await;
    writer
        .send(
            "POST /api/tasks",
            json!({"session": name, "code": "'<task>'", "delay_ms": 3_600_000}),
        )
        .await;
    let server = server_process(ada, &name, "session").await;
    let script = "echo <checkout> >file; echo written; sleep 290";
    let running = writer
        .start_run(json!({"session": name, "language": "bash", "code": script}))
        .await;
    wait_for(ada, &running, "output", json!("written\n")).await;
    writer
        .start_run(json!({"session": name, "code": "'<memqueued>'"}))
        .await;
    writer.assert_stored(&search_nodes(&fleet.members));

    erase_ok(
        &fleet.members[0],
        &format!("session {name} --owner ada --yes"),
    )
    .await;
    search_nodes(&fleet.members).assert_clean("session");
    writer.assert_not_served(ada).await;
    assert!(!server.exists());
    let undo = json!({"heap": first["heap"], "code": "large.length"});
    assert_eq!(ada.refused(EXEC, undo).await.0, 404);
    assert_eq!(ada.runs(&name, "typeof large").await["result"], "undefined");
    wait_for_audit_line(fleet, &name).await;
}

async fn erases_owner(fleet: &Fleet, ada: &Person, mut writer: CanaryWriter) {
    let running = writer
        .start_run(json!({"code": format!("'<memrunning>'; {SLEEP}")}))
        .await;
    wait_for(ada, &running, "status", json!("running")).await;
    writer.assert_stored(&search_nodes(&fleet.members));
    fleet
        .wait_for_metric(0, "mcp_v8_template_warm_processes", 1..)
        .await;

    erase_ok(&fleet.members[0], "owner ada --yes").await;
    search_nodes(&fleet.members).assert_clean("ada");
    fleet
        .wait_for_metric(0, "mcp_v8_template_warm_processes", ..1)
        .await;
    // The other owner may have one of the two warm processes.
    fleet
        .wait_for_metric(0, "mcp_v8_session_warm_processes", ..2)
        .await;
    assert_eq!(ada.refused("GET /api/me", Value::Null).await.0, 401);
    let successor = member_of(fleet, &["ada"]).await;
    writer.assert_not_served(&successor).await;
    let reply = successor
        .succeeds(EXEC, json!({"code": "2", "idempotency_key": "reused"}))
        .await;
    assert_eq!(reply["result"], 2);
}

/// Waits for the audit line of an erasure whose target includes `name` and its owner.
async fn wait_for_audit_line(fleet: &Fleet, name: &str) {
    audit::wait_for_lines(Path::new(&fleet.path("audit.jsonl")), 1, |line| {
        text(line, "/action").contains("Erase")
            && line["target"].to_string().contains(name)
            && line["target"]["belongs_to"] == "ada"
    })
    .await;
}
