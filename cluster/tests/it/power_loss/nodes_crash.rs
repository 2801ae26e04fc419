//! Power-loss test of a three-node cluster whose nodes all crash at once. After a restart, every acknowledged write
//! must be present and all nodes must have the same state.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::cluster_settings::Peer;
use base::names::{Name, Writer};
use cluster::node::{Cluster, Options};
use cluster::proto::command::Kind;
use cluster::proto::{NodeRecord, PutTag, reply::Outcome};
use futures::future::{join_all, try_join_all};
use tokio::runtime::Runtime;
use tonic::service::Routes;

use super::histories;
use super::machine::VictimContext;
use super::trial::{Subject, assert_fails_without_fdatasync, assert_survives};

pub const VICTIM: &str = "nodes";
const NODES: u8 = 3;
const PORT: u16 = 7000;
/// Number of writes through each node per run.
const WRITES: u64 = 100;
/// A generous timeout for forming a cluster or electing a leader.
const TIMEOUT: Duration = Duration::from_secs(30);

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("build the runtime")
}

/// Returns the middle two octets of a loopback subnet that is specific to this machine and shared by all of its runs.
fn network(desk: &Path) -> io::Result<[u8; 2]> {
    let path = desk.join("network");
    if !path.exists() {
        let process = std::process::id();
        fs::write(
            &path,
            [1 + (process / 250 % 250) as u8, (process % 250) as u8],
        )?;
    }
    let bytes = fs::read(&path)?;
    bytes
        .try_into()
        .map_err(|_| io::ErrorKind::InvalidData.into())
}

/// Starts all nodes on a disk, and waits until each is a member.
async fn start(disk: &Path, [a, b]: [u8; 2]) -> Result<Vec<Cluster>, String> {
    let address = |node: u8| SocketAddr::from(([127, a, b, node], PORT));
    let name = |node: u8| format!("n{node}").parse().expect("the node name is valid");
    let peers: Vec<_> = (1..=NODES)
        .map(|node| Peer {
            name: name(node),
            address: address(node).to_string(),
        })
        .collect();
    let nodes = (1..=NODES).map(|node| {
        let options = Options {
            name: Some(name(node)),
            listen: Some(address(node)),
            peers: peers.clone(),
            disk_free_min: 0,
            // Use small limits to force snapshots and segment rollovers.
            snapshot_log_bytes: 8 << 10,
            log_segment_bytes: 64 << 10,
            ..Options::single(disk.join(format!("n{node}")))
        };
        async move {
            let cluster = Cluster::start(options)
                .await
                .map_err(|error| format!("node {node} failed to start: {error:?}"))?;
            cluster.serve(Routes::default());
            Ok::<_, String>(cluster)
        }
    });
    let nodes = try_join_all(nodes).await?;
    let ready = try_join_all(nodes.iter().map(ready));
    match tokio::time::timeout(TIMEOUT, ready).await {
        Ok(ready) => ready.map(|_| nodes),
        Err(_) => {
            let phases: Vec<_> = nodes
                .iter()
                .map(|node| node.phase().borrow().clone())
                .collect();
            Err(format!("not all nodes became ready: {phases:?}"))
        }
    }
}

/// Waits until a node can write: it is a member, and the cluster has recorded its current incarnation.
async fn ready(node: &Cluster) -> Result<(), String> {
    let member = node.member(Instant::now() + TIMEOUT).await;
    let member = member.ok_or_else(|| format!("{:?} did not become a member", node.name()))?;
    let knows = |known: &Arc<BTreeMap<u64, _>>| -> bool {
        let record: Option<&NodeRecord> = known.get(&member);
        record.is_some_and(|record| record.incarnation == node.incarnation())
    };
    let mut known = node.state().watch_nodes();
    let known = known.wait_for(knows).await;
    known.map(drop).map_err(|error| error.to_string())
}

/// Writes tags through all nodes, and records which writes were sent and acknowledged.
pub fn run_victim(inside: &VictimContext) -> io::Result<()> {
    runtime().block_on(work(inside))
}

async fn work(inside: &VictimContext) -> io::Result<()> {
    let story = File::options()
        .create(true)
        .append(true)
        .open(inside.desk.join("story"))?;
    let nodes = start(&inside.disk, network(&inside.desk)?)
        .await
        .map_err(io::Error::other)?;
    let story = Arc::new(story);
    let writers = nodes.iter().enumerate().map(|(writer, node)| {
        let story = Arc::clone(&story);
        async move {
            for number in 0..WRITES {
                // Names are reused, but every value is unique.
                let name = format!("{writer}-{}", number % 40);
                let value = format!("\"{:x}-{number}\"", inside.seed);
                append_line(&story, &format!("sent {name} {value}"))?;
                let put = Kind::PutTag(PutTag {
                    name: name.clone(),
                    value: value.clone().into_bytes(),
                    ..PutTag::default()
                });
                let committed = node
                    .propose(put, Writer::default(), Instant::now() + TIMEOUT)
                    .await;
                let committed = committed.map_err(io::Error::other)?;
                match committed.reply.outcome {
                    Some(Outcome::TagWritten(_)) => {
                        append_line(&story, &format!("done {name} {value}"))?
                    }
                    other => return Err(io::Error::other(format!("{other:?}"))),
                }
            }
            Ok(())
        }
    });
    tokio::try_join!(
        try_join_all(writers),
        Box::pin(histories::write(&nodes[0], &inside.desk))
    )?;
    join_all(nodes.iter().map(Cluster::shutdown)).await;
    Ok(())
}

/// Writes a line with a single system call, because several tasks write and the process may be killed at any time.
fn append_line(mut story: &File, line: &str) -> io::Result<()> {
    story.write_all(format!("{line}\n").as_bytes())
}

/// Returns the permitted values of each tag: the last acknowledged value, or any value sent after it.
fn allowed(story: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut allowed = BTreeMap::<_, Vec<_>>::new();
    for line in story.lines() {
        let mut words = line.splitn(3, ' ');
        let mut word = || words.next().expect("each line has three words");
        let (event, name, value) = (word(), word(), word());
        let values = allowed.entry(name).or_insert_with(|| vec![""]);
        match event {
            "done" => *values = vec![value],
            _ => values.push(value),
        }
    }
    allowed
}

struct Nodes;

impl Subject for Nodes {
    const VICTIM: &'static str = VICTIM;
    const CRASH_AT_MAX: u64 = 1_500;
    type Known = ();

    fn check((): &mut (), disk: &Path, desk: &Path) -> Result<(), String> {
        let story = super::progress::recover(&desk.join("story"));
        let network = network(desk).map_err(|error| error.to_string())?;
        runtime().block_on(async {
            let nodes = start(disk, network).await?;
            let deadline = Instant::now() + TIMEOUT;
            for node in &nodes {
                let state = node.linearizable(deadline).await;
                let state =
                    state.map_err(|error| format!("cannot read from {:?}: {error:?}", node.name()))?;
                let checked = histories::check(state, desk).await;
                checked.map_err(|error| error.to_string())?;
                for (name, allowed) in allowed(&story) {
                    let tag = state
                        .tag(&Name::from_stored(name))
                        .await
                        .map_err(|error| format!("{error:?}"))?;
                    let value = tag.map(|tag| String::from_utf8_lossy(&tag.value).into_owned());
                    let value = value.unwrap_or_default();
                    if !allowed.contains(&value.as_str()) {
                        return Err(format!(
                            "{:?} has value {value:?} for tag {name}, expected one of {allowed:?}: {:?}",
                            node.name(),
                            nodes.iter().map(Cluster::status).collect::<Vec<_>>()
                        ));
                    }
                }
            }
            let index = nodes
                .iter()
                .filter_map(|node| node.state().applied())
                .map(|last| last.index)
                .min();
            let index = index.ok_or("no entry has been applied")?;
            let hashes: Vec<_> = nodes
                .iter()
                .map(|node| node.state().hash_at(index))
                .collect();
            join_all(nodes.iter().map(Cluster::shutdown)).await;
            match hashes
                .iter()
                .all(|hash| hash.is_some() && *hash == hashes[0])
            {
                true => Ok(()),
                false => Err(format!("the states at {index} differ: {hashes:?}")),
            }
        })
    }
}

#[test]
fn acknowledged_cluster_writes_survive() {
    assert_survives::<Nodes>(20);
}

#[test]
fn detects_nodes_without_fdatasync() {
    assert_fails_without_fdatasync::<Nodes>(30);
}
