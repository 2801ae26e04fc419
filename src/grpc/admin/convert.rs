//! Conversions between service types and the admin API's protobuf messages.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::node::{MaintenanceError, MemberStatus, Phase, Status as NodeStatus};
use cluster::proto::{
    AdminEngine, AdminKey, AdminMember, BlobRound, BlobStandingReply, ContentsReply,
    CreateKeyRequest, EngineState, NodeStatusReply, ReclaimReply, ReclaimedNode, SweepReply,
    TaskCounts,
};
use cluster::state::Table;
use common::caller::{Owner, Role};
use common::util::hex;
use service::access::{KeyHash, KeyInfo, NewKey};
use stored_data::blobs::{BlobsStatus, MaintenanceRound, ReclaimResult};
use stored_data::engines::EngineInfo;
use tonic::Status;

/// Converts the cluster-level status. The caller fills in the fields that come from the node's services.
pub fn node_status(status: &NodeStatus) -> NodeStatusReply {
    let (phase, reason) = phase(&status.phase);
    let (node, cluster_id) = match &status.phase {
        Phase::Member { cluster_id, node } => (*node, cluster_id.to_vec()),
        _ => (0, Vec::new()),
    };
    NodeStatusReply {
        name: status.name.to_string(),
        node,
        cluster_id,
        incarnation: status.incarnation,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        phase: phase.to_owned(),
        reason,
        role: status.role.map_or("", |role| role.as_str()).to_owned(),
        term: status.term,
        leader: status.leader.unwrap_or_default(),
        quorum_silent_ms: status
            .quorum_silent_for
            .map(|silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
        last_log_index: status.last_log_index,
        committed_index: status.committed_index,
        applied_index: status.applied_index,
        synced_index: status.synced_index,
        snapshot_index: status.snapshot_index,
        purged_index: status.purged_index,
        log_bytes: status.log_bytes,
        state_bytes: status.state_bytes,
        members: status.members.iter().map(member).collect(),
        joint: status.joint,
        disk_free_bytes: status.disk_free_bytes,
        disk_free_inodes: status.disk_free_inodes,
        disk_lacks_inodes: status.disk_lacks_inodes,
        disk: status.disk.as_str().to_owned(),
        unreachable: status.unreachable.iter().copied().collect(),
        isolated: status.isolated,
        ..NodeStatusReply::default()
    }
}

fn phase(phase: &Phase) -> (&'static str, String) {
    match phase {
        Phase::Starting => ("starting", String::new()),
        Phase::Waiting { answered, missing } => (
            "waiting",
            format!("answered: {}; missing: {}", list(answered), list(missing)),
        ),
        Phase::Member { .. } => ("member", String::new()),
        Phase::Failed(failure) => ("failed", failure.to_string()),
    }
}

fn list(names: &[String]) -> String {
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join(", ")
    }
}

fn member(member: &MemberStatus) -> AdminMember {
    AdminMember {
        node: member.node,
        name: member.name.clone(),
        address: member.address.clone(),
        voter: member.voter,
        compute: member.compute,
        incarnation: member.incarnation,
        alive: member.alive,
        draining: member.draining,
        version: member.version.clone(),
        http_address: member.http_address.clone(),
        matched_index: member.matched_index,
    }
}

/// Maps a failed snapshot, log purge or compaction to a gRPC status.
pub fn maintenance(error: &MaintenanceError) -> Status {
    let text = error.to_string();
    match error {
        MaintenanceError::NotMember | MaintenanceError::Stopped => Status::unavailable(text),
        MaintenanceError::NoSnapshot
        | MaintenanceError::NoRoom { .. }
        | MaintenanceError::NoInodes { .. } => Status::failed_precondition(text),
        MaintenanceError::State(_) => Status::internal(text),
        MaintenanceError::TimedOut => Status::deadline_exceeded(text),
    }
}

/// Converts an engine.
pub fn engine(info: EngineInfo) -> AdminEngine {
    let state = match info.record.state() {
        EngineState::Allowed | EngineState::Unspecified => "allowed",
        EngineState::Forbidden => "forbidden",
        EngineState::Retired => "retired",
    };
    AdminEngine {
        kept: info.is_stored(),
        suspended: info.record.is_suspended(),
        id: hex::encode(&info.record.id),
        state: state.to_owned(),
        v8_version: info.record.v8_version,
        v8_flags: info.record.v8_flags,
        cpu_baseline: info.record.cpu_baseline,
        sessions: info.sessions,
        session_names: info
            .session_names
            .iter()
            .map(super::engine_calls::owned_name)
            .collect(),
        templates: info.templates.len() as u64,
        template_names: info
            .templates
            .iter()
            .map(super::engine_calls::owned_name)
            .collect(),
        nodes: info.nodes,
        programs: info.programs,
        program_ids: info.program_ids,
    }
}

/// Parses the name of an engine state.
pub fn engine_state(name: &str) -> Result<EngineState, Status> {
    match name {
        "allowed" => Ok(EngineState::Allowed),
        "forbidden" => Ok(EngineState::Forbidden),
        "retired" => Ok(EngineState::Retired),
        _ => Err(Status::invalid_argument(
            "the engine state must be allowed, forbidden or retired",
        )),
    }
}

/// Converts the row counts. The caller fills in the applied index and the warm session counts.
pub fn contents(rows: &BTreeMap<u8, u64>, tasks: &TaskCounts) -> ContentsReply {
    let count = |table: Table| rows.get(&table.number()).copied().unwrap_or_default();
    ContentsReply {
        applied_index: 0,
        sessions: count(Table::Sessions),
        heaps: count(Table::Commits),
        loose_heaps: count(Table::LooseHeaps),
        images: count(Table::Images),
        tags: count(Table::Tags),
        tasks_scheduled: tasks.scheduled,
        tasks_queued: tasks.queued,
        tasks_running: tasks.running,
        tasks_ended: tasks.ended,
        tasks_waiting: Some(tasks.waiting),
        agents: Some(count(Table::Agents)),
        templates: Some(count(Table::Templates)),
        engines: count(Table::Engines),
        blobs: count(Table::Blobs),
        loose_blobs: count(Table::LooseBlobs),
        idempotency_keys: count(Table::IdempotencyKeys),
        sessions_warm: 0,
        sessions_warm_bytes: 0,
    }
}

/// Converts the result of reclaiming disk space.
pub fn reclaimed(reclaimed: ReclaimResult) -> ReclaimReply {
    let nodes = reclaimed.nodes.into_iter().map(|(name, swept)| {
        let (swept, error) = match swept {
            Ok(swept) => (swept, String::new()),
            Err(why) => (SweepReply::default(), why),
        };
        ReclaimedNode {
            name,
            error,
            blob_bytes: swept.blob_bytes,
            log_bytes: swept.log_bytes,
            state_bytes: swept.state_bytes,
            free_bytes: swept.free_bytes,
        }
    });
    ReclaimReply {
        forgotten: reclaimed.forgotten,
        nodes: nodes.collect(),
    }
}

/// Converts the blob storage status.
pub fn blobs(status: BlobsStatus) -> BlobStandingReply {
    BlobStandingReply {
        blobs: status.blobs,
        bytes: status.bytes,
        in_bucket: status.in_bucket,
        too_few: status.too_few,
        cold: status.cold,
        here: status.here,
        here_bytes: status.here_bytes,
        missing_here: status.missing_here,
        unknown_here: status.unknown_here,
        damaged_here: status.damaged_here,
        last_round: status.last_round.map(round),
        lost_blobs: status.lost.iter().map(ToString::to_string).collect(),
        unreachable_blobs: status.unreachable.iter().map(ToString::to_string).collect(),
        affected_sessions: status.affected_sessions,
    }
}

fn round(round: MaintenanceRound) -> BlobRound {
    let since = round.ended.duration_since(SystemTime::UNIX_EPOCH);
    let ended_ms = since.unwrap_or_default().as_millis();
    let upkeep = round.upkeep;
    BlobRound {
        ended_ms: u64::try_from(ended_ms).unwrap_or(u64::MAX),
        read: upkeep.read,
        damaged: upkeep.damaged,
        fetched: upkeep.fetched,
        uploaded: upkeep.uploaded,
        removed: upkeep.removed,
        missing: upkeep.missing,
    }
}

/// Validates a request to create an API key.
pub fn new_key(request: CreateKeyRequest) -> Result<NewKey, Status> {
    let wrong = |text: &str| Status::invalid_argument(text.to_owned());
    let owner: Result<Owner, _> = request.owner.parse();
    Ok(NewKey {
        name: request.name,
        hash: KeyHash::from_bytes(&request.hash)
            .ok_or_else(|| wrong("the key hash must be 32 bytes"))?,
        owner: owner.map_err(|error| wrong(&error.to_string()))?,
        role: Role::from_text(&request.role)
            .ok_or_else(|| wrong("the role must be viewer, user or admin"))?,
        expires_at: (request.expires_ms > 0)
            .then(|| UNIX_EPOCH + Duration::from_millis(request.expires_ms)),
    })
}

/// Converts an API key's metadata.
pub fn key(key: KeyInfo) -> AdminKey {
    AdminKey {
        name: key.name,
        owner: key.owner.to_string(),
        role: key.role.as_str().to_owned(),
        expires_ms: key.expires_at.map_or(0, ms),
        created_ms: key.created_ms,
    }
}

fn ms(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
