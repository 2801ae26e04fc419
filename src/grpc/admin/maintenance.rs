//! The maintenance calls: snapshots, log purges, compaction and the pausing of tasks.

use std::time::{Duration, Instant};

use base::names::Writer;
use cluster::node::ProposeError;
use cluster::proto::reply::Outcome;
use cluster::proto::{
    CompactReply, PurgeLogReply, SetTasksPausedReply, SetTasksPausedRequest, TakeSnapshotReply,
};
use cluster::state::{RestoreHold, task_pause_command};
use service::Services;
use tonic::{Request, Response};

use super::{CHANGE_TIMEOUT, Reply, audit_change, convert, propose_failed};

/// How long a snapshot may make no progress, as while it waits for disk space.
const SNAPSHOT_STALL_TIMEOUT: Duration = Duration::from_secs(600);

pub(super) async fn take_snapshot(services: &Services) -> Reply<TakeSnapshotReply> {
    let cluster = &services.cluster;
    let index = cluster
        .while_progressing(SNAPSHOT_STALL_TIMEOUT, |deadline| {
            cluster.snapshot(deadline)
        })
        .await;
    let index = index.map_err(|error| convert::maintenance(&error))?;
    Ok(Response::new(TakeSnapshotReply { index }))
}

pub(super) async fn purge_log(services: &Services) -> Reply<PurgeLogReply> {
    let index = services
        .cluster
        .purge(Instant::now() + CHANGE_TIMEOUT)
        .await;
    let index = index.map_err(|error| convert::maintenance(&error))?;
    Ok(Response::new(PurgeLogReply { index }))
}

pub(super) async fn compact(services: &Services) -> Reply<CompactReply> {
    let compacted = services.cluster.compact().await;
    let compacted = compacted.map_err(|error| convert::maintenance(&error))?;
    Ok(Response::new(CompactReply {
        before_bytes: compacted.before_bytes,
        after_bytes: compacted.after_bytes,
    }))
}

pub(super) async fn set_tasks_paused(
    services: &Services,
    request: Request<SetTasksPausedRequest>,
) -> Reply<SetTasksPausedReply> {
    audit_change(if request.get_ref().paused {
        "pause"
    } else {
        "resume"
    });
    let is_paused = request.get_ref().paused;
    let mut commands = vec![task_pause_command(is_paused)];
    if !is_paused {
        commands.push(RestoreHold::command(None));
    }
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    for command in commands {
        let written = services
            .cluster
            .propose(command, Writer::default(), deadline)
            .await;
        let outcome = written.map_err(propose_failed)?.reply.outcome;
        if !matches!(outcome, Some(Outcome::Done(_))) {
            return Err(propose_failed(ProposeError::NotMember));
        }
    }
    Ok(Response::new(SetTasksPausedReply {}))
}
