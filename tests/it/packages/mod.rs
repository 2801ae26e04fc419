//! Tests of npm packages, always from a local mock registry, and of projects run with `mcp-v8 exec`.

mod access;
mod archives;
mod credentials;
mod faults;
mod lock;
mod lockfile;
mod prepared;
mod prescriptions;
mod projects;
pub mod registry;
mod test_runner;
mod versions;

use serde_json::{Value, json};

use self::registry::Registry;
use crate::support::Node;

/// Starts a node that allows all packages from `registry`.
async fn start_node_with_registry(registry: &Registry, flags: &[&str]) -> Node {
    Node::start(
        &[
            &["--allow-packages", "*", "--npm-registry", &registry.url],
            flags,
        ]
        .concat(),
    )
    .await
}

/// Runs code, asserts that it completes, and returns its result.
async fn result(node: &Node, session: Option<&str>, code: &str) -> Value {
    let (_, mut reply) = node.exec(json!({"code": code, "session": session})).await;
    assert_eq!(reply["status"], "completed", "{code}: {reply}");
    reply["result"].take()
}

/// Asserts that importing `specifier` fails with `code` and a message that contains `words`. The code is taken from the
/// error's cause if that has one, and otherwise from the error itself.
async fn assert_import_fails(
    node: &Node,
    session: Option<&str>,
    specifier: &str,
    code: &str,
    words: &str,
) {
    let import =
        format!("import('{specifier}').then(() => [], e => [e.cause?.code ?? e.code, e.message])");
    let told = result(node, session, &import).await;
    assert_eq!(told[0], code, "{specifier}: {told}");
    assert!(
        told[1].as_str().is_some_and(|it| it.contains(words)),
        "{specifier}: {told}"
    );
}

async fn locked_packages(node: &Node, session: &str) -> Value {
    let reply = node.get(&format!("/api/sessions/{session}/packages")).await;
    reply.json::<Value>().await.expect("JSON")["packages"].take()
}
