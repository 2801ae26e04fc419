//! Registries that fail, or that serve damaged, unsafe or oversized archives.

use std::time::Duration;

use serde_json::json;
use sha1::{Digest as _, Sha1};
use sha2::{Digest as _, Sha256};

use super::registry::MockResponse;
use super::{Registry, assert_import_fails, locked_packages, result, start_node_with_registry};
use crate::support::wait_until;

const DAMAGED: &str = "package_damaged";
const FAILED: &str = "registry_failed";

#[tokio::test(flavor = "multi_thread")]
async fn reports_registry_failures_and_installs_nothing() {
    let registry = Registry::start().await;
    let other = registry.publish("top@1.0.0", json!({"dependencies": {"a": "1"}}), &[]);
    let good = registry.publish("a@1.0.0", json!({}), &[]);
    let node = start_node_with_registry(&registry, &[]).await;
    let (list, archive) = ("/a", "/a@1.0.0.tgz");
    for (path, answer, code, words) in [
        (
            list,
            MockResponse::Status(404),
            "package_not_found",
            "no package a (404)",
        ),
        (list, MockResponse::Status(500), FAILED, "returned 500"),
        (
            list,
            MockResponse::Status(401),
            FAILED,
            "add a token with read access",
        ),
        (
            list,
            MockResponse::Bytes("<html>".into()),
            FAILED,
            "not a valid version list",
        ),
        (
            list,
            MockResponse::Moved(list.into()),
            FAILED,
            "redirects too many times",
        ),
        (
            archive,
            MockResponse::Status(404),
            "package_not_found",
            "a@1.0.0 (404)",
        ),
        (
            archive,
            MockResponse::Half(good),
            FAILED,
            "in the middle of the response",
        ),
        (
            archive,
            MockResponse::Bytes(other),
            DAMAGED,
            "a@1.0.0 does not match its integrity",
        ),
    ] {
        registry.set_response(path, answer);
        assert_import_fails(&node, Some("s"), "top", code, words).await;
        registry.publish_plain("a@1.0.0");
    }
    assert_eq!(locked_packages(&node, "s").await, json!([]));
    let code = "[require('fs').existsSync('/packages'), require('top').use('a').id]";
    assert_eq!(
        result(&node, Some("s"), code).await,
        json!([false, "a@1.0.0"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn validates_archives_and_enforces_size_limit() {
    let registry = Registry::start().await;
    let good = registry.publish("good@1.0.0", json!({}), &[]);
    registry.publish("out@1.0.0", json!({}), &[("../../workspace/x", "")]);
    registry.publish("clash@1.0.0", json!({}), &[("index.js/x", "")]);
    registry.publish_archive("cut@1.0.0", json!({}), &good[..good.len() / 2]);
    let sum = Sha1::digest(&good)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect::<Vec<_>>()
        .concat();
    for (id, shasum) in [
        ("old@1.0.0", sum),
        ("changed@1.0.0", "0".repeat(40)),
        ("unsure@1.0.0", String::new()),
    ] {
        registry.publish_archive(
            id,
            json!({"dist": {"integrity": null, "shasum": shasum}}),
            &good,
        );
    }
    let much = " ".repeat(600_000);
    registry.publish("large@1.0.0", json!({}), &[("a", &much), ("b", &much)]);
    registry.publish("half@1.0.0", json!({}), &[("a", &much)]);
    registry.publish(
        "both@1.0.0",
        json!({"dependencies": {"half": "1"}}),
        &[("a", &much)],
    );
    let node = start_node_with_registry(&registry, &["--packages-mb", "1"]).await;
    for (name, code, words) in [
        (
            "out",
            DAMAGED,
            "\"package/../../workspace/x\" points outside",
        ),
        ("clash", DAMAGED, "both a file and a directory"),
        ("cut", DAMAGED, "not a complete .tgz"),
        ("changed", DAMAGED, "integrity hash sha1-"),
        ("unsure", DAMAGED, "no integrity hash"),
        ("large", "packages_limit", "--packages-mb"),
        ("both", "packages_limit", "--packages-mb"),
    ] {
        assert_import_fails(&node, None, name, code, words).await;
    }
    assert_eq!(
        result(&node, None, "require('half'); require('old').id").await,
        "good@1.0.0"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn unresponsive_registry_times_out() {
    let registry = Registry::start().await;
    registry.set_response("/a", MockResponse::Never);
    let node = start_node_with_registry(&registry, &["--npm-timeout-secs", "2"]).await;
    let (_, reply) = node
        .exec(json!({"code": "import 'a'", "timeout_ms": 200}))
        .await;
    assert_eq!(reply["error"]["code"], "timeout", "{reply}");
    assert_import_fails(&node, None, "a", FAILED, "--npm-timeout-secs").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cache_serves_concurrent_runs_within_size_limit() {
    let registry = Registry::start().await;
    // The cache counts compressed bytes, of which these digits need about 400,000.
    let digits: String = (0..11_000_u32)
        .map(|number| format!("{:x}", Sha256::digest(number.to_le_bytes())))
        .collect();
    for id in ["a@1.0.0", "b@1.0.0"] {
        registry.publish(id, json!({}), &[("much", &digits)]);
    }
    let node = start_node_with_registry(
        &registry,
        &["--packages-cache-mb", "1", "--packages-kept-mb", "0"],
    )
    .await;
    for (name, requests) in [("a", 2), ("a", 0), ("b", 2)] {
        let code = format!("import '{name}'");
        futures::future::join_all([(); 3].map(|()| result(&node, None, &code))).await;
        assert_eq!(registry.requests().len(), requests, "{name}");
    }
    // An evicted package is still shared while the run that prepares its import uses it.
    let mut requests = 0;
    wait_until("the evicted package to be fetched again", async || {
        futures::future::join_all([(); 3].map(|()| result(&node, None, "import 'a'"))).await;
        requests = registry.requests().len();
        requests > 0
    })
    .await;
    assert_eq!(requests, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_optional_dependency_is_left_out() {
    let registry = Registry::start().await;
    registry.publish_plain("list@1.0.0 archive@1.0.0 gone@1.0.0 fine@1.0.0 unused@1.0.0");
    registry.publish(
        "user@1.0.0",
        json!({"dependencies": {"archive": "1", "unused": "1"}}),
        &[],
    );
    let optional = json!({"list": "1", "archive": "1", "gone": "1", "user": "1", "fine": "1"});
    registry.publish("top@1.0.0", json!({"optionalDependencies": optional}), &[]);
    let quarantined = r#"{"error": "quarantined by policy"}"#;
    registry.set_response(
        "/list",
        MockResponse::Detailed(403, "content-type: application/json", quarantined),
    );
    registry.set_response(
        "/archive@1.0.0.tgz",
        MockResponse::Detailed(403, "npm-notice: known malware", ""),
    );
    registry.set_response("/gone@1.0.0.tgz", MockResponse::Status(404));
    let node = start_node_with_registry(&registry, &[]).await;
    assert_import_fails(&node, Some("s"), "list", FAILED, "quarantined by policy").await;
    assert_import_fails(&node, Some("s"), "user", FAILED, "known malware").await;

    // An expired token is temporary, and must not leave a permanent gap in the session.
    registry.set_response("/fine", MockResponse::Status(401));
    assert_import_fails(&node, Some("s"), "top", FAILED, "returned 401").await;
    registry.publish_plain("fine@1.0.0");

    assert_eq!(
        result(&node, Some("s"), "require('top').use('fine').id").await,
        "fine@1.0.0"
    );
    let lock = locked_packages(&node, "s").await;
    assert_eq!(lock.as_array().map(Vec::len), Some(2), "{lock}");
    assert_eq!(lock[1]["dependencies"], json!({"fine": "fine@1.0.0"}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rate_limited_download_is_retried_after_a_pause() {
    let registry = Registry::start().await;
    let node = start_node_with_registry(&registry, &[]).await;
    for (name, secs, headers, requests_max) in [("a", 1, "", 3), ("b", 2, "\r\nretry-after: 2", 2)]
    {
        let archive = registry.publish(&format!("{name}@1.0.0"), json!({}), &[]);
        let path = format!("/{name}@1.0.0.tgz");
        registry.set_response(
            &path,
            MockResponse::Throttled(Duration::from_secs(secs), headers, archive),
        );
        let code = format!("require('{name}').id");
        assert_eq!(result(&node, None, &code).await, format!("{name}@1.0.0"));
        let requests = registry.requests().iter().filter(|it| it.0 == path).count();
        assert!((2..=requests_max).contains(&requests), "{name}: {requests}");
    }
    // A pause that does not fit in the timeout is not started.
    registry.set_response("/c", MockResponse::Detailed(429, "retry-after: 3600", ""));
    assert_import_fails(&node, None, "c", FAILED, "returned 429").await;
    assert_eq!(registry.requests().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_list_may_be_larger_than_an_archive() {
    let registry = Registry::start().await;
    let archive = registry.publish("a@1.0.0", json!({}), &[]);
    let shasum: Vec<_> = Sha1::digest(&archive)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let release = json!({"dist": {"tarball": "/a@1.0.0.tgz", "shasum": shasum.concat()}});
    let padding = "x".repeat(65 << 20);
    let list = format!(r#"{{"readme": "{padding}", "versions": {{"1.0.0": {release}}}}}"#);
    registry.set_response("/a", MockResponse::Bytes(list.into()));
    registry.publish_plain("b@1.0.0");
    registry.set_response("/b@1.0.0.tgz", MockResponse::Bytes(padding.into()));
    let node = start_node_with_registry(&registry, &[]).await;
    for requests in [2, 0] {
        assert_eq!(result(&node, None, "require('a').id").await, "a@1.0.0");
        assert_eq!(registry.requests().len(), requests);
    }
    assert_import_fails(&node, None, "b", "packages_limit", "limit of 64 MiB").await;
}
