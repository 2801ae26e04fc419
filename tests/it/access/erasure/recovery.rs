//! Erasure on one node after a restore from a backup, and on a low disk.

use serde_json::json;

use super::writer::CanaryWriter;
use super::{FLAGS, erase, erase_ok, search_nodes};
use crate::access::member_of;
use crate::access::person::Person;
use crate::cluster::disk::mount_tmpfs;
use crate::cluster::fleet::Fleet;
use crate::support::{program, run, wait_until};

/// One node with the data of `ada`, who is erased, and of `bob`.
struct Fixture {
    fleet: Fleet,
    ada: CanaryWriter,
    bob: Person,
}

impl Fixture {
    /// Stores rows and blobs without running code, so that a backup need not wait for the engine's large blob.
    async fn start() -> Self {
        let mut fleet = Fleet::new();
        fleet.add("n1", FLAGS);
        fleet.start_all().await;
        let mut ada = CanaryWriter::new("ada", &member_of(&fleet, &["ada"]).await);
        let bob = member_of(&fleet, &["bob"]).await;
        let input = format!("<blob>{}", " ".repeat(540_000));
        let task = json!({"code": "1", "input": input, "delay_ms": 3_600_000});
        for writer in [&mut ada, &mut CanaryWriter::new("bob", &bob)] {
            writer
                .send("PUT /api/tags/tag", json!({"value": "<tag>"}))
                .await;
            writer.send("POST /api/tasks", task.clone()).await;
        }
        Self { fleet, ada, bob }
    }

    async fn assert_erases(&self, index: usize) {
        let node = &self.fleet.members[index];
        self.ada.assert_stored(&search_nodes([node]));
        let report = erase_ok(node, "owner ada --yes").await;
        assert_eq!(report["phase"], "done", "{report}");
        assert!(report["erased"]["blobs"].as_u64() > Some(0), "{report}");
        let findings = search_nodes([node]);
        findings.assert_clean("ada");
        findings.assert_has("bob", &["blob"]);
        self.bob.moved_to(node.url("")).get("/api/tags/tag").await;
    }
}

/// The backup contains its own pin, which must not delay the erasure.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erases_after_a_restore() {
    let mut fixture = Fixture::start().await;
    let fleet = &mut fixture.fleet;
    let backup = fleet.path("cluster.backup");
    fleet.admin_ok(&["backup", "save", &backup]).await;
    fleet.kill(0);

    let restored = fleet.add("restored", FLAGS);
    let mut command = program();
    command.args(["admin", "backup", "restore", "--node-id=restored", &backup]);
    let output = run(command.arg(&fleet.members[restored].directory)).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    fleet.start(restored).await;

    // The confirmation prints the same text.
    let plan = fleet
        .admin_ok(&["erase", "owner", "ada", "--dry-run"])
        .await;
    assert!(plan.contains("archives of earlier clusters"), "{plan}");
    fixture.assert_erases(restored).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erases_on_a_low_disk() {
    let mut fixture = Fixture::start().await;
    let session = json!({"session": "s", "code": "var text = '<code>'"});
    fixture.ada.send("POST /api/exec", session).await;
    let fleet = &mut fixture.fleet;
    fleet.kill(0);
    let free_bytes = base::files::free_bytes(&fleet.members[0].directory);
    let free_mb = free_bytes.expect("the free space") >> 20;
    // The node releases its reserve at startup, so the disk stays low, and not full, whatever other tests write.
    fleet.add_flags(&["--disk-free-min-mb", &(16 * free_mb).to_string()]);
    fleet.start(0).await;
    let refusal = fixture
        .bob
        .refused("PUT /api/tags/new", json!({"value": 1}))
        .await;
    assert_eq!(refusal.0, 507);

    fixture.assert_erases(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erasure_that_fails_holds_up_no_other() {
    let mut fleet = Fleet::new();
    fleet.add("n1", FLAGS);
    fleet.start(0).await;
    let node = &fleet.members[0];
    // This is the private directory of an MCP server of `ada`. A mount point cannot be deleted.
    let private = node
        .directory
        .join("mcp-servers/757701026b7abc73b9c2e508d9f5d0f9");
    let Some(unmount) = mount_tmpfs(&private.join("memory")) else {
        return;
    };
    std::fs::write(
        private.join("user.json"),
        r#"{"owner":"ada","session":null}"#,
    )
    .unwrap();
    let started = erase(node, "owner ada --deleted --yes --no-wait").await;
    assert_eq!(started.code, Some(0), "{}", started.err);
    wait_until("the failure", async || {
        node.log().contains("an erasure cannot proceed")
    })
    .await;

    let other = erase(node, "owner bob --deleted --yes").await;
    assert_eq!(other.code, Some(0), "{}", other.err);
    assert!(private.exists());
    drop(unmount);
    wait_until("the first erasure", async || !private.exists()).await;
}
