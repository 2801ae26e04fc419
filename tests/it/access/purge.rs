//! Tests of purging deleted data.

use std::path::{Path, PathBuf};

use reqwest::Response;
use serde_json::{Value, json};

use super::person::Person;
use super::{AuthNode, audit, member_of};
use crate::cluster::fleet::Fleet;
use crate::support::{program, run, wait_until};

/// One such file fits a quota of 1 MiB, and two do not.
pub(super) const FILE_BYTES: usize = 540_000;
const CLUSTER_FLAGS: &[&str] = &[
    "--auth=keys",
    "--quota-stored-mb=1",
    "--election-ms-min=1000",
    "--election-ms-max=4000",
    "--node-lease-secs=300",
];
const PURGE: &str = "POST /api/purge";

/// The blobs on a node's disk that hold about [`FILE_BYTES`].
pub(super) struct BlobFiles(PathBuf);

impl BlobFiles {
    pub fn of(data_directory: &Path) -> Self {
        Self(data_directory.join("blobs"))
    }

    pub fn count(&self) -> usize {
        let shards = std::fs::read_dir(&self.0)
            .expect("the blob directory")
            .flatten();
        let files = shards
            .flat_map(|shard| std::fs::read_dir(shard.path()))
            .flatten()
            .flatten();
        let sizes = files
            .flat_map(|file| file.metadata())
            .map(|file| file.len() as usize);
        sizes
            .filter(|size| size.abs_diff(FILE_BYTES) < 2000)
            .count()
    }
}

/// Returns data that neither compression nor deduplication shrinks.
pub(super) fn random_bytes() -> Vec<u8> {
    let mut bytes = vec![0; FILE_BYTES];
    getrandom::fill(&mut bytes).expect("random bytes");
    bytes
}

pub(super) async fn upload(person: &Person, session: &str, bytes: Vec<u8>) -> Response {
    let request = person.request(&format!("PUT /api/sessions/{session}/files/data"));
    request.body(bytes).send().await.expect("a response")
}

pub(super) async fn download(person: &Person, path: &str) -> Vec<u8> {
    let response = person
        .request(&format!("GET /api/sessions/{path}"))
        .send()
        .await
        .expect("a response");
    assert_eq!(response.status(), 200);
    response.bytes().await.expect("a body").to_vec()
}

async fn delete(person: &Person, session: &str) {
    person
        .succeeds(&format!("DELETE /api/sessions/{session}"), Value::Null)
        .await;
}

async fn fork(person: &Person, name: &str, heap: &Value) -> u16 {
    person
        .ask("POST /api/sessions", json!({"name": name, "heap": heap}))
        .await
        .0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frees_the_quota_and_every_disk() {
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.add_flags(CLUSTER_FLAGS);
    fleet.start_all().await;
    let follower = fleet.members[fleet.follower().await].url("");
    let alice = member_of(&fleet, &["alice"]).await.moved_to(follower);
    let bob = member_of(&fleet, &["bob"]).await;
    let wait_for_files = async |count: usize| {
        for member in &fleet.members {
            let files = BlobFiles::of(&member.directory);
            wait_until(&format!("{count} files on {}", member.name), async || {
                files.count() == count
            })
            .await;
        }
    };
    let shared = random_bytes();
    assert!(
        upload(&bob, "s", shared.clone())
            .await
            .status()
            .is_success()
    );
    for (contents, files) in [(shared.clone(), 1), (random_bytes(), 2)] {
        assert!(upload(&alice, "s", contents).await.status().is_success());
        wait_for_files(files).await;
        delete(&alice, "s").await;
        let refusal = upload(&alice, "s", random_bytes())
            .await
            .text()
            .await
            .unwrap();
        assert!(refusal.contains(PURGE), "{refusal}");
        let report = alice.succeeds(PURGE, json!({"session": "s"})).await;
        assert!(
            report["freed_bytes"].as_u64() > Some(FILE_BYTES as u64),
            "{report}"
        );
        // A blob survives a purge while another write on its node may cover it.
        let first = BlobFiles::of(&fleet.members[0].directory);
        wait_until("the blobs to be discarded", async || {
            assert_eq!(
                alice.succeeds(PURGE, json!({"all": true})).await["heaps"],
                0
            );
            first.count() == 1
        })
        .await;
        wait_for_files(1).await;
    }
    assert!(download(&bob, "s/files/data").await == shared);
    fleet.assert_same_state().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spares_what_is_in_use_and_every_other_undo() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let server = AuthNode::start(&["--audit-log", log.path().to_str().unwrap()]).await;
    let alice = server.person("alice", &[]).await;
    let bob = server.person("bob", &[]).await;
    let root = server.person("root", &["--role", "admin"]).await;
    let commit = async |person: &Person, session: &str| {
        person
            .runs(session, &format!("var name = '{session}'"))
            .await["heap"]
            .clone()
    };

    let bobs = commit(&bob, "s").await;
    delete(&bob, "s").await;
    let transferred = commit(&alice, "gift").await;
    root.for_owner("alice")
        .succeeds("POST /api/sessions/gift/chown", json!({"owner": "bob"}))
        .await;
    delete(&bob, "gift").await;
    let parent = commit(&alice, "parent").await;
    assert_eq!(fork(&alice, "s", &parent).await, 201);
    commit(&alice, "s").await;
    let purged = commit(&alice, "s").await;
    for body in [
        json!({}),
        json!({"session": "s"}),
        json!({"session": "x", "all": true}),
        json!({"session": ""}),
    ] {
        assert_eq!(alice.refused(PURGE, body).await.0, 400);
    }
    delete(&alice, "parent").await;
    delete(&alice, "s").await;

    let mut command = program();
    command
        .args(["session", "--url", &server.node.url(""), "purge", "s"])
        .env("MCP_V8_TOKEN", alice.credential());
    let output = run(&mut command).await;
    assert!(output.out.contains("heaps purged: 2"), "{output:?}");
    assert_eq!(fork(&alice, "undone", &purged).await, 404);
    assert_eq!(fork(&alice, "live", &parent).await, 201);
    audit::wait_for_lines(log.path(), 1, |line| {
        line["action"] == "purge"
            && line["target"]["change"] == "deleted"
            && line["target"]["session"] == "s"
            && line["status"] == 200
    })
    .await;

    commit(&alice, "live").await;
    alice
        .succeeds("POST /api/sessions/live/reset", json!({"heap": parent}))
        .await;
    alice
        .succeeds(
            "POST /api/exec",
            json!({"code": "name = 'branch'", "heap": parent}),
        )
        .await;
    for name in ["live", "deleted"] {
        alice
            .succeeds(
                &format!("PUT /api/templates/{name}"),
                json!({"code": format!("var name = '{name}'")}),
            )
            .await;
    }
    alice
        .succeeds("DELETE /api/templates/deleted", Value::Null)
        .await;
    let report = alice.succeeds(PURGE, json!({"all": true})).await;
    assert!(
        report["heaps"] == 1 && report["retained_heaps"] == 1,
        "{report}"
    );
    let report = alice
        .succeeds(PURGE, json!({"all": true, "unreferenced": true}))
        .await;
    assert_eq!(report["heaps"], 2, "the branch and the discarded run");

    assert_eq!(alice.runs("live", "name").await["result"], "parent");
    let reply = alice
        .succeeds(
            "POST /api/exec",
            json!({"code": "name", "template": "live"}),
        )
        .await;
    assert_eq!(reply["result"], "live");
    assert_eq!(fork(&bob, "s", &bobs).await, 201);
    assert_eq!(
        bob.get("/api/sessions/gift/reflog").await["left"][0]["heap"],
        transferred
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_owner_can_undo_until_the_purge() {
    let server = AuthNode::start(&[]).await;
    let alice = server.person("alice", &[]).await;
    let bob = server.person("bob", &[]).await;
    let eve = server.person("eve", &[]).await;
    let root = server.person("root", &["--role", "admin"]).await;
    let first = alice.runs("s", "var n = 1").await["heap"].clone();
    let second = alice.runs("s", "++n").await["heap"].clone();
    // This fork retains the heaps, so a 404 below means that access is denied.
    assert_eq!(fork(&alice, "copy", &second).await, 201);
    root.for_owner("alice")
        .succeeds("POST /api/sessions/s/chown", json!({"owner": "bob"}))
        .await;

    for heap in [&first, &second] {
        bob.succeeds("POST /api/sessions/s/reset", json!({"heap": heap}))
            .await;
    }
    delete(&bob, "s").await;
    assert_eq!(fork(&eve, "s", &second).await, 404);
    assert_eq!(fork(&bob, "s", &second).await, 201);
    assert_eq!(bob.runs("s", "n").await["result"], 2);

    delete(&bob, "s").await;
    bob.succeeds(PURGE, json!({"all": true})).await;
    assert_eq!(fork(&bob, "s", &second).await, 404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spares_an_unnamed_branch_but_not_an_import() {
    let server = AuthNode::start(&[]).await;
    let alice = server.person("alice", &[]).await;
    let base = alice.runs("base", "var n = 1").await;
    let branch = alice
        .succeeds(
            "POST /api/exec",
            json!({"code": "++n", "heap": base["heap"]}),
        )
        .await;
    assert_eq!(fork(&alice, "scratch", &branch["heap"]).await, 201);
    alice.runs("scratch", "++n").await;
    let export = download(&alice, "scratch/export").await;
    delete(&alice, "scratch").await;
    assert_eq!(
        alice.succeeds(PURGE, json!({"session": "scratch"})).await["heaps"],
        1
    );
    assert_eq!(
        alice.succeeds(PURGE, json!({"all": true})).await["heaps"],
        0
    );
    assert_eq!(fork(&alice, "again", &branch["heap"]).await, 201);

    let bob = server.person("bob", &[]).await;
    let import = bob
        .request("POST /api/sessions/copy/import")
        .header("content-type", "application/octet-stream");
    assert!(
        import
            .body(export)
            .send()
            .await
            .unwrap()
            .status()
            .is_success()
    );
    delete(&bob, "copy").await;
    assert_eq!(
        bob.succeeds(PURGE, json!({"session": "copy"})).await["heaps"],
        1,
        "the first two heaps are still Alice's"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_over_the_quota_stores_nothing() {
    let source = AuthNode::start(&[]).await;
    let author = source.person("author", &[]).await;
    assert!(
        upload(&author, "s", random_bytes())
            .await
            .status()
            .is_success()
    );
    let export = download(&author, "s/export").await;
    let server = AuthNode::start(&["--quota-stored-mb=1"]).await;
    let alice = server.person("alice", &[]).await;
    assert!(
        upload(&alice, "s", random_bytes())
            .await
            .status()
            .is_success()
    );
    let request = alice
        .request("POST /api/sessions/copy/import")
        .header("content-type", "application/octet-stream");
    super::quotas::assert_over_quota(request.body(export).send().await.unwrap(), "stored-mb").await;
    assert_eq!(BlobFiles::of(server.directory.path()).count(), 1);
}
