//! Who needs a key on a node without `--auth`. The suite `container-files` tests clients with other addresses.

use cluster::peers::PeerChannel;
use cluster::proto::ListKeysRequest;
use cluster::proto::admin_client::AdminClient;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::AuthNode;
use crate::support::{program, run};

const PAGE: &str = "page.example:8080";
const PROXY_HEADERS: [(&str, &str); 6] = [
    ("x-forwarded-for", "127.0.0.1"),
    ("x-forwarded-host", "localhost"),
    ("x-forwarded-proto", "https"),
    ("forwarded", "for=198.51.100.7"),
    ("x-real-ip", "198.51.100.7"),
    ("via", "1.1 proxy"),
];

async fn start(flags: &[&str]) -> AuthNode {
    let mut command = program();
    command.args(flags);
    AuthNode::spawn(tempfile::tempdir().expect("a directory"), command).await
}

async fn status(request: RequestBuilder) -> u16 {
    request.send().await.expect("a response").status().as_u16()
}

async fn assert_needs_key(request: RequestBuilder, case: &str) {
    let response = request.send().await.expect("a response");
    assert_eq!(response.status(), 401, "{case}");
    assert_eq!(response.headers()["www-authenticate"], "Bearer", "{case}");
    let text = response.text().await.expect("a body");
    assert!(text.contains("mcp-v8 key create"), "{case}: {text}");
}

#[tokio::test]
async fn pages_and_proxies_need_a_key_on_every_route() {
    let server = start(&[]).await;
    let anonymous = server.anonymous();
    for route in [
        "POST /api/exec",
        "GET /api/sessions",
        "GET /api/sessions/s/ports/80",
        "POST /mcp",
        "GET /sse",
        "POST /message",
        "GET /ui/",
        "GET /open-webui/openapi.json",
        "POST /dify/v1/sandbox/run",
        "GET /metrics",
        "GET /health?verbose",
    ] {
        let page = anonymous.request(route).header("host", PAGE);
        assert_needs_key(page.header("origin", format!("http://{PAGE}")), route).await;
        for (name, value) in PROXY_HEADERS {
            let request = anonymous.request(route).header(name, value);
            assert_needs_key(request, &format!("{route} with {name}")).await;
        }
    }
    for (destination, expected) in [("script", 401), ("iframe", 401), ("document", 200)] {
        let request = anonymous
            .request("GET /api/me")
            .header("sec-fetch-site", "cross-site");
        let request = request.header("sec-fetch-dest", destination);
        assert_eq!(status(request).await, expected, "{destination}");
    }
    for route in ["GET /livez", "GET /readyz", "GET /health"] {
        let probe = anonymous.request(route).header("host", PAGE);
        assert_eq!(
            status(probe.header("via", "1.1 proxy")).await,
            200,
            "{route}"
        );
    }

    let socket = server.directory.path().join("admin.sock");
    let mut operator = AdminClient::new(PeerChannel::connect_unix(&socket).expect("a path"));
    let mut forwarded = tonic::Request::new(ListKeysRequest {});
    let client = "198.51.100.7".parse().expect("ASCII");
    forwarded.metadata_mut().insert("x-forwarded-for", client);
    let refusal = operator.list_keys(forwarded).await.expect_err("a refusal");
    assert_eq!(refusal.code(), tonic::Code::Unauthenticated);
    assert!(refusal.message().contains("proxy"), "{refusal}");
}

#[tokio::test]
async fn wider_allowlists_admit_no_unlisted_page() {
    let flags = ["--allowed-hosts=*", "--allowed-origins=https://app.example"];
    let server = start(&flags).await;
    let exec = || {
        let request = server.anonymous().request("POST /api/exec");
        request.header("host", PAGE).json(&json!({"code": "1"}))
    };
    assert_eq!(status(exec()).await, 200);
    assert_eq!(
        status(exec().header("origin", "https://app.example")).await,
        200
    );
    assert_needs_key(
        exec().header("origin", format!("http://{PAGE}")),
        "rebinding",
    )
    .await;

    let embedded = || {
        let request = server.anonymous().request("GET /api/me");
        request
            .header("sec-fetch-site", "cross-site")
            .header("sec-fetch-dest", "script")
    };
    assert_needs_key(embedded(), "no referrer").await;
    for (name, page, expected) in [
        ("referer", "https://app.example/reports?id=1", 200),
        ("origin", "https://app.example", 200),
        ("referer", "https://app.example.page.example/", 401),
        ("referer", "https://page.example/https://app.example", 401),
        ("origin", "https://page.example", 403),
    ] {
        assert_eq!(
            status(embedded().header(name, page)).await,
            expected,
            "{name}: {page}"
        );
    }
}

#[tokio::test]
async fn a_key_admits_a_stranger_with_its_own_rights_until_it_is_revoked() {
    let server = start(&[]).await;
    let anonymous = server.anonymous();
    anonymous
        .succeeds("PUT /api/tags/plan", json!({"value": 1}))
        .await;
    let ana = server.person("ana", &[]).await;
    let remote = |request: RequestBuilder| request.header("host", PAGE).header("via", "1.1 proxy");
    let exec = remote(ana.request("POST /api/exec")).json(&json!({"code": "1"}));
    assert_eq!(status(exec).await, 200);
    assert_eq!(status(remote(ana.request("GET /api/tags/plan"))).await, 404);
    // A browser loads the console before it can send the key.
    assert_eq!(status(remote(anonymous.request("GET /ui/"))).await, 200);
    assert_needs_key(remote(anonymous.request("GET /api/me")), "no key").await;
    let guess = anonymous.with("mcpv8_guess");
    assert_needs_key(remote(guess.request("GET /api/me")), "a wrong key").await;
    assert_eq!(guess.ask("GET /api/tags/plan", Value::Null).await.0, 200);

    let mut revoke = program();
    revoke.args(["key", "revoke", "ana", "--directory-path"]);
    let revoked = run(revoke.arg(server.directory.path())).await;
    assert_eq!(revoked.code, Some(0), "{revoked:?}");
    assert_eq!(status(remote(ana.request("GET /api/me"))).await, 401);
    assert_eq!(status(ana.request("GET /api/tags/plan")).await, 401);
}

#[tokio::test]
async fn allow_anonymous_admits_proxies_but_no_pages() {
    let server = start(&["--allow-anonymous"]).await;
    let request = || server.anonymous().request("GET /api/me");
    for (name, value) in PROXY_HEADERS {
        assert_eq!(status(request().header(name, value)).await, 200, "{name}");
    }
    assert_needs_key(request().header("host", PAGE), "a page").await;
}

#[tokio::test]
async fn the_variable_jwks_url_turns_authentication_on() {
    let mut command = program();
    command.env("JWKS_URL", "http://127.0.0.1:1/keys");
    command.arg("--oauth-audience=mcp-v8");
    let server = AuthNode::spawn(tempfile::tempdir().expect("a directory"), command).await;
    assert_eq!(status(server.anonymous().request("GET /api/me")).await, 401);
}

#[tokio::test]
async fn an_exposed_node_with_more_than_a_sandbox_does_not_start() {
    let directory = tempfile::tempdir().expect("a directory");
    let login = "[secrets.DB]\nfrom-env = 'DB'\nlogin = true\n";
    std::fs::write(directory.path().join("login.toml"), login).expect("a file");
    for (flag, cause) in [
        ("--allow-commands", "has shell commands"),
        ("--mount=data=.", "has mounts"),
        ("--projects-path=.", "has projects"),
        ("--config=login.toml", "has database logins"),
        ("--published-at=0.0.0.0:8080", "docker-compose.auth.yml"),
        ("--published-at=8080", "docker-compose.auth.yml"),
    ] {
        let mut command = program();
        command.current_dir(directory.path());
        let refused = run(command.args(["--http-port=0", "--bind-host=0.0.0.0", flag])).await;
        assert_eq!(refused.code, Some(2), "{refused:?}");
        assert!(refused.err.contains(cause), "{refused:?}");
    }
}
