//! Tests of the `Host` and `Origin` checks and of CORS.

use reqwest::{Method, Response};

use super::problem;
use crate::support::Node;

async fn send(server: &Node, path: &str, headers: &[(&str, &str)]) -> Response {
    let mut request = server.client.get(server.url(path));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.send().await.expect("a response")
}

/// DNS rebinding and cross-origin requests from web pages are rejected.
#[tokio::test]
async fn rejects_foreign_hosts_and_origins() {
    let server = Node::start(&[]).await;
    let reply = send(&server, "/api/executions", &[("host", "evil.example")]).await;
    assert_eq!(reply.status(), 401);
    assert_eq!(problem(reply).await["code"], "unauthorized");
    let reply = send(
        &server,
        "/api/executions",
        &[("origin", "https://evil.example")],
    )
    .await;
    assert_eq!(reply.status(), 403);
    assert!(!reply.headers().contains_key("access-control-allow-origin"));
    assert_eq!(problem(reply).await["code"], "origin_not_allowed");
    let own = server.url("");
    assert_eq!(
        send(&server, "/api/executions", &[("origin", &own)])
            .await
            .status(),
        200
    );
    // Load balancers may probe these paths with any host name.
    for path in ["/health", "/livez", "/readyz"] {
        assert_eq!(
            send(&server, path, &[("host", "10.0.0.7.probe")])
                .await
                .status(),
            200,
            "{path}"
        );
    }
}

/// Allowed hosts and origins are served, with the CORS headers that a browser needs.
#[tokio::test]
async fn allowed_hosts_and_origins_are_served() {
    let server = Node::start(&[
        "--allowed-hosts",
        "api.example",
        "--allowed-origins",
        "https://app.example",
    ])
    .await;
    let reply = send(&server, "/api/executions", &[("host", "api.example:81")]).await;
    assert_eq!(reply.status(), 200);
    let origin = ("origin", "https://app.example");
    let reply = send(&server, "/api/executions", &[origin]).await;
    assert_eq!(reply.status(), 200);
    assert_eq!(
        reply.headers()["access-control-allow-origin"],
        "https://app.example"
    );
    let request = server
        .client
        .request(Method::OPTIONS, server.url("/api/tags/plan"));
    let request = request
        .header(origin.0, origin.1)
        .header("access-control-request-method", "PUT")
        .header("access-control-request-headers", "content-type");
    let reply = request.send().await.expect("a response");
    assert_eq!(reply.status(), 204);
    assert_eq!(
        reply.headers()["access-control-allow-headers"],
        "content-type"
    );
    assert_eq!(
        reply.headers()["access-control-allow-methods"],
        "DELETE, GET, POST, PUT"
    );
}
