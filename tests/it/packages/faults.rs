//! A registry that fails, or has what it should not have.

use serde_json::json;
use sha1::{Digest as _, Sha1};

use super::registry::Answer;
use super::{Registry, lock_of, node_of, refused, result};

const DAMAGED: &str = "package_damaged";
const FAILED: &str = "registry_failed";

#[tokio::test(flavor = "multi_thread")]
async fn what_goes_wrong_is_told_and_nothing_is_kept() {
    let registry = Registry::start().await;
    let other = registry.publish("top@1.0.0", json!({"dependencies": {"a": "1"}}), &[]);
    let good = registry.publish("a@1.0.0", json!({}), &[]);
    let node = node_of(&registry, &[]).await;
    let (list, archive) = ("/a", "/a@1.0.0.tgz");
    for (path, answer, code, words) in [
        (
            list,
            Answer::Status(404),
            "package_not_found",
            "no package a (404)",
        ),
        (list, Answer::Status(500), FAILED, "answers 500"),
        (list, Answer::Status(401), FAILED, "--npmrc needs a token"),
        (
            list,
            Answer::Bytes("<html>".into()),
            FAILED,
            "no list of versions",
        ),
        (list, Answer::Moved(list.into()), FAILED, "without an end"),
        (
            archive,
            Answer::Status(404),
            "package_not_found",
            "a@1.0.0 (404)",
        ),
        (
            archive,
            Answer::Half(good),
            FAILED,
            "in the middle of the answer",
        ),
        (
            archive,
            Answer::Bytes(other),
            DAMAGED,
            "a@1.0.0 don't match their integrity",
        ),
    ] {
        registry.answer(path, answer);
        refused(&node, Some("s"), "top", code, words).await;
        registry.publish_plain("a@1.0.0");
    }
    assert_eq!(lock_of(&node, "s").await, json!([]));
    let code = "[require('fs').existsSync('/packages'), require('top').use('a').id]";
    assert_eq!(
        result(&node, Some("s"), code).await,
        json!([false, "a@1.0.0"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_is_checked_and_bounded() {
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
    let node = node_of(&registry, &["--packages-mb", "1"]).await;
    for (name, code, words) in [
        ("out", DAMAGED, "\"package/../../workspace/x\" leads out"),
        ("clash", DAMAGED, "both a file and a directory"),
        ("cut", DAMAGED, "no whole .tgz"),
        ("changed", DAMAGED, "integrity sha1-"),
        ("unsure", DAMAGED, "no hash"),
        ("large", "packages_limit", "--packages-mb"),
        ("both", "packages_limit", "--packages-mb"),
    ] {
        refused(&node, None, name, code, words).await;
    }
    assert_eq!(
        result(&node, None, "require('half'); require('old').id").await,
        "good@1.0.0"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_registry_holds_no_run_for_ever() {
    let registry = Registry::start().await;
    registry.answer("/a", Answer::Never);
    let node = node_of(&registry, &["--npm-timeout-secs", "2"]).await;
    let (_, reply) = node
        .exec(json!({"code": "import 'a'", "timeout_ms": 200}))
        .await;
    assert_eq!(reply["error"]["code"], "timeout", "{reply}");
    refused(&node, None, "a", FAILED, "--npm-timeout-secs").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cache_serves_runs_at_once_and_keeps_to_its_size() {
    let registry = Registry::start().await;
    for id in ["a@1.0.0", "b@1.0.0"] {
        registry.publish(id, json!({}), &[("much", &" ".repeat(500_000))]);
    }
    let node = node_of(
        &registry,
        &["--packages-cache-mb", "1", "--packages-kept-mb", "0"],
    )
    .await;
    for (name, requests) in [("a", 2), ("a", 0), ("b", 2), ("a", 1)] {
        let code = format!("import '{name}'");
        futures::future::join_all([(); 3].map(|()| result(&node, None, &code))).await;
        assert_eq!(registry.requests().len(), requests, "{name}");
    }
}
