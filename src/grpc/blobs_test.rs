//! Tests of blob replication while nodes join and leave. All nodes run in this process.

use std::time::{Duration, Instant};

use base::files::free_bytes;
use cluster::membership::ChangeError;
use cluster::node::{Cluster, DiskLevel, Options};
use cluster::proto::blobs_server::BlobsServer;
use common::config::{BlobCopies, ScrubConfig};
use storage::LocalBlobs;
use stored_data::blobs::{BlobOptions, Blobs, GRACE};
use tonic::service::Routes;

use super::blobs::BlobsService;

const TEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Long enough that a test which depends on the periodic blob check times out.
const CHECK_PERIOD: Duration = Duration::from_secs(3600);

struct Node {
    cluster: Cluster,
    directory: tempfile::TempDir,
}

impl Node {
    async fn start(first: Option<&Self>, disk_free_min: u64) -> Self {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let address = |node: &Self| {
            node.cluster
                .local_address()
                .expect("the node is listening")
                .to_string()
        };
        let options = Options {
            listen: Some(([127, 0, 0, 1], 0).into()),
            join: first.map(address).into_iter().collect(),
            disk_free_min,
            ..Options::single(directory.path().to_owned())
        };
        let cluster = Cluster::start(options).await.expect("start the node");
        Self { cluster, directory }
    }

    fn blobs(&self) -> Blobs {
        let local = LocalBlobs::open(&self.directory.path().join("blobs"))
            .expect("open the blob directory");
        let options = BlobOptions {
            check_period: CHECK_PERIOD,
            copies: BlobCopies::Majority,
            scrub: ScrubConfig::default(),
            extra_copy_free_bytes_min: 0,
        };
        Blobs::on_nodes(local, self.cluster.clone(), options)
    }

    fn serve(&self, blobs: &Blobs) {
        let service = BlobsServer::new(BlobsService::new(blobs.clone()));
        self.cluster.serve(Routes::new(service));
    }

    fn id(&self) -> u64 {
        self.cluster.node().expect("the node is a member")
    }

    fn voters(&self) -> usize {
        let members = self.cluster.status().members;
        members.iter().filter(|member| member.voter).count()
    }
}

/// Adds a voter and returns its blob service.
async fn join(nodes: &mut Vec<Node>, disk_free_min: u64, deadline: Instant) -> Blobs {
    let node = Node::start(nodes.first(), disk_free_min).await;
    let blobs = node.blobs();
    node.serve(&blobs);
    while node.voters() < nodes.len() + 1 {
        assert!(Instant::now() < deadline, "the node did not become a voter");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    nodes.push(node);
    blobs
}

/// Removes a node as an operator would, retrying on every node until the leader accepts. Returns whether the removal
/// had to wait for the node's blobs to be copied.
async fn remove(nodes: &[Node], gone: u64) -> bool {
    let (deadline, mut stayed) = (Instant::now() + TEST_TIMEOUT, false);
    loop {
        for node in nodes {
            match node.cluster.members().remove(gone, false, deadline).await {
                Ok(()) => return stayed,
                Err(ChangeError::CopiesNeeded { .. }) => stayed = true,
                Err(error) => println!("not yet: {error}"),
            }
        }
        assert!(
            Instant::now() < deadline,
            "node {gone} was not removed in time"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_nodes_preserves_last_blob_copies() {
    let deadline = Instant::now() + TEST_TIMEOUT;
    let first = Node::start(None, 0).await;
    first.cluster.serve(Routes::default());
    first
        .cluster
        .member(deadline)
        .await
        .expect("the first node forms a cluster");
    // No repair runs while the other nodes join, so the blob ends up two copies short of a majority of four.
    let id = first.blobs().put(b"bytes".to_vec(), deadline).await;
    let id = id.expect("one node is a majority of one");
    let (mut nodes, mut blobs) = (vec![first], Vec::new());
    for _ in 2..=4 {
        blobs.push(join(&mut nodes, 0, deadline).await);
    }
    blobs.insert(0, nodes[0].blobs());
    let too_few = async |blobs: &Blobs| blobs.status().await.expect("read the blob status").too_few;
    assert_eq!(too_few(&blobs[0]).await, 1);
    // A node that has just joined may not count as alive yet. It gets its copy in the next round.
    while too_few(&blobs[0]).await > 0 {
        assert!(
            Instant::now() < deadline,
            "the blob is still under-replicated"
        );
        blobs[0]
            .run_maintenance(GRACE)
            .await
            .expect("there is a leader");
    }

    // Remove the nodes one at a time. Each removal loses that node's copies.
    let mut stayed = false;
    while nodes.len() > 1 {
        let gone = nodes[0].id();
        stayed |= remove(&nodes, gone).await;
        nodes.remove(0).cluster.shutdown().await;
        blobs.remove(0);
    }
    assert!(stayed, "no removal had to wait for a blob to be copied");
    let bytes = blobs[0].get(id).await.expect("the last node has the blob");
    assert_eq!(&bytes[..], b"bytes");
    nodes[0].cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_nodes_store_blobs_when_disk_is_low() {
    let deadline = Instant::now() + TEST_TIMEOUT;
    let first = Node::start(None, 0).await;
    first.serve(&first.blobs());
    let member = first.cluster.member(deadline).await;
    member.expect("the first node forms a cluster");
    let mut nodes = vec![first];
    join(&mut nodes, 0, deadline).await;
    let free = free_bytes(nodes[0].directory.path()).expect("read the free disk space");
    let low = join(&mut nodes, free * 2, deadline).await;
    assert_eq!(nodes[2].cluster.disk_level(), DiskLevel::Low);
    let id = low.put(b"bytes".to_vec(), deadline).await;
    let id = id.expect("two of three nodes have free space");
    assert_eq!(low.get_here(id).await.expect("read the local store"), None);
    // The node must catch up to learn which nodes hold the blob.
    let current = nodes[2].cluster.linearizable(deadline).await;
    current.expect("there is a leader");
    let bytes = low.get(id).await.expect("the other nodes have the blob");
    assert_eq!(&bytes[..], b"bytes");
    for node in nodes {
        node.cluster.shutdown().await;
    }
}
