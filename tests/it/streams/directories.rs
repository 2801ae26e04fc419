//! Which data directory a process uses when none is named.

use std::fs;
use std::os::unix::fs::symlink;

use rustix::process::Signal;
use serde_json::json;

use super::{Client, User};
use crate::support::s3_server::{BUCKET, S3Server};
use crate::support::{Node, run};

const READ: &str = "globalThis.note ?? 'none'";

impl User {
    /// A client without flags, as an editor starts it in a project.
    async fn client_in(&self, project: &str) -> Client {
        let directory = self.0.path().join(project);
        fs::create_dir_all(&directory).expect("a directory");
        let mut command = self.with_default_directory();
        command.current_dir(directory);
        Client::start(command).await
    }

    async fn server(&self) -> Node {
        let mut command = self.with_default_directory();
        command.args(["--http-port", "0"]);
        Node::spawn(command, 1).await
    }

    /// The error output of a server that must not start.
    async fn refusal_of_server(&self) -> String {
        let ended = run(self.with_default_directory().args(["--http-port", "0"])).await;
        let has_remedy =
            ended.err.contains("--directory-path") && ended.err.contains("--stateless");
        assert!(ended.code != Some(0) && has_remedy, "{ended:?}");
        assert_eq!(ended.out, "");
        ended.err
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn projects_share_nothing_unless_they_are_told_to() {
    let user = User::new();
    let mut shop = user.client_in("a/shop").await;
    shop.run("globalThis.note = 'of the shop'", "main").await;
    assert!(!shop.instructions.contains("--directory-path"));
    for other in ["b/shop", "a/shop/web"] {
        assert_eq!(user.client_in(other).await.run(READ, "main").await, "none");
    }
    symlink("a/shop", user.0.path().join("link")).expect("a link");
    let mut same = user.client_in("link").await;
    assert_eq!(same.run(READ, "main").await, "of the shop");
    same.disconnect().await;
    shop.disconnect().await;

    // Releases up to 0.7.0 stored the sessions of all clients where an HTTP server stores its own.
    let node = user.server().await;
    node.exec_ok(json!({"code": "globalThis.note = 'common'", "session": "main"}))
        .await;
    let mut shop = user.client_in("a/shop").await;
    assert_eq!(shop.run(READ, "main").await, "of the shop");
    let remedy = format!("`--directory-path {}`", user.data().display());
    assert!(shop.instructions.contains(&remedy), "{}", shop.instructions);
    assert!(shop.log.text().contains(&remedy), "{}", shop.log.text());
    assert_eq!(user.client().await.run(READ, "main").await, "common");
}

#[tokio::test(flavor = "multi_thread")]
async fn projects_share_a_directory_only_if_they_name_the_same_bucket() {
    let user = User::new();
    let s3 = S3Server::start(&user.0.path().join("objects")).await;
    let client = async |project: &str, prefix: &str| {
        let directory = user.0.path().join(project);
        fs::create_dir_all(&directory).expect("a directory");
        let mut command = user.with_default_directory();
        command.current_dir(directory).envs(s3.environment());
        command.args(["--s3-bucket", BUCKET, "--s3-prefix", prefix]);
        Client::start(command).await
    };
    // A client in `/` uses the default directory itself, as all clients did up to 0.7.0.
    let mut earlier = client("/", "common").await;
    earlier.run("globalThis.note = 'common'", "main").await;
    assert_eq!(
        client("blog", "common").await.run(READ, "main").await,
        "common"
    );

    let mut shop = user.client_in("shop").await;
    shop.run("globalThis.note = 'of the shop'", "main").await;
    shop.disconnect().await;
    let mut shop = client("shop", "shop").await;
    assert_eq!(shop.run(READ, "main").await, "of the shop");
    assert_eq!(
        client("web", "shop").await.run(READ, "main").await,
        "of the shop"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn data_in_the_temporary_directory_stays_there() {
    let user = User::new();
    let volume = user.0.path().join("mcp-v8-heaps");
    fs::create_dir(&volume).expect("a directory");
    // A container's process starts in `/`.
    let mut in_container = user.client_in("/").await;
    in_container.run("globalThis.note = 'kept'", "main").await;
    assert!(volume.join("node.json").exists());
    let mut shop = user.client_in("shop").await;
    assert_eq!(shop.run(READ, "main").await, "none");
    let place = format!("stored in {}/", volume.display());
    assert!(shop.instructions.contains(&place), "{}", shop.instructions);
    in_container.disconnect().await;
    assert_eq!(user.client_in("/").await.run(READ, "main").await, "kept");
    assert!(!user.data().exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_a_directory_does_not_start() {
    let user = User::new();
    let node = user.server().await;
    let message = user.refusal_of_server().await;
    let holder = format!("in use by process {}", node.pid());
    assert!(message.contains(&holder), "{message}");
    node.signal(Signal::TERM);
    node.wait_for_exit().await;

    // The lock cannot be opened, and an empty directory must not take the place of the data.
    let lock = user.data().join("mcp.lock");
    fs::remove_file(&lock).expect("the lock file exists");
    fs::create_dir(&lock).expect("a directory");
    let message = user.refusal_of_server().await;
    assert!(message.contains("mcp.lock"), "{message}");
    assert!(!user.0.path().join("mcp-v8-heaps").exists());

    // Neither location can be a directory.
    let other = User::new();
    for name in ["mcp-v8", "mcp-v8-heaps"] {
        fs::write(other.0.path().join(name), "").expect("a file");
    }
    other.refusal_of_server().await;
    let ended = run(&mut other.with_default_directory()).await;
    assert!(
        ended.code != Some(0) && ended.err.contains("--directory-path"),
        "{ended:?}"
    );
}
