//! Tests of configuration sources, their precedence, and errors for invalid settings.

use std::io::Write as _;

use serde_json::json;

use crate::support::{Node, program, run};

/// Starts one node with settings from a file, environment variables and flags.
#[tokio::test]
async fn flags_override_env_and_env_overrides_file() {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    file.write_all(b"heap-mb = 20\nstack-kb = 512\nqueue-max = 7\nhttp-port = 1\n")
        .expect("write the file");
    let mut command = program();
    command
        .arg("--config")
        .arg(file.path())
        .env("MCP_V8_STACK_KB", "600")
        .env("MCP_V8_QUEUE_MAX", "8")
        .args(["--queue-max", "9", "--http-port", "0"]);
    let node = Node::spawn(command, 1).await;
    let limits = &node.health().await["limits"];
    assert_eq!(
        limits["heap_mb"]["default"], 20,
        "the file overrides the default"
    );
    assert_eq!(
        limits["stack_kb"]["default"], 600,
        "the environment variable overrides the file"
    );
    assert_eq!(
        limits["queue_max"], 9,
        "the flag overrides the environment variable"
    );
    assert_eq!(
        limits["timeout_ms"],
        json!({"default": 30_000, "max": 300_000})
    );
}

/// Platforms that set `PORT` need no flag. An empty environment variable counts as unset.
#[tokio::test]
async fn uses_port_env_variable() {
    let mut command = program();
    command.env("PORT", "0").env("MCP_V8_HTTP_PORT", "");
    let node = Node::spawn(command, 1).await;
    assert!(node.get("/livez").await.status().is_success());
}

/// Both listeners serve the API. The legacy MCP transport (SSE) has its own port.
#[tokio::test]
async fn two_listeners() {
    let mut command = program();
    command.args(["--http-port", "0", "--sse-port", "0", "--stateless"]);
    let node = Node::spawn(command, 2).await;
    for listener in ["http", "sse"] {
        let reply = reqwest::get(node.url_of(listener, "/livez"))
            .await
            .expect("a response");
        assert!(reply.status().is_success(), "{listener}");
    }
}

#[tokio::test]
async fn rejects_invalid_settings_at_startup() {
    let refused = async |arguments: &[&str], words: &[&str]| {
        let ended = run(program().args(["--http-port", "0"]).args(arguments)).await;
        assert_eq!(ended.code, Some(2), "{arguments:?}: {}", ended.err);
        for word in words {
            assert!(
                ended.err.contains(word),
                "{arguments:?}: {word} is missing in {}",
                ended.err
            );
        }
    };
    refused(
        &["--heap-mb", "1"],
        &["--heap-mb is 1", "from 8 to 4096 MiB"],
    )
    .await;
    refused(&["--sse-port", "x"], &["--sse-port", "'x'"]).await;
    // The message shows the memory calculation, so that the operator can see which setting to change.
    refused(
        &["--runs-max", "50000", "--memory-mb", "1024"],
        &[
            "50000 runs × 1024 MiB + ",
            " reserve",
            " = ",
            "more than the ",
            "lower --runs-max",
        ],
    )
    .await;
    let ended = run(program()
        .env("MCP_V8_TIMEOUT_SECS", "0")
        .args(["--http-port", "0"]))
    .await;
    assert_eq!(ended.code, Some(2));
    assert!(ended.err.contains("--timeout-secs is 0"), "{}", ended.err);
}

#[tokio::test]
async fn reports_port_in_use() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let port = url.rsplit(':').next().expect("a port");
    let ended = run(program().args(["--http-port", port])).await;
    assert_eq!(ended.code, Some(3), "{}", ended.err);
    assert!(
        ended.err.contains(&format!("127.0.0.1:{port}")),
        "{}",
        ended.err
    );
}

#[tokio::test]
async fn a_protection_that_cannot_apply_stops_the_startup() {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(directory.path().join("payroll")).expect("a project");
    let rule =
        |keys: &str| format!("net.pay = {{ hosts = ['pay.invalid'], approve = true, {keys} }}");
    let server =
        |keys: &str| format!("mcp_servers.github = {{ url = 'http://127.0.0.1/', {keys} }}");
    let oauth = |keys: &str| server(&format!("oauth = {{ client-id = 'a', {keys} }}"));
    let file = directory.path().join("config.toml");
    for (config, expected) in [
        (rule("paths = ['/refunds/*']"), "no wildcards"),
        (rule("paths = ['/refunds/$id']"), "no wildcards"),
        (rule("paths = ['/orders/{id}/refund']"), "no wildcards"),
        (rule("paths = ['/orders/:id']"), "no wildcards"),
        (rule("paths = ['/refunds/...']"), "no wildcards"),
        (rule("paths = ['/refunds,/charges']"), "no wildcards"),
        (rule("methods = ['PSOT']"), "PSOT"),
        (
            server("shared = true") + "\ntools.approve = ['github.{create,delete}_item']",
            "only wildcard",
        ),
        (
            server("exclude-tools = ['create_item,delete_item']"),
            "only wildcard",
        ),
        (
            server("shared = true") + "\ntools.approve = ['githb.*']",
            "githb.*",
        ),
        ("tools.approve = ['clients.pay']".to_owned(), "clients.pay"),
        (server("roots = ['/srv']"), "`roots`"),
        (
            server("default_tools_approval_mode = 'prompt'"),
            "`approve`",
        ),
        (oauth("client-secret = 'hunter2'"), "`issuer`"),
        (
            oauth("grant = 'client-credentials', private-key = 'hunter2'"),
            "`issuer`",
        ),
        (
            format!(
                "projects-path = {:?}\nagents.readers.payrol = []",
                directory.path()
            ),
            "payroll",
        ),
        (
            "secrets.PIN = { value = 'hunter2', hosts = ['pay.invalid'] }".to_owned(),
            "shorter than 8 bytes",
        ),
        (
            "secrets.DB = { value = 'mysql://a:hunter2@127.0.0.1?require_auth=md5', login = true }"
                .to_owned(),
            "require_auth",
        ),
    ] {
        std::fs::write(&file, &config).expect("write the file");
        let ended = run(program().args(["--http-port=0", "--config"]).arg(&file)).await;
        assert!(matches!(ended.code, Some(2 | 3)), "{config}: {ended:?}");
        assert!(
            ended.err.contains(expected) && !ended.err.contains("hunter2"),
            "{config}: {ended:?}"
        );
    }
    let ended = run(program().arg("--http-port=0").env("MCP_V8_AUHT", "keys")).await;
    assert_eq!(ended.code, Some(2), "{ended:?}");
    assert!(ended.err.contains("MCP_V8_AUTH"), "{ended:?}");
}
