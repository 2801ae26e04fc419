//! What a project prescribes is obeyed or refused. The suite `npm-projects` compares it with the real package managers.

use serde_json::{Value, json};

use super::projects::{directory_with, exec};
use super::{Registry, locked_packages, start_node_with_registry};
use crate::support::Node;

/// The version of `leaf` below `a`, or why the import fails.
const LEAF: &str = "await import('a').then(a => a.use('mid').use('leaf').id).catch(error => `${error.cause?.code} ${error.message}`)";
const YARN_CLASSIC: &str =
    "a@^1:\n  version \"1.0.0\"\n\nleaf@1.0.0, leaf@^1:\n  version \"1.0.0\"\n";

async fn shop() -> Registry {
    let registry = Registry::start().await;
    registry.publish_plain("leaf@1.0.0 leaf@1.1.0 leaf@1.2.0 other@1.0.0");
    registry.publish("mid@1.0.0", json!({"dependencies": {"leaf": "^1"}}), &[]);
    for id in ["a@1.0.0", "b@1.0.0"] {
        registry.publish(id, json!({"dependencies": {"mid": "^1"}}), &[]);
    }
    registry
}

fn manifest(fields: Value) -> Value {
    json!({"package.json": fields.to_string()})
}

async fn assert_gives(node: &Node, request: Value, words: &str) {
    let (_, reply) = node.exec(request.clone()).await;
    let told = reply["result"].as_str().unwrap_or_default();
    assert!(told.contains(words), "{request}: {reply}");
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_files_and_settings_are_obeyed_or_refused() {
    let registry = shop().await;
    let flags = ["--allow-packages", "a", "--npm-registry", &registry.url];
    let node = Node::start(&flags).await;
    let berry = "__metadata:\n  version: 8\n\"leaf@npm:^1\":\n  resolution: \"leaf@npm:1.1.0\"\n";
    let pnpm = "{lockfileVersion: '6.0', dependencies: {a: {version: 1.0.0}}, packages: {/leaf@1.0.0: {}, /leaf@1.1.0: {}, \
        /a@1.0.0: {dependencies: {mid: 1.0.0}}, /mid@1.0.0: {dependencies: {leaf: 1.0.0}}}}";
    let npm = json!({"dependencies": {"mid": {"version": "1.0.0", "dependencies": {"leaf": {"version": "1.1.0"}}}}});
    let extension = "packageExtensions:\n  a@*:\n    dependencies: {absent: '1'}";
    let patched = json!({"scripts": {"postinstall": "patch-package"}}).to_string();
    for (files, expected) in [
        (json!({"yarn.lock": ""}), "leaf@1.2.0"),
        (json!({"yarn.lock": YARN_CLASSIC}), "leaf@1.0.0"),
        (
            json!({"yarn.lock": YARN_CLASSIC.replace('\n', "\r\n")}),
            "leaf@1.0.0",
        ),
        (json!({"yarn.lock": berry}), "leaf@1.1.0"),
        (
            json!({"yarn.lock": format!("{YARN_CLASSIC}  resolved \"file:vendor/leaf.tgz\"\n")}),
            "project_unsupported",
        ),
        (json!({"pnpm-lock.yaml": pnpm}), "leaf@1.0.0"),
        (
            json!({"bun.lock": r#"{"packages": {"leaf": ["leaf@1.1.0", "", {}, ""],},}"#}),
            "leaf@1.1.0",
        ),
        (
            json!({"npm-shrinkwrap.json": npm.to_string(), "package-lock.json": "{}"}),
            "leaf@1.1.0",
        ),
        (
            json!({"yarn.lock": format!("{YARN_CLASSIC}  integrity sha512-AAAA\n")}),
            "does not match yarn.lock",
        ),
        (
            json!({"yarn.lock": format!("{YARN_CLASSIC}  resolved \"x#{}\"\n", "0".repeat(40))}),
            "does not match yarn.lock",
        ),
        (
            json!({"yarn.lock": format!("<<<<<<< HEAD\n{YARN_CLASSIC}")}),
            "line 1 does not begin",
        ),
        (
            json!({"pnpm-lock.yaml": "lockfileVersion: 5.4"}),
            "pnpm-lock.yaml is not supported",
        ),
        (
            json!({"pnpm-lock.yaml": "[".repeat(100)}),
            "pnpm-lock.yaml cannot be read",
        ),
        (json!({"bun.lockb": "x"}), "bun.lockb is not supported"),
        (manifest(json!({"overrides": ["leaf"]})), "are a list"),
        (
            manifest(json!({"overrides": {"leaf": "1.1.0"}})),
            "leaf@1.1.0",
        ),
        (
            manifest(json!({"overrides": {"leaf": "9"}})),
            "override or resolution cannot be met, because no version of leaf",
        ),
        (
            manifest(json!({"overrides": {"leaf": "npm:other@1"}})),
            "package_denied",
        ),
        (
            manifest(json!({"overrides": {"leaf": "$leaf"}})),
            "overrides leaf with",
        ),
        (
            manifest(json!({"overrides": {"leaf": 1}})),
            "the override leaf is invalid",
        ),
        (
            manifest(json!({"resolutions": {"leaf": "patch:leaf@1#a.patch"}})),
            "project_unsupported",
        ),
        (
            manifest(json!({"resolutions": {"unused": "github:a/b"}})),
            "leaf@1.2.0",
        ),
        (
            manifest(json!({"pnpm": {"overrides": {"mid>leaf": "-"}}})),
            "Cannot find module 'leaf'",
        ),
        (
            manifest(json!({"pnpm": {"patchedDependencies": {"leaf@1.2.0": "p"}}})),
            "`patchedDependencies`",
        ),
        (
            manifest(json!({"patchedDependencies": {"leaf@1.0.0": "p"}})),
            "leaf@1.2.0",
        ),
        (
            json!({"package.json": patched, "patches/mid++leaf+1.2.0.patch": ""}),
            "in patches/ to leaf",
        ),
        (
            json!({".yarnrc.yml": extension}),
            "a@1.0.0 depends on absent",
        ),
        (
            json!({".npmrc": "registry=https://corp.invalid/"}),
            "names another registry for a",
        ),
        (
            json!({".npmrc": format!("registry = {}\n@corp:registry=https://corp.invalid/", registry.url)}),
            "leaf@1.2.0",
        ),
        (json!({".npmrc": "before=2020-01-01"}), "`before` in .npmrc"),
        (
            json!({".yarnrc": "registry \"https://corp.invalid\""}),
            ".yarnrc names another",
        ),
        (
            json!({"bunfig.toml": "[install]\nregistry = { url = 'https://corp.invalid' }"}),
            "bunfig.toml names another",
        ),
        (
            json!({"pnpm-workspace.yaml": "minimumReleaseAge: 1440"}),
            "`minimumReleaseAge`",
        ),
    ] {
        assert_gives(&node, json!({"code": LEAF, "files": files}), expected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_version_gets_a_second_copy_only_where_its_dependencies_differ() {
    let registry = shop().await;
    let node = start_node_with_registry(&registry, &[]).await;
    let both = "['b', 'a'].map(name => require(name).use('mid').use('leaf').id).join()";
    for (overrides, expected, count) in [
        (json!({"unused": "1"}), "leaf@1.2.0,leaf@1.2.0", 4),
        (json!({"a": {"leaf": "1.0.0"}}), "leaf@1.2.0,leaf@1.0.0", 7),
        (json!({"b": {"unused": "1"}}), "leaf@1.2.0,leaf@1.0.0", 7),
    ] {
        let files = manifest(json!({"overrides": overrides}));
        let request = json!({"code": both, "files": files, "session": "s"});
        assert_gives(&node, request, expected).await;
        let packages = locked_packages(&node, "s").await;
        assert_eq!(packages.as_array().map(Vec::len), Some(count), "{packages}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exec_sends_what_the_project_prescribes() {
    let registry = shop().await;
    let arguments = [
        "app/main.js",
        "--allow-packages",
        "a",
        "--npm-registry",
        &registry.url,
    ];
    for (file, said) in [
        (("app/yarn.lock", YARN_CLASSIC), "leaf@1.0.0"),
        (
            ("app/.npmrc", "registry=https://u:p@corp.invalid/"),
            "names another registry",
        ),
        (
            ("package.json", r#"{"workspaces": ["app"]}"#),
            "member of the workspace",
        ),
    ] {
        let directory = directory_with(&[
            ("app/package.json", r#"{"dependencies": {"a": "^1"}}"#),
            ("app/main.js", "require('a').use('mid').use('leaf').id"),
            file,
        ]);
        let ended = exec(&directory, &arguments).await;
        assert!(
            ended.out.contains(said) || ended.err.contains(said),
            "{ended:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_allowed_driver_is_installed_as_an_optional_peer() {
    let registry = Registry::start().await;
    registry.publish_plain("pg@1.0.0 pg@2.0.0 mysql2@1.0.0 faster@1.0.0");
    let optional = json!({"optional": true});
    let peers = json!({
        "peerDependencies": {"pg": "^1"},
        "peerDependenciesMeta": {"pg": optional, "mysql2": optional, "faster": optional},
    });
    let index = "try { require('faster') } catch {}
        module.exports = name => { try { return require(name).id } catch { throw Error(`Please install ${name} manually`) } }";
    registry.publish("orm@1.0.0", peers, &[("index.js", index)]);
    let flags = [
        "--allow-packages",
        "orm,pg,faster",
        "--npm-registry",
        &registry.url,
    ];
    let node = Node::start(&flags).await;
    assert_gives(&node, json!({"code": "require('orm')('pg')"}), "pg@1.0.0").await;
    for (name, remedy) in [
        ("mysql2", "add it to --allow-packages"),
        ("faster", "Import 'faster' first"),
    ] {
        let code = format!("require('orm')('{name}')");
        let (_, reply) = node.exec(json!({"code": code})).await;
        let hint = reply["error"]["hint"].as_str().unwrap_or_default();
        assert!(hint.contains(remedy), "{reply}");
    }
    let requests = registry.requests();
    assert!(
        requests.iter().all(|(path, _)| !path.contains("faster")),
        "{requests:?}"
    );
}
