//! Tests of the key lifecycle: creation, use, expiry, revocation and restore from a backup.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{AuthNode, auth_fleet, key_of, make_key, member_of};
use crate::support::{ProcessOutput, program, run, wait_until};

/// Every node must reject a revoked key within this time.
const REVOKED_MAX: Duration = Duration::from_secs(2);

async fn key(directory: &std::path::Path, arguments: &[&str]) -> ProcessOutput {
    let mut command = program();
    command.args(["key", "--directory-path"]).arg(directory);
    run(command.args(arguments)).await
}

#[tokio::test]
async fn creates_lists_and_revokes_keys() {
    let server = AuthNode::start(&[]).await;
    let directory = server.directory.path();
    let ci = server
        .person("ci", &["--owner", "team:data", "--expires", "90d"])
        .await;
    let me = ci.get("/api/me").await;
    assert_eq!(
        (&me["principal"], &me["owner"]),
        (&json!("ci"), &json!("team:data"))
    );
    assert!(me["expires_at"].is_string(), "{me}");
    key_of(directory, &["root", "--role", "admin"]).await;

    let listed = key(directory, &["list", "-o", "json"]).await;
    assert!(
        !listed.out.contains("mcpv8_"),
        "a key is shown once: {}",
        listed.out
    );
    let listed: Value = serde_json::from_str(&listed.out).expect("JSON");
    let told = |key: &Value| {
        [
            key["name"].clone(),
            key["owner"].clone(),
            key["role"].clone(),
        ]
    };
    let keys: Vec<_> = listed["keys"]
        .as_array()
        .expect("a list")
        .iter()
        .map(told)
        .collect();
    assert_eq!(
        keys,
        [["ci", "team:data", "user"], ["root", "admin", "admin"]]
    );

    // With `--if-none`, a boot script creates its key on the first start and succeeds on later ones.
    let again = key(directory, &["create", "ci", "--if-none"]).await;
    assert_eq!((again.code, &again.out[..]), (Some(0), ""), "{}", again.err);
    let taken = key(directory, &["create", "ci"]).await;
    assert_eq!(taken.code, Some(1), "{taken:?}");
    assert!(
        taken.err.contains("revoke") && taken.out.is_empty(),
        "{taken:?}"
    );

    assert_eq!(key(directory, &["revoke", "ci"]).await.code, Some(0));
    wait_until("the key to end", async || {
        ci.ask("GET /api/me", Value::Null).await.0 == 401
    })
    .await;
    assert_eq!(key(directory, &["revoke", "ci"]).await.code, Some(1));
    // A new key with the same name is a different key.
    let other = server.person("ci", &[]).await;
    assert_eq!(other.get("/api/me").await["owner"], "ci");
    assert_eq!(ci.ask("GET /api/me", Value::Null).await.0, 401);
}

/// The owner `admin` has no quotas and can access every heap, so only admin keys may have it.
#[tokio::test]
async fn rejects_non_admin_key_for_admin_owner() {
    let server = AuthNode::start(&[]).await;
    for role in ["viewer", "user"] {
        let make = ["create", "helper", "--owner", "admin", "--role", role];
        let refused = key(server.directory.path(), &make).await;
        assert!(matches!(refused.code, Some(1 | 2)), "{refused:?}");
        assert!(refused.out.is_empty(), "{refused:?}");
        assert!(refused.err.contains("admin"), "{refused:?}");
    }
}

/// CLI commands authenticate with the key from their environment variable.
#[tokio::test]
async fn cli_uses_key_from_environment() {
    let server = AuthNode::start(&[]).await;
    let alice = server.person("alice", &[]).await;
    let url = server.node.url("");
    let exec = [
        "exec",
        "--url",
        &url,
        "--session",
        "demo",
        "let n = 6; n * 7",
    ];
    let refused = run(program().args(exec)).await;
    assert_ne!(refused.code, Some(0));
    assert!(
        refused.err.contains("MCP_V8_TOKEN"),
        "the error has a hint: {}",
        refused.err
    );
    let ran = run(program().env("MCP_V8_TOKEN", alice.credential()).args(exec)).await;
    assert_eq!((ran.code, &ran.out[..]), (Some(0), "42\n"), "{}", ran.err);
    assert_eq!(alice.get("/api/sessions/demo").await["commits"], 1);
}

/// A rejected caller is told how to authenticate. Only the operator's log has the reason.
#[tokio::test]
async fn rejection_gives_hint_but_no_reason() {
    let server = AuthNode::start(&[]).await;
    let alice = server.person("alice", &[]).await;
    let late = server.person("late", &["--expires", "1s"]).await;
    wait_until("the key to expire", async || {
        late.ask("GET /api/me", Value::Null).await.0 == 401
    })
    .await;
    let nobody = server.anonymous();
    let mut wrong = alice.credential().to_owned();
    wrong.replace_range(6..10, "AAAA");
    let ask = || nobody.request("GET /api/me");
    let requests = [
        ask(),
        ask().header("authorization", "Basic YWxpY2U6c2VjcmV0"),
        ask().bearer_auth(&wrong),
        ask().bearer_auth(late.credential()),
        ask().bearer_auth("eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbGljZSJ9."),
        ask()
            .bearer_auth(alice.credential())
            .bearer_auth(alice.credential()),
        // A key in the URL would end up in proxy logs.
        nobody.request(&format!("GET /api/me?access_token={}", alice.credential())),
    ];
    let mut told = Vec::new();
    for request in requests {
        let reply = request.send().await.expect("the node responds");
        let wanted = reply.headers()["www-authenticate"]
            .to_str()
            .expect("ASCII")
            .to_owned();
        assert!(
            wanted.starts_with("Bearer") && !wanted.contains("resource_metadata"),
            "{wanted}"
        );
        let (status, problem) = crate::support::problem(reply).await;
        assert_eq!((status, &problem["code"]), (401, &json!("unauthorized")));
        let hint = problem["hint"].as_str().expect("the problem has a hint");
        assert!(
            hint.contains("Authorization: Bearer") && hint.contains("key create"),
            "{hint}"
        );
        told.push(problem);
    }
    assert!(told.iter().all(|problem| *problem == told[0]), "{told:?}");
    let (_, log) = server.stop().await;
    assert!(log.contains("expired") && log.contains("late"), "{log}");
    assert!(log.contains("not known"), "{log}");
    assert!(!log.contains("mcpv8_"), "{log}");
}

/// Revocation applies on all three nodes, to new requests and to open streams.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revocation_reaches_all_nodes_within_two_seconds() {
    let fleet = auth_fleet().await;
    let alice = member_of(&fleet, &["alice"]).await;
    let code =
        "for (;;) { console.log(Date.now()); await new Promise(done => setTimeout(done, 50)); }";
    let request = alice
        .request("POST /api/exec")
        .header("prefer", "respond-async");
    let accepted = request.json(&json!({"code": code, "timeout_ms": 120_000}));
    let accepted = accepted.send().await.expect("the node responds");
    assert_eq!(accepted.status(), 202);
    let accepted: Value = accepted.json().await.expect("JSON");
    let events = format!(
        "GET {}/events",
        accepted["location"].as_str().expect("a path")
    );
    let mut streams = Vec::new();
    for member in &fleet.members {
        let open = alice.moved_to(member.url("")).request(&events).send().await;
        let open = open.expect("the node responds");
        assert_eq!(open.status(), 200);
        streams.push(open);
    }

    let endpoint = fleet.members[1].endpoint();
    let revoke = ["key", "--endpoints", &endpoint, "revoke", "alice"];
    let revoked = run(program().args(revoke)).await;
    assert_eq!(revoked.code, Some(0), "{}", revoked.err);
    let (since, since_ms) = (Instant::now(), now_ms());
    for member in &fleet.members {
        let there = alice.moved_to(member.url(""));
        wait_until("the key to end", async || {
            let asked = since.elapsed();
            let is_over = there.ask("GET /api/me", Value::Null).await.0 == 401;
            // Use the time at which the request started, so that a slow test does not fail.
            assert!(
                is_over || asked < REVOKED_MAX,
                "{} still accepts the key",
                member.name
            );
            is_over
        })
        .await;
    }
    for stream in streams {
        // The server closes the stream. Its last line shows when.
        let text = stream.text().await.expect("the stream closes cleanly");
        let lines = text.lines().filter_map(|line| line.strip_prefix("data:"));
        let lines = lines.map(|data| serde_json::from_str::<Value>(data).expect("JSON"));
        let times = lines.filter_map(|line| line["text"].as_str()?.parse::<u64>().ok());
        let last_ms = times.max().expect("the stream has output");
        let late_ms = last_ms.saturating_sub(since_ms);
        assert!(
            u128::from(late_ms) < REVOKED_MAX.as_millis(),
            "{late_ms} ms after the end"
        );
    }
}

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    u64::try_from(since.expect("the clock is after 1970").as_millis())
        .expect("the time fits in u64")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_survive_restart_and_restore() {
    let server = AuthNode::start(&["--node-id", "n1"]).await;
    let (alice, gone) = (
        server.person("alice", &[]).await,
        server.person("gone", &[]).await,
    );
    alice.runs("demo", "let n = 1; n").await;
    let revoked = key(server.directory.path(), &["revoke", "gone"]).await;
    assert_eq!(revoked.code, Some(0), "{}", revoked.err);
    let (directory, _) = server.stop().await;

    let server = AuthNode::start_in(directory, &["--node-id", "n1"]).await;
    assert_eq!(
        alice
            .moved_to(server.node.url(""))
            .runs("demo", "++n")
            .await["result"],
        2
    );
    let files = tempfile::tempdir().expect("a directory");
    let file = files.path().join("cluster.backup");
    let mut save = program();
    save.args(["admin", "--directory-path"])
        .arg(server.directory.path());
    let saved = run(save.args(["backup", "save"]).arg(&file)).await;
    assert_eq!(saved.code, Some(0), "{}", saved.err);
    server.stop().await;

    let restored = tempfile::tempdir().expect("a directory");
    let mut restore = program();
    restore
        .args(["admin", "backup", "restore"])
        .arg(&file)
        .arg(restored.path());
    let done = run(restore.args(["--node-id", "n1"])).await;
    assert_eq!(done.code, Some(0), "{}", done.err);
    let server = AuthNode::start_in(restored, &["--node-id", "n1"]).await;
    let url = server.node.url("");
    assert_eq!(
        alice.moved_to(url.clone()).runs("demo", "++n").await["result"],
        3
    );
    assert_eq!(
        gone.moved_to(url).ask("GET /api/me", Value::Null).await.0,
        401
    );
    // An unrelated server accepts none of the keys.
    let other = AuthNode::start(&[]).await;
    assert_eq!(
        alice
            .moved_to(other.node.url(""))
            .ask("GET /api/me", Value::Null)
            .await
            .0,
        401
    );
    let directory = other.directory.path().to_str().expect("text");
    make_key(&["--directory-path", directory], &["alice"]).await;
}

#[tokio::test]
async fn directory_flag_overrides_endpoints_variable() {
    let server = AuthNode::start(&[]).await;
    let directory = server.directory.path().to_str().expect("text");
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = silent.local_addr().expect("an address").to_string();
    let flag = format!("--directory-path={directory}");
    let call = async |arguments: &[&str]| {
        let mut command = program();
        command.env("MCP_V8_ENDPOINTS", &endpoint);
        command.env("MCP_V8_DIRECTORY_PATH", directory);
        run(command.args(arguments)).await
    };
    for arguments in [
        &["key", &flag, "list"][..],
        &["key", "create", "alice", &flag],
        &["admin", &flag, "members"],
        &["admin", "engines", &flag],
    ] {
        let output = call(arguments).await;
        assert_eq!(output.code, Some(0), "{arguments:?}: {}", output.err);
    }
    // Between two variables or two flags, the endpoints take precedence.
    for flags in [&[][..], &[&flag, "--endpoints", &endpoint]] {
        let output = call(&[&["key", "list", "--timeout-secs", "1"], flags].concat()).await;
        assert_ne!(output.code, Some(0), "{flags:?}");
        assert!(output.err.contains(&endpoint), "{}", output.err);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revocation_ends_long_polls() {
    let server = AuthNode::start(&[]).await;
    let alice = server.person("alice", &[]).await;
    let task = json!({"code": "1", "delay_ms": 3_600_000, "tools": [{"name": "pay"}]});
    let task = alice.succeeds("POST /api/tasks", task).await;
    let id = task["task_id"].as_str().expect("an id");
    let read = format!("GET /api/tasks/{id}?wait=50");
    let claim = format!("POST /api/tasks/{id}/calls/claim");
    let (read, claim, tool, revoked) = tokio::join!(
        alice.ask(&read, Value::Null),
        alice.ask(
            &claim,
            json!({"claim": "a-random-token", "wait_ms": 50_000})
        ),
        alice.call("task_get", json!({"task_id": id, "wait_ms": 20_000})),
        async {
            // A shorter poll gives the others time to begin.
            alice.get(&format!("/api/tasks/{id}?wait=1")).await;
            key(server.directory.path(), &["revoke", "alice"]).await
        },
    );
    assert_eq!(revoked.code, Some(0), "{revoked:?}");
    assert_eq!((read.0, claim.0), (401, 401), "{read:?} {claim:?}");
    assert_eq!(tool.1["error"]["data"]["code"], "unauthorized", "{tool:?}");
}
