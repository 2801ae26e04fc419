//! Tests of the commands and flags that do not start a server.

use serde_json::Value;

use crate::support::{Node, program, run};

#[tokio::test]
async fn help_and_version_print_to_stdout() {
    let help = run(program().arg("--help")).await;
    assert_eq!(help.code, Some(0));
    for word in [
        "curl -X POST",
        "--http-port",
        "MCP_V8_HTTP_PORT",
        "[default: 30]",
        "exec",
    ] {
        assert!(
            help.out.contains(word),
            "{word} is missing in\n{}",
            help.out
        );
    }
    let version = run(program().arg("--version")).await;
    let commit = option_env!("BUILD_COMMIT").filter(|it| !it.is_empty());
    let commit = commit.map_or(String::new(), |it| format!(" ({it})"));
    let expected = format!("mcp-v8 {}{commit}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(version.out, expected);
}

/// Flags planned for a later version are rejected instead of being silently ignored.
#[tokio::test]
async fn rejects_unknown_flags() {
    for flag in [
        "--directory=/tmp/x",
        "--s3-buckets=x",
        "--fs-dir=/tmp/x",
        "--htpp-port=1",
    ] {
        let ended = run(program().arg(flag)).await;
        assert_eq!(ended.code, Some(2), "{flag}");
        let name = flag.split('=').next().expect("a flag name");
        assert!(ended.err.contains(name), "{}", ended.err);
    }
}

/// The error for `--port`, which other servers use, suggests `--http-port`.
#[tokio::test]
async fn port_flag_suggests_http_port() {
    for arguments in [&["--port", "8080"][..], &["serve", "--port=8080"]] {
        let ended = run(program().args(arguments)).await;
        assert_eq!(ended.code, Some(2), "{arguments:?}");
        assert!(ended.err.contains("'--http-port'"), "{}", ended.err);
    }
}

/// Attempts every forbidden operation from inside a run on the test machine.
#[tokio::test]
async fn sandbox_blocks_every_probe() {
    let ended = run(program().args(["sandbox", "--json"])).await;
    assert_eq!(ended.code, Some(0), "{}{}", ended.out, ended.err);
    let report: Value = serde_json::from_str(&ended.out).expect("JSON output");
    let attempts = report["attempts"].as_array().expect("a list");
    assert_eq!(attempts.len(), 11);
    for attempt in attempts {
        assert!(attempt["stopped_by"].is_string(), "{attempt}");
    }
    // With the sandbox off, the first attempt succeeds, which shows that the probes are effective.
    let ended = run(program().args(["sandbox", "--json", "--sandbox", "off"])).await;
    assert_eq!(ended.code, Some(1), "{}{}", ended.out, ended.err);
    let report: Value = serde_json::from_str(&ended.out).expect("JSON output");
    let opened = &report["attempts"][0];
    assert_eq!(opened["what"], "open a file");
    assert!(opened["stopped_by"].is_null(), "{opened}");
}

#[tokio::test]
async fn health_command_queries_server() {
    let node = Node::start(&[]).await;
    // The URL scheme is optional.
    let url = node.url("");
    let url = url.strip_prefix("http://").expect("the scheme");
    let ended = run(program().args(["health", "--url", url])).await;
    assert_eq!(ended.code, Some(0), "{}", ended.err);
    let nobody = run(program().args(["health", "--url", "http://127.0.0.1:1"])).await;
    assert_eq!(nobody.code, Some(3));
    assert!(nobody.err.contains("127.0.0.1:1"), "{}", nobody.err);
}

/// The key must not go to the application at the root of a shared host.
#[tokio::test]
async fn commands_keep_the_path_of_their_url() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let address = listener.local_addr().expect("an address");
    let echo = axum::Router::new().fallback(async |uri: axum::http::Uri| {
        (
            axum::http::StatusCode::NOT_FOUND,
            format!("asked for {uri}"),
        )
    });
    let server = tokio::spawn(async move { axum::serve(listener, echo).await });
    for url in [
        format!("http://{address}/js"),
        format!("{address}/js/"),
        format!("http://{address}/js/mcp"),
    ] {
        let output = run(program().args(["health", "--url", &url])).await;
        assert_eq!(output.out, "asked for /js/readyz\n", "{output:?}");
    }
    server.abort();
}
