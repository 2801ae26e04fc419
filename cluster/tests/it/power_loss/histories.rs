//! A workload for the power-loss test of a cluster: commits runs, and packs and trims them.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use base::names::Writer;
use cluster::node::Cluster;
use cluster::proto::{self, command::Kind, reply::Outcome};
use cluster::state::StateReader;

use crate::state::commands::{create_session, hash, id};
use crate::state::history::{image, inline_commit, put_blob};

const SESSIONS: u64 = 12;
const TIMEOUT: Duration = Duration::from_secs(30);
/// Lists the acknowledged writes, as lines of an event and a heap.
const JOURNAL: &str = "histories";

/// Commits a command and returns its log index.
async fn propose(node: &Cluster, kind: Kind) -> io::Result<u64> {
    let committed = node
        .propose(kind, Writer::default(), Instant::now() + TIMEOUT)
        .await;
    let committed = committed.map_err(io::Error::other)?;
    match committed.reply.outcome {
        Some(Outcome::Refused(refused)) => Err(io::Error::other(format!("{refused:?}"))),
        _ => Ok(committed.index),
    }
}

pub async fn write(node: &Cluster, desk: &Path) -> io::Result<()> {
    let mut journal = File::options()
        .create(true)
        .append(true)
        .open(desk.join(JOURNAL))?;
    let engine = proto::PutEngine {
        id: id(0),
        v8_version: "15.2".to_owned(),
        cpu_baseline: "x86-64-v2".to_owned(),
        ..proto::PutEngine::default()
    };
    propose(node, Kind::PutEngine(engine)).await?;
    for _ in 0..SESSIONS {
        // A log index makes the name unique across restarts.
        let name = format!("{:016}", propose(node, put_blob(40)).await?);
        let head = name.clone().into_bytes();
        let first = format!("{name}-first").into_bytes();
        for (heap_id, parent) in [(first.clone(), Vec::new()), (head.clone(), first.clone())] {
            let commit = proto::CommitHeap {
                heap_id,
                parent,
                ..inline_commit(40)
            };
            propose(node, Kind::CommitHeap(commit)).await?;
        }
        let session = proto::CreateSession {
            session_id: head.clone(),
            name: name.clone(),
            heap_id: head.clone(),
            ..create_session(0, 0)
        };
        let fence = propose(node, Kind::CreateSession(session)).await?;
        journal.write_all(format!("committed {name}\n").as_bytes())?;
        let pack = proto::PackHistory {
            blob: hash(40),
            heaps: vec![first, head.clone()],
            ..proto::PackHistory::default()
        };
        propose(node, Kind::PackHistory(pack)).await?;
        journal.write_all(format!("packed {name}\n").as_bytes())?;
        propose(node, image(head.clone())).await?;
        let trim = proto::TrimHistory {
            session_id: head.clone(),
            fence,
            heap_id: head,
            ..proto::TrimHistory::default()
        };
        propose(node, Kind::TrimHistory(trim)).await?;
        journal.write_all(format!("trimmed {name}\n").as_bytes())?;
    }
    Ok(())
}

/// Checks that every acknowledged write is present, and that no heap has lost its payload or its ancestors.
pub async fn check(state: &StateReader, desk: &Path) -> io::Result<()> {
    let journal = super::progress::recover(&desk.join(JOURNAL));
    for (event, heap) in journal.lines().filter_map(|line| line.split_once(' ')) {
        let commit = state.commit(heap.as_bytes()).await?.unwrap_or_default();
        let pack = state.blob(&commit.history_pack).await?;
        let has_payload = !commit.delta.is_empty() || pack.is_some_and(|pack| pack.references > 0);
        let has_base = if commit.requires_image() {
            state.image(heap.as_bytes()).await?.is_some()
        } else {
            state.commit(&commit.parent).await?.is_some()
        };
        let is_present = match event {
            "packed" => commit.is_packed(),
            "trimmed" => commit.is_trimmed(),
            _ => true,
        };
        if !(has_payload && has_base && is_present) {
            return Err(io::Error::other(format!(
                "{heap} was {event}, but is {commit:?}"
            )));
        }
    }
    Ok(())
}
