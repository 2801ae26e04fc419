//! End-to-end tests of access control: keys, tokens, owners, quotas and the audit log.
//!
//! `routes`, `tools` and `calls` hold the access tables, which list every operation and who may perform it.

mod agent_quotas;
mod agents;
mod approvals;
mod audit;
mod calls;
mod engine_drill;
mod erasure;
mod fairness;
mod forwards;
mod guards;
mod https;
mod idempotency;
mod keys;
mod names;
mod oauth;
pub mod person;
mod purge;
mod quotas;
pub mod released;
mod revocation;
mod routes;
mod session_search;
mod strangers;
mod strict_audit;
mod table;
mod templates;
mod tokens;
mod tools;

use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

use self::person::Person;
use crate::cluster::fleet::Fleet;
use crate::support::{Node, program, run, wait_until};

/// A node that requires authentication, with a data directory that outlives it.
struct AuthNode {
    node: Node,
    directory: TempDir,
}

impl AuthNode {
    /// Starts a node that accepts keys.
    async fn start(flags: &[&str]) -> Self {
        let directory = tempfile::tempdir().expect("a directory for temporary files");
        Self::start_in(directory, flags).await
    }

    /// Starts a node that accepts keys, in an existing data directory.
    async fn start_in(directory: TempDir, flags: &[&str]) -> Self {
        let mut command = program();
        command.args(["--auth", "keys"]).args(flags);
        Self::spawn(directory, command).await
    }

    /// Starts a node with this command, on a free port.
    async fn spawn(directory: TempDir, mut command: Command) -> Self {
        command.args(["--http-port", "0", "--directory-path"]);
        command.arg(directory.path());
        let node = Node::spawn(command, 1).await;
        Self { node, directory }
    }

    /// Stops the node cleanly, and returns its directory and its log.
    async fn stop(self) -> (TempDir, String) {
        self.node.signal(rustix::process::Signal::TERM);
        let (code, log) = self.node.wait_for_exit().await;
        assert_eq!(code, Some(0), "{log}");
        (self.directory, log)
    }

    /// Returns a client with a new key, created with these additional arguments.
    async fn person(&self, name: &str, arguments: &[&str]) -> Person {
        let key = key_of(self.directory.path(), &[&[name][..], arguments].concat()).await;
        self.anonymous().with(&key)
    }

    /// Returns a client without credentials.
    fn anonymous(&self) -> Person {
        Person::at(self.node.url(""))
    }
}

/// Creates a key as an operator with access to the node's data directory.
async fn key_of(directory: &Path, arguments: &[&str]) -> String {
    let directory = directory.to_str().expect("text");
    make_key(&["--directory-path", directory], arguments).await
}

/// Creates a key, connecting with the flags in `place`. The key is the command's only output.
async fn make_key(place: &[&str], arguments: &[&str]) -> String {
    let made = run(program()
        .arg("key")
        .args(place)
        .arg("create")
        .args(arguments))
    .await;
    assert_eq!(made.code, Some(0), "{arguments:?}: {}", made.err);
    let key = made.out.strip_suffix('\n').expect("a line");
    assert!(
        key.starts_with("mcpv8_") && !key.contains(['\n', ' ']),
        "{made:?}"
    );
    key.to_owned()
}

/// Starts three nodes that require authentication.
async fn auth_fleet() -> Fleet {
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        member.flags.extend(["--auth", "keys"].map(str::to_owned));
    }
    fleet.start_all().await;
    fleet
}

/// Returns a client of the first node, with a key that all nodes have received.
pub async fn member_of(fleet: &Fleet, arguments: &[&str]) -> Person {
    let endpoint = fleet.members[0].endpoint();
    let key = make_key(&["--endpoints", &endpoint], arguments).await;
    let person = Person::at(fleet.members[0].url("")).with(&key);
    for member in &fleet.members {
        let there = person.moved_to(member.url(""));
        wait_until("a node to know the key", async || {
            there.ask("GET /api/me", Value::Null).await.0 == 200
        })
        .await;
    }
    person
}
